package task

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"strings"
	"sync/atomic"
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

func TestClassifyOffset(t *testing.T) {
	t.Parallel()
	const end = 10
	current := kafka.LogID{Cluster: "a/b", Topic: "t"}
	for _, c := range []struct {
		name   string
		offset int64
		stored string
		want   sinkposition.Validity
	}{
		{"the same log", 10, "a/b/t", sinkposition.SameLog},
		{"no id", 10, "", sinkposition.SameLog},
		{"no id, beyond the end", 11, "", sinkposition.BeyondEnd},
		{"a broker that had no topic ids", 5, "a/b/", sinkposition.SameLog},
		{"truncated", 11, "a/b/t", sinkposition.BeyondEnd},
		{"truncated, and grown again", 5, truncatedLog, sinkposition.BeyondEnd},
		{"re-created", 5, "a/b/old", sinkposition.Recreated},
		{"re-created, and shorter", 50, "a/b/old", sinkposition.Recreated},
		{"another cluster", 5, "c/t", sinkposition.OtherCluster},
	} {
		if got := classifyOffset(c.offset, c.stored, current, end); got != c.want {
			t.Errorf("%s: got %d, want %d", c.name, got, c.want)
		}
	}
}

// chanSink sends the values that it writes to a channel.
type chanSink chan string

func (s chanSink) Write(_ context.Context, records []*plugin.Record) error {
	for _, r := range records {
		text, _ := r.Value.Data.(string)
		s <- text
	}
	return nil
}

func (chanSink) Close() error { return nil }

// fakeKeeper is a plugin.Keeper with one stored offset.
type fakeKeeper struct {
	chanSink
	next int64
	logs map[plugin.Place]string
}

func (k *fakeKeeper) Kept(context.Context, []plugin.Place) (map[plugin.Place]int64, error) {
	return map[plugin.Place]int64{{Topic: "in"}: k.next}, nil
}

func (k *fakeKeeper) WriteKept(ctx context.Context, records []*plugin.Record, _ []plugin.Span) error {
	return k.Write(ctx, records)
}

func (k *fakeKeeper) Logs(context.Context, []plugin.Place) (map[plugin.Place]string, error) {
	return k.logs, nil
}

func (k *fakeKeeper) SetLogs(_ context.Context, logs map[plugin.Place]string) error {
	if k.logs == nil {
		k.logs = map[plugin.Place]string{}
	}
	maps.Copy(k.logs, logs)
	return nil
}

// The client resets an offset that is beyond the log end by itself, so the task has to detect that from the fetches.
func TestLogTruncationFailsSinkWithOffsetsInTarget(t *testing.T) {
	t.Parallel()
	fake, err := kfake.NewCluster(kfake.SeedTopics(1, "in"))
	if err != nil {
		t.Fatal(err)
	}
	defer fake.Close()
	cl, err := kgo.NewClient(kgo.SeedBrokers(fake.ListenAddrs()...), kgo.DefaultProduceTopic("in"))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	if err := cl.ProduceSync(t.Context(), kgo.StringRecord("one")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	current, err := kafka.LogIDs(t.Context(), cl, []string{"in"})
	if err != nil {
		t.Fatal(err)
	}
	tp := plugin.Place{Topic: "in"}
	for _, fetched := range []kgo.FetchPartition{{Records: []*kgo.Record{{Offset: 4}}}, {Err: &kgo.ErrDataLoss{ResetTo: 4}}} {
		b, fetches := &fakeKeeper{}, kgo.Fetches{{Topics: []kgo.FetchTopic{{Topic: "in", Partitions: []kgo.FetchPartition{fetched}}}}}
		s := &Sink{cl: cl, keeper: b, store: b, positions: sinkposition.New(sinkposition.Keeping), logs: map[string]kafka.LogID{"in": {Topic: "deleted"}}}
		s.positions.Wrote(tp, 5)
		if err := s.verify(t.Context(), &sinkBatch{fetches: fetches}); !errors.Is(err, errRejoin) || b.logs != nil {
			t.Errorf("a topic that was re-created: %v, stored %v", err, b.logs)
		}
		s.logs = current
		if err := s.verify(t.Context(), &sinkBatch{fetches: fetches}); err == nil || !strings.Contains(err.Error(), "offset 5") || b.logs[tp] != truncatedLog {
			t.Errorf("a topic that was truncated: %v, stored %v", err, b.logs)
		}
	}
}

// A commit that is in flight while its topic is re-created is applied to the new topic.
func TestAGroupOffsetOfADeletedTopicIsNotUsed(t *testing.T) {
	t.Parallel()
	s := &Sink{Policy: Policy{Logger: slog.New(slog.DiscardHandler)}, committedLogs: map[plugin.Place]string{}, positions: sinkposition.New(sinkposition.AtLeastOnce)}
	stored := []string{logMetadata + "c/old", logMetadata + "c/new", logMetadata + "mirrored/old", "a member id"}
	topic := kmsg.OffsetFetchResponseGroupTopic{Topic: "in"}
	committed := offsets{"in": {}}
	for i := range stored {
		topic.Partitions = append(topic.Partitions, kmsg.OffsetFetchResponseGroupTopicPartition{Partition: int32(i), Metadata: &stored[i]})
		committed["in"][int32(i)] = kgo.NewOffset().At(5)
	}
	resp := &kmsg.OffsetFetchResponse{Groups: []kmsg.OffsetFetchResponseGroup{{Topics: []kmsg.OffsetFetchResponseGroupTopic{topic}}}}
	if err := s.offsetsFetched(t.Context(), nil, resp); err != nil {
		t.Fatal(err)
	}
	for i := range int32(len(stored)) {
		logs := map[plugin.Place]partitionLog{{Topic: "in", Partition: i}: {id: kafka.LogID{Cluster: "c", Topic: "new"}, end: 9}}
		if err := s.resume(t.Context(), logs, committed); err != nil {
			t.Fatal(err)
		}
		if fromStart := committed["in"][i] == kgo.NewOffset().AtStart(); fromStart != (i == 0) {
			t.Errorf("with the metadata %q the partition is read from %v", stored[i], committed["in"][i])
		}
	}
}

// forgetfulKeeper never has an offset, as if it were restored to before each write.
type forgetfulKeeper struct{ fakeKeeper }

func (*forgetfulKeeper) Kept(context.Context, []plugin.Place) (map[plugin.Place]int64, error) {
	return map[plugin.Place]int64{}, nil
}

func (*forgetfulKeeper) ResolveMissing(_ context.Context, _ plugin.Place, committed bool) (bool, error) {
	return committed, nil
}

func TestIdleSinkRewritesWhatItsTargetHasLost(t *testing.T) {
	t.Parallel()
	written := make(chanSink, 100)
	expectWrites(t, &fakeKeeper{chanSink: written, next: 1}, written, "two", "two") // as if it were restored after each write
}

func TestIdleSinkRewritesAPartitionWhoseOffsetIsGone(t *testing.T) {
	t.Parallel()
	written := make(chanSink, 100)
	expectWrites(t, &forgetfulKeeper{fakeKeeper{chanSink: written}}, written, "one", "one")
}

// expectWrites runs a sink of the records one and two until it has written the wanted ones in their order.
func expectWrites(t *testing.T, target plugin.Sink, written chanSink, want ...string) {
	t.Helper()
	fake, err := kfake.NewCluster(kfake.SeedTopics(1, "in"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(fake.Close)
	s, _ := newSinkOfTwoRecords(t, fake, target)
	s.checkInterval = 50 * time.Millisecond
	ctx, stop := context.WithTimeout(t.Context(), 30*time.Second)
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- s.Run(ctx, func() {}) }()
	for len(want) > 0 {
		select {
		case got := <-written:
			if got == want[0] {
				want = want[1:]
			} else if got < want[0] {
				t.Errorf("got %s, want %s", got, want[0])
			}
		case err := <-ended:
			t.Fatalf("the record was not written again: %v", err)
		}
	}
	stop()
	<-ended
}

// stoppingSink has a batch bisected, and fails the task at the record "two".
type stoppingSink struct{ chanSink }

func (stoppingSink) Write(_ context.Context, records []*plugin.Record) error {
	switch {
	case len(records) > 1:
		return plugin.BadRecord(-1, errors.New("too many"))
	case records[0].Value.Data == "two":
		return errors.New("stopped")
	}
	return nil
}

func TestFailingSinkCommitsWhatItHasWritten(t *testing.T) {
	t.Parallel()
	fake, err := kfake.NewCluster(kfake.SeedTopics(1, "in"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(fake.Close)
	s, cl := newSinkOfTwoRecords(t, fake, stoppingSink{})
	s.DLQTopic, s.MaxPollRecords = "", 2
	if err := s.Run(t.Context(), func() {}); err == nil || err.Error() != "stopped" {
		t.Fatal(err)
	}
	if offsets, err := kadm.NewClient(cl).FetchOffsets(t.Context(), "sink"); err != nil || offsets["in"][0].At != 1 {
		t.Errorf("got %v, %v, want offset 1", offsets, err)
	}
}

// The previous task has ended between its write and its commit, and no further record comes.
func TestIdleSinkCommitsTheOffsetOfItsTarget(t *testing.T) {
	t.Parallel()
	fake, err := kfake.NewCluster(kfake.SeedTopics(1, "in"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(fake.Close)
	s, _ := newSinkOfTwoRecords(t, fake, &fakeKeeper{next: 2})
	s.checkInterval = 50 * time.Millisecond
	ctx, stop := context.WithTimeout(t.Context(), 30*time.Second)
	defer stop()
	var committed atomic.Int64
	var refused atomic.Bool
	fake.ControlKey(kmsg.OffsetCommit.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		topic := r.(*kmsg.OffsetCommitRequest).Topics[0]
		if fake.KeepControl(); !refused.Swap(true) {
			response := r.ResponseKind().(*kmsg.OffsetCommitResponse)
			response.Topics = []kmsg.OffsetCommitResponseTopic{{
				Topic: topic.Topic, TopicID: topic.TopicID, Partitions: []kmsg.OffsetCommitResponseTopicPartition{{ErrorCode: kerr.RebalanceInProgress.Code}},
			}}
			return response, nil, true
		}
		committed.Store(topic.Partitions[0].Offset)
		stop()
		return nil, nil, false
	})
	if err := s.Run(ctx, func() {}); err != nil || committed.Load() != 2 {
		t.Errorf("committed %d, %v; want 2", committed.Load(), err)
	}
}

// memoryState is a [sinkstate.Store] that hands on the gaps that are stored.
type memoryState chan string

func (memoryState) Get(context.Context, string) (string, error)   { return "", nil }
func (memoryState) GroupTopics(context.Context) ([]string, error) { return nil, nil }

func (s memoryState) Set(_ context.Context, key, value string) error {
	if strings.HasPrefix(key, "expired") {
		s <- key + ": " + value
	}
	return nil
}

func TestRetentionThatEmptiesAPartitionIsReportedWithoutARecord(t *testing.T) {
	t.Parallel()
	fake, err := kfake.NewCluster(kfake.SeedTopics(1, "in"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(fake.Close)
	written, state := make(chanSink, 2), make(memoryState, 1)
	s, cl := newSinkOfTwoRecords(t, fake, written)
	s.checkInterval, s.State, s.OnlyCompacts = 50*time.Millisecond, state, func(context.Context, string) bool { return false }
	ctx, stop := context.WithTimeout(t.Context(), 30*time.Second)
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- s.Run(ctx, func() {}) }()
	_, _ = <-written, <-written
	// It reads only committed records, so it cannot get this one before it is deleted.
	open, err := s.Cluster.Client(ctx, kgo.TransactionalID("open"), kgo.DefaultProduceTopic("in"))
	if err == nil {
		defer open.Close()
		err = errors.Join(open.BeginTransaction(), kafka.Produce(ctx, open, kgo.StringRecord("three")))
	}
	if err == nil {
		_, err = kafka.Check(kadm.NewClient(cl).DeleteRecords(ctx, kadm.Offsets{"in": {0: {Topic: "in", At: 3}}}))
	}
	if err != nil {
		t.Fatal(err)
	}
	select {
	case got := <-state:
		if stop(); <-ended != nil || !strings.HasSuffix(got, " 2 3") {
			t.Errorf("got %q", got)
		}
	case err := <-ended:
		t.Fatalf("no gap was reported: %v", err)
	}
}

func TestGapIsAdviceIfTheSinkMayHaveMissedNothing(t *testing.T) {
	s := &Sink{positions: sinkposition.New(sinkposition.AtLeastOnce)}
	for _, test := range []struct {
		gap   sinkposition.Gap
		whole bool
		want  string
	}{
		{sinkposition.Gap{From: sinkposition.None, To: 5}, false, "topic_starts_late"},
		{sinkposition.Gap{From: sinkposition.None, To: 5}, true, "records_expired"},
		{sinkposition.Gap{From: 4, To: 5}, false, "topic_starts_late"},
		{sinkposition.Gap{From: 3, To: 5}, false, "records_expired"},
	} {
		if got := s.gapCondition(plugin.Place{}, test.gap, test.whole).Code; got != test.want {
			t.Errorf("%+v: got %s", test, got)
		}
	}
}
