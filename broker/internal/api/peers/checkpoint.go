package peers

import (
	"context"

	"github.com/weirstream/weir/broker/internal/partition"
	"github.com/weirstream/weir/broker/internal/peer"
)

// checkpoint handles peer.KeyCheckpoint.
func (rep *Replication) checkpoint(_ context.Context, q peer.Checkpoint) (partition.Checkpoint, error) {
	p, err := rep.Find(q.PartitionID)
	if err != nil {
		return partition.Checkpoint{}, err
	}
	return p.Checkpoint(q.LeaderEpoch, q.End)
}
