package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/weirstream/weir/internal/admin/extension"
	"github.com/weirstream/weir/internal/admin/mirrorstate"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/kafka"
)

// groupStatus is the result of the last round of offsets.
type groupStatus struct {
	count  int
	synced time.Time
	local  []string
}

// group is a group in one cluster.
type group struct {
	share, active bool
	offsets       groupOffsets
	err           error // its offsets could not be read
}

// snapshot has the source's groups as they were before a given time.
type snapshot struct {
	groups map[string]*group
	at     time.Time
}

// maxOffsetDelay is how long offsets wait for the records that were written before them.
const maxOffsetDelay = 10 * time.Second

// followGroups copies group offsets until ctx is done.
//
// An application commits an input offset after it has written the results. If the offset got here before them, a failover would lose
// those results for good. So a snapshot of the offsets waits until all partitions have what the source had when it was taken. One
// that waits too long is used anyway, but only while the source responds: if it is lost, the older offsets are the right ones.
func (j *job) followGroups(ctx context.Context, own map[string]mirrorstate.Offsets) {
	var pending *snapshot
	for interval := time.Duration(0); env.Sleep(ctx, j.clock, interval); {
		requests, cancel := context.WithTimeout(ctx, requestTimeout)
		latest, err := j.readGroups(requests, own)
		if pending != nil && (j.syncedSince(pending.at) || err == nil && latest.at.Sub(pending.at) > maxOffsetDelay) {
			err, pending = errors.Join(err, j.applyGroups(requests, pending, own, j.copiedEnds(), true)), nil
			j.report(ctx, "group offsets", err)
		} else if err != nil {
			j.report(ctx, "group offsets", err)
		}
		cancel()
		pending, interval = cmp.Or(pending, latest), 700*time.Millisecond+time.Duration(len(own))*2*time.Millisecond
	}
}

// syncedSince reports whether all partitions that can be copied have what the source had at a given time.
func (j *job) syncedSince(at time.Time) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	synced := j.listed
	j.eachPartition(func(p *partition) {
		synced = synced && (p.phase == stopped || !p.topic.copying() || p.SyncedOffset >= 0 && !p.Synced.Before(at))
	})
	return synced
}

// copiedEnds returns the end of each partition in which the source's offsets mean the same on the target.
func (j *job) copiedEnds() map[topicPartition]int64 {
	j.mu.Lock()
	defer j.mu.Unlock()
	ends := map[topicPartition]int64{}
	j.eachPartition(func(p *partition) {
		if p.topic.copying() && (p.phase == copying && p.Verified() || p.phase == stopped && p.opened && !p.diverged) {
			ends[topicPartition{p.topic.name, int32(p.index)}] = p.Copied
		}
	})
	return ends
}

// readGroups reads the selected groups of the source. It also asks for those that have offsets in own, since a group that is not
// listed may be hidden by an ACL or a coordinator that is loading, and only its missing offsets show that it was deleted.
func (j *job) readGroups(ctx context.Context, own map[string]mirrorstate.Offsets) (*snapshot, error) {
	groups, err := listGroups(ctx, j.source)
	if err != nil {
		return nil, inSource(err)
	}
	for name := range own {
		if groups[name] == nil {
			groups[name] = new(group)
		}
	}
	maps.DeleteFunc(groups, func(name string, _ *group) bool { return !j.selection.Group(name) })
	readOffsets(ctx, j.source, groups)
	return &snapshot{groups, j.clock.Now()}, nil
}

func listGroups(ctx context.Context, e endpoint) (map[string]*group, error) {
	resp, err := kmsg.NewPtrListGroupsRequest().RequestWith(ctx, e.cl)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return nil, fmt.Errorf("list groups: %w", err)
	}
	groups := map[string]*group{}
	var stateless []string // Kafka lists the states since 2.6
	for _, g := range resp.Groups {
		groups[g.Group] = &group{share: strings.EqualFold(g.GroupType, "share"), active: hasMembers(g.GroupState)}
		if g.GroupState == "" {
			stateless = append(stateless, g.Group)
		}
	}
	if len(stateless) > 0 {
		described, _ := kadm.NewClient(e.cl).DescribeGroups(ctx, stateless...) // a group whose state stays unknown counts as active
		for _, name := range stateless {
			groups[name].active = hasMembers(described[name].State)
		}
	}
	return groups, nil
}

func hasMembers(state string) bool {
	return !strings.EqualFold(state, "empty") && !strings.EqualFold(state, "dead")
}

// readOffsets sets the offsets or the error of each group.
func readOffsets(ctx context.Context, e endpoint, groups map[string]*group) {
	const perRequest = 200
	adm := kadm.NewClient(e.cl)
	var ordinary []string
	for name, g := range groups {
		if !g.share {
			ordinary = append(ordinary, name)
			continue
		}
		described, err := adm.DescribeShareGroupOffsets(ctx, name)
		g.setOffsets(kafka.StartOffsets(described[name].Offsets), cmp.Or(err, described[name].Err))
	}
	for names := range slices.Chunk(ordinary, perRequest) {
		fetched := adm.FetchManyOffsets(ctx, names...)
		for _, name := range names {
			r, ok := fetched[name]
			if !ok {
				r.Err = kerr.CoordinatorNotAvailable
			}
			groups[name].setOffsets(r.Fetched, r.Err)
		}
	}
}

func (g *group) setOffsets(fetched kadm.OffsetResponses, err error) {
	if g.offsets = (groupOffsets{}); !errors.Is(err, kerr.GroupIDNotFound) {
		g.err = err
	}
	fetched.Each(func(o kadm.OffsetResponse) {
		if g.err = cmp.Or(g.err, o.Err); o.At >= 0 {
			g.offsets[topicPartition{o.Topic, o.Partition}] = committed{o.At, o.Metadata}
		}
	})
}

// applyGroups commits the offsets of a snapshot on the target, and updates own. With fenced, the target rejects the offsets of
// topics that are being promoted or have been.
func (j *job) applyGroups(ctx context.Context, s *snapshot, own map[string]mirrorstate.Offsets, copied map[topicPartition]int64, fenced bool) error {
	targets, failed, err := j.readTargetGroups(ctx, s, own, copied)
	if err != nil {
		return err
	}
	var mu sync.Mutex // guards the results
	var calls errgroup.Group
	var changes []mirrorstate.Change
	calls.SetLimit(16)
	status, before := groupStatus{synced: s.at}, maps.Clone(own)
	for name, target := range targets {
		calls.Go(func() error {
			plan := planOffsets(s.groups[name].offsets, target.offsets, before[name], copied, !fenced)
			err := j.carryOut(ctx, name, plan, target, fenced)
			mu.Lock()
			defer mu.Unlock()
			if errors.Is(err, kafka.ErrHasMembers) || err == nil && plan.ahead {
				status.local = append(status.local, name)
			} else if err != nil {
				failed = append(failed, fmt.Errorf("group %s: %w", name, inTarget(err)))
			}
			if err == nil && len(plan.own)+len(own[name]) > 0 && !reflect.DeepEqual(plan.own, own[name]) {
				own[name], changes = plan.own, append(changes, j.def.PutGroup(name, plan.own))
			}
			return nil
		})
	}
	_ = calls.Wait() // the errors are in failed
	maps.DeleteFunc(own, func(_ string, o mirrorstate.Offsets) bool { return len(o) == 0 })
	j.setGroupStatus(status, len(own), len(failed) == 0)
	return errors.Join(firstOf(failed), j.store.Write(ctx, changes...))
}

// readTargetGroups reads the target's side of the groups that have offsets to follow. failed is for those that the source has not returned.
func (j *job) readTargetGroups(
	ctx context.Context, s *snapshot, own map[string]mirrorstate.Offsets, copied map[topicPartition]int64,
) (targets map[string]*group, failed []error, _ error) {
	listed, err := listGroups(ctx, j.target)
	if err != nil {
		return nil, nil, inTarget(err)
	}
	targets = map[string]*group{}
	for name, g := range s.groups {
		switch {
		case g.err != nil:
			failed = append(failed, fmt.Errorf("group %s: %w", name, inSource(g.err)))
		case len(relevantEnds(g.offsets, own[name], copied)) > 0:
			targets[name] = cmp.Or(listed[name], &group{share: g.share})
		}
	}
	readOffsets(ctx, j.target, targets)
	return targets, failed, nil
}

func (j *job) setGroupStatus(s groupStatus, count int, complete bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if slices.Sort(s.local); !complete {
		s.synced = j.groups.synced
	}
	s.count = count
	j.groups = s
}

// carryOut changes the offsets of a group on the target. Its coordinator refuses that if the group has got members since it was listed.
func (j *job) carryOut(ctx context.Context, name string, plan offsetPlan, target *group, fenced bool) error {
	adm := kadm.NewClient(j.target.cl)
	var offsets kadm.Offsets
	var removed kadm.TopicsSet
	for tp, c := range plan.commit {
		offsets.Add(kadm.Offset{Topic: tp.topic, Partition: tp.index, At: c.offset, LeaderEpoch: -1, Metadata: c.metadata})
	}
	for _, tp := range plan.remove {
		removed.Add(tp.topic, tp.index)
	}
	switch {
	case target.active:
		return kafka.ErrHasMembers
	case target.err != nil:
		return target.err
	case target.share && len(offsets) > 0:
		return kafka.ResetShareOffsets(ctx, adm, name, offsets)
	case target.share:
		return nil
	case len(removed) > 0:
		if _, err := kafka.Check(adm.DeleteOffsets(ctx, name, removed)); err != nil {
			return err
		}
	}
	return j.commit(ctx, name, offsets, fenced)
}

// commit commits offsets without their leader epochs, which differ between the clusters.
func (j *job) commit(ctx context.Context, name string, offsets kadm.Offsets, fenced bool) error {
	if len(offsets) == 0 {
		return nil
	}
	req := kmsg.NewPtrOffsetCommitRequest()
	if req.Group = name; fenced {
		extension.Attach(&req.UnknownTags, extension.Writer{Mirror: j.def.Name})
	}
	for topic, partitions := range offsets {
		t := kmsg.OffsetCommitRequestTopic{Topic: topic, TopicID: j.targetID(topic)}
		for _, o := range partitions {
			t.Partitions = append(t.Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: o.Partition, Offset: o.At, LeaderEpoch: -1, Metadata: &o.Metadata})
		}
		req.Topics = append(req.Topics, t)
	}
	resp, err := req.RequestWith(ctx, j.target.cl)
	for i := 0; err == nil && i < len(resp.Topics); i++ {
		for _, p := range resp.Topics[i].Partitions {
			err = cmp.Or(err, kerr.ErrorForCode(p.ErrorCode))
		}
	}
	if errors.Is(err, kerr.UnknownMemberID) {
		return kafka.ErrHasMembers
	}
	return err
}

func (j *job) targetID(topic string) (id [16]byte) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if t := j.topics[topic]; t != nil && t.target != nil {
		return t.target.TopicID
	}
	return id
}

// firstOf returns the first of many similar errors, with the number of the others.
func firstOf(errs []error) error {
	slices.SortFunc(errs, func(a, b error) int { return strings.Compare(a.Error(), b.Error()) })
	if len(errs) > 1 {
		return fmt.Errorf("%w (and %d more)", errs[0], len(errs)-1)
	}
	return errors.Join(errs...)
}
