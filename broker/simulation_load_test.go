package broker_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/history"
)

// The topics of a simulation, and the group that copies the first to the second.
const (
	source         = "t"
	copied         = "copy"
	worn           = "worn"   // clients delete records of it while others write
	purgedTopic    = "purged" // the same with transactions, and with a short retention
	compactedTopic = "compacted"
	copiers        = "copiers"
)

// lastingTopics are never deleted. Each has three partitions.
var lastingTopics = []string{source, copied, worn, purgedTopic, compactedTopic}

var topicConfigs = map[string]map[string]*string{
	purgedTopic:    {"retention.ms": new(fmt.Sprint(shortRetention.Milliseconds())), "segment.ms": new("1000")},
	compactedTopic: {"cleanup.policy": new("compact"), "segment.ms": new("1000")},
}

// load is what clients do meanwhile, and what they were told.
type load struct {
	t       *testing.T
	w       *world
	history history.History
	senders crew // of records to the source
	others  crew // who read them, and copy them
	ctx     context.Context
	giveUp  context.CancelFunc // ends ctx, and with it what clients wait for

	adminLock chan struct{}      // held while the metadata is changed; a mutex would stop the simulated time
	recreate  chan chan struct{} // asks for the next short-lived topic, and is told when that has its records
	current   shortLived         // the short-lived topic that exists now
	updates   []history.Update   // of the compacted topic
	groupAt   [3]atomic.Int64    // where the group was last seen in each partition of the source
}

// crew are clients that work until they are told to stop.
type crew struct {
	ctx  context.Context
	stop context.CancelFunc
	all  sync.WaitGroup
}

func newLoad(t *testing.T, w *world) *load {
	t.Helper()
	l := &load{t: t, w: w, adminLock: make(chan struct{}, 1), recreate: make(chan chan struct{})}
	l.ctx, l.giveUp = context.WithCancel(context.Background())
	admin := l.client()
	for _, topic := range lastingTopics {
		if _, err := kadm.NewClient(admin).CreateTopic(t.Context(), 3, 3, topicConfigs[topic], topic); err != nil {
			t.Fatal(err)
		}
	}
	admin.Close()
	l.senders.ctx, l.senders.stop = context.WithCancel(l.ctx)
	l.others.ctx, l.others.stop = context.WithCancel(l.ctx)
	for id := range 2 {
		l.senders.all.Go(func() { l.produce(id) })
		l.senders.all.Go(func() { l.transact(2 + id) })
		l.others.all.Go(func() { l.copy(id) })
	}
	l.senders.all.Go(l.fill)
	l.senders.all.Go(l.wear)
	l.senders.all.Go(l.move)
	l.senders.all.Go(l.update)
	l.senders.all.Go(l.reconfigure)
	l.senders.all.Go(l.recreateTopics)
	l.others.all.Go(l.read)
	l.others.all.Go(l.watchGroup)
	return l
}

// far is a connection over which a request takes time. A client that asks again at once, until it hears something else, would stop the
// clock otherwise.
type far struct{ net.Conn }

// Write sends after a while.
func (f far) Write(b []byte) (int, error) {
	time.Sleep(time.Millisecond)
	return f.Conn.Write(b)
}

// seedNames lead clients to the brokers, wherever those have moved.
var seedNames = []string{"broker1:9092", "broker2:9092", "broker3:9092"}

// dialer connects clients to brokers. Only the operator's clients reach one that is hidden.
func (l *load) dialer(operator bool) kgo.Opt {
	return kgo.Dialer(func(ctx context.Context, _, addr string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		time.Sleep(time.Millisecond) // see far
		for i, m := range l.w.nodes {
			if addr == seedNames[i] {
				addr = m.host() + ":9092"
			}
			if addr == m.host()+":9092" && m.hidden.Load() && !operator {
				return nil, &net.OpError{Op: "dial", Net: "tcp", Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
			}
		}
		c, err := l.w.net.Host("client", env.RealClock()).Dial(ctx, addr)
		return far{c}, err
	})
}

func (l *load) client(opts ...kgo.Opt) *kgo.Client {
	l.t.Helper()
	c, err := kgo.NewClient(append([]kgo.Opt{
		kgo.WithContext(l.ctx), kgo.SeedBrokers(seedNames...), l.dialer(false),
		kgo.RequestRetries(1 << 30), kgo.MetadataMinAge(100 * time.Millisecond), kgo.WithLogger(l.logger()),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0),
		kgo.MetadataMaxAge(20 * time.Second), // a client that waits for a coordinator learns new addresses in no other way
	}, opts...)...)
	if err != nil {
		l.t.Fatal(err)
	}
	return c
}

// logger lets the clients speak where one seed is looked at.
func (l *load) logger() kgo.Logger {
	if *seedFlag == 0 {
		return nil
	}
	return kgo.BasicLogger(os.Stderr, kgo.LogLevelInfo, func() string { return time.Now().Format("15:04:05.000 ") })
}

// reader returns a client that reads what is committed of a topic, from its start.
func (l *load) reader(topic string, opts ...kgo.Opt) *kgo.Client {
	return l.client(append(opts, kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))...)
}

func placeOf(r *kgo.Record) history.Place {
	return history.Place{Partition: r.Partition, Offset: r.Offset}
}

func textOf(v history.Value) []byte { return fmt.Appendf(nil, "%d %d", v.Producer, v.Number) }

func (l *load) valueOf(r *kgo.Record) (v history.Value) {
	if _, err := fmt.Sscan(string(r.Value), &v.Producer, &v.Number); err != nil {
		l.t.Errorf("%s-%d: offset %d holds %q", r.Topic, r.Partition, r.Offset, r.Value)
	}
	return v
}

// produce sends one record after the other, each until it is acknowledged.
func (l *load) produce(id int) {
	c := l.client(kgo.MaxBufferedRecords(50))
	defer c.Close()
	for i := 0; l.senders.ctx.Err() == nil; i++ {
		v := history.Value{Producer: id, Number: i}
		c.Produce(l.ctx, &kgo.Record{Topic: source, Partition: int32(i % 3), Value: textOf(v)}, func(r *kgo.Record, err error) {
			w := history.Write{Value: v, Place: placeOf(r), Outcome: history.Done}
			if err != nil {
				w = history.Write{Value: v, Place: history.Place{Partition: r.Partition, Offset: -1}}
			}
			l.checkProduced(source, err)
			l.history.Wrote(w)
		})
		time.Sleep(100 * time.Millisecond)
	}
	_ = c.Flush(l.ctx) // each record has told its error
}

// checkProduced reports the first record that a producer has given up. Those behind it fail for the same reason.
func (l *load) checkProduced(topic string, err error) {
	if err != nil && l.ctx.Err() == nil && !l.t.Failed() {
		l.t.Errorf("produce-failed: a record of %s: %v", topic, err)
	}
}

// read follows the source.
func (l *load) read() {
	c := l.reader(source)
	defer c.Close()
	for l.others.ctx.Err() == nil {
		c.PollFetches(l.others.ctx).EachRecord(func(r *kgo.Record) { l.history.Read(0, placeOf(r), l.valueOf(r)) })
	}
}

// txnPatience is how long a client waits for one transaction: less than some faults last.
const txnPatience = 5 * time.Second

// txnExpiry is how long a coordinator waits for it.
const txnExpiry = 10 * time.Second

// transactor returns a client that sends in transactions. It has its producer id: a client that is closed without one asks for it again
// at once, until the rest of it has ended, and simulated time does not pass.
func (l *load) transactor(id string, opts ...kgo.Opt) *kgo.Client {
	c := l.client(append(opts, kgo.TransactionalID(id), kgo.TransactionTimeout(txnExpiry))...)
	context.AfterFunc(l.ctx, c.Close) // nothing else ends the wait for a record that was sent once
	for l.ctx.Err() == nil {
		if _, _, err := c.ProducerID(l.ctx); err == nil {
			break
		}
		time.Sleep(100 * time.Millisecond)
	}
	return c
}

// transact sends transactions over several partitions. Of ten, one is taken back, and one left open by a producer that ends.
func (l *load) transact(id int) {
	rng := rand.New(rand.NewPCG(l.w.seed, uint64(id)))
	var opts []kgo.Opt
	if id%2 == 1 { // a client that knows no epochs of transactions, and counts its records on over them
		opts = append(opts, kgo.MaxVersions(kversion.V3_7_0()))
	}
	number := 0
	var c *kgo.Client
	for txn := 1; l.senders.ctx.Err() == nil; txn++ {
		if c == nil {
			c = l.transactor(fmt.Sprint("txn-", id), opts...)
		}
		var writes []history.Write
		for range 1 + rng.IntN(4) {
			writes = append(writes, history.Write{Value: history.Value{Producer: id, Number: number}, Place: history.Place{Partition: int32(number % 3), Offset: -1}, Txn: txn})
			number++
		}
		outcome, healthy := l.transaction(c, writes, rng.IntN(10))
		for i := range writes {
			writes[i].Outcome = outcome
		}
		l.history.Wrote(writes...)
		if !healthy { // another life of the producer ends what this one has left
			c.Close()
			c = nil
		}
		time.Sleep(time.Duration(rng.IntN(500)) * time.Millisecond)
	}
	if c != nil {
		c.Close()
	}
}

// transaction returns what became of one transaction, and whether its producer can go on.
func (l *load) transaction(c *kgo.Client, writes []history.Write, fate int) (outcome history.Outcome, healthy bool) {
	ctx, cancel := context.WithTimeout(l.ctx, txnPatience)
	defer cancel()
	if err := c.BeginTransaction(); err != nil {
		return history.Refused, false
	}
	var records []*kgo.Record
	for _, w := range writes {
		records = append(records, &kgo.Record{Topic: source, Partition: w.Partition, Value: textOf(w.Value)})
	}
	err := c.ProduceSync(ctx, records...).FirstErr()
	switch {
	case fate == 0:
		return history.Refused, false
	case err != nil || fate == 1:
		return history.Refused, errors.Join(err, c.EndTransaction(ctx, kgo.TryAbort)) == nil
	case c.EndTransaction(ctx, kgo.TryCommit) != nil:
		return history.Unknown, false
	}
	return history.Done, true
}
