//go:build integration

package deploytest

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/streamsmeta/topology/saved"
	"github.com/weirstream/weir/streams"
)

// cut deletes the records of the topic in, as retention does.
func (c *cluster) cut() {
	c.t.Helper()
	offsets := kadm.Offsets{}
	offsets.Add(kadm.Offset{Topic: "in", At: c.end("in")})
	_, err := kafka.Check(c.adm.DeleteRecords(c.t.Context(), offsets))
	must(c.t, err)
}

func (c *cluster) configure(topic, key, value string) {
	c.t.Helper()
	_, err := c.adm.AlterTopicConfigs(c.t.Context(), []kadm.AlterConfig{{Name: key, Value: &value}}, topic)
	must(c.t, err)
}

func joiningGlobal(b *streams.Builder) {
	streams.JoinGlobal(streams.From(b, "events", text, text), streams.GlobalTableFrom(b, "in", text, text),
		func(key, _ string) (string, bool) { return key, true }, func(_, _, row string) string { return row }).To("out", text, text)
}

// stableEnd returns the end offset of the topic out, once the marker of the last transaction is written.
func (c *cluster) stableEnd() (end int64) {
	c.t.Helper()
	c.await("the end of a transaction", func() bool {
		stable, err := kafka.Check(c.adm.ListCommittedOffsets(c.t.Context(), "out"))
		must(c.t, err)
		end = stable["out"][0].Offset
		return end == c.end("out")
	})
	return end
}

// refused expects that runs stop for a harm before they write anything, and returns the option that accepts it.
func (c *cluster) refused(declare func(*streams.Builder), code string, changes ...func(*streams.Config)) (accepting func(*streams.Config)) {
	c.t.Helper()
	end := c.stableEnd()
	for range 2 {
		err := c.newApp(declare, changes...).Run(c.t.Context())
		refusal, ok := errors.AsType[*streams.UpgradeError](err)
		if !ok || !strings.Contains(err.Error(), code) || c.stableEnd() != end {
			c.t.Fatalf("got %v and %d offsets of output, want the refusal %s", err, c.stableEnd()-end, code)
		}
		accepting = accept(refusal.Changes[0].ID)
	}
	return accepting
}

func TestCutTopic(t *testing.T) {
	t.Parallel()
	const expired = "input_expired/in"
	cutFirst := func(c *cluster, _ func()) { c.cut() }
	overtake := func(c *cluster, run func()) { run(); c.put("in", "b=1"); c.cut() }
	for name, test := range map[string]struct {
		declare func(*streams.Builder)
		before  func(c *cluster, run func())
		refused bool
		want    string
	}{
		"table":            {filtering, cutFirst, true, ""},
		"global table":     {joiningGlobal, cutFirst, true, ""},
		"stream":           {counting, cutFirst, false, ""},
		"reset table":      {filtering, func(c *cluster, _ func()) { c.cut(); c.commit(1, "") }, true, ""},
		"compacted table":  {filtering, func(c *cluster, _ func()) { c.cut(); c.configure("in", "cleanup.policy", "compact") }, false, ""},
		"table that read":  {filtering, func(c *cluster, run func()) { run(); c.cut() }, false, ""},
		"overtaken stream": {copying, overtake, false, expired},
		"overtaken table":  {filtering, overtake, true, expired},
		"warned before":    {joiningGlobal, func(c *cluster, _ func()) { c.cut(); c.saveWarning("table_incomplete", "in") }, false, "table_incomplete/in"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t)
			c.create("events")
			c.put("in", "a=1")
			test.before(c, func() { c.run(test.declare) })
			c.put("in", "c=1")
			c.put("events", "a=1", "c=1")
			var changes []func(*streams.Config)
			if test.refused {
				changes = append(changes, c.refused(test.declare, "table_incomplete"))
			}
			wantWarnings(t, c.run(test.declare, changes...), test.want)
			wantWarnings(t, c.run(test.declare, changes...), test.want)
		})
	}
}

// saveWarning writes a warning as the last release does.
func (c *cluster) saveWarning(code, topic string) {
	c.t.Helper()
	must(c.t, c.app.Put(c.t.Context(), -1, map[string]any{
		"warning/" + code + "/" + topic: map[string]string{"code": code, "topic": topic, "message": "it is so", "id": topic + "@0"},
	}))
}

func TestDismissedWarningHidesNoLaterLoss(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.put("in", "a=0")
	c.run(copying)
	c.put("in", "a=1")
	c.cut()
	dismiss := accept(c.run(copying)[0].ID)
	wantWarnings(t, c.run(copying, dismiss), "")
	wantWarnings(t, c.run(copying), "")
	c.put("in", "b=1")
	c.cut()
	app := c.newApp(copying, dismiss)
	must(t, app.Run(t.Context()))
	scrape := httptest.NewRecorder()
	app.Handler().ServeHTTP(scrape, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", http.NoBody))
	if want := `streams_warning{application="app",code="input_expired",topic="in"} 1`; !strings.Contains(scrape.Body.String(), want) {
		t.Errorf("the metrics lack %s:\n%s", want, scrape.Body)
	}
}

func TestResultsThatWouldExpire(t *testing.T) {
	t.Parallel()
	for setting, refused := range map[string]bool{
		"retention.ms=86400000": true, "retention.ms=864000000": false, "retention.ms=-1": false,
		"cleanup.policy=compact": false, "message.timestamp.type=LogAppendTime": false, "cleanup.policy=delete": true,
	} {
		t.Run(setting, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t)
			key, value, _ := strings.Cut(setting, "=")
			c.configure("out", key, value)
			c.putAt(time.Now().AddDate(0, 0, -8), "in", "a=1")
			var changes []func(*streams.Config)
			if refused {
				c.refused(copying, "results_expire", atLeastOnce)
				changes = append(changes, c.refused(counting, "results_expire"))
			}
			wantWarnings(t, c.run(counting, changes...), "")
			c.wantOutput("a=1")
		})
	}
}

func TestExpiredResultBehindARecentOneIsKept(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.put("in", "a=1")
	c.putAt(time.UnixMilli(1), "in", "b=2")
	wantWarnings(t, c.run(copying), "")
	c.wantOutput("a=1 b=2")
}

func TestExpiredResultInAMissingTopic(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.putAt(time.UnixMilli(1), "in", "a=1")
	copyingToNew := func(b *streams.Builder) { streams.From(b, "in", text, text).To("new", text, text) }
	c.refused(copyingToNew, "the broker would create it", func(config *streams.Config) { config.ClientOptions = []kgo.Opt{kgo.AllowAutoTopicCreation()} })
}

func TestSavedWarningOfResultsStaysAWarning(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.saveWarning("results_expire", "out")
	c.putAt(time.UnixMilli(1), "in", "a=1")
	wantWarnings(t, c.run(copying), "results_expire/out")
	c.wantOutput("a=1")
}

func TestCreatedOutputHoldsItsResults(t *testing.T) {
	t.Parallel()
	copyingToNew := func(b *streams.Builder) { streams.From(b, "in", text, text).To("new", text, text) }
	for name, test := range map[string]struct {
		days   int
		config map[string]string
		want   string
	}{
		"recent": {3, nil, "604800000"}, "old": {8, nil, "-1"}, "chosen": {8, map[string]string{"retention.ms": "86400000"}, "86400000"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t)
			c.putAt(time.Now().AddDate(0, 0, -test.days), "in", "a=1")
			creating := func(config *streams.Config) {
				config.OutputTopics = map[string]streams.OutputTopic{"new": {Config: test.config}}
			}
			if test.config != nil {
				c.refused(copyingToNew, "results_expire", creating)
			} else {
				wantWarnings(t, c.run(copyingToNew, creating), "")
			}
			described, err := c.adm.DescribeTopicConfigs(t.Context(), "new")
			must(t, err)
			i := slices.IndexFunc(described[0].Configs, func(c kadm.Config) bool { return c.Key == "retention.ms" })
			if got := described[0].Configs[i].MaybeValue(); got != test.want {
				t.Errorf("retention.ms is %s, want %s", got, test.want)
			}
		})
	}
}

func TestJoinWithAnotherAppsTable(t *testing.T) {
	t.Parallel()
	windows := func(b *streams.Builder) *streams.TimeWindowed[string, string] {
		return streams.GroupByKey(streams.From(b, "views", text, text)).WindowedBy(streams.Tumbling(time.Second))
	}
	write := func(counts *streams.Stream[streams.Windowed[string], int64]) {
		streams.Map(counts, func(w streams.Windowed[string], _ int64) (string, string) { return w.Key, "row" }).To("in", text, text)
	}
	joining := func(b *streams.Builder) {
		streams.JoinTable(streams.From(b, "events", text, text), streams.TableFrom(b, "in", text, text),
			func(_, _, row string) string { return row }).To("out", text, text)
	}
	for name, writer := range map[string]func(*streams.Builder){
		"every version": func(b *streams.Builder) { write(windows(b).Count().ToStream(streams.EveryVersion())) },
		"cached":        func(b *streams.Builder) { write(windows(b).Count().ToStream()) },
		"final":         func(b *streams.Builder) { write(windows(b).EmitStrategy(streams.OnWindowClose).Count().ToStream()) },
		"suppressed": func(b *streams.Builder) {
			write(windows(b).Count().Suppress(streams.UntilWindowCloses(streams.Unbounded())).ToStream())
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t)
			c.create("views")
			c.create("events")
			c.put("views", "a=1")
			c.run(writer, func(config *streams.Config) { config.ApplicationID = "writer" })
			c.put("events", "a=1")
			var changes []func(*streams.Config)
			if name != "every version" {
				changes = append(changes, c.refused(joining, "input_merged"))
			}
			c.run(joining, changes...)
			c.wantOutput("a=row")
		})
	}
}

func TestLifetimeOfAnApp(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	lifetime := func() saved.Lifetime {
		l, err := c.app.Lifetime(t.Context())
		must(t, err)
		return l
	}
	if l := lifetime(); l != (saved.Lifetime{}) {
		t.Errorf("before its first run: %v", l)
	}
	c.put("in", "a=1")
	c.run(copying)
	first, end := lifetime(), c.end("out")
	if first.Began.IsZero() || first.Stopped.Before(first.Began) {
		t.Errorf("after its first run: %v", first)
	}
	c.put("in", "b=1")
	defer c.start(copying)()
	c.await("output", func() bool { return c.end("out") > end+1 }) // the first offset may be the marker of the first run
	if l := lifetime(); !l.Began.Equal(first.Began) || !l.Stopped.IsZero() {
		t.Errorf("while it runs: %v, after %v", l, first)
	}
}
