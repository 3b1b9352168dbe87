package peer

import "github.com/weirstream/weir/broker/internal/metadata"

// KeyCheckpoint requests the state that a follower needs to continue after records that the leader no longer has.
const KeyCheckpoint int16 = 1020

// CheckpointLevel is the first level at which brokers serve KeyCheckpoint and read the Refetch and Purged fetch fields.
const CheckpointLevel = metadata.LevelRestored

// Checkpoint is the request of a follower whose log ends at End. The response is a partition.Checkpoint.
type Checkpoint struct {
	PartitionID
	LeaderEpoch int32 `json:"epoch"`
	End         int64 `json:"end"`
}
