package task

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/internal/sinkposition"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/kafka"
)

// polled returns the batch of a poll that returns one record.
func polled(s *Sink, r *kgo.Record) *sinkBatch {
	partitions := []kgo.FetchPartition{{Records: []*kgo.Record{r}}}
	return s.newBatch(kgo.Fetches{{Topics: []kgo.FetchTopic{{Topic: r.Topic, Partitions: partitions}}}}, s.anchors.BeginPoll())
}

// The client reconnects, and fetches from the restored log, while the task still has a record that the restore has removed.
func TestACheckDoesNotCountBeforeTheRecordsOfTheOldConnectionAreWritten(t *testing.T) {
	t.Parallel()
	keeper := &fakeKeeper{}
	s, cl := newSinkOfTwoRecords(t, newDLQCluster(t), keeper)
	logs, err := kafka.LogIDs(t.Context(), cl, []string{"in"})
	if err != nil {
		t.Fatal(err)
	}
	s.cl, s.logs, s.store, s.keeper, s.positions = cl, logs, keeper, keeper, sinkposition.New(sinkposition.Keeping)
	defer s.anchors.open(t.Context(), s.Cluster)()
	old := polled(s, &kgo.Record{Topic: "in", Value: []byte("removed")})
	s.anchors.OnBrokerConnect(kgo.BrokerMetadata{}, 0, nil, nil)
	s.anchors.OnFetchBatchRead(kgo.BrokerMetadata{}, "in", 0, kgo.FetchBatchMetrics{})
	if err := s.verifyAnchors(t.Context(), old); err != nil {
		t.Fatal(err)
	}
	s.advance(old.items)
	if err := s.verifyAnchors(t.Context(), polled(s, &kgo.Record{Topic: "in", Offset: 1})); err == nil || !strings.HasPrefix(err.Error(), "offsets_reused") {
		t.Errorf("got %v", err)
	}
}

// The client fetches on without an error if a restored log has grown back, with the same leader epoch, before it has reconnected.
func TestARunningSinkChecksItsAnchorAfterANewConnection(t *testing.T) {
	t.Parallel()
	tp, keeper := plugin.Place{Topic: "in"}, &fakeKeeper{}
	fake := newDLQCluster(t)
	s, cl := newSinkOfTwoRecords(t, fake, keeper)
	logs, err := kafka.LogIDs(t.Context(), cl, []string{tp.Topic})
	if err != nil {
		t.Fatal(err)
	}
	s.cl, s.logs, s.store, s.positions = cl, logs, keeper, sinkposition.New(sinkposition.AtLeastOnce)
	defer s.anchors.open(t.Context(), s.Cluster)()
	s.anchors.last[tp] = kafka.AnchorOf(&kgo.Record{Value: []byte("not the first record")})
	verify := func(ctx context.Context, reconnected bool, first int64) error {
		if reconnected {
			s.anchors.OnBrokerConnect(kgo.BrokerMetadata{}, 0, nil, nil)
		}
		s.anchors.OnFetchBatchRead(kgo.BrokerMetadata{}, tp.Topic, 0, kgo.FetchBatchMetrics{})
		return s.verifyAnchors(ctx, polled(s, &kgo.Record{Topic: tp.Topic, Offset: first}))
	}
	if err := verify(t.Context(), true, 0); err != nil {
		t.Errorf("the client has gone back by itself: %v", err)
	}
	if err := verify(t.Context(), false, 1); err != nil {
		t.Errorf("without a new connection: %v", err)
	}
	if err := verify(t.Context(), true, 1); !errors.Is(err, errRejoin) {
		t.Errorf("with offsets in the group: %v", err)
	}
	stopped, stop := context.WithCancel(t.Context())
	stop()
	if err := verify(stopped, true, 1); err == nil {
		t.Error("a check that has failed counts as passed")
	}
	s.keeper = keeper
	if err := verify(t.Context(), true, 1); err == nil || !strings.HasPrefix(err.Error(), "offsets_reused") || keeper.logs[tp] != truncatedLog {
		t.Errorf("with offsets in the target: %v, stored %v", err, keeper.logs)
	}
}

func TestAnAnchorCountsOnlyInItsOwnLog(t *testing.T) {
	t.Parallel()
	log, want := kafka.LogID{Cluster: "a b", Topic: "t"}, kafka.Anchor{Offset: 7, Epoch: -1, Sum: 0xfedcba98, Unread: true, Mirrored: true}
	if got, ok := parseAnchor(formatAnchor(want, log), log); !ok || got != want {
		t.Errorf("got %v, %t", got, ok)
	}
	for _, text := range []string{"", "x a b/t", formatAnchor(want, kafka.LogID{Cluster: "source", Topic: "t"})} {
		if _, ok := parseAnchor(text, log); ok {
			t.Errorf("%q is an anchor of the log", text)
		}
	}
}
