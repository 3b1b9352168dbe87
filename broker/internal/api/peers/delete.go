package peers

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/broker/internal/partition"
	"github.com/weirstream/weir/broker/internal/peer"
)

// delete handles peer.KeyDelete: the follower deletes the records that its leader has deleted.
func (c *Copying) delete(_ context.Context, q peer.Delete) (peer.Deleted, error) {
	a := peer.Deleted{Errs: make([]*peer.Refusal, len(q.Parts))}
	partition.SideBySide(len(q.Parts), func(i int) {
		d := &q.Parts[i]
		p, err := c.Find(d.PartitionID)
		switch {
		case err != nil:
		case p.NeedsCheckpoint(d.LeaderEpoch, nil, d.Start), p.MayDiverge(d.LeaderEpoch, d.Start):
			// The fetcher resolves this, and the leader retries.
			err = kerr.ReplicaNotAvailable
		default:
			err = p.AppendFromLeader(d.LeaderEpoch, nil, d.Start, d.Start) // only committed records are deleted
		}
		a.Errs[i] = peer.Refused(err)
	})
	return a, nil
}
