//go:build integration

package streams_test

import (
	"bytes"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/testing/testcluster"
	"github.com/weirstream/weir/streams"
)

func scrape(app *streams.App) string {
	w := httptest.NewRecorder()
	app.Handler().ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	return w.Body.String()
}

func wantLines(t *testing.T, text string, patterns ...string) {
	t.Helper()
	for _, p := range patterns {
		if n := len(regexp.MustCompile("(?m)"+p).FindAllString(text, -1)); n != 1 {
			t.Errorf("%d lines match %s in:\n%s", n, p, text)
		}
	}
}

// TestDropsAndMisses triggers each kind of drop twice, and checks that both are counted and the first is logged.
func TestDropsAndMisses(t *testing.T) {
	t.Parallel()
	w := wordCountOn(t, testcluster.Start(t), streams.AtLeastOnce)
	if _, err := kadm.NewClient(w.cl).CreateTopics(t.Context(), 1, 1, nil, "in", "rows", "global"); err != nil {
		t.Fatal(err)
	}
	b := streams.NewBuilder()
	in := streams.From(b, "in", str, str, streams.Named("in"), streams.TimestampFrom(inValue), streams.OnInvalidTime(streams.LogAndSkip))
	rows, global := streams.TableFrom(b, "rows", str, str), streams.GlobalTableFrom(b, "global", str, str, store("all"))
	both, same := func(_, l, _ string) string { return l }, func(k, _ string) (string, bool) { return k, k != "" }
	counts := streams.GroupByKey(in).Count(streams.Named("count"))
	streams.GroupByKey(in).WindowedBy(streams.Tumbling(time.Second).Grace(0)).Count(streams.Named("window"))
	streams.JoinTable(in, rows, both, streams.Named("table"))
	streams.JoinGlobal(in, global, same, both, streams.Named("global"))
	streams.Join(in, in.Filter(func(_, _ string) bool { return false }), both, streams.Within(time.Second), streams.Named("streams"))
	streams.JoinTables(counts, rows, func(_ string, _ int64, r string) string { return r }, streams.Named("tables"))
	streams.JoinForeign(counts, rows, func(k string, _ int64) (string, bool) { return k, true },
		func(_ string, _ int64, r string) string { return r }, streams.Named("foreign"))
	in.Peek(func(k, _ string) {
		if k == "late" {
			panic("refused")
		}
	}, streams.Named("peek"))
	for range 2 {
		for _, r := range []*kgo.Record{
			{Topic: "in", Key: []byte("a"), Value: []byte("900000")},
			{Topic: "in", Value: []byte("900000")},
			{Topic: "in", Key: []byte("late"), Value: []byte("5")},
			{Topic: "in", Key: []byte("timeless"), Value: []byte("-1")},
			{Topic: "global", Value: []byte("v")},
		} {
			if err := w.cl.ProduceSync(t.Context(), r).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
	}
	var log bytes.Buffer
	app := w.appOf(b, func(c *streams.Config) {
		c.Logger = slog.New(slog.NewTextHandler(&log, nil))
		c.OnError = func(streams.ErrorEvent) streams.Decision { return streams.Continue }
	})
	wantLines(t, scrape(app), `^streams_state\{.*state="created"\} 1$`)
	w.run(app)
	series := func(name, operator, reason, n string) string {
		return fmt.Sprintf(`^streams_%s_total\{.*operator="%s",\w+="%s"\} %s$`, name, operator, reason, n)
	}
	wantLines(t, scrape(app),
		series("dropped_records", "count", "null_key", "2"), series("dropped_records", "window", "late", "2"),
		series("dropped_records", "in", "invalid_timestamp", "2"), series("dropped_records", "peek", "error", "2"),
		series("dropped_records", "all", "null_key", "2"), series("dropped_records", "streams.*", "late", "2"),
		series("errors", "peek", "continue", "2"), series("join_misses", "table", "no_row", "4"),
		series("join_misses", "global", "no_row", "4"), series("join_misses", "streams.*", "no_partner_yet", "4"),
		series("join_misses", "tables.*", "no_row_yet", "[2-4]"), series("join_misses", "foreign.*", "no_row_yet", "[2-4]"),
		`^streams_state\{.*state="stopped"\} 1$`,
		`^streams_operator_info\{.*operator="count",call="Count",pos="metrics_test.go:\d+"\} 1$`,
		`^streams_operator_info\{.*operator="all",call="GlobalTableFrom",pos="metrics_test.go:\d+"\} 1$`,
		`^streams_processed_records_total\{.*task="0_0"\} [1-9]`, `^streams_commits_total\{.*task="0_0"\} [1-9]`)
	wantLines(t, log.String(),
		`WARN.*operator=count reason=null_key topic=in partition=0 offset=1 key=null .*call="Count at metrics_test.go:\d+".*SelectKey`,
		`WARN.*operator=window reason=late topic=in partition=0 offset=2 key=late .*grace`,
		`WARN.*operator=in reason=invalid_timestamp topic=in partition=0 offset=3 key=timeless`,
		`WARN.*operator=table reason=no_row topic=in partition=0 offset=0 key=a`, `WARN.*operator=all reason=null_key topic=global.*call="GlobalTableFrom at`)
}

func TestScrapeDoesNotWaitForAHandler(t *testing.T) {
	t.Parallel()
	w := wordCountOn(t, testcluster.Start(t), streams.AtLeastOnce)
	entered, release := make(chan struct{}), make(chan struct{})
	defer close(release)
	b := streams.NewBuilder()
	block := sync.OnceFunc(func() { close(entered); <-release })
	from(b, w.prefix+"-lines").Peek(func(_, _ string) { block() })
	app := w.appOf(b, func(*streams.Config) {})
	runApp(t, app)
	<-app.Ready()
	w.putValues("one", "two", "three")
	<-entered
	text := scrape(app)
	for range 40 { // on a busy machine, the lag appears only in a later scrape
		if !strings.Contains(text, "streams_lag{") {
			text = scrape(app)
		}
	}
	wantLines(t, text, `^streams_tasks\{.*role="active",state="running"\} 3$`, `^streams_lag\{.*\} 3$`, `^streams_state\{.*"running"\} 1$`)
}

func TestRecordAgeFollowsTheRecordInProcess(t *testing.T) {
	t.Parallel()
	w := wordCountOn(t, testcluster.Start(t), streams.AtLeastOnce)
	entered, release := make(chan struct{}, 2), make(chan struct{})
	defer close(release)
	if _, err := kadm.NewClient(w.cl).CreateTopics(t.Context(), 1, 1, nil, "in"); err != nil {
		t.Fatal(err)
	}
	waited := []time.Duration{2 * time.Hour, time.Hour}
	for _, d := range waited {
		if err := w.cl.ProduceSync(t.Context(), &kgo.Record{Topic: "in", Value: []byte("5"), Timestamp: time.Now().Add(-d)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	b := streams.NewBuilder()
	streams.From(b, "in", str, str, streams.TimestampFrom(inValue)).Peek(func(_, _ string) { entered <- struct{}{}; <-release })
	app := w.appOf(b, func(*streams.Config) {})
	runApp(t, app)
	age := func() time.Duration {
		text := scrape(app)
		m := regexp.MustCompile(`streams_record_age_seconds\{.*task="0_0"\} (.*)`).FindStringSubmatch(text)
		if m == nil {
			t.Fatalf("no age in:\n%s", text)
		}
		seconds, err := strconv.ParseFloat(m[1], 64)
		if err != nil {
			t.Fatal(err)
		}
		return time.Duration(seconds * float64(time.Second))
	}
	for _, want := range waited {
		<-entered
		if first, second := age(), age(); first < want || second <= first || second > want+10*time.Minute {
			t.Errorf("the age is %s and then %s, want it to grow from %s", first, second, want)
		}
		release <- struct{}{}
	}
	for end := time.Now().Add(time.Minute); age() != 0; {
		if time.Now().After(end) {
			t.Fatalf("the age of an idle app is %s", age())
		}
	}
}

func ExampleApp_Handler() {
	b := streams.NewBuilder()
	streams.From(b, "in", str, str).To("out", str, str)
	topology, _ := b.Build()
	app, _ := streams.NewApp(topology, streams.Config{ApplicationID: "copy", Brokers: []string{"localhost:9092"}, StateDir: "state"})

	mux := http.NewServeMux()
	mux.Handle("/metrics", app.Handler())

	w := httptest.NewRecorder()
	mux.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	fmt.Println(strings.Split(w.Body.String(), "\n")[2])
	// Output: streams_state{application="copy",state="created"} 1
}
