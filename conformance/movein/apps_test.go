package movein

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	_ "modernc.org/sqlite" // the driver "sqlite"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/cdc"
)

// app is an application that moves. Only the address of the brokers differs between its starts.
type app interface {
	start(*rig.Cluster)
	stop()
	// diff returns how its results differ from those of the input, or "".
	diff(*input) string
}

func diffMaps[K, V comparable](want, got map[K]V) string {
	var text strings.Builder
	for key, w := range want {
		if got[key] != w {
			fmt.Fprintf(&text, "%v: -%v +%v\n", key, w, got[key])
		}
	}
	for key, g := range got {
		if _, ok := want[key]; !ok {
			fmt.Fprintf(&text, "%v: +%v\n", key, g)
		}
	}
	return text.String()
}

func tally(all []string) map[string]int {
	counts := map[string]int{}
	for _, item := range all {
		counts[item]++
	}
	return counts
}

func startJava(t *testing.T, args ...string) *process {
	return start(t, "java", append([]string{
		"-Xmx384m", "-XX:TieredStopAtLevel=1", "-cp", os.ExpandEnv("$KAFKA_LIBS/*"), "testdata/Apps.java",
	}, args...)...)
}

// javaConsumer is a consumer group that prints the id of each order.
type javaConsumer struct {
	t    *testing.T
	runs []*process
}

func (a *javaConsumer) start(c *rig.Cluster) {
	a.runs = append(a.runs, startJava(a.t, "consume", c.Addr()))
}
func (a *javaConsumer) stop() { a.runs[len(a.runs)-1].stop() }

func (a *javaConsumer) diff(in *input) string {
	var ids []string
	for _, p := range a.runs {
		ids = append(ids, p.lines()...)
	}
	return diffMaps(in.orders, tally(ids))
}

// The ids and output topics of two Kafka Streams applications. One keeps its state directory, whose checkpoints have offsets of
// the source. The other restores its state from the copy of its changelog.
const keptState, lostState = "counts-kept", "counts-restored"

type javaStreams struct {
	t        *testing.T
	stateDir string
	run      *process
	reader   *kgo.Client
	counts   map[string]map[string]int // by output topic and word
}

func newJavaStreams(t *testing.T) *javaStreams { return &javaStreams{t: t, stateDir: t.TempDir()} }

func (a *javaStreams) start(c *rig.Cluster) {
	a.run = startJava(a.t, "count", c.Addr(), keptState, a.stateDir, lostState, a.t.TempDir())
	a.reader = c.Client(a.t, kgo.ConsumeTopics(keptState, lostState), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	a.t.Cleanup(a.reader.Close)
	a.counts = map[string]map[string]int{keptState: {}, lostState: {}}
}

func (a *javaStreams) stop() { a.run.stop() }

func (a *javaStreams) diff(in *input) string {
	ctx, cancel := context.WithTimeout(a.t.Context(), 200*time.Millisecond)
	defer cancel()
	for _, r := range a.reader.PollFetches(ctx).Records() {
		counts, word := a.counts[r.Topic], string(r.Key)
		if counts[word]++; string(r.Value) != strconv.Itoa(counts[word]) {
			a.t.Fatalf("%s/%d has the count %s for %s at offset %d, want %d", r.Topic, r.Partition, r.Value, word, r.Offset, counts[word])
		}
	}
	return diffMaps(in.words, a.counts[keptState]) + diffMaps(in.words, a.counts[lostState])
}

// pageViews is examples/pv-uv, following a file. Its position in the file is in a topic.
type pageViews struct {
	t                 *testing.T
	program, log, dir string
	run               *process
	stopped           bool // at least once
}

func newPageViews(t *testing.T, log string) *pageViews {
	return &pageViews{t: t, program: rig.Program(t, "./examples/pv-uv"), log: log, dir: t.TempDir()}
}

func (a *pageViews) start(c *rig.Cluster) {
	a.run = start(a.t, a.program, "-input", a.log, "-data", a.dir, "-json", "-http", "off", "-brokers", c.Addr())
}

func (a *pageViews) stop() {
	a.run.stop()
	a.stopped = true
}

func (a *pageViews) diff(in *input) string {
	if _, failure, failed := strings.Cut(a.run.read(a.run.stderr), "pv-uv: "); failed {
		a.t.Fatal(failure)
	}
	type counts struct{ PV, UV int }
	want, got := map[pageWindow]counts{}, map[pageWindow]counts{}
	for key, visitors := range in.visits {
		want[key] = counts{len(visitors), len(slices.Compact(slices.Sorted(slices.Values(visitors))))}
	}
	for _, text := range a.run.lines() { // each run prints the output topic from its start
		var line struct {
			pageWindow
			counts
		}
		check(a.t, json.Unmarshal([]byte(text), &line))
		got[line.pageWindow] = line.counts
	}
	return diffMaps(want, got)
}

// sink is a JDBC sink that keeps its offsets in the database, and only inserts, so a repeated record is a second row. Its
// configuration moves with the worker's topics.
type sink struct {
	t      *testing.T
	file   string
	db     *sql.DB
	worker *cdc.Worker
}

func newSink(t *testing.T) *sink {
	file := filepath.Join(t.TempDir(), "copy.db")
	db, err := sql.Open("sqlite", file+"?_pragma=busy_timeout(60000)")
	check(t, err)
	t.Cleanup(func() { _ = db.Close() })
	_, err = db.ExecContext(t.Context(), "CREATE TABLE orders (id INTEGER)")
	check(t, err)
	return &sink{t: t, file: file, db: db}
}

func (a *sink) start(c *rig.Cluster) {
	first := a.worker == nil
	a.worker = cdc.WrapWorker(a.t, rig.StartWorkerOn(a.t, c, "connect"))
	if first {
		a.worker.Create("copy", map[string]any{
			"connector.class": "JdbcSinkConnector", "connection.url": "jdbc:sqlite:" + a.file, "topics": "orders", "insert.mode": "insert",
			"key.converter": "org.apache.kafka.connect.storage.StringConverter",
		})
	}
}

func (a *sink) stop() {
	a.worker.Stop()
	if stored := cdc.Column(a.t, a.db, "SELECT log_id FROM weir_offsets"); len(stored) != 3 {
		a.t.Fatalf("want the offsets of three partitions in the database, got the log ids %q", stored)
	}
}

func (a *sink) diff(in *input) string {
	if status := a.worker.Status("copy"); strings.Contains(status, "FAILED") {
		a.t.Fatal(status)
	}
	return diffMaps(in.orders, tally(cdc.Column(a.t, a.db, "SELECT id FROM orders")))
}
