package apporacle

import (
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/streams"
)

// loneSteps each need an app of their own, since they depend on the wall clock or lose records.
func loneSteps() []step {
	return []step{
		{name: "idle-before-input", run: (*run).idleBeforeInput},
		{name: "idle-in-outage", run: (*run).idleInOutage},
		{name: "results-expire", run: (*run).expireResults},
		{name: "table-is-cut", run: (*run).cutTable},
		{name: "keys-go-back", run: (*run).moveKeysBack},
		{name: "input-expires-unread", run: (*run).expireUnreadInput},
		{name: "writer-is-renamed", run: (*run).renameWriter},
		{name: "writer-of-join-stops", run: (*run).stopWriterOfJoin},
	}
}

// idleTime is longer than the clients need to reconnect.
const idleTime = 30 * time.Second

// setUp creates one app with the named queries, and its topics.
func (r *run) setUp(queries string) {
	r.queries = slices.DeleteFunc(allQueries(), func(q query) bool { return !allows(queries, q.name) })
	r.addMain(events)
	r.createTopics()
}

func (r *run) startWithIdleTime() {
	r.setUp("windows,final-windows")
	r.main.mode = func(c *streams.Config) { c.IdleTime = idleTime }
	r.startApps(r.main)
	r.awaitRunning(r.main)
}

// checkAllClosed checks that idle time closes the last windows, and that no record was late.
func (r *run) checkAllClosed() {
	r.closedAt = r.clock
	r.check()
}

func (r *run) idleBeforeInput() {
	r.startWithIdleTime()
	r.sleep(idleTime + 10*time.Second)
	r.load(60)
	r.checkAllClosed()
	r.live = true
	r.traffic()
	r.checkAllClosed()
}

// idleInOutage has a producer that keeps its records during an outage, and is back later than the app.
func (r *run) idleInOutage() {
	r.live = true
	r.startWithIdleTime()
	r.traffic()
	var kept []*kgo.Record
	for range 20 {
		kept = append(kept, r.generate()...)
	}
	r.sleep(r.upTo(2 * time.Second))
	r.outage(idleTime + r.upTo(idleTime))
	r.sleep(8 * time.Second)
	r.sendInOrder(kept)
	r.traffic()
	r.checkAllClosed()
}

// setUpOldInput is like setUp, for input that is older than the default retention. No topic has a retention yet.
func (r *run) setUpOldInput(queries string) {
	r.keepsAll, r.clock = true, time.Now().Add(-30*24*time.Hour).UnixMilli()
	r.setUp(queries)
}

// setRetention gives a topic the default retention.
func (r *run) setRetention(topic string) {
	altered, err := r.admin.AlterTopicConfigs(r.t.Context(), []kadm.AlterConfig{{Op: kadm.DeleteConfig, Name: "retention.ms"}}, r.topic(topic))
	r.must(err)
	r.must(altered[0].Err)
}

// expireRecords waits until retention has deleted all records of a topic.
func (r *run) expireRecords(name string) {
	r.setRetention(name)
	ctx, topic := r.t.Context(), r.topic(name)
	ends, err := kafka.Check(r.admin.ListEndOffsets(ctx, topic))
	r.must(err)
	r.await(func() string {
		starts, err := kafka.Check(r.admin.ListStartOffsets(ctx, topic))
		r.must(err)
		for p, end := range ends[topic] {
			if starts[topic][p].Offset < end.Offset {
				return "never-expires: " + topic + " still has records"
			}
		}
		return ""
	})
	r.world.Count("expired: records", 1)
}

func (r *run) expireResults() {
	r.setUpOldInput("windows")
	r.setRetention("windows")
	r.load(40)
	r.awaitRefusal("results_expire", "windows", "retention.ms")
	r.keepResults()
	r.startApps(r.main)
	r.check()
}

// cutTable starts a new app on a table whose first rows have expired. Once that is accepted, the events from before that join the oldest rows that are left.
func (r *run) cutTable() {
	r.setUpOldInput("join-direct")
	writeAll := func() {
		for user := range users {
			r.sendInOrder(r.addChange(accounts, change{key: strconv.Itoa(user), row: &row{Value: 1 + r.data.Int64N(999)}, snapshot: true}))
		}
	}
	writeAll()
	r.load(60)
	r.expireRecords(accounts)
	r.history.changes[accounts], r.live = nil, true
	writeAll()
	r.traffic()
	id := r.awaitRefusal("table_incomplete", accounts, "cleanup.policy")
	r.main.mode = func(c *streams.Config) { c.AcceptChanges = []string{id} }
	r.startApps(r.main)
	r.check()
}

// moveKeysBack joins a backlog with another app's table, in which some changes are older than earlier ones of their row.
func (r *run) moveKeysBack() {
	r.queries = slices.DeleteFunc(allQueries(), func(q query) bool { return q.name != relayedTable })
	r.chooseApps(0)
	r.createTopics()
	for range 12 {
		r.load(10)
		now := r.clock
		r.clock -= r.data.Int64N(20_000)
		r.sendInOrder(r.addChange(accounts, change{key: r.anyUser(), row: &row{Value: 1 + r.data.Int64N(999)}}))
		r.clock = max(now, r.clock)
	}
	r.startApps(r.apps...)
	r.await(func() string {
		if r.main.worked.Load() == 0 {
			return "hung: the main app processes nothing"
		}
		return ""
	})
	r.kill(r.main.instances...)
	r.startApps(r.main)
	r.check()
	r.checkNoWarnings()
}

// expireUnreadInput deletes records while their app is stopped. The app must say so, and count all others.
func (r *run) expireUnreadInput() {
	r.setUpOldInput("views")
	r.load(30)
	r.startApps(r.main)
	r.check()
	r.stop(r.main.instances...)
	read := len(r.history.events)
	r.load(30)
	r.expireRecords(events)
	r.history.events, r.live = r.history.events[:read], true
	r.traffic()
	r.startApps(r.main)
	r.check()
	r.awaitLastingWarning("input_expired", events, "")
}
