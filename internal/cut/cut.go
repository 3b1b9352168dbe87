// Package cut reads the end offsets of topics, and the offsets of groups, so that they split no transaction.
//
// While all brokers hold new commits, and have finished the earlier ones, every transaction has its commit markers either below
// all end offsets or below none, and likewise its offsets. The order of the reads serves applications without transactions: the
// ends come after the group offsets, so they include the results of all that the groups have consumed, and the starts come first,
// so they include all that the groups have not.
package cut

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/logcopy"
)

// Request says what a cut has.
type Request struct {
	Client  *kgo.Client
	Clock   env.Clock
	Brokers []int32 // all that are running
	Topics  map[string]*logcopy.Topic
	// Groups reads the offsets of the groups. It may be nil.
	Groups func(context.Context) (map[string]*logcopy.Group, error)
	// Hold makes the brokers hold commits, which only Weir can. Without it, the offsets are read one after the other.
	Hold bool
}

// Cut is the offsets at one moment.
type Cut struct {
	At     time.Time // when the last offset was read
	Bounds map[logcopy.TopicPartition]Bounds
	Groups map[string]*logcopy.Group
	Held   time.Duration // how long commits were held
}

// Bounds are the log start offset and the high watermark of a partition. A transaction is in the cut if its commit marker is below End.
type Bounds struct{ Start, End int64 }

// Take makes one attempt. After an error, the topics' leaders may be outdated.
func (r *Request) Take(ctx context.Context) (*Cut, error) {
	c := &Cut{Bounds: map[logcopy.TopicPartition]Bounds{}}
	if err := r.readBounds(ctx, c, func(b *Bounds, l *logcopy.Bounds) { b.Start = l.Start }); err != nil { // it also finds a dead leader before the hold
		return nil, err
	}
	read := func(ctx context.Context) (err error) {
		if r.Groups != nil {
			if c.Groups, err = r.Groups(ctx); err != nil {
				return err
			}
		}
		err = r.readBounds(ctx, c, func(b *Bounds, l *logcopy.Bounds) { b.End = l.End })
		c.At = r.Clock.Now()
		return err
	}
	var err error
	if r.Hold {
		c.Held, err = r.holding(ctx, read)
	} else {
		err = read(ctx)
	}
	if err != nil {
		return nil, err
	}
	return c, nil
}

func (r *Request) readBounds(ctx context.Context, c *Cut, set func(*Bounds, *logcopy.Bounds)) error {
	byLeader := map[int32][]*logcopy.Bounds{}
	for name, t := range r.Topics {
		for i, l := range t.Leaders {
			if l.Broker < 0 {
				return fmt.Errorf("partition %s-%d has no leader", name, i)
			}
			byLeader[l.Broker] = append(byLeader[l.Broker], &logcopy.Bounds{Partition: t.Partition(i), LeaderEpoch: l.Epoch, Epoch: -1})
		}
	}
	logcopy.PerBroker(byLeader, func(broker int, parts []*logcopy.Bounds) { logcopy.ReadBounds(ctx, r.Client.Broker(broker), parts) })
	for _, parts := range byLeader {
		for _, p := range parts {
			if p.Err != nil {
				return fmt.Errorf("list the offsets of %s-%d: %w", p.Topic, p.Index, p.Err)
			}
			tp := logcopy.TopicPartition{Topic: p.Topic, Index: p.Index}
			b := c.Bounds[tp]
			set(&b, p)
			c.Bounds[tp] = b
		}
	}
	return nil
}
