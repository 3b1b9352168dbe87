package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/delay/internal/owner"
	"github.com/weirstream/weir/internal/delayformat"
	"github.com/weirstream/weir/internal/delaytopics"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/member"
	"github.com/weirstream/weir/internal/rendezvous"
	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/statestore/pebble"
)

// tiers are those of the list, as it is now.
type tiers struct {
	mu      sync.Mutex
	all     map[string]delayformat.Tier
	changed chan struct{}
}

// apply returns what takes records of the list.
func (t *tiers) apply(log *slog.Logger) func(*kgo.Record) {
	return func(r *kgo.Record) {
		tier, gone, err := delaytopics.Parse(r)
		if err != nil {
			log.Error("a tier is passed over", slog.Any("error", err))
			return
		}
		t.mu.Lock()
		defer t.mu.Unlock()
		if t.all == nil {
			t.all = map[string]delayformat.Tier{}
		}
		if t.all[tier.Topic] = tier; gone {
			delete(t.all, tier.Topic)
		}
		t.notify()
	}
}

// notify makes the service replan.
func (t *tiers) notify() {
	select {
	case t.changed <- struct{}{}:
	default:
	}
}

func (t *tiers) list() []delayformat.Tier {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.SortedFunc(maps.Values(t.all), func(a, b delayformat.Tier) int {
		return cmp.Or(cmp.Compare(a.Delay, b.Delay), cmp.Compare(a.Topic, b.Topic))
	})
}

// defaultTarget is where records go by default that name no topic.
const defaultTarget = "delayed"

// partitions is how many a tier has if the service makes it.
const partitions = 4

// prepare makes the topics that are missing. Tiers are made only where there are none at all: who has chosen some wants no
// others.
func (s *Service) prepare(ctx context.Context) error {
	found, err := s.adm.ListTopicsWithInternal(ctx, delayformat.TierTopic)
	if err != nil {
		return fmt.Errorf("topic %s: %w", delayformat.TierTopic, err)
	}
	var missing []delayformat.Tier
	none := !found.Has(delayformat.TierTopic)
	if !none { // a first start may have been interrupted before it wrote its list
		ends, err := s.adm.ListEndOffsets(ctx, delayformat.TierTopic)
		if err == nil {
			err = ends.Error()
		}
		if err != nil {
			return fmt.Errorf("topic %s: %w", delayformat.TierTopic, err)
		}
		end, _ := ends.Lookup(delayformat.TierTopic, 0)
		none = end.Offset == 0
	}
	if none {
		missing = delayformat.Tiers()
		for i := range missing {
			missing[i].Target = defaultTarget
		}
	}
	return delaytopics.Create(ctx, s.cl, missing, delaytopics.Form{Partitions: partitions, Replicas: -1})
}

// plan is which logs each timeline has.
type plan struct {
	commands uint32
	logs     [][]owner.Log // by partition
}

// draw finds out what there is to do. Every tier has to be there to be looked at: a timeline that went on without one
// would think that its records were sent.
func (s *Service) draw(ctx context.Context) (*plan, error) {
	p, state, err := s.describe(ctx, s.tiers.list())
	if errors.Is(err, errNoCommands) { // no record with an id is sent without it
		if err = delaytopics.Create(ctx, s.cl, nil, delaytopics.Form{Partitions: partitions, Replicas: -1}); err == nil {
			err = fmt.Errorf("%w and has been created again; repeat the commands that were not answered", errNoCommands)
		}
	}
	if err != nil {
		return nil, err
	}
	return p, s.grow(ctx, state, len(p.logs))
}

var errNoCommands = errors.New("topic " + delayformat.CommandTopic + " was deleted")

// describe returns the plan for some tiers, and the state topic. It asks a broker: s.adm would answer from its cache.
func (s *Service) describe(ctx context.Context, list []delayformat.Tier) (*plan, *kmsg.MetadataResponseTopic, error) {
	names := []string{delayformat.CommandTopic, delayformat.StateTopic}
	for _, t := range list {
		names = append(names, t.Topic)
	}
	topics, err := kafka.DescribeTopics(ctx, s.cl, names)
	if err != nil {
		return nil, nil, fmt.Errorf("look at the tiers: %w", err)
	}
	found := map[string]*kmsg.MetadataResponseTopic{}
	for i := range topics {
		d := &topics[i]
		if d.Topic == nil || d.ErrorCode == kerr.UnknownTopicOrPartition.Code {
			continue
		}
		if err := kerr.ErrorForCode(d.ErrorCode); err != nil {
			return nil, nil, fmt.Errorf("topic %s: %w", *d.Topic, err)
		}
		found[*d.Topic] = d
	}
	if found[delayformat.CommandTopic] == nil {
		return nil, nil, errNoCommands
	}
	p := &plan{commands: owner.Number(delayformat.CommandTopic, found[delayformat.CommandTopic].TopicID)}
	for _, t := range list {
		d := found[t.Topic]
		if d == nil {
			s.log.Debug("a tier was deleted", slog.String("topic", t.Topic))
			continue
		}
		for n := range len(d.Partitions) {
			if n == len(p.logs) {
				p.logs = append(p.logs, nil)
			}
			p.logs[n] = append(p.logs[n], owner.Log{Tier: t, Number: owner.Number(t.Topic, d.TopicID)})
		}
	}
	return p, found[delayformat.StateTopic], nil
}

// grow gives each timeline a partition for what it keeps.
func (s *Service) grow(ctx context.Context, state *kmsg.MetadataResponseTopic, n int) error {
	if state == nil {
		return fmt.Errorf("topic %s: %w", delayformat.StateTopic, kerr.UnknownTopicOrPartition)
	}
	if len(state.Partitions) >= n {
		return nil
	}
	resp, err := s.adm.UpdatePartitions(ctx, n, delayformat.StateTopic)
	if err == nil {
		err = resp.Error()
	}
	if err != nil && !errors.Is(err, kerr.InvalidPartitions) { // another service was faster
		return fmt.Errorf("add partitions to %s: %w", delayformat.StateTopic, err)
	}
	return nil
}

const (
	// lookEvery is how often the service looks for new partitions of tiers, unless a round or a request finds them first.
	lookEvery = 30 * time.Second
	// lookAgain is when it does after it has failed.
	lookAgain = time.Second
)

// indexMemory is the cache and the memtables of all indexes together. Records are read once and in order, so more cache gains little.
const indexMemory = 32 << 20

// steer runs this service's share of the timelines until ctx ends.
func (s *Service) steer(ctx context.Context, dir string) {
	engine := pebble.New(pebble.Options{CacheBytes: indexMemory, Logger: s.log})
	crew := member.Membership{}
	look := make(chan struct{}, 1)
	timer := s.machine.Clock.AfterFunc(lookEvery, func() {
		select {
		case look <- struct{}{}:
		default:
		}
	})
	defer timer.Stop()
	defer s.stopAll()
	var strays []string
	lookForStrays := true // not whenever the list changes, since some of its records may be still to come
	for {
		select {
		case <-ctx.Done():
			return
		case crew = <-s.crews:
			s.log.Info("services", slog.Int("together", len(crew.Workers)), slog.Int("generation", int(crew.Generation)))
		case <-s.tiers.changed:
		case <-look:
			lookForStrays = true
		}
		p, err := s.draw(ctx)
		if err != nil {
			if ctx.Err() == nil {
				s.log.Warn("the tiers cannot be looked at", slog.Any("error", err))
			}
			timer.Reset(lookAgain)
			continue
		}
		timer.Reset(lookEvery)
		s.setPlan(ctx, p)
		s.reconcile(ctx, crew, p, dir, engine)
		if lookForStrays {
			strays, lookForStrays = s.warn(ctx, strays), false
		}
		if crew.Self != "" {
			select {
			case <-s.ready:
			default:
				close(s.ready)
			}
		}
	}
}

// setPlan publishes a plan.
func (s *Service) setPlan(ctx context.Context, p *plan) {
	old := s.plan.Load()
	if old != nil && old.layout() != p.layout() {
		s.announce(ctx)
	}
	if old != nil && old.commands != p.commands {
		s.cl.PurgeTopicsFromClient(delayformat.CommandTopic) // the client would keep writing to the id of the deleted topic
	}
	s.plan.Store(p)
}

// job is a timeline at work.
type job struct {
	owner *owner.Owner
	logs  []owner.Log
	stop  context.CancelFunc
	done  chan struct{}
}

// outdated reports whether the layout or the settings of the job's tiers have changed.
func (j *job) outdated(p *plan) bool {
	return j.owner.Layout != p.layout() || !slices.Equal(j.logs, p.logs[j.owner.Partition])
}

// reconcile stops timelines that are others' now, or that have other logs, and starts those that are missing.
func (s *Service) reconcile(ctx context.Context, crew member.Membership, p *plan, dir string, engine statestore.Engine) {
	var work []string
	for n := range p.logs {
		work = append(work, strconv.Itoa(n))
	}
	mine := map[int32]bool{}
	for _, name := range rendezvous.Assign(crew.Self, crew.Workers, work) {
		n, _ := strconv.ParseInt(name, 10, 32) // it was a number
		mine[int32(n)] = true
	}
	for n, j := range s.jobs {
		if !mine[n] || j.outdated(p) {
			j.stop()
		}
	}
	for n, j := range s.jobs {
		if !mine[n] || j.outdated(p) {
			<-j.done
			delete(s.jobs, n)
		}
	}
	for n := range mine {
		if s.jobs[n] == nil {
			s.jobs[n] = s.start(ctx, p, n, dir, engine)
		}
	}
}

func (s *Service) start(ctx context.Context, p *plan, n int32, dir string, engine statestore.Engine) *job {
	ctx, stop := context.WithCancel(ctx)
	j := &job{logs: p.logs[n], stop: stop, done: make(chan struct{})}
	j.owner = owner.New(owner.Options{
		Partition: n, Partitions: int32(len(p.logs)), Logs: j.logs, Tiers: s.tiers.list(), Commands: p.commands, Cluster: s.cluster, Engine: engine, Dir: dir,
		Clock: s.machine.Clock, Watch: &s.watch, FS: s.machine.FS, CatchUp: s.config.CatchUp, Chores: s.chores, Counts: &s.counts, Log: s.log,
		Layout: p.layout(), Verify: s.verify,
	})
	s.health.join(n, j.owner)
	go func() {
		defer close(j.done)
		defer s.health.leave(n)
		s.supervise(ctx, n, j.owner)
	}()
	return j
}

const (
	minBackoff = 100 * time.Millisecond
	maxBackoff = 5 * time.Second
	// minFencedBackoff lets another owner run until the group has decided which member owns the partition.
	minFencedBackoff = time.Second
)

// supervise keeps an owner at work. Each run finds out by itself what the last one had committed.
func (s *Service) supervise(ctx context.Context, n int32, o *owner.Owner) {
	for failures := 1; ; failures++ {
		began := s.machine.Clock.Now()
		err := o.Run(ctx)
		if ctx.Err() != nil {
			return
		}
		if s.machine.Clock.Now().Sub(began) > maxBackoff {
			failures = 1
		}
		backoff := env.Backoff{Min: minBackoff, Max: maxBackoff}
		if errors.Is(err, kerr.ProducerFenced) || errors.Is(err, kerr.InvalidProducerEpoch) {
			backoff.Min = minFencedBackoff
		}
		wait := backoff.Delay(failures)
		s.health.note(n, err, s.machine.Clock.Now())
		s.log.Warn("a timeline begins again", slog.Int("partition", int(n)), slog.Any("error", err), slog.Duration("in", wait))
		env.Sleep(ctx, s.machine.Clock, wait)
	}
}

func (s *Service) stopAll() {
	for _, j := range s.jobs {
		j.stop()
	}
	for _, j := range s.jobs {
		<-j.done
	}
	clear(s.jobs)
}

// health knows the owners that run here, and those that fail.
type health struct {
	mu     sync.Mutex
	owners map[int32]*owner.Owner
	errs   map[int32]error
	since  map[int32]time.Time
}

func (h *health) join(n int32, o *owner.Owner) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.owners == nil {
		h.owners, h.errs, h.since = map[int32]*owner.Owner{}, map[int32]error{}, map[int32]time.Time{}
	}
	h.owners[n] = o
}

func (h *health) leave(n int32) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.owners, n)
	delete(h.errs, n)
	delete(h.since, n)
}

func (h *health) note(n int32, err error, at time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.errs[n], h.since[n] = err, at
}

// failed returns why timelines do not work, or nil.
func (h *health) failed() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	var all []error
	for n, o := range h.owners {
		if err := h.errs[n]; err != nil && o.Status() == nil {
			all = append(all, fmt.Errorf("partition %d does not work since %s: %w", n, h.since[n].Format(time.RFC3339), err))
		}
	}
	return errors.Join(all...)
}

// statuses returns how the timelines are that run here.
func (h *health) statuses() []*owner.Status {
	h.mu.Lock()
	defer h.mu.Unlock()
	var all []*owner.Status
	for _, o := range h.owners {
		if st := o.Status(); st != nil {
			all = append(all, st)
		}
	}
	return all
}
