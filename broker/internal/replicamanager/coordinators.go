package replicamanager

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weirstream/weir/broker/internal/commitlog"
	"github.com/weirstream/weir/broker/internal/coordinator"
	"github.com/weirstream/weir/broker/internal/group"
	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/broker/internal/partition"
	"github.com/weirstream/weir/broker/internal/record"
	"github.com/weirstream/weir/internal/env"
)

// appendTimeout is how long a coordinator waits for its own records to be durable.
const appendTimeout = 30 * time.Second

// Coordinators host a machine on every partition of an internal topic. Keys are spread over as many
// partitions as the topic has. A client may delete the topic, or create it with a count of its own,
// so each count has a runtime of its own.
type Coordinators struct {
	topic   string
	options coordinator.Options // Partitions is what the topic is created with
	runtime atomic.Pointer[coordinator.Runtime]
	made    chan *coordinator.Runtime // for run to drive; the one before ends
}

func newCoordinators(topic string, o coordinator.Options) *Coordinators {
	return &Coordinators{topic: topic, options: o, made: make(chan *coordinator.Runtime)}
}

// follow makes a runtime for as many partitions as the topic has, or is to have. It is called for each
// image, before partitions of it are led. While there is no topic the last runtime stays, hosting nothing.
func (c *Coordinators) follow(ctx context.Context, image *metadata.Image) {
	o := c.options
	now := c.runtime.Load()
	t, ok := image.Topic(c.topic)
	if ok {
		o.Partitions = int32(len(t.Partitions))
	}
	if now != nil && (!ok || now.Partitions() == o.Partitions) {
		return
	}
	next := coordinator.New(o)
	c.runtime.Store(next)
	select {
	case c.made <- next:
	case <-ctx.Done():
	}
}

// run hosts machines until ctx ends.
func (c *Coordinators) run(ctx context.Context) error {
	var g errgroup.Group
	stop := func() {}
	for {
		select {
		case r := <-c.made:
			stop()
			var live context.Context
			live, stop = context.WithCancel(ctx)
			g.Go(func() error { return r.Run(live) })
		case <-ctx.Done():
			stop()
			return g.Wait()
		}
	}
}

func (c *Coordinators) lead(index, epoch int32, p *partition.Partition) {
	c.runtime.Load().Load(index, epoch, internalLog{p, epoch, c.options.Env.Clock})
}

func (c *Coordinators) resign(index int32) { c.runtime.Load().Unload(index, -1) }

// The server lets nobody in before the first image, so the methods that handlers call find
// a runtime.

// Partition is where a key is kept.
func (c *Coordinators) Partition(key string) int32 { return c.runtime.Load().Partition(key) }

// Partitions is how many partitions keys are spread over.
func (c *Coordinators) Partitions() int32 { return c.runtime.Load().Partitions() }

// Submit lets a machine decide.
func (c *Coordinators) Submit(index int32, event any, done coordinator.Done) {
	c.runtime.Load().Submit(index, event, done)
}

// Query reads committed state.
func (c *Coordinators) Query(index int32, event any) (any, error) {
	return c.runtime.Load().Query(index, event)
}

// deleted lets groups forget the offsets of topics that are gone.
func (c *Coordinators) deleted(topics []*metadata.Topic) {
	if len(topics) == 0 {
		return
	}
	event := group.TopicsDeleted{}
	for _, t := range topics {
		event.Topics = append(event.Topics, group.DeletedTopic{Name: t.Name, ID: t.ID})
	}
	c.runtime.Load().Broadcast(&event)
}

// internalLog is a partition of an internal topic as its coordinator sees it. The epoch in which the
// coordinator was loaded fences it once the partition has another leader.
type internalLog struct {
	p     *partition.Partition
	epoch int32
	clock env.Clock
}

// Append writes batches; done is called when they are committed. A batch that was refused would cost all groups of the
// partition their machine.
func (l internalLog) Append(batches []byte, done func(err error)) {
	l.p.Append(batches, partition.AppendRequest{Acks: -1, Timeout: appendTimeout, Internal: true, Decided: true, CurrentEpoch: l.epoch}, appended(done))
}

// Doubtful tells whether another broker may lead by now.
func (l internalLog) Doubtful() bool { return l.p.Doubtful() }

// Check tells whether the log would take a batch or marker.
func (l internalLog) Check(batch record.Batch, bumped bool) error { return l.p.Check(batch, bumped) }

// appended turns a function into a completion.
type appended func(err error)

// Appended passes the outcome on.
func (f appended) Appended(_ int, _ partition.AppendResult, err error) { f(err) }

// Read returns whole batches, committed or not.
func (l internalLog) Read(from int64, maxBytes int) (batches []byte, next int64, err error) {
	r, err := l.p.Read(partition.ReadRequest{Offset: from, MaxBytes: maxBytes, MinOne: true, Replica: true, CurrentEpoch: l.epoch})
	if err != nil {
		return nil, 0, err
	}
	defer r.Range.Release()
	return copyRange(r.Range, from)
}

// commitTimeout is how long a load waits for the end of its log at a time.
const commitTimeout = time.Second

// Committed waits until the high watermark has passed an offset.
func (l internalLog) Committed(ctx context.Context, end int64) error {
	l.p.CatchUp(ctx, l.clock.Now().Add(commitTimeout))
	if hw := l.p.HighWatermark(); hw < end {
		return fmt.Errorf("the log is committed up to offset %d, and ends at %d", hw, end)
	}
	return nil
}

// copyRange copies a range out of the log and finds the offset behind it.
func copyRange(r commitlog.Range, from int64) (batches []byte, next int64, err error) {
	batches = make([]byte, r.Len())
	if _, err := r.ReadAt(batches, 0); err != nil {
		return nil, 0, err
	}
	next = from
	for rest := batches; len(rest) > 0; {
		b, tail, err := record.Split(rest)
		if err != nil {
			return nil, 0, err
		}
		next, rest = b.NextOffset(), tail
	}
	return batches, next, nil
}

// StartOffset is the first offset of the log.
func (l internalLog) StartOffset() int64 { return l.p.Status().Start }

// EndOffset is the offset of the next record.
func (l internalLog) EndOffset() int64 { return l.p.Status().End }
