package overview

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/testing/testcluster"
)

func TestTopicWithRecordsIsNotShownAsEmpty(t *testing.T) {
	t.Parallel()
	f := newFixture(t, testcluster.Start(t))
	f.call(`POST /api/topics {"name":"orders"}`, 201)
	f.call("GET /api/topics", 200, `"bytes":0`)
	f.produce("orders", 50)
	f.later(sizesLifetime / 2)
	f.call("GET /api/topics", 200, `"records":50`, `"bytes":null`)
}

func TestTopics(t *testing.T) {
	t.Parallel()
	f := newFixture(t, testcluster.Start(t))
	f.call("GET /api/topics", 200, `{"items":[],"total":0,"problems":[]}`)
	f.call(`POST /api/topics {"name":"Orders","partitions":2,"configs":{"retention.ms":"9007199254740993"}}`, 201)
	f.call(`POST /api/topics {"name":"_schemas"}`, 201)
	f.call(`POST /api/topics {"name":"users"}`, 201)
	f.call("GET /api/topics", 200, `"total":2`, `"rate":null`)
	f.produce("Orders", 50)
	f.commit("billing", "Orders", 20)
	f.later(20 * time.Second)

	orders := TopicRow{Name: "Orders", Partitions: 2, Replicas: 1, Records: 50, Rate: new(2.5), Groups: 1}
	list := get[List[TopicRow]](f, "/api/topics?q=oRD")
	equal(t, []TopicRow{orders}, list.Items, cmpopts.IgnoreFields(TopicRow{}, "Bytes"))
	if size := list.Items[0].Bytes; size == nil || *size == 0 {
		t.Errorf("the size is %v", size)
	}
	topic := get[Topic](f, "/api/topics/Orders")
	equal(t, list.Items[0], topic.TopicRow)
	equal(t, []Reader{{"billing", "Empty", new(int64(30))}}, topic.Readers)
	equal(t, []Point{{f.clock.Now().UnixMilli(), 2.5}}, topic.History)
	f.call("GET /api/topics?sort=records&limit=1", 200, `"name":"users"`, `"total":2`)
	f.call("GET /api/topics?sort=-rate&offset=1", 200, `[{"name":"users"`)
	f.call("GET /api/topics?offset=9", 200, `"items":[]`)
	f.call("GET /api/topics?internal=true&q=_s", 200, `"name":"_schemas","internal":true`)

	f.call("GET /api/topics/Orders/config", 200, `"name":"retention.ms","value":"9007199254740993","changed":true`)
	f.call(`PATCH /api/topics/Orders/config {"set":{"cleanup.policy":"compact"},"delete":["retention.ms"],"partitions":3}`, 204)
	f.call("GET /api/topics/Orders/config", 200,
		`"value":"compact","changed":true`, `"name":"retention.ms","value":"604800000","changed":false`)
	f.call("GET /api/topics?q=Orders", 200, `"partitions":3`)
	f.call("DELETE /api/topics/Orders", 204)
	f.call("GET /api/topics", 200, `"total":1`)

	f.call("GET /api/topics?sort=color", 400, "cannot be sorted")
	f.call("GET /api/topics?limit=-1", 400, "limit=-1")
	f.call("GET /api/topics/Orders", 404, "does not exist")
	f.call("GET /api/topics/a%20b", 400, "not a valid topic name")
	f.call("GET /api/topics/Orders/config", 404)
	f.call("DELETE /api/topics/Orders", 404)
	f.call("DELETE /api/topics/_schemas", 409, "--force")
	f.call("DELETE /api/topics/_schemas?force=true", 204)
	f.call(`POST /api/topics {"name":"users"}`, 409, "already exists")
	f.call(`POST /api/topics {"name":"<b>"}`, 400, "not a valid topic name")
	f.call(`POST /api/topics {"title":"a"}`, 400, "unknown field")
	f.call(`POST /api/topics {"name":"a","replicas":9}`, 400, "INVALID_REPLICATION_FACTOR")
	f.call(`PATCH /api/topics/users/config {"set":{"retention.ms":"soon"}}`, 400, "retention.ms")
	f.call(`PATCH /api/topics/users/config [`, 400)
}

func TestGroupCatchesUp(t *testing.T) {
	t.Parallel()
	f := newFixture(t, testcluster.Start(t))
	f.create(2, "orders")
	f.produce("orders", 100)
	f.commit("billing", "orders", 10)
	f.commit("done", "orders", 100)
	f.call("GET /api/groups", 200, `"trend":null`)
	f.commit("billing", "orders", 40)
	f.later(10 * time.Second)

	billing := GroupRow{
		Name: "billing", State: "Empty", Type: "classic", Topics: []string{"orders"}, Lag: new(int64(60)),
		LagSeconds: new(10.0), Rate: new(3.0), Trend: new(-3.0), CatchUpSeconds: new(20.0),
	}
	done := GroupRow{
		Name: "done", State: "Empty", Type: "classic", Topics: []string{"orders"}, Lag: new(int64(0)),
		LagSeconds: new(0.0), Rate: new(0.0), Trend: new(0.0), CatchUpSeconds: new(0.0),
	}
	equal(t, []GroupRow{done, billing}, get[List[GroupRow]](f, "/api/groups?sort=lag&topic=orders").Items)
	f.call("GET /api/groups?topic=other", 200, `"total":0`)
	g := get[Group](f, "/api/groups/billing")
	equal(t, billing, g.GroupRow)
	equal(t, []GroupPartition{
		{Topic: "orders", Committed: new(int64(40)), End: 100, Lag: new(int64(60)), LagSeconds: new(10.0)},
		{Topic: "orders", Partition: 1},
	}, g.Partitions)
	equal(t, []Point{{Value: 90}, {Value: 60}}, g.History, cmpopts.IgnoreFields(Point{}, "Time"))

	f.call("GET /api/why/billing", 200, `"kind":"no_members"`, `"app":false`)
	f.call("GET /api/why/missing", 404)
	f.call("GET /api/groups/missing", 404)
	f.call("DELETE /api/groups/done", 204)
	f.call("DELETE /api/groups/done", 404)
	f.call("GET /api/groups", 200, `"total":1`)
}

func TestReset(t *testing.T) {
	t.Parallel()
	f := newFixture(t, testcluster.Start(t))
	f.create(1, "orders")
	f.produce("orders", 10)
	f.commit("a/b", "orders", 7)
	f.call("GET /api/groups/a%2Fb/reset?to=start", 200, `"committed":7,"offset":0`, `"executed":false`)
	f.call("GET /api/groups", 200, `"lag":3`)
	f.call(`POST /api/groups/a%2Fb/reset {"to":"2"}`, 200, `"committed":7,"offset":2`, `"executed":true`)
	f.call("GET /api/groups", 200, `"lag":8`)
	f.call("GET /api/groups/a%2Fb/reset?to=soon", 400, "want start, end")
	f.call("GET /api/groups/a%2Fb/reset?to=end&topic=missing", 404)
	f.call(`POST /api/groups/missing/reset {"to":"end"}`, 404)
	f.call(`POST /api/groups/a%2Fb/reset {"to":1}`, 400)

	f.newClient(kgo.ConsumerGroup("live"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit()).PollFetches(t.Context())
	f.call("GET /api/groups/live", 200, `"lag":null,"no_commit":1`, `"committed":null`, `"partitions":["orders/0"]`)
	f.call("GET /api/groups/live/reset?to=end", 400, "choose a topic")
	f.call("GET /api/groups/live/reset?to=end&topic=orders", 200, `"members":1`)
	f.call(`POST /api/groups/live/reset {"to":"end","topics":["orders"]}`, 409, "has members")
	f.call("DELETE /api/groups/live", 409)
}

// TestOtherKafka uses a broker that has none of Weir's extensions, and has the consumer groups of KIP-848.
func TestOtherKafka(t *testing.T) {
	t.Parallel()
	other, err := kfake.NewCluster(kfake.NumBrokers(3), kfake.SeedTopics(3, "orders"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(other.Close)
	f := newFixture(t, other.ListenAddrs())
	f.produce("orders", 5)
	member := f.newClient(kgo.ConsumerGroup("new"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit(), kgo.ServerSideBalancer())
	f.must(member.CommitRecords(t.Context(), member.PollRecords(t.Context(), 2).Records()...))
	f.call("GET /api/groups", 200, `"members":1,"topics":["orders"],"lag":3`, `"problems":[]`)
	f.call("GET /api/groups/new", 200, `"protocol":"uniform"`, `"host":"127.0.0.1`)
	f.call("GET /api/flow", 200, `"from":"topic:orders","to":"group:new"`, `"problems":[]`)
	f.call("GET /api/cluster", 200, `"node":2`)
	f.call("GET /api/apps", 200, `"items":[]`, "does not exist")
	f.call("GET /api/apps/new", 404)
}

func TestCluster(t *testing.T) {
	t.Parallel()
	f := newFixture(t, testcluster.Start(t))
	f.create(2, "orders")
	f.call("GET /api/cluster", 200, `"vote":"leader"`, `"topics":1,"partitions":2`, `"problems":[]`)
	f.call("GET /api/users", 200, `"items":[]`)
	f.call("GET /api/acls", 200, "no authorizer")
}

func TestSeries(t *testing.T) {
	t.Parallel()
	var s series
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	for second := range int64(1000) {
		s = s.withOffset(at(second), 5, 1)
	}
	equal(t, 2, len(s.points))
	s = s.withOffset(at(1000), 105, 1)
	equal(t, new(10.0), s.slope(10*time.Second))
	equal(t, nil, s.withOffset(at(1001), 0, 1).slope(time.Minute))   // re-created
	equal(t, nil, s.withOffset(at(1001), 900, 2).slope(time.Minute)) // a partition is back
	equal(t, []Point{{999_000, 0}, {1_000_000, 100}, {1_000_001, 0}, {1_009_000, 0}}, s.withOffset(at(1009), 105, 1).slopes())
	for second := range int64(1000) {
		s = s.with(at(2000+second), second, 1)
	}
	equal(t, maxReadings, len(s.points))
}

func TestCached(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var c cached[int]
		var failure error
		took := time.Millisecond
		check := func(when string, want int, wantErr error, waits time.Duration) {
			t.Helper()
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			start, took := time.Now(), took
			spawn := func(work func(context.Context)) { go work(t.Context()) }
			got, err := c.get(ctx, spawn, env.RealClock(), func(_ context.Context, previous int) (int, time.Duration, error) {
				time.Sleep(took)
				return previous + 1, time.Minute, failure
			})
			if got != want || !errors.Is(err, wantErr) || time.Since(start) != waits {
				t.Errorf("%s: got %d, %v after %v", when, got, err, time.Since(start))
			}
		}
		check("at first", 1, nil, took)
		check("while it is fresh", 1, nil, 0)
		time.Sleep(time.Hour)
		took = 2 * time.Second
		check("during a slow load", 1, nil, patience)
		check("later in that load", 1, nil, 0)
		c.invalidate()
		check("after a change", 3, nil, 2*took-patience)
		c.invalidate()
		took, failure = 6*time.Second, errors.New("down")
		check("without a result in time", 0, errPending, 5*time.Second)
		check("after a failure", 3, failure, time.Second)
	})
}
