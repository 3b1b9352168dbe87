package kafka

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Table reads a compacted topic from its start and keeps up with it. Only committed
// records count.
type Table struct {
	topic string
	cl    *kgo.Client
	adm   *kadm.Client
	apply func(*kgo.Record)
	stop  context.CancelFunc
	done  chan struct{}

	mu     sync.Mutex
	next   map[int32]int64 // offset that is read next, by partition
	moved  chan struct{}   // closed and replaced when next changes
	failed error
}

// OpenTable reads what is committed in a topic. It does not wait for open transactions: those
// of a process that was lost stay for up to a minute. apply gets each record, in the order of
// its partition and from one goroutine, until Close. ctx bounds the opening alone.
func OpenTable(ctx context.Context, c Cluster, topic string, apply func(*kgo.Record)) (*Table, error) {
	t, life, err := newTable(ctx, c, topic, apply)
	if err != nil {
		return nil, err
	}
	if err := t.begin(ctx); err != nil {
		t.stop()
		t.cl.Close()
		return nil, fmt.Errorf("topic %s: %w", topic, err)
	}
	go t.run(life)
	ends, err := t.adm.ListCommittedOffsets(ctx, topic)
	if err := t.reachAll(ctx, ends, err); err != nil {
		t.Close()
		return nil, err
	}
	return t, nil
}

// newTable returns a table that reads nothing yet, and the context of its life.
func newTable(ctx context.Context, c Cluster, topic string, apply func(*kgo.Record), opts ...kgo.Opt) (*Table, context.Context, error) {
	life, stop := context.WithCancel(context.WithoutCancel(ctx))
	t := &Table{topic: topic, apply: apply, stop: stop, done: make(chan struct{}), next: map[int32]int64{}, moved: make(chan struct{})}
	var err error
	t.cl, err = c.Client(life, append([]kgo.Opt{
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchMaxWait(500 * time.Millisecond),
	}, opts...)...)
	if err != nil {
		stop()
		return nil, nil, err
	}
	t.adm = kadm.NewClient(t.cl)
	return t, life, nil
}

// ReadPartition hands over what is committed in one partition between two offsets, in order and perhaps
// some records behind them too. It returns when all calls of f have. An offset that the partition has lost counts as its first one.
func ReadPartition(
	ctx context.Context, c Cluster, topic string, partition int32, from, to int64, f func(*kgo.Record), opts ...kgo.Opt,
) error {
	if from >= to {
		return nil
	}
	opts = append([]kgo.Opt{kgo.FetchMaxBytes(readAhead), kgo.FetchMaxPartitionBytes(readAhead)}, opts...)
	t, life, err := newTable(ctx, c, topic, f, opts...)
	if err != nil {
		return err
	}
	defer t.Close()
	t.next[partition] = from
	t.cl.AddConsumePartitions(map[string]map[int32]kgo.Offset{topic: {partition: kgo.NewOffset().At(from)}})
	go t.run(life)
	return t.reach(ctx, partition, to)
}

// readAhead bounds the bytes that a reader of one partition has in memory.
const readAhead = 4 << 20

func (t *Table) begin(ctx context.Context) error {
	starts, err := t.adm.ListStartOffsets(ctx, t.topic)
	if err == nil {
		err = starts.Error()
	}
	if err != nil {
		return err
	}
	from := map[int32]kgo.Offset{}
	starts.Each(func(o kadm.ListedOffset) {
		t.next[o.Partition] = o.Offset
		from[o.Partition] = kgo.NewOffset().At(o.Offset)
	})
	t.cl.AddConsumePartitions(map[string]map[int32]kgo.Offset{t.topic: from})
	return nil
}

func (t *Table) run(ctx context.Context) {
	defer close(t.done)
	for ctx.Err() == nil {
		fetches := t.cl.PollFetches(ctx)
		if err := CheckPoll(fetches, nil); err != nil && ctx.Err() == nil {
			t.fail(err)
		}
		fetches.EachPartition(func(p kgo.FetchTopicPartition) {
			for _, r := range p.Records {
				if !r.Attrs.IsControl() {
					t.apply(r)
				}
			}
			if n := len(p.Records); n > 0 {
				t.move(p.Partition, p.Records[n-1].Offset+1)
			}
		})
	}
}

func (t *Table) fail(err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.failed == nil {
		t.failed = err
		close(t.moved)
		t.moved = make(chan struct{})
	}
}

func (t *Table) move(partition int32, next int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if next > t.next[partition] {
		t.next[partition] = next
		close(t.moved)
		t.moved = make(chan struct{})
	}
}

// Refresh waits until everything is applied that was in the topic when it was called. That
// includes transactions which had not ended: it waits for them.
func (t *Table) Refresh(ctx context.Context) error {
	ends, err := t.adm.ListEndOffsets(ctx, t.topic)
	return t.reachAll(ctx, ends, err)
}

// AwaitCommitted waits until everything is applied that was committed when it was called.
func (t *Table) AwaitCommitted(ctx context.Context) error {
	ends, err := t.adm.ListCommittedOffsets(ctx, t.topic)
	return t.reachAll(ctx, ends, err)
}

// reachAll waits until the partitions are read up to their ends.
func (t *Table) reachAll(ctx context.Context, ends kadm.ListedOffsets, err error) error {
	if err == nil {
		err = ends.Error()
	}
	if err != nil {
		return fmt.Errorf("end of %s: %w", t.topic, err)
	}
	for partition, end := range ends[t.topic] {
		if err := t.reach(ctx, partition, end.Offset); err != nil {
			return err
		}
	}
	return nil
}

// quiet is how long a partition may bring nothing before its tail is looked at.
const quiet = time.Second

func (t *Table) reach(ctx context.Context, partition int32, end int64) error {
	look := time.NewTicker(quiet)
	defer look.Stop()
	for {
		t.mu.Lock()
		next, moved, failed := t.next[partition], t.moved, t.failed
		t.mu.Unlock()
		switch {
		case failed != nil:
			return failed
		case next >= end:
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("read %s-%d up to %d, at %d: %w", t.topic, partition, end, next, ctx.Err())
		case <-t.done:
			return fmt.Errorf("read %s: %w", t.topic, kgo.ErrClientClosed)
		case <-moved:
		case <-look.C:
			if err := t.skip(ctx, partition, next); err != nil {
				return err
			}
		}
	}
}

// skip passes over a tail without records.
func (t *Table) skip(ctx context.Context, partition int32, next int64) error {
	after, err := SkipEmptyTail(ctx, t.cl, t.topic, partition, next)
	t.move(partition, after)
	return err
}

// Close ends the reading.
func (t *Table) Close() {
	t.stop()
	<-t.done
	t.cl.Close()
}
