package client

import (
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/runtime"
)

// countsRebalancer is a Rebalancer with fixed partition counts.
type countsRebalancer struct {
	stubRebalancer
	counts map[string]int32
}

func (c *countsRebalancer) Partitions() map[string]int32 { return c.counts }

func TestAssignmentIsVerified(t *testing.T) {
	t.Parallel()
	assigned := kmsg.ConsumerMemberAssignment{Topics: []kmsg.ConsumerMemberAssignmentTopic{
		{Topic: "a", Partitions: []int32{0, 1, 2}}, {Topic: "b", Partitions: []int32{0}}, {Topic: "removed", Partitions: []int32{0}},
	}}
	for name, tc := range map[string]struct {
		data    string
		want    map[string][]int32 // the second time
		rejoins int
	}{
		"for another layout":    {data: `{"fingerprint":"other"}`, want: map[string][]int32{}, rejoins: 2},
		"from an older release": {data: `{"standby":["7_0"]}`, want: map[string][]int32{"a": {0, 2}, "b": {0}}, rejoins: 1},
	} {
		rejoins, worker := 0, &countsRebalancer{counts: map[string]int32{"a": 3, "b": 2}}
		b := &balancer{layout: layout(t), worker: worker, rejoin: func() { rejoins++ }, log: slog.New(slog.DiscardHandler)}
		assigned.UserData = []byte(tc.data)
		for _, want := range []map[string][]int32{{}, tc.want} {
			b.JoinGroupMetadata([]string{"a", "b"}, nil, 1)
			got, err := b.ParseSyncAssignment(assigned.AppendTo(nil))
			if diff := cmp.Diff(want, got); diff != "" || err != nil || len(worker.standby) > 0 {
				t.Errorf("%s: %v, standbys %v: %s", name, err, worker.standby, diff)
			}
		}
		if rejoins != tc.rejoins {
			t.Errorf("%s: rejoined %d times", name, rejoins)
		}
	}
}

func TestFatalErrorsIncludeAdvice(t *testing.T) {
	t.Parallel()
	for cause, remedy := range map[error]string{
		&tls.CertificateVerificationError{Err: errors.New("expired")}: "ssl.*",
		kerr.UnknownTopicID:             "create it",
		kerr.GroupAuthorizationFailed:   "grant",
		kerr.IllegalSaslState:           "sasl.*",
		kerr.InconsistentGroupProtocol:  "another id",
		kerr.InvalidSessionTimeout:      "SessionTimeout",
		kerr.UnsupportedCompressionType: "ClientOptions",
	} {
		err := classify(fmt.Errorf("request: %w", cause))
		if errors.Is(err, runtime.ErrRetry) || !errors.Is(err, cause) || !strings.Contains(err.Error(), remedy) {
			t.Errorf("got %v, want a fatal error with %q", err, remedy)
		}
	}
	if err := classifyLookup(kerr.TopicAuthorizationFailed); errors.Is(err, runtime.ErrRetry) {
		t.Errorf("got %v", err)
	}
}

func TestSuccessorOfAnOlderReleaseRejoinsOnce(t *testing.T) {
	t.Parallel()
	assigned := kmsg.ConsumerMemberAssignment{Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: "a", Partitions: []int32{0}}}}
	rejoins := 0
	b := &balancer{layout: layout(t), worker: &stubRebalancer{}, rejoin: func() { rejoins++ }, log: slog.New(slog.DiscardHandler)}
	for range 2 {
		b.JoinGroupMetadata([]string{"a", "b"}, nil, 1)
		if got, err := b.ParseSyncAssignment(assigned.AppendTo(nil)); err != nil || len(got["a"]) != 1 || rejoins != 1 {
			t.Errorf("got %v, %v after rejoining %d times", got, err, rejoins)
		}
	}
}

func TestLayoutAddsLittleToASubscription(t *testing.T) {
	t.Parallel()
	g, worker := graph.NewBuilder(), &countsRebalancer{counts: map[string]int32{}}
	var topics []string
	for i := range 200 {
		topic := fmt.Sprintf("shop.production.%x.events", sha256.Sum224([]byte{byte(i)}))
		check(t, g.AddSource(fmt.Sprint("source", i), topic))
		topics, worker.counts[topic] = append(topics, topic), 500
	}
	slices.Sort(topics)
	b := &balancer{layout: runtime.NewLayout("app", g.Build()), process: "p", worker: worker}
	var meta kmsg.ConsumerMemberMetadata
	check(t, meta.ReadFrom(b.JoinGroupMetadata(topics, nil, 1)))
	if size, names := len(meta.UserData), len(strings.Join(topics, "")); size > names/4 {
		t.Errorf("%d bytes of user data beside %d of topic names", size, names)
	}
	r, _ := parseSubscription("m", &meta)
	if diff := cmp.Diff(b.layout.Subtopologies(topics), r.Layout, cmpopts.EquateEmpty()) + cmp.Diff(worker.counts, r.Partitions); diff != "" {
		t.Error(diff)
	}
	if got := unpack([]byte("damaged"), topics); got.Layout != nil {
		t.Errorf("got %v", got)
	}
}
