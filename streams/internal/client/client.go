// Package client is a Kafka as the streams runtime sees it, over franz-go: a
// [Worker] is one group member and producer, an [Admin] manages topics.
//
// Without a transactional id nothing begins, a commit waits for every record that
// was sent and then commits the offsets, and an abort drops what is not sent. With
// one, records and offsets are a transaction, and only what is committed is read.
package client

import (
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

// Options is what a worker's client needs. All fields but Instance are required.
type Options struct {
	kafka.Cluster
	Group          string
	Instance       string // name under which the member comes back after a restart; empty for none
	Process        string // of the worker, shared by workers with one state directory
	Layout         *runtime.Layout
	Version        string   // of the topology, for [Uses]
	Topics         []string // to read, at first
	Noticed        func()   // a topic may have appeared, grown or been deleted; called from any goroutine, does not wait
	Assign         assign.Options
	Changelogs     []string // topics whose acknowledged offsets count
	ResetToEnd     bool     // after a loss of records on the broker, go on near the last one instead of at the start
	SessionTimeout time.Duration

	TransactionalID    string // of the worker, the same after a restart; empty for at least once
	TransactionTimeout time.Duration
}

// Worker is a [runtime.Log].
type Worker struct {
	*offsets
	o        Options
	cl       *kgo.Client // the group member
	kill     context.CancelFunc
	log      *slog.Logger
	member   membership
	polled   polled
	ids      topicIDs
	probes   probeSlots
	tracked  map[string]bool
	sender   *sender // over cl; with transactions over another client, nil before Begin
	open     bool    // a transaction has begun
	left     bool    // one is open whose producer was given up, and no other has begun
	strict   int     // commits for which the outbox stays strict
	refused  refusals
	implicit bool          // offsets need not be announced to the transaction
	restore  *restorer     // nil while nothing restores
	dialled  chan struct{} // closed once cl and offsets are there: the group begins before
}

// rebalanceTimeout is how long a member may take to give up its tasks, the
// commit included; as in the Java client.
const rebalanceTimeout = 5 * time.Minute

// fetchWait bounds how long a partition that is resumed waits for a fetch that
// began without it; as in the Java client.
const fetchWait = 500 * time.Millisecond

// Dial makes the client and lets it join the group in the background. ctx
// carries values only: Close and Kill end the client.
func Dial(ctx context.Context, o Options, r runtime.Rebalancer) (*Worker, error) {
	ctx, kill := context.WithCancel(context.WithoutCancel(ctx))
	w := &Worker{
		o: o, kill: kill, log: o.Logger, member: membership{worker: r, held: map[runtime.TP]bool{}},
		tracked: map[string]bool{}, dialled: make(chan struct{}), ids: topicIDs{read: map[runtime.TP][16]byte{}},
		probes: make(probeSlots, maxProbes),
	}
	for _, topic := range o.Changelogs {
		w.tracked[topic] = true
	}
	cl, err := o.Client(ctx, w.options(r)...)
	if err != nil {
		kill()
		return nil, err
	}
	w.cl = cl
	w.offsets = &offsets{adm: kadm.NewClient(cl), group: o.Group, committed: w.transactional()}
	close(w.dialled)
	w.polled.committed = w.transactional()
	if !w.transactional() {
		w.sender = newSender(cl, w.tracked, &w.refused)
	}
	return w, nil
}

// options are those of the group member.
func (w *Worker) options(r runtime.Rebalancer) []kgo.Opt {
	o := &w.o
	reset := kgo.NewOffset().AtStart()
	if o.ResetToEnd {
		reset = kgo.RewindOffset(time.Minute)
	}
	b := &balancer{
		version: o.Version,
		layout:  o.Layout, process: o.Process, started: time.Now().UnixMilli(), wishes: o.Assign, worker: r,
		ends: w.ends, unread: w.unread, noticed: o.Noticed, rejoin: w.rejoin, log: o.Logger,
	}
	w.member.stale = b.stale.Load
	opts := []kgo.Opt{
		kgo.ConsumerGroup(o.Group),
		kgo.ConsumeTopics(o.Topics...),
		kgo.Balancers(b, legacyBalancer{b}),
		kgo.SessionTimeout(o.SessionTimeout),
		kgo.RebalanceTimeout(rebalanceTimeout),
		kgo.BlockRebalanceOnPoll(),
		kgo.DisableAutoCommit(),
		kgo.ConsumeStartOffset(kgo.NewOffset().At(0)), // a partition without a position ignores Seek
		kgo.ConsumeResetOffset(reset),
		kgo.FetchMaxWait(fetchWait),
		kgo.KeepControlRecords(),
		kgo.OnPartitionsAssigned(w.member.assigned),
		kgo.OnPartitionsRevoked(w.member.revoked),
		kgo.OnPartitionsLost(w.member.lost),
		kgo.RecordPartitioner(kgo.BasicConsistentPartitioner(partitioner)),
	}
	if o.Instance != "" {
		opts = append(opts, kgo.InstanceID(o.Instance))
	}
	if w.transactional() {
		opts = append(opts, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	}
	return opts
}

// Commit implements runtime.Log. Where nothing was sent, the offsets alone are
// as good as a transaction: the group fences them just as well.
func (w *Worker) Commit(ctx context.Context, offsets []runtime.Offset) error {
	err := w.commit(ctx, offsets)
	if err == nil {
		w.refused.committed()
	}
	return err
}

func (w *Worker) commit(ctx context.Context, offsets []runtime.Offset) error {
	if w.open {
		return w.timedOut(w.commitTxn(offsets)) //nolint:contextcheck // an answer that nobody awaits is not known: only Kill ends it
	}
	if !w.transactional() {
		if err := w.sender.flush(ctx); err != nil {
			return err
		}
	}
	return w.commitOffsets(ctx, offsets)
}

// commitOffsets commits offsets outside of any transaction.
func (w *Worker) commitOffsets(ctx context.Context, offsets []runtime.Offset) error {
	if len(offsets) == 0 {
		return nil
	}
	return w.persist(ctx, offsets, func() error { return w.commitOnce(ctx, offsets) })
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

// leaveWait is how long Close waits for a rebalance to end. One may wait for
// members that stop as well; those who come back take their places over.
const leaveWait = time.Second

// Close implements runtime.Log.
func (w *Worker) Close(ctx context.Context, leave bool) error {
	ctx, cancel := context.WithTimeout(ctx, leaveWait)
	defer cancel()
	w.closeRestore()
	if w.transactional() {
		w.retire(ctx)
	}
	w.cl.AllowRebalance()
	member, _ := w.cl.GroupMetadata()
	err := w.cl.LeaveGroupContext(ctx)
	if errors.Is(err, context.DeadlineExceeded) {
		w.log.Debug("stopped in the middle of a rebalance")
		err = nil
	}
	if leave && w.o.Instance != "" && member != "" {
		err = errors.Join(err, w.leave(context.WithoutCancel(ctx), member))
	}
	w.kill()
	w.cl.CloseAllowingRebalance()
	if err != nil {
		return fmt.Errorf("leave group: %w", err)
	}
	return nil
}

// leave takes a static member out of its group, which the client does not do.
func (w *Worker) leave(ctx context.Context, member string) error {
	ctx, cancel := context.WithTimeout(ctx, leaveWait)
	defer cancel()
	req := kmsg.NewPtrLeaveGroupRequest()
	req.Group, req.MemberID = w.o.Group, member
	m := kmsg.NewLeaveGroupRequestMember()
	m.MemberID, m.InstanceID = member, &w.o.Instance
	req.Members = append(req.Members, m)
	resp, err := req.RequestWith(ctx, w.cl)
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

// rejoin is Rejoin for the group, which begins before the client is there.
func (w *Worker) rejoin() {
	<-w.dialled
	w.Rejoin()
}

// endsWait bounds how long the leader of the group waits for the ends of changelogs.
const endsWait = 5 * time.Second

// ends asks for the ends of changelogs while the group waits.
func (w *Worker) ends(tps []runtime.TP) (map[runtime.TP]int64, error) {
	<-w.dialled
	ctx, cancel := context.WithTimeout(w.cl.Context(), endsWait)
	defer cancel()
	return w.Ends(ctx, tps)
}

// unread reports whether a topic may have records that the group has not committed. It asks while the group waits.
func (w *Worker) unread(topic string, partitions int32) bool {
	<-w.dialled
	ctx, cancel := context.WithTimeout(w.cl.Context(), endsWait)
	defer cancel()
	tps := make([]runtime.TP, partitions)
	for p := range partitions {
		tps[p] = runtime.TP{Topic: topic, Partition: p}
	}
	committed, err1 := w.Committed(ctx, tps)
	starts, err2 := w.Starts(ctx, tps)
	ends, err3 := w.Ends(ctx, tps)
	return errors.Join(err1, err2, err3) != nil ||
		slices.ContainsFunc(tps, func(tp runtime.TP) bool { return max(committed[tp].Offset, starts[tp]) < ends[tp] })
}

// Kill implements runtime.Log.
func (w *Worker) Kill() { w.kill() }

func list(tps map[string][]int32) []runtime.TP {
	var all []runtime.TP
	for topic, partitions := range tps {
		for _, p := range partitions {
			all = append(all, runtime.TP{Topic: topic, Partition: p})
		}
	}
	return all
}

func group(tps []runtime.TP) map[string][]int32 {
	by := map[string][]int32{}
	for _, tp := range tps {
		by[tp.Topic] = append(by[tp.Topic], tp.Partition)
	}
	return by
}

var _ runtime.Log = (*Worker)(nil)
