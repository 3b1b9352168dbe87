// Package replicafetcher keeps the partitions that this broker follows in line with their leaders. One fetcher for each
// leader asks for records over one connection, appends what comes, cuts logs that part from their leader's, and tells
// how far each is on the disk.
package replicafetcher

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weirstream/weir/broker/internal/partition"
	"github.com/weirstream/weir/broker/internal/peer"
	"github.com/weirstream/weir/internal/env"
)

// Options are what followers need. All but the limits are required.
type Options struct {
	NodeID int32
	Clock  env.Clock
	Logger *slog.Logger
	Peers  *peer.Client
	// Address is where a broker takes requests of other brokers, "" where that is not known.
	Address func(node int32) string
	// Epoch is that of this broker's life, 0 before it is registered.
	Epoch func() int64
	// Level is the metadata.Broker.Level of a broker, 0 where that is not known.
	Level func(node int32) int16
	// Replicas are the other brokers in service with a replica of a partition, as far as they can be asked to delete records.
	Replicas func(id peer.PartitionID) []int32

	MaxWait  time.Duration // replica.fetch.wait.max.ms; 500 ms
	MaxBytes int           // replica.fetch.response.max.bytes; 4 MiB
}

// Followers are the partitions that this broker follows. All methods are safe for concurrent use.
type Followers struct {
	o       Options
	started chan *fetcher

	mu       sync.Mutex
	fetchers map[int32]*fetcher // by leader; kept once there is one
	copies   map[peer.PartitionID]*follower

	looking chan struct{} // holds one value while somebody looks for the leaders, and guards looked
	looked  time.Time     // when the last look began
}

// New returns followers of nobody.
func New(o Options) *Followers {
	if o.MaxWait == 0 {
		o.MaxWait = 500 * time.Millisecond
	}
	if o.MaxBytes == 0 {
		o.MaxBytes = 4 << 20
	}
	return &Followers{o: o, started: make(chan *fetcher), fetchers: map[int32]*fetcher{}, copies: map[peer.PartitionID]*follower{}, looking: make(chan struct{}, 1)}
}

// Run fetches until ctx ends. Follow waits for it.
func (f *Followers) Run(ctx context.Context) error {
	var g errgroup.Group
	for {
		select {
		case one := <-f.started:
			g.Go(func() error { return one.run(ctx) })
		case <-ctx.Done():
			return g.Wait()
		}
	}
}

// Follow has a partition follow its leader in an epoch, or nobody where the leader is -1.
func (f *Followers) Follow(ctx context.Context, p *partition.Partition, leader, epoch int32) {
	id := idOf(p)
	f.mu.Lock()
	defer f.mu.Unlock()
	old := f.copies[id]
	if old != nil && old.partition == p && old.epoch == epoch && old.fetcher.leader == leader {
		return
	}
	f.leave(id)
	if leader < 0 || leader == f.o.NodeID {
		return
	}
	to := f.fetchers[leader]
	if to == nil {
		to = newFetcher(&f.o, leader)
		f.fetchers[leader] = to
		select {
		case f.started <- to:
		case <-ctx.Done():
			return
		}
	}
	c := &follower{id: id, partition: p, epoch: epoch, fetcher: to}
	f.copies[id] = c
	to.add(c)
}

// Vanished returns the leaders that have probably just died, which the metadata does not tell yet. It looks for them first: a
// client that asks may have noticed before this broker.
func (f *Followers) Vanished(ctx context.Context) []int32 {
	f.look(ctx)
	f.mu.Lock()
	defer f.mu.Unlock()
	var gone []int32
	for leader, from := range f.fetchers {
		if from.vanished() {
			gone = append(gone, leader)
		}
	}
	return gone
}

// look finds out whether anybody is at the addresses of the leaders. Callers that come meanwhile share the next look.
func (f *Followers) look(ctx context.Context) {
	came := f.o.Clock.Now()
	select {
	case f.looking <- struct{}{}:
	case <-ctx.Done():
		return
	}
	defer func() { <-f.looking }()
	if !f.looked.Before(came) {
		return
	}
	f.looked = f.o.Clock.Now()
	f.mu.Lock()
	all := slices.Collect(maps.Values(f.fetchers))
	f.mu.Unlock()
	var g sync.WaitGroup
	for _, from := range all {
		g.Go(func() { from.knock(ctx) })
	}
	g.Wait()
}

// Leave ends the following of a partition.
func (f *Followers) Leave(p *partition.Partition) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.leave(idOf(p))
}

func idOf(p *partition.Partition) peer.PartitionID {
	return peer.PartitionID{Topic: p.TopicID(), Index: p.Index()}
}

// leave ends it. The caller holds the mutex.
func (f *Followers) leave(id peer.PartitionID) {
	if c := f.copies[id]; c != nil {
		delete(f.copies, id)
		c.fetcher.remove(c)
	}
}
