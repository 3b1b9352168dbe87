package client

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"regexp"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/streams/internal/assign"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/runtime"
)

func TestErrorClassification(t *testing.T) {
	for _, test := range []struct {
		err   error
		retry bool
	}{
		{kerr.NotLeaderForPartition, true},
		{kerr.IllegalGeneration, true},
		{kgo.ErrAborting, true},
		{errors.New("connection refused"), true},
		{kerr.MessageTooLarge, false},
		{kerr.TopicAuthorizationFailed, false},
		{kerr.UnknownTopicOrPartition, false},
		{kgo.ErrClientClosed, false},
		{context.Canceled, false},
		{kerr.FencedInstanceID, false},
	} {
		err := classify(fmt.Errorf("request: %w", test.err))
		if errors.Is(err, runtime.ErrRetry) != test.retry || !errors.Is(err, test.err) {
			t.Errorf("%v became %v", test.err, err)
		}
		if again := classify(err); !errors.Is(again, test.err) {
			t.Errorf("classified twice: %v", again)
		}
	}
	if classify(nil) != nil {
		t.Error("nil became an error")
	}
	if !errors.Is(classify(kerr.FencedInstanceID), ErrFenced) {
		t.Error("FENCED_INSTANCE_ID is not an ErrFenced")
	}
}

func TestPartitionerFollowsSend(t *testing.T) {
	w := &sender{refused: &refusals{}}
	part := partitioner("t")
	pick := func(o runtime.Outgoing) int {
		r := w.slab.record(&o)
		r.Partition, r.Offset = o.Partition, 0
		if o.Partition < 0 {
			r.Partition, r.Offset = -1, int64(w.partitionHash(&o))
		}
		return part(r, 5)
	}
	if got := pick(runtime.Outgoing{Partition: 3, Key: []byte("abc")}); got != 3 {
		t.Errorf("explicit partition became %d", got)
	}
	if got := pick(runtime.Outgoing{Partition: -1, Key: []byte("abc")}); got != int(runtime.Partition([]byte("abc"), 5)) {
		t.Errorf("key went to %d", got)
	}
	if got := pick(runtime.Outgoing{Partition: -1, Key: []byte("abc12345678"), PartitionKey: []byte("abc")}); got != int(runtime.Partition([]byte("abc"), 5)) {
		t.Errorf("partition key went to %d", got)
	}
	seen := map[int]int{}
	for range 5 * stickyRecords {
		seen[pick(runtime.Outgoing{Partition: -1})]++
	}
	for p := range 5 {
		if seen[p] < stickyRecords-1 || seen[p] > stickyRecords+1 {
			t.Errorf("records without a key: %v", seen)
		}
	}
}

func TestSlabCopies(t *testing.T) {
	var s slab
	key, value := []byte("key"), bytes.Repeat([]byte("v"), maxSlabBytes)
	var records []*kgo.Record
	for i := range 3 * slabRecords {
		key[0] = byte(i)
		o := runtime.Outgoing{Topic: "t", Key: key, Timestamp: int64(i), Headers: []runtime.Header{{Key: "h", Value: key}}}
		switch i {
		case 1:
			o.Value = value
		case 2:
			o.Value = []byte{}
		}
		records = append(records, s.record(&o))
	}
	for i, r := range records {
		if r.Key[0] != byte(i) || string(r.Key[1:]) != "ey" || r.Timestamp.UnixMilli() != int64(i) || r.Headers[0].Value[0] != byte(i) {
			t.Fatalf("record %d is %v", i, r)
		}
	}
	if len(records[1].Value) != maxSlabBytes || records[2].Value == nil || records[3].Value != nil {
		t.Error("values changed")
	}
	n := testing.AllocsPerRun(1000, func() { s.record(&runtime.Outgoing{Topic: "t", Key: key, Value: key}) })
	if n > 0.1 {
		t.Errorf("%v allocations a record", n)
	}
}

func TestConvertKeepsPositionsOfMarkers(t *testing.T) {
	marker := &kgo.Record{Offset: 7, Attrs: kgo.RecordAttrs{}}
	fetches := kgo.Fetches{{Topics: []kgo.FetchTopic{{Topic: "t", Partitions: []kgo.FetchPartition{
		{Partition: 1, LastStableOffset: 9, Records: []*kgo.Record{
			{Offset: 5, Key: []byte("k"), Headers: []kgo.RecordHeader{{Key: "h", Value: []byte("x")}}}, marker,
		}},
		{Partition: 2, LastStableOffset: 3},
		{Partition: 3, Err: errors.New("boom")},
	}}}}}
	var p pollBuffer
	for range 2 { // the second poll reuses the first one's memory
		got := p.convert(fetches)
		if len(got) != 2 || got[0].Next != 8 || got[0].End != 9 || got[1].Next != -1 || got[1].End != 3 {
			t.Fatalf("converted to %+v", got)
		}
		if m := got[0].Messages[0]; m.Topic != "t" || m.Partition != 1 || m.Offset != 5 || m.Headers[0].Key != "h" {
			t.Errorf("message %+v", m)
		}
	}
}

func TestDataLossIsReportedBeforeLaterRecords(t *testing.T) {
	fetches := kgo.Fetches{
		{Topics: []kgo.FetchTopic{{Topic: "t", Partitions: []kgo.FetchPartition{{Partition: 1, LastStableOffset: 6, Records: []*kgo.Record{{Offset: 5}}}}}}},
		{Topics: []kgo.FetchTopic{{Topic: "t", Partitions: []kgo.FetchPartition{
			{Partition: 1, Err: &kgo.ErrDataLoss{Topic: "t", Partition: 1, ConsumedTo: 9, ResetTo: 5}},
		}}}},
	}
	var p pollBuffer
	got := p.convert(fetches)
	if len(got) != 2 || got[0].Next != 5 || got[0].End != 5 || got[0].Partition != 1 || got[1].Next != 6 {
		t.Errorf("converted to %+v", got)
	}
}

func layout(t *testing.T) *runtime.Layout {
	t.Helper()
	b := graph.NewBuilder()
	if err := b.AddSource("s", "a", "b"); err != nil {
		t.Fatal(err)
	}
	return runtime.NewLayout("app", b.Build())
}

func balance(t *testing.T, g kgo.GroupMemberBalancer, topics map[string]int32) []kmsg.SyncGroupRequestGroupAssignment {
	t.Helper()
	b, ok := g.(kgo.GroupMemberBalancerOrError)
	if !ok {
		t.Fatalf("%T cannot fail", g)
	}
	plan, err := b.BalanceOrError(topics)
	if err != nil {
		t.Fatal(err)
	}
	return plan.IntoSyncAssignment()
}

func TestBalancerAssignsWholeTasks(t *testing.T) {
	one := &balancer{layout: layout(t), process: "p1", worker: &stubRebalancer{}}
	two := &balancer{layout: layout(t), process: "p2", worker: &stubRebalancer{}}
	owned := map[string][]int32{"a": {0, 1}, "b": {0, 1}}
	members := []kmsg.JoinGroupResponseMember{
		{MemberID: "m1", ProtocolMetadata: one.JoinGroupMetadata([]string{"a", "b"}, nil, 3)},
		{MemberID: "m2", ProtocolMetadata: two.JoinGroupMetadata([]string{"a", "b"}, owned, 3)},
	}
	if !bytes.Equal(members[1].ProtocolMetadata, two.JoinGroupMetadata([]string{"a", "b"}, owned, 3)) {
		t.Error("the subscription is not deterministic")
	}
	b, topics, err := one.MemberBalancer(members)
	if err != nil {
		t.Fatal(err)
	}
	if len(topics) != 2 || !one.IsCooperative() {
		t.Errorf("topics %v", topics)
	}
	got := map[string]map[string][]int32{}
	for _, a := range balance(t, b, map[string]int32{"a": 4, "b": 3}) {
		plan, err := one.ParseSyncAssignment(a.MemberAssignment)
		if err != nil {
			t.Fatal(err)
		}
		got[a.MemberID] = plan
	}
	want := map[string]map[string][]int32{
		"m1": {"a": {2, 3}, "b": {2}},
		"m2": {"a": {0, 1}, "b": {0, 1}},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
	if _, _, err := one.MemberBalancer([]kmsg.JoinGroupResponseMember{{ProtocolMetadata: []byte{9}}}); err == nil {
		t.Error("balanced a member with invalid metadata")
	}
}

// statefulLayout returns a layout whose tasks have a logged store.
func statefulLayout(t *testing.T) *runtime.Layout {
	t.Helper()
	b := graph.NewBuilder()
	for _, err := range []error{
		b.AddSource("s", "a"), b.AddProcessor("count", "s"),
		b.AddStore(graph.Store{Name: "counts", Logged: true}), b.Connect("count", "counts"),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	return runtime.NewLayout("app", b.Build())
}

func TestBalancerAssignsStandbysAndWarmups(t *testing.T) {
	zero, one := runtime.TaskID{}, runtime.TaskID{Partition: 1}
	for name, test := range map[string]struct {
		end             int64
		err             error
		standby, warmup []runtime.TaskID
		moves           bool
	}{
		"large lag":               {end: 10_001, standby: []runtime.TaskID{zero}, warmup: []runtime.TaskID{one}},
		"acceptable lag":          {end: 10_000, standby: []runtime.TaskID{zero}, moves: true},
		"end offsets unavailable": {err: kerr.NotLeaderForPartition, standby: []runtime.TaskID{zero}, moves: true},
	} {
		t.Run(name, func(t *testing.T) {
			old := &stubRebalancer{state: map[runtime.TaskID]int64{zero: assign.Latest, one: assign.Latest}}
			fresh := &stubRebalancer{}
			var requested []runtime.TopicPartition
			of := func(process string, n *stubRebalancer) *balancer {
				return &balancer{
					layout: statefulLayout(t), process: process, worker: n, rejoin: func() {}, log: slog.New(slog.DiscardHandler),
					options: assign.Options{Standbys: 1, AcceptableLag: 10_000, Warmups: 2},
					ends: func(_ context.Context, tps []runtime.TopicPartition) (map[runtime.TopicPartition]int64, error) {
						requested = tps
						return map[runtime.TopicPartition]int64{tps[0]: test.end, tps[1]: test.end}, test.err
					},
				}
			}
			b := of("p1", old)
			g, _, err := b.MemberBalancer([]kmsg.JoinGroupResponseMember{
				{MemberID: "m1", ProtocolMetadata: b.JoinGroupMetadata([]string{"a"}, map[string][]int32{"a": {0, 1}}, 3)},
				{MemberID: "m2", ProtocolMetadata: of("p2", fresh).JoinGroupMetadata([]string{"a"}, nil, -1)},
			})
			if err != nil {
				t.Fatal(err)
			}
			members := map[string]*balancer{"m1": b, "m2": of("p2", fresh)}
			members["m2"].fingerprint = b.fingerprint
			for _, a := range balance(t, g, map[string]int32{"a": 2}) {
				if _, err := members[a.MemberID].ParseSyncAssignment(a.MemberAssignment); err != nil {
					t.Fatal(err)
				}
			}
			log := "app-counts-changelog"
			if diff := cmp.Diff([]runtime.TopicPartition{{Topic: log}, {Topic: log, Partition: 1}}, requested); diff != "" {
				t.Error(diff)
			}
			if diff := cmp.Diff(test.standby, fresh.standby); diff != "" {
				t.Error("standbys", diff)
			}
			if diff := cmp.Diff(test.warmup, fresh.warmup); diff != "" {
				t.Error("warm-ups", diff)
			}
			runs := []runtime.TaskID{zero, one}
			if test.moves {
				runs = runs[:1]
			}
			if diff := cmp.Diff(runs, old.active); diff != "" || len(fresh.active) > 0 {
				t.Error("runs", diff, fresh.active)
			}
		})
	}
}

func TestInvalidUserDataIsIgnored(t *testing.T) {
	n := &stubRebalancer{}
	b := &balancer{rejoin: func() {}, layout: statefulLayout(t), worker: n, log: slog.New(slog.DiscardHandler)}
	assigned := kmsg.NewConsumerMemberAssignment()
	for _, data := range []string{"", "{", `{"standby":["x"],"new":1}`} {
		assigned.UserData = []byte(data)
		if _, err := b.ParseSyncAssignment(assigned.AppendTo(nil)); err != nil || len(n.standby) > 0 {
			t.Errorf("%s: %v, %v", data, n.standby, err)
		}
	}
	assigned.Topics = []kmsg.ConsumerMemberAssignmentTopic{{Topic: "a", Partitions: []int32{1, 2}}}
	assigned.UserData = []byte("all of it")
	whole := assigned.AppendTo(nil)
	if got := string(userDataOf(whole)); got != "all of it" {
		t.Errorf("user data is %q", got)
	}
	for n := range whole {
		if got := userDataOf(whole[:n]); got != nil {
			t.Errorf("of %d bytes, user data is %q", n, got)
		}
	}
	if _, err := b.ParseSyncAssignment([]byte{1}); err == nil {
		t.Error("parsed a truncated assignment")
	}
	meta := kmsg.NewConsumerMemberMetadata()
	meta.UserData = []byte(`{"process":"p","state":{"0_1":5,"x":7}}`)
	m, _ := parseSubscription("m", &meta)
	if diff := cmp.Diff(map[runtime.TaskID]int64{{Partition: 1}: 5}, m.State); diff != "" || m.Process != "p" {
		t.Error(m.Process, diff)
	}
}

// A topic that matches a pattern is assigned once all members know it. Until then, they are notified to refresh.
func TestPatternTopicIsAssignedOnceAllMembersKnowIt(t *testing.T) {
	graphs := graph.NewBuilder()
	for _, err := range []error{graphs.AddSource("s", "a"), graphs.AddPattern("p", graph.NewPattern(regexp.MustCompile("x.*")))} {
		if err != nil {
			t.Fatal(err)
		}
	}
	notified := 0
	b := &balancer{layout: runtime.NewLayout("app", graphs.Build()), process: "p", worker: &stubRebalancer{}, topicsChanged: func() { notified++ }}
	for _, tc := range []struct {
		leaderTopics, followerTopics []string
		want                         []string
		notified                     int
	}{
		{[]string{"a", "x1"}, []string{"a", "x1"}, []string{"a", "x1"}, 0},
		{[]string{"a", "x1", "x2"}, []string{"a", "x1"}, []string{"a", "x1"}, 2},
		{[]string{"x1"}, []string{"a"}, []string{"a"}, 2},
	} {
		notified = 0
		g, topics, err := b.MemberBalancer([]kmsg.JoinGroupResponseMember{
			{MemberID: "m1", ProtocolMetadata: b.JoinGroupMetadata(tc.leaderTopics, nil, 1)},
			{MemberID: "m2", ProtocolMetadata: b.JoinGroupMetadata(tc.followerTopics, nil, 1)},
		})
		if err != nil {
			t.Fatal(err)
		}
		counts := map[string]int32{}
		for topic := range topics {
			counts[topic] = 1
		}
		var got []string
		for _, a := range balance(t, g, counts) {
			b.JoinGroupMetadata(map[string][]string{"m1": tc.leaderTopics, "m2": tc.followerTopics}[a.MemberID], nil, 1)
			assigned, err := b.ParseSyncAssignment(a.MemberAssignment)
			if err != nil {
				t.Fatal(err)
			}
			got = slices.AppendSeq(got, maps.Keys(assigned))
		}
		slices.Sort(got)
		if diff := cmp.Diff(tc.want, got); diff != "" || notified != tc.notified {
			t.Errorf("%v and %v: %d notified; %s", tc.leaderTopics, tc.followerTopics, notified, diff)
		}
	}
}

// The second rebalance happens because the former owner rejoins, or, if it was killed first, because it restarts and
// sees that tasks are moving.
func TestMoveTakesTwoRounds(t *testing.T) {
	b := &balancer{layout: layout(t), process: "p", worker: &stubRebalancer{}, joined: true}
	owned := map[string][]int32{"a": {0, 1}, "b": {0, 1}}
	members := []kmsg.JoinGroupResponseMember{
		{MemberID: "m1", ProtocolMetadata: b.JoinGroupMetadata([]string{"a", "b"}, owned, 3)},
		{MemberID: "m2", ProtocolMetadata: b.JoinGroupMetadata([]string{"a", "b"}, nil, 3)},
	}
	g, _, err := b.MemberBalancer(members)
	if err != nil {
		t.Fatal(err)
	}
	for _, a := range balance(t, g, map[string]int32{"a": 2, "b": 2}) {
		plan, err := b.ParseSyncAssignment(a.MemberAssignment)
		if err != nil {
			t.Fatal(err)
		}
		if n := len(plan["a"]) + len(plan["b"]); a.MemberID == "m2" && n != 0 || a.MemberID == "m1" && n != 2 {
			t.Errorf("%s gets %v before it was revoked", a.MemberID, plan)
		}
		rejoined := 0
		restarted := &balancer{layout: layout(t), worker: &stubRebalancer{}, fingerprint: b.fingerprint, rejoin: func() { rejoined++ }}
		for range 2 {
			if _, err := restarted.ParseSyncAssignment(a.MemberAssignment); err != nil || rejoined != 1 {
				t.Errorf("%s restarted in the middle of a move and rejoined %d times: %v", a.MemberID, rejoined, err)
			}
		}
	}
}

// stubRebalancer is a Rebalancer with fixed state that records its task assignment.
type stubRebalancer struct {
	state                   map[runtime.TaskID]int64
	active, standby, warmup []runtime.TaskID
}

func (*stubRebalancer) Assigned(context.Context, []runtime.TopicPartition) {}
func (*stubRebalancer) Revoked(context.Context, []runtime.TopicPartition)  {}
func (*stubRebalancer) Lost(context.Context, []runtime.TopicPartition)     {}

func (*stubRebalancer) Partitions() map[string]int32 { return nil }

func (r *stubRebalancer) LocalState() (state map[runtime.TaskID]int64, following []runtime.TaskID) {
	return r.state, r.standby
}

func (r *stubRebalancer) SetAssignment(active, standby, warmup []runtime.TaskID) {
	r.active, r.standby, r.warmup = active, standby, warmup
}

func options(t *testing.T) Options {
	t.Helper()
	return Options{
		Cluster: kafka.Cluster{Brokers: []string{"127.0.0.1:1"}, ClientID: "c", Logger: slog.New(slog.DiscardHandler)}, Group: "g", Instance: "i", Process: "p", Layout: layout(t), Topics: []string{"a", "b"},
		OnTopicsChanged: func() {}, Changelogs: []string{"log"}, ResetToEnd: true, SessionTimeout: 45e9,
	}
}

func TestWorkerWithoutABroker(t *testing.T) {
	w, err := Dial(t.Context(), options(t), &stubRebalancer{})
	if err != nil {
		t.Fatal(err)
	}
	tp := runtime.TopicPartition{Topic: "a"}
	w.Pause([]runtime.TopicPartition{tp})
	w.Resume([]runtime.TopicPartition{tp})
	w.Seek(map[runtime.TopicPartition]int64{tp: 3})
	if got, err := w.Poll(t.Context(), 0, 10); err != nil || len(got) != 0 {
		t.Errorf("polled %v, %v", got, err)
	}
	if err := w.Restore(map[runtime.TopicPartition]int64{{Topic: "log"}: 0}); err != nil {
		t.Error(err)
	}
	w.EndRestore([]runtime.TopicPartition{{Topic: "log"}})
	if _, ok := w.Acked(runtime.TopicPartition{Topic: "log"}); ok {
		t.Error("something was acknowledged")
	}
	if err := w.Send(&runtime.Outgoing{Topic: "log", Key: []byte("k")}); err != nil {
		t.Error(err)
	}
	w.Kill()
	if err := w.Commit(t.Context(), nil); err == nil {
		t.Error("committed a record that no broker acknowledged")
	}
	if err := w.Send(&runtime.Outgoing{Topic: "log"}); err == nil {
		t.Error("sent after a failure")
	}
	if _, err := w.Committed(t.Context(), []runtime.TopicPartition{tp}); err == nil {
		t.Error("fetched committed offsets without a broker")
	}
	if _, err := w.Ends(t.Context(), []runtime.TopicPartition{tp}); err == nil {
		t.Error("listed end offsets without a broker")
	}
	if got, err := w.Starts(t.Context(), nil); err != nil || len(got) != 0 {
		t.Errorf("start offsets of no partitions: %v, %v", got, err)
	}
	_ = w.Close(t.Context(), true)
}

func TestInvalidClientOptions(t *testing.T) {
	o := options(t)
	o.Options = []kgo.Opt{kgo.ClientID("x"), kgo.FetchMaxBytes(-1), kgo.MaxConcurrentFetches(-1), kgo.BrokerMaxReadBytes(-1)}
	if _, err := Dial(t.Context(), o, &stubRebalancer{}); err == nil {
		t.Error("dialed with invalid options")
	}
	if _, err := NewAdmin(t.Context(), o.Cluster, "g"); err == nil {
		t.Error("created an admin with invalid options")
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestFetchBytesYieldsToTheUsersOption(t *testing.T) {
	for want, user := range map[int32][]kgo.Opt{3 << 20: nil, 50 << 20: {kgo.FetchMaxBytes(50 << 20)}} {
		o := options(t)
		o.FetchBytes, o.Options = 3<<20, user
		w, err := Dial(t.Context(), o, &stubRebalancer{})
		if err != nil {
			t.Fatal(err)
		}
		if err := w.Restore(nil); err != nil {
			t.Fatal(err)
		}
		for _, cl := range []*kgo.Client{w.cl, w.restore.cl} {
			if got := cl.OptValue(kgo.FetchMaxBytes); got != want {
				t.Errorf("a fetch has %v bytes, want %d", got, want)
			}
		}
		w.Kill()
		_ = w.Close(t.Context(), false) // there is no group to leave
	}
}
