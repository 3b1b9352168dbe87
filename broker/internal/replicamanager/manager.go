// Package replicamanager manages the partition replicas on this node. It opens the logs of the partitions that the node
// leads or follows, and deletes those that are no longer assigned to it. For internal topics it also hosts the
// coordinators of the partitions that the node leads.
//
// All changes go through Reconcile, which compares the hosted partitions with a metadata image.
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

// Options configures Replicas. All fields are required.
type Options struct {
	Env    env.Env
	Dir    *commitlog.Dir
	NodeID int32
	Logger *slog.Logger
	// Image returns the applied metadata. It is empty until the first Reconcile has returned.
	Image func() *metadata.Image
	// Configs returns the log and partition configuration of a topic in an image.
	Configs func(image *metadata.Image, t *metadata.Topic) (commitlog.Config, partition.Config)
	Meters  Meters
	// Followers replicates partitions from their leaders on other brokers.
	Followers Followers
	// Propose commits a metadata change. BrokerEpoch returns this broker's epoch, or 0 before it is registered.
	Propose     func(ctx context.Context, c metadata.Command) (metadata.Result, error)
	BrokerEpoch func() int64
	// SendRequest sends a request to another broker. done is called once, from any goroutine.
	SendRequest func(node int32, req kmsg.Request, done func(resp kmsg.Response, err error))
	// MaxLag is how long a replica may lag and stay in the ISR.
	MaxLag time.Duration
	// HasLease reports whether this broker's lease is valid, so that no other broker can have taken over its partitions.
	HasLease func() bool
	// Groups and Transactions configure the coordinators. Their Partitions fields are the partition counts that the
	// internal topics are created with. New sets their Sender fields.
	Groups, Transactions coordinator.Options
}

// Followers replicates partitions from their leaders.
type Followers interface {
	// Follow starts fetching from the leader of an epoch. If leader is -1, nothing is fetched.
	Follow(ctx context.Context, p *partition.Partition, leader, epoch int32)
	Leave(p *partition.Partition)
}

// Meters provides the traffic counters of each topic.
type Meters interface {
	Topic(name string) partition.Meter
	// Forget drops the counters of a deleted topic.
	Forget(name string)
}

// Replicas holds the partitions that this node hosts. Only Reconcile changes them, one topic at a time, so the cost of
// a change is proportional to its size. Readers take no lock.
type Replicas struct {
	// Groups are the coordinators of consumer groups.
	Groups *Coordinators
	// Transactions routes requests between partitions and transaction coordinators.
	Transactions *Transactions

	o      Options
	coders record.Coders
	topics sync.Map // *hostedTopic by name

	leftovers []*leftover // used only by Reconcile
}

// hostedTopic is one topic on this node.
type hostedTopic struct {
	id         metadata.ID
	partitions []replica // by index; the zero value where this node has no replica
}

// replica is a partition with its log. The zero value means that there is no replica.
type replica struct {
	*partition.Partition
	log *commitlog.Log
	// replaced is set if a directory with another topic ID was renamed to -stray for this log. That ID may just be corrupt.
	replaced bool
}

func (r replica) absent() bool { return r.Partition == nil }

// New returns a Replicas that hosts no partitions until the first Reconcile.
func New(o Options) *Replicas {
	r := &Replicas{o: o}
	r.Transactions = &Transactions{replicas: r}
	o.Groups.Sender, o.Transactions.Sender = r.Transactions, r.Transactions
	r.Groups = newCoordinators(metadata.ConsumerOffsets, o.Groups)
	r.Transactions.Coordinators = newCoordinators(metadata.TransactionState, o.Transactions)
	return r
}

// Run hosts the coordinators and maintains the ISRs until ctx is done. Reconcile blocks until Run is running.
func (r *Replicas) Run(ctx context.Context) error {
	var g errgroup.Group
	g.Go(func() error { return r.Groups.run(ctx) })
	g.Go(func() error { return r.Transactions.Coordinators.run(ctx) })
	g.Go(func() error { return r.isrLoop(ctx) })
	return g.Wait()
}

// Partition returns a partition that this node hosts. If the node is a follower, the partition rejects leader-only
// operations. The error is NOT_LEADER_OR_FOLLOWER if the partition exists but is not hosted here, and
// UNKNOWN_TOPIC_OR_PARTITION if it does not exist.
func (r *Replicas) Partition(topic string, index int32) (*partition.Partition, error) {
	h := r.topic(topic)
	if h == nil || index < 0 || int(index) >= len(h.partitions) {
		return nil, kerr.UnknownTopicOrPartition
	}
	if p := h.partitions[index]; !p.absent() {
		return p.Partition, nil
	}
	return nil, kerr.NotLeaderForPartition
}

// ByID is like Partition, but looks the topic up by ID.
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

// Lost lists the partitions whose logs were lost entirely, and those whose logs lost some records. A new disk has no
// trace of earlier logs, so with newDisk every empty log counts as lost. With suspect every log may have lost its tail.
func (r *Replicas) Lost(newDisk, suspect bool) (whole, partial []metadata.PartitionID) {
	for _, h := range r.topics.Range {
		for i, p := range h.(*hostedTopic).partitions { //nolint:errcheck,forcetypeassert // the only type stored
			if p.absent() {
				continue
			}
			id := metadata.PartitionID{Topic: p.TopicID(), Partition: int32(i)}
			switch {
			case p.log.Missing(), p.replaced, newDisk && p.log.EndOffset() == 0:
				whole = append(whole, id)
			case p.log.LostRecords(), suspect:
				partial = append(partial, id)
			}
		}
	}
	return whole, partial
}

// LogsAheadOf lists the logs with a later leader epoch than an image that was current after their last write.
func (r *Replicas) LogsAheadOf(image *metadata.Image) (logs []metadata.LogEpoch) {
	for _, t := range image.Topics() {
		h := r.topic(t.Name)
		for i := 0; h != nil && h.id == t.ID && i < min(len(h.partitions), len(t.Partitions)); i++ {
			if p := h.partitions[i]; !p.absent() {
				if epoch, _ := p.log.LatestEpoch(); epoch > t.Partitions[i].LeaderEpoch {
					logs = append(logs, metadata.LogEpoch{PartitionID: metadata.PartitionID{Topic: t.ID, Partition: int32(i)}, Epoch: epoch})
				}
			}
		}
	}
	return logs
}

// topic returns the hosted partitions of a topic, or nil.
func (r *Replicas) topic(name string) *hostedTopic {
	if h, ok := r.topics.Load(name); ok {
		return h.(*hostedTopic) //nolint:errcheck,forcetypeassert // the only type stored
	}
	return nil
}

// Each calls f for every hosted partition.
func (r *Replicas) Each(f func(p *partition.Partition)) {
	for _, h := range r.topics.Range {
		for _, p := range h.(*hostedTopic).partitions { //nolint:errcheck,forcetypeassert // the only type stored
			if !p.absent() {
				f(p.Partition)
			}
		}
	}
}

// Close fails all pending requests and closes every partition. Syncing the logs is left to commitlog.Dir.
func (r *Replicas) Close() {
	r.Each(func(p *partition.Partition) { p.Close(kerr.NotLeaderForPartition) })
}
