// Package client implements the streams runtime's Kafka interfaces with franz-go. A [Worker] is one group member and
// producer, and an [Admin] manages topics.
//
// Without a transactional ID, Begin does nothing, Commit waits for all sent records and then commits the offsets, and Abort
// drops unsent records. With one, records and offsets form a transaction, and consumers use read_committed.
package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/streams/internal/assign"
	"github.com/weirstream/weir/streams/internal/runtime"
)

// Options configures a worker's client. All fields except Instance and FetchBytes are required.
type Options struct {
	kafka.Cluster
	Group           string
	Instance        string // group.instance.id for static membership; may be empty
	Process         string // process ID, shared by the workers of one state directory
	Layout          *runtime.Layout
	Version         string   // of the topology, for [Uses]
	Run             uint32   // see runtime.TimeOptions
	URL             string   // where the instance serves queries; may be empty
	Topics          []string // initial subscription
	OnTopicsChanged func()   // called from any goroutine when a topic may have been created, grown or deleted; must not block
	Assign          assign.Options
	Changelogs      []string // topics whose acknowledged offsets are tracked
	Repartitions    []string // topics
	ResetToEnd      bool     // after data loss on the broker, resume near the last record instead of at the start
	SessionTimeout  time.Duration
	FetchBytes      int // of one response of one broker

	TransactionalID    string // stable across restarts; empty for at-least-once
	TransactionTimeout time.Duration

	// RaiseLimit is called when a topic has rejected a record for its size. It reports whether the topic is the app's own, whose
	// limit it has then raised if that was due. It may be nil.
	RaiseLimit func(ctx context.Context, topic string, size int) bool
	// OnProducer is called when records are written with another producer id than before. It must not block, and may be nil.
	OnProducer func(id int64)
	// CheckResult is called before an old record is sent to an output topic, and an error keeps it from being sent. It returns the
	// age up to which the next records need no check. It may be nil.
	CheckResult func(ctx context.Context, r *Result) (maxAge time.Duration, _ error)
}

// fetchLimit returns the option for FetchBytes. A larger batch is still fetched, alone. The partitions that do not fit come first in the
// next fetch, so none starves.
func (o *Options) fetchLimit() kgo.Opt { return kgo.FetchMaxBytes(int32(cmp.Or(o.FetchBytes, 1<<20))) }

// Worker is a [runtime.Log].
type Worker struct {
	*offsets
	o            Options
	cl           *kgo.Client // the group member
	kill         context.CancelFunc
	log          *slog.Logger
	member       membership
	polled       pollBuffer
	recycles     bool // see mayRecycle
	ids          topicIDs
	peeks        peekSlots
	tracked      map[string]bool
	sender       *sender   // uses cl, or with transactions a separate client; then nil before Begin
	inTxn        bool      // a transaction has begun
	orphanedTxn  bool      // a discarded producer left a transaction open, and no new producer has fenced it
	strictUntil  time.Time // when the outbox stops being strict
	anySizeUntil time.Time // and the producer having [kafka.AnySize]
	refused      refusals
	ages         *resultAges
	implicit     bool          // AddOffsetsToTxn is not needed
	spacing      time.Duration // see [kafka.CommitSpacing]
	restore      *restorer     // nil while nothing is being restored
	dialed       chan struct{} // closed once cl and offsets are set; the group may start before that
}

// rebalanceTimeout is how long a member may take to revoke its tasks, including the commit. It matches the Java client.
const rebalanceTimeout = 5 * time.Minute

// fetchWait limits how long a resumed partition waits for a fetch that started without it. It matches the Java client.
const fetchWait = 500 * time.Millisecond

// Dial creates the client, which joins the group in the background. Only the values of ctx are used; Close and Kill stop
// the client.
func Dial(ctx context.Context, o Options, r runtime.Rebalancer) (*Worker, error) {
	ctx, kill := context.WithCancel(context.WithoutCancel(ctx))
	w := &Worker{
		o: o, kill: kill, log: o.Logger, member: membership{worker: r, owned: map[runtime.TopicPartition]bool{}},
		tracked: map[string]bool{}, dialed: make(chan struct{}), ids: topicIDs{read: map[runtime.TopicPartition][16]byte{}},
		peeks: make(peekSlots, maxPeeks), ages: newResultAges(&o),
	}
	for _, topic := range o.Changelogs {
		w.tracked[topic] = true
	}
	cl, err := o.Client(ctx, w.options(r)...)
	if err != nil {
		kill()
		return nil, err
	}
	w.cl, w.recycles = cl, mayRecycle(cl)
	w.offsets = &offsets{adm: kadm.NewClient(cl), group: o.Group}
	close(w.dialed)
	if !w.transactional() {
		w.sender = w.newSender(cl)
	}
	return w, nil
}

// options returns the kgo options of the group member.
func (w *Worker) options(r runtime.Rebalancer) []kgo.Opt {
	o := &w.o
	reset := kgo.NewOffset().AtStart()
	if o.ResetToEnd {
		reset = kgo.RewindOffset(time.Minute)
	}
	b := &balancer{
		version: o.Version, url: o.URL, run: o.Run,
		layout: o.Layout, process: o.Process, started: time.Now().UnixMilli(), options: o.Assign, worker: r,
		timeout: min(5*time.Second, o.SessionTimeout/2), // the leader sends no heartbeats meanwhile
		ends:    w.ends, unread: w.unread, topicsChanged: o.OnTopicsChanged, rejoin: w.rejoin, fence: w.fenceAbsent, log: o.Logger,
	}
	w.member.stale, w.member.joining = b.stale.Load, b.joining.Load
	opts := []kgo.Opt{
		kgo.ConsumerGroup(o.Group),
		kgo.ConsumeTopics(o.Topics...),
		kgo.Balancers(b),
		kgo.RebalanceTimeout(rebalanceTimeout),
		kgo.BlockRebalanceOnPoll(),
		kgo.DisableAutoCommit(),
		kgo.ConsumeStartOffset(kgo.NewOffset().At(0)), // Seek has no effect on a partition without a position
		kgo.ConsumeResetOffset(reset),
		kgo.FetchMaxWait(fetchWait),
		o.fetchLimit(),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), // also without transactions: an earlier run may have left aborted records
		kgo.KeepControlRecords(),
		kgo.WithPools(&recordPool{}),
		kgo.OnPartitionsAssigned(w.member.assigned),
		kgo.OnPartitionsRevoked(w.member.revoked),
		kgo.OnPartitionsLost(w.member.lost),
		kgo.RecordPartitioner(kgo.BasicConsistentPartitioner(partitioner)),
	}
	if o.Instance != "" {
		opts = append(opts, kgo.InstanceID(o.Instance))
	}
	return append(opts, kafka.Session(o.SessionTimeout)...)
}

// Commit implements runtime.Log. If nothing was sent, a plain offset commit replaces the transaction, since the group
// coordinator fences it just as well.
func (w *Worker) Commit(ctx context.Context, offsets []runtime.Offset) error {
	err := w.commit(ctx, offsets)
	if err == nil {
		w.refused.committed()
		w.ages.expire(time.Now())
	}
	return err
}

func (w *Worker) commit(ctx context.Context, offsets []runtime.Offset) error {
	if w.inTxn {
		return w.timedOut(w.commitTxn(offsets)) //nolint:contextcheck // canceling would leave the outcome unknown, so only Kill does
	}
	if !w.transactional() {
		if err := w.sender.flush(ctx); err != nil {
			return err
		}
	}
	return w.commitOffsets(ctx, offsets)
}

// CommitAgain implements runtime.Log.
func (w *Worker) CommitAgain(ctx context.Context, offsets []runtime.Offset) error {
	if w.member.joining() { // the commit would block the worker until the slowest member has joined
		return fmt.Errorf("%w: the group is rebalancing", runtime.ErrRetry)
	}
	if err := w.ids.check(w.cl.Context(), w.cl, offsets); err != nil { //nolint:contextcheck // the request may outlive the call
		return err
	}
	return w.commitOnce(ctx, offsets)
}

// commitOffsets commits offsets outside of any transaction.
func (w *Worker) commitOffsets(ctx context.Context, offsets []runtime.Offset) error {
	if len(offsets) == 0 {
		return nil
	}
	return w.commitWithRetry(ctx, offsets, func() error { return w.commitOnce(ctx, offsets) })
}

func (w *Worker) commitOnce(ctx context.Context, offsets []runtime.Offset) error {
	return kafka.CommitOffsets(ctx, w.cl, toKafka(offsets), w.member.guard.Check)
}

func toKafka(offsets []runtime.Offset) []kafka.Offset {
	next := make([]kafka.Offset, len(offsets))
	for i, o := range offsets {
		next[i] = kafka.Offset{Topic: o.Topic, Partition: o.Partition, Next: o.Offset, Metadata: o.Metadata}
	}
	return next
}

// leaveWait is how long Close waits for a rebalance to finish. The rebalance may be waiting for other members that are
// also stopping; as static members, they resume their membership when they restart.
const leaveWait = time.Second

// Close implements runtime.Log.
func (w *Worker) Close(ctx context.Context, leave bool) error {
	ctx, cancel := context.WithTimeout(ctx, leaveWait)
	defer cancel()
	w.closeRestore()
	if w.transactional() {
		w.closeProducer(ctx)
	}
	w.cl.AllowRebalance()
	err := w.cl.LeaveGroupContext(ctx)
	joining := errors.Is(err, context.DeadlineExceeded)
	if joining {
		w.log.Debug("stopped in the middle of a rebalance")
		err = nil
	}
	if leave && w.o.Instance != "" {
		member, _ := w.cl.GroupMetadata() // empty until the first join completes
		// Without an ID, the worker may never have reached the group, so a failure to leave it is not an error.
		if failed := w.leave(context.WithoutCancel(ctx), member, joining); member != "" {
			err = errors.Join(err, failed)
		}
	}
	w.kill()
	w.cl.CloseAllowingRebalance()
	w.cl.AllowRebalance() // Close polls once more, which would block its own goroutine that leaves the group for ever
	if err != nil {
		return fmt.Errorf("leave group: %w", err)
	}
	return nil
}

// leaveTimeout limits a LeaveGroup request. Its failure makes a stop fail, so it allows for a busy coordinator.
const leaveTimeout = 5 * time.Second

// leave removes a static member from its group, which franz-go does not do. If member is empty, the instance ID identifies it.
func (w *Worker) leave(ctx context.Context, member string, joining bool) (err error) {
	ctx, cancel := context.WithTimeout(ctx, leaveTimeout)
	defer cancel()
	cl := w.cl
	if joining { // the leave fails the pending join, and a live client would respond by joining again
		w.kill()
		if cl, err = w.o.Client(ctx); err != nil {
			return err
		}
		defer cl.Close()
	}
	req := kmsg.NewPtrLeaveGroupRequest()
	req.Group, req.MemberID = w.o.Group, member
	m := kmsg.NewLeaveGroupRequestMember()
	m.MemberID, m.InstanceID = member, &w.o.Instance
	req.Members = append(req.Members, m)
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.ErrorCode)
}

// Subscribe implements runtime.Log.
func (w *Worker) Subscribe(topics []string) {
	have := w.cl.GetConsumeTopics()
	w.cl.AddConsumeTopics(slices.DeleteFunc(slices.Clone(topics), func(t string) bool { return slices.Contains(have, t) })...)
	w.cl.PurgeTopicsFromConsuming(slices.DeleteFunc(have, func(t string) bool { return slices.Contains(topics, t) })...)
	w.cl.ForceMetadataRefresh()
	w.Rejoin() // to report the new partition counts
}

// Rejoin implements runtime.Log.
func (w *Worker) Rejoin() { w.cl.ForceRebalance() }

// rejoin is Rejoin for the balancer, which may run before Dial has finished.
func (w *Worker) rejoin() {
	<-w.dialed
	w.Rejoin()
}

// ends lists changelog end offsets during a rebalance.
func (w *Worker) ends(ctx context.Context, tps []runtime.TopicPartition) (map[runtime.TopicPartition]int64, error) {
	<-w.dialed
	return w.Ends(ctx, tps)
}

// unread reports whether a topic may have records that the group has not committed. It is called during a rebalance.
func (w *Worker) unread(ctx context.Context, topic string, partitions int32) bool {
	<-w.dialed
	tps := make([]runtime.TopicPartition, partitions)
	for p := range partitions {
		tps[p] = runtime.TopicPartition{Topic: topic, Partition: p}
	}
	committed, err1 := w.Committed(ctx, tps)
	starts, err2 := w.Starts(ctx, tps)
	ends, err3 := w.Ends(ctx, tps)
	return errors.Join(err1, err2, err3) != nil ||
		slices.ContainsFunc(tps, func(tp runtime.TopicPartition) bool { return max(committed[tp].Offset, starts[tp]) < ends[tp] })
}

// Kill implements runtime.Log.
func (w *Worker) Kill() { w.kill() }

func flatten(tps map[string][]int32) []runtime.TopicPartition {
	var all []runtime.TopicPartition
	for topic, partitions := range tps {
		for _, p := range partitions {
			all = append(all, runtime.TopicPartition{Topic: topic, Partition: p})
		}
	}
	return all
}

func byTopic(tps []runtime.TopicPartition) map[string][]int32 {
	by := map[string][]int32{}
	for _, tp := range tps {
		by[tp.Topic] = append(by[tp.Topic], tp.Partition)
	}
	return by
}

var _ runtime.Log = (*Worker)(nil)
