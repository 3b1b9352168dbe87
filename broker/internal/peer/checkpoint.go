package peer

import "github.com/weirstream/weir/broker/internal/metadata"

// KeyCheckpoint asks a leader for the state with which a follower continues after records that it cannot get.
const KeyCheckpoint int16 = 1020

// KnowsCheckpoint is the level from which brokers answer KeyCheckpoint, and read CopyPart.Again and CopyPart.Purged.
const KnowsCheckpoint = metadata.LevelRestored

// Checkpoint is the request of a follower whose log ends at End. The response is a partition.Checkpoint.
type Checkpoint struct {
	PartitionID
	LeaderEpoch int32 `json:"epoch"`
	End         int64 `json:"end"`
}
