package backup

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/internal/admin/extension"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/logcopy"
)

// cut is the offsets of a point.
//
// While all brokers hold new commits, and have finished the earlier ones, every transaction has its commit markers either below
// all end offsets or below none, and likewise its offsets. The order of the reads serves applications without transactions: the
// ends come after the group offsets, so they include the results of all that the groups have consumed, and the starts come first,
// so they include all that the groups have not.
type cut struct {
	view   *view
	at     time.Time // when the last offset was read
	bounds map[logcopy.TopicPartition]bounds
	groups map[string]*logcopy.Group
	held   time.Duration

	shareConfigs map[string]map[string]string // by group
}

type bounds struct{ start, end int64 }

// ErrCannotHold means that the cluster does not let this backup hold commits.
var ErrCannotHold = errors.New("commits cannot be held for a consistent point")

func (r *Runner) takeCut(ctx context.Context, v *view) (*cut, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	c := &cut{view: v, bounds: map[logcopy.TopicPartition]bounds{}}
	if err := r.readBounds(ctx, c, func(b *bounds, l *logcopy.Bounds) { b.start = l.Start }); err != nil { // it also finds a dead leader before the hold
		return nil, err
	}
	read := func(ctx context.Context) (err error) {
		if c.groups, err = r.readGroups(ctx); err != nil {
			return err
		}
		err = r.readBounds(ctx, c, func(b *bounds, l *logcopy.Bounds) { b.end = l.End })
		c.at = r.clock.Now()
		return err
	}
	var err error
	if r.holds {
		c.held, err = r.holding(ctx, v.brokers, read)
	} else {
		err = read(ctx)
	}
	if err != nil {
		return nil, err
	}
	after, err := r.readTopics(ctx)
	if err != nil {
		return nil, err
	}
	return c, cmp.Or(after.changedSince(v), r.readShareConfigs(ctx, c))
}

func (r *Runner) readShareConfigs(ctx context.Context, c *cut) (err error) {
	if err := logcopy.AddConfiguredGroups(ctx, r.cl, c.groups); err != nil {
		return err
	}
	c.shareConfigs = map[string]map[string]string{}
	for name, g := range c.groups {
		if !g.Share {
			continue
		}
		if c.shareConfigs[name], err = logcopy.ShareConfigs(ctx, r.cl, name); err != nil {
			return fmt.Errorf("share group %s: %w", name, err)
		}
	}
	return nil
}

func (r *Runner) readBounds(ctx context.Context, c *cut, set func(*bounds, *logcopy.Bounds)) error {
	byLeader := map[int32][]*logcopy.Bounds{}
	for name, t := range c.view.topics {
		for i, l := range t.Leaders {
			if l.Broker < 0 {
				return fmt.Errorf("partition %s-%d has no leader", name, i)
			}
			byLeader[l.Broker] = append(byLeader[l.Broker], &logcopy.Bounds{Partition: t.Partition(i), LeaderEpoch: l.Epoch, Epoch: -1})
		}
	}
	logcopy.PerBroker(byLeader, func(broker int, parts []*logcopy.Bounds) { logcopy.ReadBounds(ctx, r.cl.Broker(broker), parts) })
	for _, parts := range byLeader {
		for _, p := range parts {
			if p.Err != nil {
				return fmt.Errorf("list the offsets of %s-%d: %w", p.Topic, p.Index, p.Err)
			}
			tp := logcopy.TopicPartition{Topic: p.Topic, Index: p.Index}
			b := c.bounds[tp]
			set(&b, p)
			c.bounds[tp] = b
		}
	}
	return nil
}

func (r *Runner) readGroups(ctx context.Context) (map[string]*logcopy.Group, error) {
	groups, err := logcopy.ListGroups(ctx, r.cl)
	if err != nil {
		return nil, err
	}
	for i := 0; r.last != nil && i < len(r.last.Groups); i++ { // Apache Kafka does not list those whose coordinator has no leader
		if g := r.last.Groups[i]; groups[g.Name] == nil && !g.Share {
			groups[g.Name] = new(logcopy.Group)
		}
	}
	logcopy.ReadOffsets(ctx, r.cl, groups)
	for name, g := range groups {
		if errors.Is(g.Err, kerr.GroupAuthorizationFailed) {
			return nil, fmt.Errorf("read the offsets of group %s: %w; allow this user to describe all groups", name, g.Err)
		} else if g.Err != nil {
			return nil, fmt.Errorf("read the offsets of group %s: %w", name, g.Err)
		}
	}
	return groups, nil
}

// holding calls read while the brokers hold commits, and returns how long that was. It returns nil only if all have held them throughout.
func (r *Runner) holding(ctx context.Context, brokers []int32, read func(context.Context) error) (time.Duration, error) {
	id, began := rand.Text(), r.clock.Now()
	limited, cancel := context.WithTimeout(ctx, extension.MaxHold)
	defer cancel()
	_, err := r.askBrokers(limited, brokers, extension.Hold{ID: id, Action: extension.BeginHold}) // its counts may be from before another broker's hold
	for committing := 1; err == nil && committing > 0; {
		if committing, err = r.askBrokers(limited, brokers, extension.Hold{ID: id, Action: extension.CheckHold}); committing > 0 {
			env.Sleep(limited, r.clock, time.Millisecond)
		}
	}
	if err == nil {
		err = read(limited)
	}
	if err != nil && limited.Err() != nil {
		err = fmt.Errorf("the cluster has not finished its commits and listed its offsets within %v: %w", extension.MaxHold, err)
	}
	release, cancel := context.WithTimeout(context.WithoutCancel(ctx), extension.MaxHold)
	defer cancel()
	_, released := r.askBrokers(release, brokers, extension.Hold{ID: id, Action: extension.ReleaseHold})
	return r.clock.Now().Sub(began), cmp.Or(err, released)
}

// askBrokers sends a request about a hold to all brokers, and returns the number of commits that are not finished.
func (r *Runner) askBrokers(ctx context.Context, brokers []int32, h extension.Hold) (committing int, _ error) {
	statuses, errs := make([]extension.HoldStatus, len(brokers)), make([]error, len(brokers))
	var calls sync.WaitGroup
	for i, broker := range brokers {
		calls.Go(func() { statuses[i], errs[i] = r.askBroker(ctx, broker, h) })
	}
	calls.Wait()
	var parts []extension.Coverage
	for i, s := range statuses {
		switch committing, parts = committing+s.Committing, append(parts, s.Coverage); {
		case errs[i] != nil:
			return 0, fmt.Errorf("broker %d: %w", brokers[i], errs[i])
		case !s.Held:
			return 0, fmt.Errorf("broker %d has ended the hold of commits, or holds them for another backup", brokers[i])
		}
	}
	if !extension.Complete(parts) {
		return 0, errors.New("a transaction coordinator is moving, or has no leader")
	}
	return committing, nil
}

func (r *Runner) askBroker(ctx context.Context, broker int32, h extension.Hold) (s extension.HoldStatus, _ error) {
	req := kmsg.NewPtrListTransactionsRequest()
	req.StateFilters = []string{"PrepareCommit"} // an older broker ignores the hold, and lists these
	extension.Attach(&req.UnknownTags, h)
	resp, err := req.RequestWith(ctx, r.cl.Broker(int(broker)))
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	const otherwise = "or accept points that may split transactions with --no-hold"
	if errors.Is(err, kerr.ClusterAuthorizationFailed) {
		return s, fmt.Errorf("%w: allow this user Alter on the cluster, %s", ErrCannotHold, otherwise)
	} else if err != nil {
		return s, err
	}
	found, err := extension.Read(&resp.UnknownTags, &s)
	if !found {
		return s, fmt.Errorf("%w: upgrade the brokers, %s", ErrCannotHold, otherwise)
	}
	return s, err
}
