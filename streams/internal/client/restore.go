package client

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/streams/internal/runtime"
)

// restorer reads changelogs with a separate client that is not in a group.
type restorer struct {
	cl     *kgo.Client
	polled pollBuffer
	tails  tails
}

// newRestorer creates a restorer. Its client ID is that of o with suffix appended.
func newRestorer(ctx context.Context, o *Options, suffix string) (*restorer, error) {
	cluster := o.Cluster
	cluster.ClientID += suffix
	cl, err := cluster.Client(ctx,
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.KeepControlRecords(),
		o.fetchLimit(),
		kgo.FetchMaxWait(fetchWait), // a new restore has to wait for the in-flight fetch of idle standbys
		kgo.ConsumeResetOffset(kgo.NoResetOffset()),
	)
	if err != nil {
		return nil, err
	}
	r := &restorer{cl: cl}
	r.tails.byTP = map[runtime.TopicPartition]*tail{}
	r.tails.peek = func(ctx context.Context, tp runtime.TopicPartition, next int64) (past, end int64, err error) {
		return kafka.Tail(ctx, cl, tp.Topic, tp.Partition, next, true)
	}
	return r, nil
}

func (r *restorer) begin(from map[runtime.TopicPartition]int64) {
	for tp, at := range from {
		r.tails.begin(tp, at)
	}
	r.add(from)
}

func (r *restorer) add(from map[runtime.TopicPartition]int64) {
	offsets := map[string]map[int32]kgo.Offset{}
	for tp, at := range from {
		if offsets[tp.Topic] == nil {
			offsets[tp.Topic] = map[int32]kgo.Offset{}
		}
		offsets[tp.Topic][tp.Partition] = kgo.NewOffset().At(at)
	}
	r.cl.AddConsumePartitions(offsets)
}

func (r *restorer) poll(ctx context.Context, wait time.Duration, limit int) ([]runtime.Fetched, error) {
	if stuck := r.tails.stuck(); stuck != nil { // a partition that was added right after its removal may never be fetched
		r.cl.RemoveConsumePartitions(byTopic(slices.Collect(maps.Keys(stuck))))
		r.add(stuck)
	}
	fetches := poll(ctx, r.cl, wait, limit)
	for _, e := range fetches.Errors() {
		if kafka.ClassifyPoll(e.Err) != kafka.PollInterrupted {
			return nil, classify(fmt.Errorf("read %s-%d: %w", e.Topic, e.Partition, e.Err))
		}
	}
	return r.tails.follow(r.cl.Context(), r.polled.convert(fetches)), nil //nolint:contextcheck // a peek outlives the poll
}

func (r *restorer) close() {
	r.cl.Close()
	r.tails.peeking.Wait()
}

// Restore implements runtime.Log. It always skips aborted records, and waits for open transactions: another instance, or an earlier
// run, may have used transactions.
func (w *Worker) Restore(from map[runtime.TopicPartition]int64) error {
	if w.restore == nil {
		var err error
		if w.restore, err = newRestorer(w.cl.Context(), &w.o, "-restore"); err != nil {
			return err
		}
	}
	w.restore.begin(from)
	return nil
}

// PollRestore implements runtime.Log.
func (w *Worker) PollRestore(ctx context.Context, wait time.Duration, limit int) ([]runtime.Fetched, error) {
	if w.restore == nil {
		return nil, nil
	}
	return w.restore.poll(ctx, wait, limit)
}

// EndRestore implements runtime.Log.
func (w *Worker) EndRestore(tps []runtime.TopicPartition) {
	if w.restore == nil {
		return
	}
	for _, tp := range tps {
		delete(w.restore.tails.byTP, tp)
	}
	if len(w.restore.tails.byTP) == 0 {
		w.closeRestore()
		return
	}
	w.restore.cl.RemoveConsumePartitions(byTopic(tps))
}

func (w *Worker) closeRestore() {
	if w.restore != nil {
		w.restore.close()
		w.restore = nil
	}
}
