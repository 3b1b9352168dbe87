// Package sandbox is the embedded broker of a trial, with its copies of production's topics.
package sandbox

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/broker"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/logcopy"
	"github.com/weirstream/weir/internal/logcopy/committed"
)

// Broker is a running broker on a free loopback port. It has production's data and no logins, so it admits only its owner.
type Broker struct {
	Addr   string
	Client *kgo.Client

	stop func() error
}

const retryTimeout = 30 * time.Second

// Start starts a broker in an empty directory. It deletes no records by itself, and syncs its files only when it is closed.
func Start(ctx context.Context, dir string) (*Broker, error) {
	node, stop, err := broker.Start(ctx, broker.Config{Dir: dir, Listen: "127.0.0.1:0", OwnerOnly: true, Properties: map[string]string{
		"weir.durability": "pagecache", "group.initial.rebalance.delay.ms": "0", "auto.create.topics.enable": "false",
		"offsets.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1", "offset.metadata.max.bytes": "32767",
		"log.cleaner.enable": "false", "log.retention.check.interval.ms": "31536000000",
	}})
	if err != nil {
		return nil, fmt.Errorf("start the embedded broker: %w", err)
	}
	b := &Broker{Addr: node.ClientAddr(), stop: stop}
	if b.Client, err = logcopy.NewClient(context.WithoutCancel(ctx), kafka.Cluster{Brokers: []string{b.Addr}, ClientID: "trial"}); err != nil {
		return nil, errors.Join(err, b.stop())
	}
	return b, nil
}

// Close stops the broker.
func (b *Broker) Close() error {
	b.Client.Close()
	if err := b.stop(); err != nil {
		return fmt.Errorf("the embedded broker: %w", err)
	}
	return nil
}

// Commit sets the offsets of a group.
func (b *Broker) Commit(ctx context.Context, group string, offsets logcopy.Offsets) error {
	return kafka.Retry(ctx, retryTimeout, func() error {
		m, err := logcopy.ReadMetadata(ctx, b.Client)
		if err != nil {
			return err
		}
		known := logcopy.Offsets{}
		for tp, o := range offsets {
			if t := m.Topics[tp.Topic]; t != nil && int(tp.Index) < len(t.Leaders) {
				known[tp] = o
			}
		}
		return logcopy.Commit{Group: group, Offsets: known, TopicID: func(topic string) [16]byte { return m.Topics[topic].TopicID }}.Send(ctx, b.Client)
	})
}

// Log is a topic that nothing writes any more.
type Log struct {
	Starts []int64 // by partition; a caller may raise them

	readers []committed.Reader
}

// Open returns a topic, which is empty if it does not exist.
func (b *Broker) Open(ctx context.Context, topic string) (l *Log, err error) {
	err = kafka.Retry(ctx, retryTimeout, func() error {
		l = &Log{}
		m, err := logcopy.ReadMetadata(ctx, b.Client)
		t, admin := m.Topics[topic], kadm.NewClient(b.Client)
		if err != nil || t == nil {
			return err
		}
		starts, errStarts := kafka.Check(admin.ListStartOffsets(ctx, topic))
		stable, errStable := kafka.Check(admin.ListCommittedOffsets(ctx, topic))
		ends, err := kafka.Check(admin.ListEndOffsets(ctx, topic))
		if err = errors.Join(errStarts, errStable, err); err != nil {
			return err
		}
		for i, leader := range t.Leaders {
			end := ends[topic][int32(i)].Offset
			if stable[topic][int32(i)].Offset != end { // markers are written after the response to a commit
				return fmt.Errorf("a transaction is open in %s", topic)
			}
			l.Starts = append(l.Starts, starts[topic][int32(i)].Offset)
			l.readers = append(l.readers, committed.Reader{Client: b.Client, Log: committed.Log{Partition: t.Partition(i), Leader: leader.Broker, Stable: end, End: end}})
		}
		return nil
	})
	return l, err
}

// Offsets returns how many offsets [Log.Each] passes.
func (l *Log) Offsets() (n int64) {
	for i := range l.readers {
		n += l.readers[i].Log.End - l.Starts[i]
	}
	return n
}

// Each calls visit for the committed records. A record is valid until visit returns.
func (l *Log) Each(ctx context.Context, visit func(*kgo.Record) error) error {
	for i := range l.readers {
		if err := l.readers[i].Read(ctx, l.Starts[i], l.readers[i].Log.End, visit); err != nil {
			return err
		}
	}
	return nil
}

// At calls visit for one record.
func (l *Log) At(ctx context.Context, partition int32, offset int64, visit func(*kgo.Record) error) error {
	return l.readers[partition].Read(ctx, offset, offset+1, visit)
}

// FirstTime returns the timestamp of the first record in the last of several partitions, or else the highest number.
func (l *Log) FirstTime(ctx context.Context) (at int64, _ error) {
	at, last := math.MaxInt64, len(l.readers)-1
	if last < 1 {
		return at, nil
	}
	err := l.readers[last].Read(ctx, l.Starts[last], l.readers[last].Log.End, func(r *kgo.Record) error {
		at = r.Timestamp.UnixMilli()
		return committed.ErrStop
	})
	return at, err
}
