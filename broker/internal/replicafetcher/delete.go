package replicafetcher

import (
	"context"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/broker/internal/partition"
	"github.com/weirstream/weir/broker/internal/peer"
	"github.com/weirstream/weir/internal/env"
)

// deletion is what one replica has to delete.
type deletion struct {
	node int32
	part int // an index
}

// Delete has the other replicas of partitions that this broker leads delete what it has deleted, so that it does not come back with
// another leader. It returns nil for each partition of which all replicas in service have done so, else why that is not sure.
func (f *Followers) Delete(ctx context.Context, led []*partition.Partition) []error {
	errs := make([]error, len(led))
	done := map[deletion]bool{}
	for {
		left := map[int32][]int{} // by broker
		for i, p := range led {
			if s := p.Status(); !s.Leader {
				errs[i] = kerr.NotLeaderForPartition
				continue
			}
			errs[i] = nil
			for _, node := range f.o.Replicas(idOf(p)) {
				if !done[deletion{node, i}] {
					left[node] = append(left[node], i)
					errs[i] = kerr.RequestTimedOut
				}
			}
		}
		if len(left) == 0 || ctx.Err() != nil {
			return errs
		}
		if !f.deleteAt(ctx, led, left, done) {
			env.Sleep(ctx, f.o.Clock, retry)
		}
	}
}

// deleteAt asks each broker once and notes what is done, and tells whether that is all.
func (f *Followers) deleteAt(ctx context.Context, led []*partition.Partition, left map[int32][]int, done map[deletion]bool) bool {
	var mu sync.Mutex // guards what follows
	all := true
	ctx, cancel := context.WithTimeout(ctx, dialTimeout) // a broker that hangs is soon out of service
	defer cancel()
	var asking sync.WaitGroup
	for node, parts := range left {
		asking.Go(func() {
			var q peer.Delete
			for _, i := range parts {
				p := led[i]
				q.Parts = append(q.Parts, peer.Deletion{PartitionID: idOf(p), LeaderEpoch: p.Status().Epoch, Start: p.DeletedOffset()})
			}
			var a peer.Deleted
			err := f.o.Peers.Call(ctx, f.o.Address(node), peer.KeyDelete, q, &a)
			mu.Lock()
			defer mu.Unlock()
			for n, i := range parts {
				if err == nil && n < len(a.Errs) && a.Errs[n] == nil {
					done[deletion{node, i}] = true
				} else {
					all = false
				}
			}
		})
	}
	asking.Wait()
	return all
}
