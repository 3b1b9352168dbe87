package cluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/weirstream/weir/internal/history"

	"github.com/weirstream/weir/conformance/rig"
)

const partitions = 6

// load is clients at work: producers, a producer with transactions, a reader and a group.
type load struct {
	t       *testing.T
	c       *rig.Fleet
	topic   string
	history history.History
	refused atomic.Int32 // records that were given up
	stop    context.CancelFunc
	done    sync.WaitGroup

	mu    sync.Mutex
	acked [partitions]time.Time // when a record of the partition was last acknowledged
	ended [partitions]time.Time // when a transaction with one last ended
	heard [partitions]time.Time // when one was last read
	worst pause                 // between two of the same
}

func newLoad(t *testing.T, c *rig.Fleet, topic string) *load {
	t.Helper()
	admin := c.Client()
	defer admin.Close()
	if _, err := kadm.NewClient(admin).CreateTopic(t.Context(), partitions, 3, nil, topic); err != nil {
		t.Fatal(err)
	}
	l := &load{t: t, c: c, topic: topic}
	ctx, stop := context.WithCancel(context.WithoutCancel(t.Context()))
	l.stop = stop
	for id := 1; id <= 2; id++ {
		l.done.Go(func() { l.produce(ctx, id) })
	}
	l.done.Go(func() { l.transact(ctx, 3) })
	l.done.Go(func() { l.read(ctx) })
	for range 2 {
		l.done.Go(func() { l.join(ctx) })
	}
	return l
}

func text(v history.Value) []byte { return fmt.Appendf(nil, "%d %d", v.Producer, v.Number) }

func parse(t *testing.T, r *kgo.Record) (v history.Value) {
	if _, err := fmt.Sscan(string(r.Value), &v.Producer, &v.Number); err != nil {
		t.Errorf("%s-%d offset %d holds %q", r.Topic, r.Partition, r.Offset, r.Value)
	}
	return v
}

// pause is a time in which a partition has made no progress.
type pause struct {
	time.Duration
	of        string // who waited
	partition int32
}

func (p pause) String() string {
	return fmt.Sprintf("%v for a %s of partition %d", p.Round(time.Millisecond), p.of, p.partition)
}

// progress notes that something has happened, and the longest pause between two times.
func (l *load) progress(all *[partitions]time.Time, of string, partition int32) {
	now := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	if last := all[partition]; !last.IsZero() && now.Sub(last) > l.worst.Duration {
		l.worst = pause{now.Sub(last), of, partition}
	}
	all[partition] = now
}

// pause returns the longest pause of a producer or consumer, and begins anew.
func (l *load) pause() pause {
	l.mu.Lock()
	defer l.mu.Unlock()
	worst := l.worst
	l.worst = pause{}
	return worst
}

// since reports whether every partition has taken a record after a moment, its reader got one, and a transaction with
// it has ended.
func (l *load) since(at time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	early := func(last time.Time) bool { return !last.After(at) }
	return !slices.ContainsFunc(l.acked[:], early) && !slices.ContainsFunc(l.heard[:], early) && !slices.ContainsFunc(l.ended[:], early)
}

// goOn waits until every partition goes on after a fault.
func (l *load) goOn(after time.Time, fault string) {
	l.t.Helper()
	for !l.since(after) {
		if time.Since(after) > time.Minute {
			l.t.Fatalf("%s, and after a minute some partition still stands still", fault)
		}
		time.Sleep(20 * time.Millisecond)
	}
}

func (l *load) produce(ctx context.Context, id int) {
	client := l.c.Client(kgo.DefaultProduceTopic(l.topic), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer client.Close()
	for i := 0; ctx.Err() == nil; i++ {
		v := history.Value{Producer: id, Number: i}
		client.Produce(context.WithoutCancel(ctx), &kgo.Record{Partition: int32(i % partitions), Value: text(v)}, func(r *kgo.Record, err error) {
			if err != nil {
				if l.refused.Add(1) == 1 {
					l.t.Errorf("produce %s: %v", r.Value, err)
				}
				l.history.Wrote(history.Write{Value: v, Position: history.Position{Partition: r.Partition, Offset: -1}})
				return
			}
			l.history.Wrote(history.Write{Value: v, Position: history.Position{Partition: r.Partition, Offset: r.Offset}, Outcome: history.Acked})
			l.progress(&l.acked, "producer", r.Partition)
		})
		time.Sleep(2 * time.Millisecond)
	}
	if err := client.Flush(context.WithoutCancel(ctx)); err != nil {
		l.t.Error(err)
	}
}

// transact sends records to several partitions at a time. One of ten transactions is taken back.
func (l *load) transact(ctx context.Context, id int) {
	var client *kgo.Client
	number := 0
	for txn := 1; ctx.Err() == nil; txn++ {
		if client == nil {
			client = l.c.Client(kgo.DefaultProduceTopic(l.topic), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.TransactionalID("txn"), kgo.TransactionTimeout(20*time.Second))
		}
		writes, ok := l.one(context.WithoutCancel(ctx), client, id, txn, &number)
		l.history.Wrote(writes...)
		if !ok { // its state is unknown; another life of the producer ends what it has left
			client.Close()
			client = nil
		}
		time.Sleep(5 * time.Millisecond)
	}
	if client != nil {
		client.Close()
	}
}

func (l *load) one(ctx context.Context, client *kgo.Client, id, txn int, number *int) (writes []history.Write, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if err := client.BeginTransaction(); err != nil {
		return nil, false
	}
	var records []*kgo.Record
	for range 1 + rand.IntN(4) {
		v := history.Value{Producer: id, Number: *number}
		at := int32(*number % partitions)
		*number++
		writes = append(writes, history.Write{Value: v, Position: history.Position{Partition: at, Offset: -1}, Txn: txn})
		records = append(records, &kgo.Record{Partition: at, Value: text(v)})
	}
	sent := client.ProduceSync(ctx, records...).FirstErr()
	how, outcome := kgo.TryCommit, history.Acked
	if sent != nil || rand.IntN(10) == 0 {
		how, outcome = kgo.TryAbort, history.Aborted
	}
	if err := client.EndTransaction(ctx, how); err != nil {
		return writes, false
	}
	for i := range writes {
		writes[i].Outcome = outcome
		l.progress(&l.ended, "transaction", writes[i].Partition)
	}
	return writes, true
}

// read follows the whole topic from its start.
func (l *load) read(ctx context.Context) {
	client := l.c.Client(kgo.ConsumeTopics(l.topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	defer client.Close()
	for ctx.Err() == nil {
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			l.progress(&l.heard, "consumer", r.Partition)
			l.history.Read(0, history.Position{Partition: r.Partition, Offset: r.Offset}, parse(l.t, r))
		})
	}
}

const group = "readers"

// join is a member of a group.
func (l *load) join(ctx context.Context) {
	client := l.c.Client(kgo.ConsumeTopics(l.topic), kgo.ConsumerGroup(group), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.AutoCommitInterval(time.Second))
	defer client.Close()
	for ctx.Err() == nil {
		client.PollFetches(ctx)
	}
}

// finish ends the load and holds the cluster to everything that was promised.
func (l *load) finish() {
	l.t.Helper()
	l.stop()
	over := make(chan struct{})
	go func() { l.done.Wait(); close(over) }()
	select {
	case <-over:
	case <-time.After(2 * time.Minute):
		l.t.Fatal("clients are stuck two minutes after the last fault")
	}
	log := l.readAll()
	for _, anomaly := range l.history.Check(log) {
		l.t.Error(anomaly)
	}
	l.t.Logf("%d records acknowledged, %d read back", l.history.Acknowledged(), len(log))
}

// readAll reads the committed log from its start to its end.
func (l *load) readAll() map[history.Position]history.Value {
	l.t.Helper()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(l.t.Context()), 2*time.Minute)
	defer cancel()
	client := l.c.Client(kgo.ConsumeTopics(l.topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	defer client.Close()
	adm := kadm.NewClient(client)
	stable := func() bool {
		committed, err := adm.ListCommittedOffsets(ctx, l.topic)
		ends, err2 := adm.ListEndOffsets(ctx, l.topic)
		same := err == nil && err2 == nil && committed.Error() == nil && ends.Error() == nil
		ends.Each(func(end kadm.ListedOffset) {
			c, _ := committed.Lookup(end.Topic, end.Partition)
			same = same && c.Offset == end.Offset
		})
		return same
	}
	for !stable() { // a transaction that its producer has left ends by its timeout
		if ctx.Err() != nil {
			l.t.Fatal("the last stable offset does not reach the high watermark")
		}
		time.Sleep(200 * time.Millisecond)
	}
	ends, err := adm.ListEndOffsets(ctx, l.topic)
	if err != nil {
		l.t.Fatal(err)
	}
	// A last record in each partition says that everything before it was read: markers take offsets, too.
	producer := l.c.Client(kgo.DefaultProduceTopic(l.topic), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer producer.Close()
	for p := range int32(partitions) {
		if err := producer.ProduceSync(ctx, &kgo.Record{Partition: p, Value: []byte("end")}).FirstErr(); err != nil {
			l.t.Fatal(err)
		}
	}
	log := map[history.Position]history.Value{}
	for left := len(ends[l.topic]); left > 0; {
		fetches := client.PollFetches(ctx)
		if ctx.Err() != nil {
			l.t.Fatalf("%d partitions cannot be read to their end: %v", left, fetches.Errors())
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if string(r.Value) == "end" {
				left--
				return
			}
			log[history.Position{Partition: r.Partition, Offset: r.Offset}] = parse(l.t, r)
		})
	}
	return log
}
