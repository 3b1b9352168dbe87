package replicafetcher

import (
	"context"
	"fmt"
	"time"

	"github.com/weirstream/weir/broker/internal/partition"
	"github.com/weirstream/weir/broker/internal/peer"
)

const (
	checkpointsAtOnce = 4
	checkpointTimeout = time.Minute // the leader may have to read a whole segment
)

// begin has a partition continue at a checkpoint of the leader. It runs in the background, because producers of the other
// partitions wait for this fetcher.
func (f *fetcher) begin(ctx context.Context, c *follower) {
	f.mu.Lock()
	c.begins = true
	f.mu.Unlock()
	f.beginning.Go(func() {
		f.turns <- struct{}{}
		err := f.fetchCheckpoint(ctx, c)
		<-f.turns
		f.mu.Lock()
		c.begins = false
		f.mu.Unlock()
		f.again(c, err)
	})
}

func (f *fetcher) fetchCheckpoint(ctx context.Context, c *follower) error {
	ctx, cancel := context.WithTimeout(ctx, checkpointTimeout)
	defer cancel()
	var at partition.Checkpoint
	q := peer.Checkpoint{PartitionID: c.id, LeaderEpoch: c.epoch, End: c.partition.EndOffset()}
	if err := f.o.Peers.Call(ctx, f.o.Address(f.leader), peer.KeyCheckpoint, q, &at); err != nil {
		return fmt.Errorf("ask for the producer state: %w", err)
	}
	return c.partition.BeginAt(c.epoch, at)
}
