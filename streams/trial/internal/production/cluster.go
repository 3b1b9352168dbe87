package production

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/cut"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/logcopy"
	"github.com/weirstream/weir/internal/logcopy/batch"
	"github.com/weirstream/weir/internal/logcopy/committed"
)

// Use is what an app does with a topic.
type Use int

// The uses.
const (
	Unused Use = iota
	Read
	Written
)

// Cluster is a running cluster.
type Cluster struct {
	// Dial returns a new client. The caller closes them all.
	Dial func(context.Context) (*kgo.Client, error)
	App  string
	// Uses says which topics a point needs, given the app's offsets.
	Uses func(offsets logcopy.Offsets) func(topic string) Use

	client *kgo.Client
}

const (
	retryTimeout = 30 * time.Second // long enough for the election of a leader
	holdAfter    = time.Second      // without a moment between two transactions
	quietTimeout = 10 * time.Second
)

// attempt is one try to take a point.
type attempt struct {
	*cut.Cut
	metadata logcopy.Metadata // with the topics that are used
	use      func(topic string) Use
	stable   kadm.ListedOffsets
	isQuiet  bool
}

// Now returns the present point. It looks for a moment between two transactions of the app, which disturbs nothing and needs no further
// permission. If there is none, it has the brokers hold commits. If they refuse, the point may not be consistent.
func (c *Cluster) Now(ctx context.Context) (_ *Point, err error) {
	if c.client, err = c.Dial(ctx); err != nil { // an earlier one may still take a broker that has died for the coordinator
		return nil, err
	}
	_, mayHold, err := kafka.WeirVersion(ctx, c.client)
	a := new(attempt)
	for began := time.Now(); err == nil && (a.Cut == nil || !a.isQuiet && time.Since(began) < quietTimeout); {
		hold := mayHold && time.Since(began) >= holdAfter
		err = kafka.Retry(ctx, retryTimeout, func() error {
			err := c.try(ctx, a, hold)
			if errors.Is(err, cut.ErrCannotHold) {
				hold, mayHold = false, false
				err = c.try(ctx, a, false)
			}
			if err != nil {
				a.use = nil // a leader may have changed
			}
			return err
		})
		if err == nil && !a.isQuiet {
			env.Sleep(ctx, env.RealClock(), min(7*time.Millisecond+time.Since(began)/100, 50*time.Millisecond))
		}
	}
	if err != nil {
		return nil, fmt.Errorf("read the offsets of production: %w", err)
	}
	return c.describe(ctx, a)
}

func (c *Cluster) offsets(ctx context.Context) (logcopy.Offsets, error) {
	groups := map[string]*logcopy.Group{c.App: {}}
	if logcopy.ReadOffsets(ctx, c.client, groups); groups[c.App].Err != nil {
		return nil, fmt.Errorf("group %s: %w", c.App, groups[c.App].Err)
	}
	return groups[c.App].Offsets, nil
}

func (c *Cluster) findTopics(ctx context.Context, a *attempt) error {
	offsets, err := c.offsets(ctx)
	if err != nil {
		return err
	}
	a.use = c.Uses(offsets)
	a.metadata, err = logcopy.ReadMetadata(ctx, c.client)
	maps.DeleteFunc(a.metadata.Topics, func(name string, _ *logcopy.Topic) bool { return a.use(name) == Unused })
	return err
}

// try reads the app's offsets, the last stable offsets, the end offsets, and the app's offsets again. No transaction is split if the second
// equal the third, since then all that had committed have their markers, and if the first equal the last, since then no other has committed.
func (c *Cluster) try(ctx context.Context, a *attempt, hold bool) (err error) {
	if a.isQuiet = false; a.use == nil {
		if err := c.findTopics(ctx, a); err != nil {
			return err
		}
	}
	var offsets logcopy.Offsets
	request := cut.Request{Client: c.client, Clock: env.RealClock(), Brokers: a.metadata.Brokers, Topics: a.metadata.Topics, Hold: hold}
	request.Groups = func(ctx context.Context) (_ map[string]*logcopy.Group, err error) {
		if offsets, err = c.offsets(ctx); err == nil && len(request.Topics) > 0 {
			a.stable, err = kafka.Check(kadm.NewClient(c.client).ListCommittedOffsets(ctx, slices.Collect(maps.Keys(request.Topics))...))
		}
		return map[string]*logcopy.Group{c.App: {Offsets: offsets}}, err
	}
	if a.Cut, err = request.Take(ctx); err != nil || hold {
		a.isQuiet = hold
		return err
	}
	for tp, b := range a.Bounds {
		if a.stable[tp.Topic][tp.Index].Offset != b.End && a.use(tp.Topic) == Written {
			return nil
		}
	}
	after, err := c.offsets(kadm.RequireStable(ctx))
	if a.isQuiet = err == nil && maps.Equal(offsets, after); errors.Is(err, kerr.UnstableOffsetCommit) {
		return nil
	}
	return err
}

func (c *Cluster) describe(ctx context.Context, a *attempt) (*Point, error) {
	p := &Point{Name: "the cluster", Time: a.At, Cluster: a.metadata.Cluster, Consistent: a.isQuiet, Topics: map[string]*Topic{}, Groups: map[string]logcopy.Offsets{}}
	var groups map[string]*logcopy.Group
	var configs map[string]kadm.ResourceConfig
	err := kafka.Retry(ctx, retryTimeout, func() (err error) {
		if configs, err = logcopy.DescribeConfigs(ctx, c.client, slices.Collect(maps.Keys(a.metadata.Topics))); err == nil {
			groups, err = logcopy.ListGroups(ctx, c.client)
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("describe production: %w", err)
	}
	maps.DeleteFunc(groups, func(_ string, g *logcopy.Group) bool { return g.Share })
	logcopy.ReadOffsets(ctx, c.client, groups) // they only tell which apps write the input
	maps.Copy(groups, a.Groups)
	for name, g := range groups {
		p.Groups[name] = g.Offsets
	}
	listed, _ := kadm.NewClient(c.client).ListTransactions(ctx, nil, nil) // they only tell which other producers write the outputs
	p.Transactions = map[int64]string{}
	for id, t := range listed {
		p.Transactions[t.ProducerID] = id
	}
	for name, t := range a.metadata.Topics {
		own := &Topic{Lineage: t.Lineage, Configs: logcopy.ValuesOf(configs[name].Configs)}
		for i := range t.Leaders {
			own.Bounds = append(own.Bounds, a.Bounds[logcopy.TopicPartition{Topic: name, Index: int32(i)}])
		}
		p.Topics[name] = own
	}
	p.ReadBatches = func(ctx context.Context, spans []Span, visit Visit) error {
		for i := range spans {
			if err := c.read(ctx, a, p, &spans[i], func(b batch.Batch, visible bool) error { return visit(i, b, visible) }); err != nil {
				return err
			}
		}
		return nil
	}
	return p, nil
}

func (c *Cluster) read(ctx context.Context, a *attempt, p *Point, s *Span, visit func(batch.Batch, bool) error) error {
	t, end := a.metadata.Topics[s.Topic], p.Topics[s.Topic].Bounds[s.Index].End
	reader := committed.Reader{Client: c.client, Log: committed.Log{
		Partition: t.Partition(int(s.Index)), Leader: t.Leaders[s.Index].Broker, Stable: min(a.stable[s.Topic][s.Index].Offset, end), End: end,
	}}
	if s.FromOpen {
		s.From = max(s.From, reader.Log.Stable)
	}
	err := reader.ReadBatches(ctx, s.From, s.To, visit)
	p.Topics[s.Topic].HasGaps = p.Topics[s.Topic].HasGaps || reader.HasGaps()
	if _, isKnown := p.Topics[s.Topic].Configs["cleanup.policy"]; err == nil && s.IsState && reader.HasGaps() && (p.Topics[s.Topic].IsCompacted() || !isKnown) {
		err = reader.CheckReplaced(ctx, s.To)
	}
	return err
}
