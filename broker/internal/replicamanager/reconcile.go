package replicamanager

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"golang.org/x/sync/errgroup"

	"github.com/weirstream/weir/broker/internal/commitlog"
	"github.com/weirstream/weir/broker/internal/commitlog/layout"
	"github.com/weirstream/weir/broker/internal/controller"
	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/broker/internal/partition"
	"github.com/weirstream/weir/broker/internal/producer"
)

// role is what a node is to a partition.
type role int

const (
	none role = iota
	follower
	leader
)

// roleOf returns the role that the metadata gives to a node.
func roleOf(p *metadata.Partition, node int32) role {
	switch {
	case p.Leader == node:
		return leader
	case slices.Contains(p.Replicas, node):
		return follower
	}
	return none
}

// Reconcile puts an image in force, as controller.Options asks for it: every partition gets the role that
// the image has for this node. What could not be opened is returned as joined
// *controller.PartitionError; the rest serves.
func (r *Replicas) Reconcile(ctx context.Context, from, to *metadata.Image) error {
	r.Groups.follow(ctx, to)
	r.Transactions.Coordinators.follow(ctx, to)
	delta := metadata.Diff(from, to)
	r.forget(r.heldOfDeleted(delta.Deleted, to))
	for _, t := range delta.Deleted {
		r.drop(t, to)
	}
	if from == nil {
		r.findLeftovers(to)
	}
	r.sweep(to)
	err := r.assign(ctx, touched(delta), to)
	if err == nil {
		r.o.Dir.Recovered()
	}
	r.reconfigure(delta, to)
	r.Groups.deleted(delta.Deleted)
	return err
}

// touched are the topics with a partition whose role may change, each once: two openings
// of one log would fail one another.
func touched(delta metadata.Delta) []*metadata.Topic {
	topics := slices.Clone(delta.Created)
	for _, change := range delta.Grown {
		topics = append(topics, change.New)
	}
	for _, change := range delta.Changed {
		topics = append(topics, change.Topic)
	}
	slices.SortFunc(topics, func(a, b *metadata.Topic) int { return strings.Compare(a.Name, b.Name) })
	return slices.Compact(topics)
}

// assign gives every partition of the topics its role. Nobody finds a new one before it has that.
func (r *Replicas) assign(ctx context.Context, topics []*metadata.Topic, image *metadata.Image) error {
	all := make([]*held, len(topics))
	for n, t := range topics {
		all[n] = &held{id: t.ID, partitions: make([]replica, len(t.Partitions))}
		if old := r.topic(t.Name); old != nil && old.id == t.ID {
			copy(all[n].partitions, old.partitions)
		}
	}
	err := r.openMissing(all, topics, image)
	for n, t := range topics {
		for i, p := range all[n].partitions {
			if !p.none() && !r.assume(ctx, t, int32(i), p) {
				all[n].partitions[i] = replica{}
			}
		}
		r.topics.Store(t.Name, all[n])
	}
	return err
}

// assume gives an open partition its role, and tells whether this node keeps it. A coordinator is
// hosted only while its partition is led.
func (r *Replicas) assume(ctx context.Context, t *metadata.Topic, index int32, p replica) bool {
	state := &t.Partitions[index]
	if state.Leader >= 0 && slices.Contains(state.ISR, r.o.NodeID) { // the cluster counts on this log, so it must not be cut at a gap
		if err := p.log.AcceptGaps(); err != nil {
			r.o.Logger.Warn("the next start tells of a lost segment again", slog.String("topic", t.Name), slog.Int("partition", int(index)), slog.Any("err", err))
		}
	}
	p.log.SetReplicated(r.othersInISR(state))
	c := r.coordinators(t.Name)
	switch roleOf(state, r.o.NodeID) {
	case leader:
		r.o.Followers.Leave(p.Partition)
		p.Lead(*state)
		if c != nil {
			c.lead(index, state.LeaderEpoch, p.Partition)
		}
		return true
	case follower:
		if c != nil {
			c.resign(index)
		}
		p.SetStanding(partition.Standing{InISR: slices.Contains(state.ISR, r.o.NodeID), UncleanEpoch: max(state.UncleanEpoch, state.CrashEpoch)})
		p.Follow(state.Leader, state.LeaderEpoch)
		r.o.Followers.Follow(ctx, p.Partition, state.Leader, state.LeaderEpoch)
		return true
	case none:
	}
	moved := &partition.MovedError{Leader: state.Leader, Epoch: state.LeaderEpoch}
	if last, _ := p.Tail(); last.End > 0 && last.Epoch < state.UncleanEpoch && !p.InSyncSince(state.UncleanEpoch) {
		r.abandon(t, index, p, moved) // it may have records that an unclean election has left out
		return false
	}
	r.remove(t.Name, index, p, moved)
	return false
}

// othersInISR reports whether another broker has all committed records of a partition.
func (r *Replicas) othersInISR(state *metadata.Partition) bool {
	return slices.ContainsFunc(state.ISR, func(id int32) bool { return id != r.o.NodeID })
}

// coordinators returns those on the partitions of a topic, nil for most topics.
func (r *Replicas) coordinators(topic string) *Coordinators {
	switch topic {
	case metadata.ConsumerOffsets:
		return r.Groups
	case metadata.TransactionState:
		return r.Transactions.Coordinators
	}
	return nil
}

// openers is how many logs are opened at a time: most of them wait for a sync that they share.
const openers = 128

// openMissing opens the partitions that this node has a role for and does not hold yet.
func (r *Replicas) openMissing(all []*held, topics []*metadata.Topic, image *metadata.Image) error {
	var mu sync.Mutex // guards errs
	var errs []error
	var g errgroup.Group
	g.SetLimit(openers)
	for n, t := range topics {
		partitions := all[n].partitions
		for i := range t.Partitions {
			if roleOf(&t.Partitions[i], r.o.NodeID) == none || !partitions[i].none() {
				continue
			}
			g.Go(func() error {
				opened, err := r.open(t, int32(i), image)
				if err == nil {
					partitions[i] = opened
					return nil
				}
				mu.Lock()
				defer mu.Unlock()
				errs = append(errs, &controller.PartitionError{Topic: t.Name, Partition: int32(i), Err: err})
				return nil
			})
		}
	}
	_ = g.Wait() // what failed is in errs
	return errors.Join(errs...)
}

// open recovers or creates the log of a partition.
func (r *Replicas) open(t *metadata.Topic, index int32, image *metadata.Image) (replica, error) {
	forLog, rules := r.o.Configs(image, t)
	producers := producer.New()
	log, err := r.o.Dir.Open(t.Name, index, t.ID, forLog, producers)
	replaced := errors.Is(err, commitlog.ErrForeign)
	if replaced {
		log, err = r.openBesideStray(t, index, forLog, producers)
	}
	if commitlog.IsDamage(err) && r.othersInISR(&t.Partitions[index]) { // they have what recovery cuts off
		if err = r.o.Dir.ResetRecoveryPoint(t.Name, index); err == nil {
			log, err = r.o.Dir.Open(t.Name, index, t.ID, forLog, producers)
		}
	}
	if err != nil {
		return replica{}, err
	}
	p := partition.New(partition.Options{
		Topic: t.Name, Index: index, TopicID: t.ID, NodeID: r.o.NodeID, Log: log, Producers: producers, Env: r.o.Env,
		Config: rules, Logger: r.o.Logger, Coders: &r.coders, Meter: r.o.Meters.Topic(t.Name), MaxLag: r.o.MaxLag, Sure: r.o.Sure,
	})
	return replica{Partition: p, log: log, replaced: replaced}, nil
}

// openBesideStray sets the folder of another topic of the same name aside: the
// metadata says which id the name has now.
func (r *Replicas) openBesideStray(t *metadata.Topic, index int32, c commitlog.Config, producers *producer.State) (*commitlog.Log, error) {
	kept, err := r.o.Dir.SetAside(t.Name, index)
	if err != nil {
		return nil, err
	}
	r.o.Logger.Warn("folder of a former topic is set aside", slog.String("topic", t.Name), slog.Int("partition", int(index)), slog.String("kept", kept))
	return r.o.Dir.Open(t.Name, index, t.ID, c, producers)
}

// drop removes the partitions of a topic that an image no longer has.
func (r *Replicas) drop(t *metadata.Topic, image *metadata.Image) {
	h := r.topic(t.Name)
	if h == nil || h.id != t.ID {
		return
	}
	r.topics.Delete(t.Name)
	proven := image.WasDeleted(t.ID)
	for i, p := range h.partitions {
		switch {
		case p.none():
		case proven:
			r.remove(t.Name, int32(i), p, kerr.UnknownTopicOrPartition)
		default:
			r.abandon(t, int32(i), p, kerr.UnknownTopicOrPartition)
		}
	}
	r.o.Meters.Forget(t.Name)
}

// heldOfDeleted lists the partitions that drop is going to delete.
func (r *Replicas) heldOfDeleted(topics []*metadata.Topic, image *metadata.Image) (all []layout.TP) {
	for _, t := range topics {
		h := r.topic(t.Name)
		if h == nil || h.id != t.ID || !image.WasDeleted(t.ID) {
			continue
		}
		for i, p := range h.partitions {
			if !p.none() {
				all = append(all, layout.TP{Topic: t.Name, Partition: int32(i)})
			}
		}
	}
	return all
}

// forget takes the partitions of deleted topics out of the checkpoints. They are deleted also if that fails: the disk may be
// full, and the next checkpoint is written without them.
func (r *Replicas) forget(all []layout.TP) {
	if len(all) == 0 {
		return // an election must not wait for a checkpoint that is being written
	}
	if err := r.o.Dir.Forget(all...); err != nil {
		r.o.Logger.Warn("deleted partitions stay in the checkpoints until those are next written", slog.Any("err", err))
	}
}

// remove closes a partition that is no longer this node's and takes its folder off the disk. Whoever waits
// for it is answered with the cause.
func (r *Replicas) remove(topic string, index int32, p replica, cause error) {
	if c := r.coordinators(topic); c != nil {
		c.resign(index)
	}
	r.o.Followers.Leave(p.Partition)
	p.Close(cause)
	remove := r.o.Dir.Delete
	if _, moved := errors.AsType[*partition.MovedError](cause); moved {
		remove = r.o.Dir.DeleteMoved
	}
	if err := remove(topic, index); err != nil {
		r.o.Logger.Error("delete a partition's folder", slog.String("topic", topic), slog.Int("partition", int(index)), slog.Any("err", err))
	}
}

// reconfigure hands changed configs to the partitions they belong to: those of
// one topic, or all of them when a broker's defaults changed.
func (r *Replicas) reconfigure(delta metadata.Delta, image *metadata.Image) {
	for _, change := range delta.Reconfigured {
		r.configure(change.New, image)
	}
	if len(delta.Configs) == 0 {
		return
	}
	for _, t := range image.Topics() {
		r.configure(t, image)
	}
}

func (r *Replicas) configure(t *metadata.Topic, image *metadata.Image) {
	h := r.topic(t.Name)
	if h == nil {
		return
	}
	forLog, rules := r.o.Configs(image, t)
	for _, p := range h.partitions {
		if !p.none() {
			p.log.SetConfig(forLog)
			p.SetConfig(rules)
		}
	}
}
