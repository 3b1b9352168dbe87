package streams_test

import (
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/internal/streamsmeta/topology"
	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/processor"
)

// TestStoresAreNotReadByAnotherOperator deploys each program over each other. All have a store of the same name, in formats that differ.
func TestStoresAreNotReadByAnotherOperator(t *testing.T) {
	t.Parallel()
	named, berlin := streams.Store("s"), mustValue(time.LoadLocation("Europe/Berlin"))
	grouped := func(e *version) *streams.Grouped[string, string] { return streams.GroupByKey(e.from("in")) }
	ignore := func(streams.Context[string, string], streams.Record[string, string]) error { return nil }
	timers := func(clock processor.PunctuationType) func(*version) {
		return func(e *version) {
			streams.ProcessFunc(e.from("in"), ignore, streams.OnTimer(streams.NewTimers(e.b, "s", clock, str, str), ignore))
		}
	}
	programs := map[string]func(*version){
		"count":           func(e *version) { grouped(e).Count(named) },
		"distinct":        func(e *version) { streams.CountDistinct(grouped(e), value, named) },
		"estimate":        func(e *version) { streams.EstimateDistinct(grouped(e), value, named) },
		"top 2":           func(e *version) { streams.Top(grouped(e), 2, strings.Compare, named) },
		"top 3":           func(e *version) { streams.Top(grouped(e), 3, strings.Compare, named) },
		"24 hours":        func(e *version) { e.windows(streams.Tumbling(24*time.Hour), named) },
		"offset":          func(e *version) { e.windows(streams.Tumbling(24*time.Hour).Offset(time.Hour), named) },
		"days in UTC":     func(e *version) { e.windows(streams.Days(time.UTC), named) },
		"days in Berlin":  func(e *version) { e.windows(streams.Days(berlin), named) },
		"from Sunday":     func(e *version) { e.windows(streams.Weeks(berlin, time.Sunday), named) },
		"from Monday":     func(e *version) { e.windows(streams.Weeks(berlin, time.Monday), named) },
		"minimum":         func(e *version) { streams.MinTable(byParity(e.b), byTens, named) },
		"maximum":         func(e *version) { streams.MaxTable(byParity(e.b), byTens, named) },
		"combined rows":   func(e *version) { byParity(e.b).Count(named, streams.Combine()) },
		"rows by hour":    func(e *version) { byOwnTime(e.b, streams.Tumbling(time.Hour)).Count(named) },
		"hopping rows":    func(e *version) { byOwnTime(e.b, streams.Hopping(time.Hour, time.Minute)).Count(named) },
		"ids of an hour":  func(e *version) { streams.Deduplicate(e.from("in"), value, time.Hour, named) },
		"ids of a minute": func(e *version) { streams.Deduplicate(e.from("in"), value, time.Minute, named) },
		"ids by key":      func(e *version) { streams.Deduplicate(e.from("in"), value, time.Hour, named, streams.PerKey()) },
		"event time":      timers(streams.WatermarkTime),
		"wall clock":      timers(streams.WallClock),
	}
	for old, deployed := range programs {
		snapshot := buildVersion(t, 0, nil, deployed).Snapshot()
		for name, program := range programs {
			if err := buildVersion(t, 0, nil, program).CheckUpgrade(snapshot); (err == nil) != (old == name) {
				t.Errorf("%s over %s: %v", name, old, err)
			}
		}
	}
}

// TestCombineKeepsTheStore checks that adding or removing Combine depends only on the unread records of repartition topics.
func TestCombineKeepsTheStore(t *testing.T) {
	t.Parallel()
	build := func(opts ...streams.Option) *streams.Topology {
		return buildVersion(t, 0, nil, func(e *version) {
			shared := streams.GroupByKey(e.rekeyed("in"), streams.Named("shared"))
			shared.Count(append(opts, streams.Store("counts"))...)
			shared.Reduce(value, streams.Store("last"))
		})
	}
	plain, combined := build(), build(streams.Combine())
	for want, err := range map[string]error{
		"shared-repartition":                             combined.CheckUpgrade(plain.Snapshot()),
		"counts-combined-repartition shared-repartition": plain.CheckUpgrade(combined.Snapshot()),
	} {
		var topics []string
		for _, id := range changeIDs(rejectedChanges(t, err)) {
			topic, _, _ := strings.Cut(id, "@")
			topics = append(topics, topic)
		}
		if got := strings.Join(topics, " "); got != want || !strings.Contains(err.Error(), "App.Drained") {
			t.Errorf("changes of %s, want %s: %v", got, want, err)
		}
	}
}

func TestMembersAreDeletedWithTheirCounts(t *testing.T) {
	t.Parallel()
	snapshot := func(program func(*version)) topology.Snapshot {
		return mustValue(topology.Decode(buildVersion(t, 0, nil, program).Snapshot()))
	}
	exact := snapshot(func(e *version) { streams.CountDistinct(streams.GroupByKey(e.from("in")), value, store("s")) })
	estimated := snapshot(func(e *version) { streams.EstimateDistinct(streams.GroupByKey(e.from("in")), value, store("s")) })
	if found := topology.Compare(exact, estimated, time.Now()); len(found) != 1 || len(found[0].Also) != 1 || found[0].Also[0].Name != "s-members" {
		t.Errorf("findings: %+v", found)
	}
}

func TestStoreWithASimilarNameIsNotDeleted(t *testing.T) {
	t.Parallel()
	snapshot := func(size time.Duration) topology.Snapshot {
		return mustValue(topology.Decode(buildVersion(t, 0, nil, func(e *version) {
			e.windows(streams.Tumbling(size), store("team"))
			streams.CountDistinct(streams.GroupByKey(e.from("other")), value, store("team-members"))
		}).Snapshot()))
	}
	if found := topology.Compare(snapshot(time.Hour), snapshot(time.Minute), time.Now()); len(found) != 1 || len(found[0].Also) != 0 {
		t.Errorf("findings: %+v", found)
	}
}

func TestAnotherNIsOneChange(t *testing.T) {
	t.Parallel()
	top := func(n int) *streams.Topology {
		return buildVersion(t, 0, nil, func(e *version) { streams.TopTable(byParity(e.b), n, byTens, store("s")) })
	}
	if changes := rejectedChanges(t, top(3).CheckUpgrade(top(2).Snapshot())); len(changes) != 1 {
		t.Errorf("changes: %+v", changes)
	}
}

func TestDropLateAfterAJoinNeedsNoAcceptance(t *testing.T) {
	t.Parallel()
	build := func(opts ...streams.Option) *streams.Topology {
		return buildVersion(t, 0, nil, func(e *version) {
			rows := streams.JoinForeign(streams.TableFrom(e.b, "left", str, str), streams.TableFrom(e.b, "right", str, str),
				func(_, v string) (string, bool) { return v, true }, func(_, l, _ string) string { return l })
			by := func(k, v string) (string, string, time.Time) { return k, v, time.Time{} }
			streams.GroupTableByWindow(rows, streams.Tumbling(time.Hour), by, str, str).Count(opts...)
		})
	}
	plain, final := build(), build(streams.DropLate())
	if strings.Contains(string(plain.Snapshot()), "-versions") || !strings.Contains(string(final.Snapshot()), "-versions") {
		t.Errorf("only the second must have a store of versions:\n%s\n%s", plain.Snapshot(), final.Snapshot())
	}
	must(t, final.CheckUpgrade(plain.Snapshot()))
	must(t, plain.CheckUpgrade(final.Snapshot()))
}
