package task

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/connect/internal/sinkposition"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/kafka"
)

// lazySink is a deduplicator that flushes only when it must.
type lazySink struct{ received, flushed int }

func (l *lazySink) Write(_ context.Context, records []*plugin.Record) error {
	l.received += len(records)
	return nil
}

func (l *lazySink) Flush(_ context.Context, all bool) (map[plugin.Place]int64, error) {
	if all {
		l.flushed = l.received
		return nil, nil
	}
	return map[plugin.Place]int64{{Topic: "in"}: 0}, nil
}

func (*lazySink) Close() error             { return nil }
func (*lazySink) TruncationAdvice() string { return "empty the target" }

// truncateAfterTwoRecords makes the broker report that offset 2 is beyond the log end.
func truncateAfterTwoRecords(fake *kfake.Cluster) {
	fake.ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
		topics := req.(*kmsg.FetchRequest).Topics
		if len(topics) == 0 || topics[0].Partitions[0].FetchOffset != 2 {
			return nil, nil, false
		}
		resp := req.ResponseKind().(*kmsg.FetchResponse)
		resp.Topics = []kmsg.FetchResponseTopic{{TopicID: topics[0].TopicID, Partitions: []kmsg.FetchResponseTopicPartition{
			{ErrorCode: kerr.OffsetOutOfRange.Code, PreferredReadReplica: -1},
		}}}
		return resp, nil, true
	})
}

func TestTruncationUnderARunningDeduplicator(t *testing.T) {
	t.Parallel()
	for name, committed := range map[string]int{"the buffer is flushed": 0, "the task has read nothing yet": 2} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, stop := context.WithTimeout(t.Context(), 10*time.Second)
			defer stop()
			fake, target := newDLQCluster(t), &lazySink{}
			s, cl := newSinkOfTwoRecords(t, fake, target)
			s.Logs = &fakeKeeper{}
			at := kadm.Offsets{}
			at.AddOffset("in", 0, int64(committed), -1)
			if err := kadm.NewClient(cl).CommitAllOffsets(ctx, s.Group, at); err != nil {
				t.Fatal(err)
			}
			truncateAfterTwoRecords(fake)
			err := s.Run(ctx, func() {})
			if err == nil || !strings.Contains(err.Error(), "empty the target") || target.flushed != 2-committed {
				t.Errorf("the task ended with %v after it had flushed %d records", err, target.flushed)
			}
			offsets, err := kadm.NewClient(cl).FetchOffsets(ctx, s.Group)
			if got, _ := offsets.Lookup("in", 0); err != nil || got.At != int64(committed) {
				t.Errorf("the committed offset moved to %d: %v", got.At, err)
			}
		})
	}
}

// lazyRejectingSink rejects the record "one", and calls written after it has buffered another.
type lazyRejectingSink struct {
	lazySink
	written func()
}

func (l *lazyRejectingSink) Write(_ context.Context, records []*plugin.Record) error {
	if records[0].Value.Data == "one" {
		return plugin.BadRecord(0, errors.New("rejected"))
	}
	l.written()
	return nil
}

func TestHeldDeadLettersOutliveTheirRecords(t *testing.T) {
	t.Parallel()
	for _, loss := range []string{"truncated", "deleted"} {
		t.Run(loss, func(t *testing.T) {
			t.Parallel()
			ctx, stop := context.WithTimeout(t.Context(), 30*time.Second)
			defer stop()
			fake, target := newDLQCluster(t), &lazyRejectingSink{written: func() {}}
			s, _ := newSinkOfTwoRecords(t, fake, target)
			s.Logs = &fakeKeeper{}
			if loss == "truncated" {
				truncateAfterTwoRecords(fake)
			} else {
				target.written = stop
				fake.ControlKey(int16(kmsg.TxnOffsetCommit), func(req kmsg.Request) (kmsg.Response, error, bool) {
					resp := req.ResponseKind().(*kmsg.TxnOffsetCommitResponse)
					resp.Topics = []kmsg.TxnOffsetCommitResponseTopic{
						{Topic: "in", Partitions: []kmsg.TxnOffsetCommitResponseTopicPartition{{ErrorCode: kerr.UnknownTopicOrPartition.Code}}},
					}
					return resp, nil, true
				})
			}
			ended := s.Run(ctx, func() {})
			var got []string
			table, err := kafka.OpenTable(t.Context(), s.Cluster, "dlq", func(r *kgo.Record) { got = append(got, string(r.Value)) })
			if err != nil {
				t.Fatal(err)
			}
			table.Close()
			if !slices.Equal(got, []string{"one"}) {
				t.Errorf("the dead letters are %q after the task ended with %v", got, ended)
			}
		})
	}
}

// cancelableStore fails once its context is canceled, as the real stores do.
type cancelableStore struct{ fakeKeeper }

func (c *cancelableStore) SetLogs(ctx context.Context, logs map[plugin.Place]string) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	return c.fakeKeeper.SetLogs(ctx, logs)
}

// Without the mark, the next task would accept its offset once the log had grown past it.
func TestTruncationIsMarkedWithoutMetadata(t *testing.T) {
	t.Parallel()
	cl, err := kgo.NewClient(kgo.SeedBrokers(newDLQCluster(t).ListenAddrs()...))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	stopped, stop := context.WithCancel(t.Context())
	stop()
	tp, id := plugin.Place{Topic: "unlisted"}, kafka.LogID{Cluster: "c", Topic: "t"}
	for name, ctx := range map[string]context.Context{"the request fails": stopped, "the broker does not know the topic": t.Context()} {
		store := &cancelableStore{}
		s := &Sink{cl: cl, deduplicator: &lazySink{}, store: store, logs: map[string]kafka.LogID{tp.Topic: id}}
		if err := s.markTruncated(ctx, tp, 5); err == nil || errors.Is(err, errRejoin) || store.logs[tp] != truncationMark(id) {
			t.Errorf("%s: got %v, stored %v", name, err, store.logs)
		}
	}
}

// A restored broker truncates many partitions at once. Those that have grown again are detected only by this fetch.
func TestEveryTruncatedPartitionIsMarked(t *testing.T) {
	t.Parallel()
	cl, err := kgo.NewClient(kgo.SeedBrokers(newDLQCluster(t).ListenAddrs()...))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	store, id := &cancelableStore{}, kafka.LogID{Cluster: "c", Topic: "t"}
	first, second := plugin.Place{Topic: "unlisted"}, plugin.Place{Topic: "unlisted", Partition: 1}
	s := &Sink{
		cl: cl, deduplicator: &lazySink{}, store: store, logs: map[string]kafka.LogID{first.Topic: id},
		positions: sinkposition.New(sinkposition.Deduplicating),
	}
	s.positions.Wrote(first, 5)
	s.positions.Wrote(second, 5)
	lost := &kgo.ErrDataLoss{ConsumedTo: 5, ResetTo: 3}
	err = s.verify(t.Context(), &sinkBatch{fetches: kgo.Fetches{{Topics: []kgo.FetchTopic{
		{Topic: first.Topic, Partitions: []kgo.FetchPartition{{Err: lost}, {Partition: 1, Err: lost}}},
	}}}})
	if err == nil || store.logs[first] != truncationMark(id) || store.logs[second] != truncationMark(id) {
		t.Errorf("got %v, stored %v", err, store.logs)
	}
}
