// Package replicamanager is what this node holds of the cluster's partitions, by role. It opens the logs of
// partitions that the node leads or follows, and takes those off the disk that are no longer its own. On
// internal topics it hosts the coordinators of the partitions that the node leads.
//
// Reconcile alone changes any of that: it compares what is held with an image of the metadata.
package replicamanager

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/weirstream/weir/broker/internal/commitlog"
	"github.com/weirstream/weir/broker/internal/coordinator"
	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/broker/internal/partition"
	"github.com/weirstream/weir/broker/internal/record"
	"github.com/weirstream/weir/internal/env"
)

// Options are what the replicas of a node need. All are required.
type Options struct {
	Env    env.Env
	Dir    *commitlog.Dir
	NodeID int32
	Logger *slog.Logger
	// Image returns the metadata in force: empty before the first Reconcile has returned.
	Image func() *metadata.Image
	// Configs returns what an image says about the log and the rules of a topic's partitions.
	Configs func(image *metadata.Image, t *metadata.Topic) (commitlog.Config, partition.Config)
	Meters  Meters
	// Followers keep partitions in line with their leaders on other brokers.
	Followers Followers
	// Propose commits a change of the metadata. Life is the broker epoch, 0 before this broker is registered.
	Propose func(ctx context.Context, c metadata.Command) (metadata.Result, error)
	Life    func() int64
	// Ask sends a request to another broker. done is called once, from any goroutine.
	Ask func(node int32, req kmsg.Request, done func(resp kmsg.Response, err error))
	// MaxLag is how long a replica may be behind and stay in sync.
	MaxLag time.Duration
	// Sure tells whether nobody can have made other brokers leaders unheard.
	Sure func() bool
	// Groups and Transactions host the coordinators. Their Partitions are those that their topics are created
	// with; their Sender is set here.
	Groups, Transactions coordinator.Options
}

// Followers follow partitions.
type Followers interface {
	// Follow copies from a leader in an epoch, from nobody where the leader is -1.
	Follow(ctx context.Context, p *partition.Partition, leader, epoch int32)
	Leave(p *partition.Partition)
}

// Meters count what partitions take in.
type Meters interface {
	Topic(name string) partition.Meter
	// Forget is told of a topic that is deleted.
	Forget(name string)
}

// Replicas are the partitions that this node holds. Only Reconcile changes them, topic by topic, so that
// a change costs what it changes; everybody reads without a lock.
type Replicas struct {
	// Groups are the coordinators of consumer groups.
	Groups *Coordinators
	// Transactions brings partitions and the coordinators of transactions together.
	Transactions *Transactions

	o      Options
	coders record.Coders
	topics sync.Map // *held by name

	leftovers []*leftover // for Reconcile alone
}

// held is one topic on this node.
type held struct {
	id         metadata.ID
	partitions []replica // by index; none where this node holds none
}

// replica is a partition with its log. The zero replica is none.
type replica struct {
	*partition.Partition
	log *commitlog.Log
	// replaced says that a directory with another topic id was set aside for the log. That id may as well have been damaged.
	replaced bool
}

func (r replica) none() bool { return r.Partition == nil }

// New returns the replicas of a node before the first Reconcile: none.
func New(o Options) *Replicas {
	r := &Replicas{o: o}
	r.Transactions = &Transactions{replicas: r}
	o.Groups.Sender, o.Transactions.Sender = r.Transactions, r.Transactions
	r.Groups = newCoordinators(metadata.ConsumerOffsets, o.Groups)
	r.Transactions.Coordinators = newCoordinators(metadata.TransactionState, o.Transactions)
	return r
}

// Run hosts the coordinators, and sees to the in-sync sets, until ctx ends. Reconcile waits for it.
func (r *Replicas) Run(ctx context.Context) error {
	var g errgroup.Group
	g.Go(func() error { return r.Groups.run(ctx) })
	g.Go(func() error { return r.Transactions.Coordinators.run(ctx) })
	g.Go(func() error { return r.watchInSync(ctx) })
	return g.Wait()
}

// Partition returns a partition that this node holds; one that it follows refuses what takes a leader.
// The error is NOT_LEADER_OR_FOLLOWER where the node does not hold a partition that there is, and
// UNKNOWN_TOPIC_OR_PARTITION where there is none.
func (r *Replicas) Partition(topic string, index int32) (*partition.Partition, error) {
	h := r.topic(topic)
	if h == nil || index < 0 || int(index) >= len(h.partitions) {
		return nil, kerr.UnknownTopicOrPartition
	}
	if p := h.partitions[index]; !p.none() {
		return p.Partition, nil
	}
	return nil, kerr.NotLeaderForPartition
}

// ByID is Partition for a topic that is named by its id.
func (r *Replicas) ByID(topic metadata.ID, index int32) (*partition.Partition, error) {
	t, ok := r.o.Image().TopicByID(topic)
	if !ok {
		return nil, kerr.UnknownTopicID
	}
	p, err := r.Partition(t.Name, index)
	if err == nil && p.TopicID() != topic {
		return nil, kerr.UnknownTopicID
	}
	return p, err
}

// Lost lists the partitions whose logs had to begin anew, and those whose logs have lost a part. On a new disk nothing
// tells of earlier logs, and every empty one may have had records. With suspect every log may lack its end.
func (r *Replicas) Lost(newDisk, suspect bool) (whole, ends []metadata.PartitionID) {
	for _, h := range r.topics.Range {
		for i, p := range h.(*held).partitions { //nolint:errcheck,forcetypeassert // nothing else is in it
			if p.none() {
				continue
			}
			id := metadata.PartitionID{Topic: p.TopicID(), Partition: int32(i)}
			switch {
			case p.log.Missing(), p.replaced, newDisk && p.log.EndOffset() == 0:
				whole = append(whole, id)
			case p.log.Short(), suspect:
				ends = append(ends, id)
			}
		}
	}
	return whole, ends
}

// Ahead lists the logs that have a later leader epoch than an image, which was current after they were last written.
func (r *Replicas) Ahead(image *metadata.Image) (logs []metadata.LogEpoch) {
	for _, t := range image.Topics() {
		h := r.topic(t.Name)
		for i := 0; h != nil && h.id == t.ID && i < min(len(h.partitions), len(t.Partitions)); i++ {
			if p := h.partitions[i]; !p.none() {
				if epoch, _ := p.log.LatestEpoch(); epoch > t.Partitions[i].LeaderEpoch {
					logs = append(logs, metadata.LogEpoch{PartitionID: metadata.PartitionID{Topic: t.ID, Partition: int32(i)}, Epoch: epoch})
				}
			}
		}
	}
	return logs
}

// topic returns what this node holds of a topic, or nil.
func (r *Replicas) topic(name string) *held {
	if h, ok := r.topics.Load(name); ok {
		return h.(*held) //nolint:errcheck,forcetypeassert // nothing else is in it
	}
	return nil
}

// Each visits every partition held.
func (r *Replicas) Each(f func(p *partition.Partition)) {
	for _, h := range r.topics.Range {
		for _, p := range h.(*held).partitions { //nolint:errcheck,forcetypeassert // nothing else is in it
			if !p.none() {
				f(p.Partition)
			}
		}
	}
}

// Close answers everybody who waits and closes every partition; the logs are the
// directory's to sync.
func (r *Replicas) Close() {
	r.Each(func(p *partition.Partition) { p.Close(kerr.NotLeaderForPartition) })
}
