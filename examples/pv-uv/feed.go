package main

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// lineHeader is the record header that holds the number of the line in the input, unless that is followed. After a
// crash, the feeder uses it to find where to resume in each partition.
const lineHeader = "line"

// feedClient creates the feeder's client. A replayable input is produced in transactions.
// The brokers finish a killed feeder's open transaction before the next feeder gets its
// producer ID, so no old record can arrive after the new feeder has read the end offsets.
func (p *program) feedClient() (*kgo.Client, error) {
	opts := []kgo.Opt{kgo.SeedBrokers(p.brokers...), kgo.RecordPartitioner(kgo.ManualPartitioner())}
	if !p.in.live {
		opts = append(opts, kgo.TransactionalID(p.names.feeder), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	}
	return kgo.NewClient(opts...)
}

// commitInterval is how long a feeder transaction stays open.
const commitInterval = 200 * time.Millisecond

// feeder turns the lines of an input into records of the views topic: the page
// as key, the visitor as value, the line's time as timestamp.
type feeder struct {
	client     *kgo.Client
	topic      string
	partitions int
	ordered    bool // all lines go to one partition; otherwise some could arrive after much newer ones, and be late
	rate       int
	firstBad   func(entry) // called for the first invalid line
	txnStart   time.Time   // zero if no transaction is open
}

// feed sends every line that the topic does not hold yet, in order, and returns
// how many valid and bad lines the input has. Lines of one page keep their order.
func (f *feeder) feed(ctx context.Context, in source) (valid, bad int64, err error) {
	last := slices.Repeat([]int64{-1}, f.partitions)
	if !in.live {
		if last, err = f.lastLines(ctx); err != nil {
			return 0, 0, err
		}
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	pace, number := newPacer(f.rate, in.backlog), int64(-1)
	for e, err := range in.entries(ctx) {
		number++
		switch {
		case err != nil:
			cancel(err)
		case e.err == nil:
			valid++
			if r := f.record(e.view); number > last[r.Partition] {
				r.Headers = []kgo.RecordHeader{{Key: lineHeader, Value: binary.BigEndian.AppendUint64(nil, uint64(number))}}
				if err := f.begin(in.live); err != nil {
					return valid, bad, err
				}
				f.send(ctx, cancel, r)
				pace.wait(ctx, number)
			}
		case !errors.Is(e.err, errDirective):
			if bad++; bad == 1 {
				f.firstBad(e)
			}
		}
		if err := f.commit(ctx, commitInterval); err != nil || ctx.Err() != nil {
			return valid, bad, cmp.Or(context.Cause(ctx), err)
		}
	}
	err = errors.Join(f.client.Flush(ctx), f.commit(ctx, 0))
	return valid, bad, cmp.Or(context.Cause(ctx), err)
}

// begin starts a transaction unless one is open or the input is live.
func (f *feeder) begin(live bool) error {
	if live || !f.txnStart.IsZero() {
		return nil
	}
	f.txnStart = time.Now()
	return f.client.BeginTransaction()
}

// commit commits the open transaction if it is at least age old.
func (f *feeder) commit(ctx context.Context, age time.Duration) error {
	if f.txnStart.IsZero() || time.Since(f.txnStart) < age {
		return nil
	}
	f.txnStart = time.Time{}
	if err := f.client.Flush(ctx); err != nil {
		return err
	}
	if cause := context.Cause(ctx); cause != nil {
		return cause
	}
	// Nothing is buffered, but this waits until franz-go knows the topic's partitions. Before that, it would abort instead.
	if err := f.client.AbortBufferedRecords(ctx); err != nil {
		return err
	}
	if err := f.client.EndTransaction(ctx, kgo.TryCommit); err != nil {
		return fmt.Errorf("commit the input records: %w; run again to resume", err)
	}
	return nil
}

func (f *feeder) record(v view) *kgo.Record {
	return &kgo.Record{Topic: f.topic, Partition: f.partition(v.page), Key: []byte(v.page), Value: []byte(v.visitor), Timestamp: v.at}
}

func (f *feeder) send(ctx context.Context, fail context.CancelCauseFunc, r *kgo.Record) {
	f.client.Produce(ctx, r, func(r *kgo.Record, err error) {
		if err != nil {
			fail(fmt.Errorf("feed %.60q at %s to %s: %w", r.Key, r.Timestamp.UTC().Format(time.RFC3339), r.Topic, err))
		}
	})
}

// fence ends an earlier feeder's open transaction.
func (f *feeder) fence(ctx context.Context) error {
	if _, _, err := f.client.ProducerID(ctx); err != nil {
		return fmt.Errorf("fence the previous feeder: %w", err)
	}
	return nil
}

// partition puts all lines of a page into one partition, the same on every run.
func (f *feeder) partition(page string) int32 {
	if f.ordered {
		return 0
	}
	hash := fnv.New32a()
	_, _ = io.WriteString(hash, page)
	return int32(hash.Sum32() % uint32(f.partitions))
}

// lastLines returns the number of the last line in each partition, or -1 if it has none.
// The producer preserves order, so a partition also has all of its earlier lines.
func (f *feeder) lastLines(ctx context.Context) ([]int64, error) {
	if err := f.fence(ctx); err != nil {
		return nil, err
	}
	last := slices.Repeat([]int64{-1}, f.partitions)
	ends, err := kadm.NewClient(f.client).ListEndOffsets(ctx, f.topic)
	if err == nil {
		err = ends.Error()
	}
	if err != nil {
		return nil, fmt.Errorf("list the end offsets of %s: %w", f.topic, err)
	}
	pending := map[int32]int64{} // end offsets of the partitions whose last line is still unknown
	ends.Each(func(o kadm.ListedOffset) {
		if o.Offset > 0 {
			pending[o.Partition] = o.Offset
		}
	})
	for back := int64(8); len(pending) > 0; back *= 8 {
		if err := f.scanTail(ctx, back, pending, last); err != nil {
			return nil, fmt.Errorf("read the end of %s: %w", f.topic, err)
		}
	}
	return last, nil
}

// scanTail reads the last back offsets of each pending partition, which may include markers and
// aborted records. It removes a partition from pending once its last line is known.
func (f *feeder) scanTail(ctx context.Context, back int64, pending map[int32]int64, last []int64) error {
	from, next := map[int32]kgo.Offset{}, map[int32]int64{}
	for partition, end := range pending {
		next[partition] = max(0, end-back)
		from[partition] = kgo.NewOffset().At(next[partition])
	}
	f.client.AddConsumePartitions(map[string]map[int32]kgo.Offset{f.topic: from})
	defer f.client.PurgeTopicsFromConsuming(f.topic)
	for len(next) > 0 {
		fetches := f.client.PollFetches(ctx)
		if err := errors.Join(ctx.Err(), fetches.Err()); err != nil {
			return err
		}
		for _, r := range fetches.Records() {
			for _, h := range r.Headers {
				if h.Key == lineHeader && len(h.Value) == 8 {
					last[r.Partition] = int64(binary.BigEndian.Uint64(h.Value))
				}
			}
			if r.Offset+1 >= pending[r.Partition] {
				delete(next, r.Partition)
			}
		}
	}
	for partition, end := range pending {
		if last[partition] >= 0 || end <= back {
			delete(pending, partition)
		}
	}
	return nil
}

// pacer limits the input to rate lines per second; 0 means no limit.
type pacer struct {
	from  int64 // the first line that is rate limited
	every time.Duration
	next  time.Time
}

func newPacer(rate int, from int64) *pacer {
	if rate <= 0 {
		return &pacer{}
	}
	return &pacer{from: from, every: time.Second / time.Duration(rate), next: time.Now()}
}

func (p *pacer) wait(ctx context.Context, line int64) {
	if p.every == 0 || line < p.from {
		return
	}
	p.next = p.next.Add(p.every)
	timer := time.NewTimer(time.Until(p.next))
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}
