package peers

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/broker/internal/partition"
	"github.com/weirstream/weir/broker/internal/peer"
)

// delete handles peer.KeyDelete: the follower deletes the records that its leader has deleted.
func (rep *Replication) delete(_ context.Context, q peer.Delete) (peer.DeleteResponse, error) {
	a := peer.DeleteResponse{Errs: make([]*peer.Refusal, len(q.Partitions))}
	partition.DeleteConcurrently(len(q.Partitions), func(i int) {
		d := &q.Partitions[i]
		p, err := rep.Find(d.PartitionID)
		switch {
		case err != nil:
		case p.NeedsCheckpoint(d.LeaderEpoch, nil, d.Start), p.MayDiverge(d.LeaderEpoch, d.Start):
			// The fetcher resolves this, and the leader retries.
			err = kerr.ReplicaNotAvailable
		default:
			err = p.DeleteAsFollower(d.LeaderEpoch, d.Start)
		}
		a.Errs[i] = peer.NewRefusal(err)
	})
	return a, nil
}
