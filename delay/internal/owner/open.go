package owner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/delay/internal/timeline"
	"github.com/weirstream/weir/internal/delayformat"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/statestore"
)

// transactionTimeout is how long a transaction of an owner that is lost may stay open.
const transactionTimeout = time.Minute

// deliveryTimeout is how long everything waits for a target that does not answer.
const deliveryTimeout = 20 * time.Second

// usualBatch is the largest batch before it is compressed, and largeBatch that of topics that got a record which is larger. Producers
// may compress such records to what a tier takes.
const usualBatch, largeBatch = 1<<20 + 12, 64 << 20

// warm is how long the connections of an owner stay open that are not used. Kafka closes them after ten minutes. With the 30
// seconds of the client, a record that comes alone would wait for three new connections, one after another.
const warm = 9 * time.Minute

// fetchWait is how long a fetch waits for records. The client may begin one as soon as it has the first of some new partitions, and
// the others then wait for its end: their records, or the answers that an owner needs before it sends anything.
const fetchWait = 500 * time.Millisecond

// fetchBytes bounds a fetch, and with it the memory of an owner that has a backlog. The client decodes a whole response at once,
// and a small record that takes 10 compressed bytes there takes 400 as a kgo.Record. A larger batch is still fetched whole.
const fetchBytes = 256 << 10

// open fences the owner before this one, and brings the timeline to where that one left it.
func (o *Owner) open(ctx context.Context) error {
	o.orders = nil
	large := maps.Clone(o.large) // the producers ask at any time
	batch := func(topic string) int32 {
		if large[topic] {
			return largeBatch
		}
		return usualBatch
	}
	err := o.turns.open(func(n int) (*kafka.TxnProducer, error) {
		return kafka.OpenTxnProducer(ctx, o.Cluster, fmt.Sprintf("weir-delay-%d-%d", o.Partition, n), transactionTimeout,
			kgo.RecordPartitioner(kafka.Partitioner()), kgo.ProducerLinger(0), kgo.ProducerBatchMaxBytesFn(batch),
			kgo.MetadataMinAge(100*time.Millisecond), kgo.RecordDeliveryTimeout(deliveryTimeout), kgo.ConnIdleTimeout(warm))
	})
	if err != nil {
		return err
	}
	if o.cl, err = o.Cluster.Client(context.WithoutCancel(ctx),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchMaxWait(fetchWait), kgo.FetchMaxBytes(fetchBytes), kgo.FetchMaxPartitionBytes(fetchBytes),
		kgo.ConnIdleTimeout(warm)); err != nil {
		return err
	}
	o.adm = kadm.NewClient(o.cl)
	if err := o.checkCommands(ctx); err != nil {
		return err
	}
	o.targets.cl, o.targets.known = o.cl, map[string]target{}
	if err := o.openIndex(); err != nil {
		return err
	}
	began := o.Clock.Now()
	if err := o.catchUp(ctx); err != nil {
		return err
	}
	o.Counts.Rebuild.Store(int64(o.Clock.Now().Sub(began)))
	from := map[string]map[int32]kgo.Offset{delayformat.CommandTopic: {0: kgo.NewOffset().At(o.tl.Next(o.Commands))}}
	for _, l := range o.Logs {
		from[l.Tier.Topic] = map[int32]kgo.Offset{o.Partition: kgo.NewOffset().At(o.tl.Next(l.Number))}
	}
	o.cl.AddConsumePartitions(from)
	return nil
}

// checkCommands returns an error if the command topic was created again since the service made its plan. The owner would keep
// its offset under the old topic's number, and the next one would apply the same commands again.
func (o *Owner) checkCommands(ctx context.Context) error {
	found, err := o.adm.ListTopicsWithInternal(ctx, delayformat.CommandTopic)
	if err = cmp.Or(err, found.Error()); err != nil {
		return fmt.Errorf("describe topic %s: %w", delayformat.CommandTopic, err)
	}
	if Number(delayformat.CommandTopic, found[delayformat.CommandTopic].ID) != o.Commands {
		return fmt.Errorf("topic %s was created again; the partition waits until the service has noticed that", delayformat.CommandTopic)
	}
	return nil
}

// mostIndexes is how many folders are tried for an index.
const mostIndexes = 8

// openIndex opens the index of the partition. One that another process has, such as an owner that does not know yet
// that it is none any more, or that cannot be read, is left alone: the next folder is taken, and an index can be built
// anywhere.
func (o *Owner) openIndex() error {
	var failed error
	for n := range mostIndexes {
		dir := filepath.Join(o.Dir, strconv.Itoa(int(o.Partition)))
		if n > 0 {
			dir += "-" + strconv.Itoa(n)
		}
		db, err := o.Engine.Open(dir)
		if err == nil {
			if o.tl, err = timeline.Open(db); err == nil {
				o.db, o.index = db, dir
				return nil
			}
			err = errors.Join(err, db.Close())
		}
		if failed = err; !errors.Is(err, statestore.ErrInUse) {
			o.Log.Warn("an index cannot be used; it is built anew elsewhere, and its folder can be deleted", slog.String("dir", dir), slog.Any("error", err))
		}
	}
	return fmt.Errorf("open the index of partition %d: %w", o.Partition, failed)
}

// catchUp learns what earlier owners have done.
func (o *Owner) catchUp(ctx context.Context) error {
	err := o.learn(ctx)
	if errors.Is(err, timeline.ErrUseless) {
		o.Log.Info("the index is too old, and is built anew", slog.Int("partition", int(o.Partition)))
		if err = o.tl.Wipe(); err == nil {
			err = o.learn(ctx)
		}
	}
	if err != nil {
		return err
	}
	topics := make([]string, len(o.Logs))
	for i, l := range o.Logs {
		topics[i] = l.Tier.Topic
	}
	starts, err := listed(o.adm.ListStartOffsets(ctx, topics...))
	if err != nil {
		return err
	}
	o.starts = map[uint32]int64{}
	for _, l := range o.Logs {
		start, _ := starts.Lookup(l.Tier.Topic, o.Partition)
		o.starts[l.Number] = start.Offset
		err := o.recall(ctx, l, start.Offset)
		if err == nil && o.tl.Next(l.Number) < start.Offset { // somebody has deleted what nobody had read
			err = o.tl.Recall(o.now(), nil, map[uint32]timeline.Log{l.Number: {Topic: l.Tier.Topic, Next: start.Offset}})
		}
		if err != nil {
			return err
		}
	}
	// Logs that are no more have nothing to be recalled, and the commands have had their effect.
	return o.tl.Recall(o.now(), nil, o.tl.Progress().Logs)
}

func listed(offsets kadm.ListedOffsets, err error) (kadm.ListedOffsets, error) {
	if err == nil {
		err = offsets.Error()
	}
	if err != nil {
		return nil, fmt.Errorf("list offsets: %w", err)
	}
	return offsets, nil
}

// learn reads the timeline's own records that its index does not know.
func (o *Owner) learn(ctx context.Context) error {
	ends, err := listed(o.adm.ListEndOffsets(ctx, delayformat.StateTopic))
	if err != nil {
		return err
	}
	end, ok := ends.Lookup(delayformat.StateTopic, o.Partition)
	if !ok {
		return fmt.Errorf("topic %s has no partition %d", delayformat.StateTopic, o.Partition)
	}
	var some []timeline.Record
	var failed error
	learn := func() {
		if failed == nil && len(some) > 0 {
			failed = o.tl.Learn(o.now(), some)
		}
		some = some[:0]
	}
	err = kafka.ReadPartition(ctx, o.Cluster, delayformat.StateTopic, o.Partition, o.tl.State(), end.Offset, func(r *kgo.Record) {
		if some = append(some, timeline.Record{Key: r.Key, Value: r.Value}); len(some) == batchRecords {
			learn()
		}
	}, kgo.FetchMaxBytes(fetchBytes))
	if learn(); err != nil || failed != nil {
		return errors.Join(err, failed)
	}
	return o.tl.Settle(o.now(), end.Offset)
}

// recall takes records of a log again that an earlier owner has taken.
func (o *Owner) recall(ctx context.Context, l Log, start int64) error {
	from, to := max(o.tl.Next(l.Number), start), o.tl.Progress().Logs[l.Number].Next
	var some []timeline.Entry
	var failed error
	recall := func(next int64) {
		if failed == nil {
			failed = o.tl.Recall(o.now(), some, map[uint32]timeline.Log{l.Number: {Topic: l.Tier.Topic, Next: next}})
		}
		some = some[:0]
	}
	err := kafka.ReadPartition(ctx, o.Cluster, l.Tier.Topic, o.Partition, from, to, func(r *kgo.Record) {
		if r.Offset >= to {
			return
		}
		if e, op, _ := read(l, r); op == delayformat.Schedule {
			some = append(some, e)
		}
		if len(some) == batchRecords {
			recall(r.Offset + 1)
		}
	}, kgo.FetchMaxBytes(fetchBytes))
	if err == nil && len(some) > 0 {
		recall(to)
	}
	return errors.Join(err, failed)
}
