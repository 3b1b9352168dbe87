//go:build integration

package streams_test

import (
	"errors"
	"flag"
	"fmt"
	"hash/crc32"
	"log/slog"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/kafka"
	backupstore "github.com/weirstream/weir/internal/objectstore"
	"github.com/weirstream/weir/internal/testing/testkit"
	"github.com/weirstream/weir/internal/tools/backup"
	"github.com/weirstream/weir/internal/tools/backup/format"
	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
	"github.com/weirstream/weir/streams/streamstest"
	"github.com/weirstream/weir/streams/trial"
)

var (
	trialSeeds     = flag.Uint64("trial-seeds", 2, "how many pipelines the oracle of trials runs")
	firstTrialSeed = flag.Uint64("first-trial-seed", 0, "the first of them")
)

// TestTrialsEqualProduction runs the pipelines of the batch oracle with kills, takes points at random moments, and tries the same
// pipeline and a changed one between them. conformance/trial runs more seeds, also on Apache Kafka.
func TestTrialsEqualProduction(t *testing.T) {
	t.Parallel()
	var mu sync.Mutex
	counts := map[string]int{}
	t.Cleanup(func() {
		for _, what := range slices.Sorted(maps.Keys(counts)) {
			t.Logf("%6d %s", counts[what], what)
		}
	})
	for seed := *firstTrialSeed; seed < *firstTrialSeed+*trialSeeds; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			r := newTrialRun(t, seed)
			r.count = func(what string, n int) {
				mu.Lock()
				defer mu.Unlock()
				counts[what] += n
			}
			r.run()
		})
	}
}

type trialRun struct {
	*pipeline
	*wordCount
	cfg       streams.Config
	isKafka   bool
	keepsAll  bool // its results have the facts of all their input
	hasTwins  bool // rows can be added, which makes the keys of the output shared
	backupDir string
	count     func(what string, n int)

	overtaken atomic.Bool // production has reported a record that was not in its place

	app     *runningApp
	network *network
}

func newTrialRun(t *testing.T, seed uint64) *trialRun {
	t.Helper()
	w := wordCountOn(t, embedded(t), streams.ExactlyOnceV2)
	generate := []generator{newPipeline, newOperatorPipeline, newPipeline, newOperatorPipeline, newRegroupPipeline}[seed%5]
	r := &trialRun{wordCount: w, pipeline: generate(seed, w.prefix, time.Now().Add(-6*time.Hour).Truncate(time.Hour), 200), backupDir: testkit.Dir(t)}
	r.keepsAll = seed%5 == 0 || seed%5 == 2 || slices.Contains(r.features, "reduce") || slices.Contains(r.features, "aggregate")
	_, isWeir, err := kafka.WeirVersion(t.Context(), w.cl)
	must(t, err)
	r.isKafka, r.hasTwins = !isWeir, seed%3 > 0
	created, err := kadm.NewClient(w.cl).CreateTopics(t.Context(), 1+r.Int32N(4), 1, map[string]*string{"retention.ms": new("-1")}, append(r.topics, r.output())...)
	must(t, err)
	must(t, created.Error())
	r.cfg = streams.Config{
		ApplicationID: w.prefix, Brokers: w.brokers, StateDir: testkit.Dir(t), Workers: 1 + r.IntN(2), OnError: r.onError,
		Logger: slog.New(slog.NewTextHandler(testkit.KeptLog(t, "app.log"), &slog.HandlerOptions{ReplaceAttr: r.watch})),
	}
	return r
}

func (r *trialRun) watch(_ []string, a slog.Attr) slog.Attr {
	if a.Key == "reason" && a.Value.String() == "overtaken" {
		r.overtaken.Store(true)
	}
	return a
}

// fate is what the changed version does to the results with a key.
func fate(key string) string {
	return []string{"changed", "missing", "added", "equal", "equal"}[crc32.ChecksumIEEE([]byte(key))%5]
}

// version returns the pipeline with sorted facts, since their order is that of the partitions. plant says which fates it has.
func (r *trialRun) version(plant func(fate string) bool) *streams.Topology {
	b := streams.NewBuilder()
	is := func(what, key string) bool { return plant != nil && plant(what) && fate(key) == what }
	sorted := streams.MapNullable(r.result.build(b), func(key string, f facts, ok bool) (facts, bool) {
		if f = slices.Sorted(slices.Values(f)); is("changed", key) {
			f = append(f, -1)
		}
		return f, ok
	})
	sorted.Filter(func(key string, _ facts) bool { return !is("missing", key) }).To(r.output(), serde.String(), factsSerde)
	if r.hasTwins {
		added := sorted.Filter(func(key string, _ facts) bool { return is("added", key) })
		streams.SelectKey(added, func(key string, _ facts) string { return key + "'s twin" }).To(r.output(), serde.String(), factsSerde)
	}
	return mustValue(b.Build())
}

func (r *trialRun) start() {
	cfg := r.cfg
	r.network = &network{}
	cfg.ClientOptions, cfg.StopTimeout = []kgo.Opt{kgo.Dialer(r.network.dial)}, time.Second
	r.app = runApp(r.t, mustValue(streams.NewApp(r.version(nil), cfg)))
}

func (r *trialRun) awaitDrained() {
	awaitCondition(r.t, "production to drain", func() bool {
		done, _ := r.app.app.Drained(r.t.Context())
		return done
	})
}

func (r *trialRun) hasCommitted() bool {
	offsets, _ := kadm.NewClient(r.cl).FetchOffsets(r.t.Context(), r.cfg.ApplicationID)
	return len(offsets) > 0
}

func (r *trialRun) takePoint() (point *format.Point) {
	awaitCondition(r.t, "the first commit", r.hasCommitted)
	if r.isKafka {
		must(r.t, r.app.shutdown())
		defer r.start()
		r.awaitMarkers()
	}
	must(r.t, backup.NewRunner(backup.Options{
		Cluster: kafka.Cluster{Brokers: r.brokers}, Store: backupstore.Dir{FS: env.RealFS(), Path: r.backupDir}, OnPoint: func(p *format.Point) { point = p },
		Selects: func(topic string) bool { return strings.Contains(topic, r.cfg.ApplicationID) },
	}).Run(r.t.Context()))
	return point
}

func (r *trialRun) awaitMarkers() {
	admin := kadm.NewClient(r.cl)
	topics := slices.DeleteFunc(mustValue(admin.ListTopics(r.t.Context())).Names(), func(name string) bool { return !strings.Contains(name, r.cfg.ApplicationID) })
	awaitCondition(r.t, "the markers", func() bool {
		stable, ends := mustValue(admin.ListCommittedOffsets(r.t.Context(), topics...)), mustValue(admin.ListEndOffsets(r.t.Context(), topics...))
		return !slices.ContainsFunc(ends.Offsets().Sorted(), func(o kadm.Offset) bool { return stable[o.Topic][o.Partition].Offset != o.At })
	})
}

func (r *trialRun) run() {
	const rounds = 6
	r.start()
	var points []*format.Point
	for chunk := range slices.Chunk(r.input, len(r.input)/rounds+1) {
		(&batchRun{pipeline: r.pipeline, wordCount: r.wordCount}).send(chunk, 1)
		if r.IntN(2) == 0 {
			awaitCondition(r.t, "the start", func() bool { return r.app.app.State() == streams.Running })
		}
		<-time.After(time.Duration(r.IntN(300)) * time.Millisecond) // the moment of the point is random
		if r.IntN(5) == 0 && !r.isKafka {
			r.count("kills", 1)
			r.network.disconnect()
			if r.hasCommitted() { // with its transaction open
				points = append(points, r.takePoint())
			}
			_ = r.app.shutdown() // it cannot commit
			r.start()
		} else if r.IntN(5) == 0 {
			r.count("kills", 1)
			r.network.disconnect()
			_ = r.app.shutdown() // it cannot commit
			r.start()
			awaitCondition(r.t, "the restart", func() bool { return r.app.app.State() == streams.Running })
		} else {
			points = append(points, r.takePoint())
		}
	}
	r.awaitDrained()
	points = append(points, r.takePoint())
	r.awaitDrained()
	for range 2 {
		to := r.IntN(len(points))
		var from *format.Point
		if n := r.IntN(to + 2); n <= to {
			from = points[n]
		}
		if later := r.try(from, points[to]); !later.IsZero() {
			r.count("trials that chose a later start", 1)
			r.try(points[slices.IndexFunc(points, func(p *format.Point) bool { return p.Summary.Time.Equal(later) })], points[to])
		}
	}
	r.tryLive(points[len(points)-1])
}

// written returns the records of the output whose commit markers are in a point, by their positions.
func (r *trialRun) written(point *format.Point) (records []*kgo.Record) {
	if point == nil {
		return nil
	}
	stored := point.Topics[slices.IndexFunc(point.Topics, func(t format.Topic) bool { return t.Name == r.output() })]
	cl := mustValue(kgo.NewClient(kgo.SeedBrokers(r.brokers...), kgo.ConsumeTopics(r.output()), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords()))
	defer cl.Close()
	next, open := make([]int64, len(stored.Partitions)), map[[2]int64][]*kgo.Record{}
	for p := range next {
		for next[p] < stored.Partitions[p].End {
			fetches := cl.PollFetches(r.t.Context())
			must(r.t, fetches.Err())
			fetches.EachRecord(func(record *kgo.Record) {
				next[record.Partition] = record.Offset + 1
				switch id := [2]int64{int64(record.Partition), record.ProducerID}; {
				case record.Offset >= stored.Partitions[record.Partition].End:
				case record.Attrs.IsControl():
					records, open[id] = append(records, open[id]...), nil
				default:
					open[id] = append(open[id], record)
				}
			})
		}
	}
	return records
}

func lastRows(records []*kgo.Record) map[string]string {
	rows := map[string]string{}
	for _, record := range records {
		if rows[string(record.Key)] = string(record.Value); record.Value == nil {
			delete(rows, string(record.Key))
		}
	}
	return rows
}

func (r *trialRun) trial(topology *streams.Topology, o trial.Options) (*trial.Report, trial.Output) {
	o.AllowEffects, o.Examples = true, 100_000
	report, err := trial.Run(r.t.Context(), topology, r.cfg, o)
	if r.count("trials", 1); errors.Is(err, trial.ErrCannotTell) {
		r.count("trials that cannot tell: "+regexp.MustCompile(`\d+`).ReplaceAllString(report.Output(r.output()).CannotTell, "N"), 1)
	} else {
		must(r.t, err)
	}
	return report, report.Output(r.output())
}

func shortened(report *trial.Report) *trial.Report {
	for i := range report.Outputs {
		o := &report.Outputs[i]
		o.Examples = o.Examples[:min(len(o.Examples), 5)]
	}
	report.Histories = nil
	return report
}

// laterStart returns the time of the state that a trial from nothing has chosen instead, or zero. It must have had a reason.
func (r *trialRun) laterStart(from *format.Point, report *trial.Report) time.Time {
	if from != nil {
		return time.Time{}
	}
	if !report.From.IsZero() && !r.isInexact() {
		r.t.Fatalf("the trial has not started from nothing:\n%s", shortened(report))
	}
	return report.From
}

// isInexact reports whether rows can differ without a change.
func (r *trialRun) isInexact() bool { return r.has("MapValuesAsync") || r.overtaken.Load() }

// try judges every row of two trials, unless one has chosen a later start. It then returns that.
func (r *trialRun) try(from, to *format.Point) (later time.Time) {
	o := trial.Options{Backup: r.backupDir, To: trial.Point{Number: to.Summary.Number}}
	if from != nil {
		o.From.Number = from.Summary.Number
		r.count("trials from a state", 1)
	}
	name := fmt.Sprintf("from point %d to %d of %s", o.From.Number, o.To.Number, strings.Join(r.features, ", "))
	report, same := r.trial(r.version(nil), o)
	if r.count("equal rows", int(same.Equal)); report.Differs() {
		r.t.Fatalf("%s:\n%s", name, shortened(report))
	} else if same.Pending > 0 {
		r.count("trials with pending rows", 1)
	}
	if later = r.laterStart(from, report); !later.IsZero() {
		return later
	}

	want, optional, tombstones := r.expected(from, to, same.ByKey)
	plant := func(fate string) bool {
		return fate == "changed" || (from == nil || !same.ByKey) && (fate != "added" || r.hasTwins)
	}
	report, changed := r.trial(r.version(plant), o)
	if later = r.laterStart(from, report); !later.IsZero() && (report.Differs() || changed.CannotTell != "") {
		return later
	}
	r.checkPlanted(name, changed, want, optional, plant)
	if changed.Unknown > 0 && !r.isInexact() {
		r.t.Errorf("%s: %d planted rows are unknown", name, changed.Unknown)
	}
	total := tombstones
	for _, n := range want {
		total += n
	}
	if int(same.Equal) > total || int(same.Equal+same.Pending) < total || r.t.Failed() {
		r.t.Fatalf("%s: production has %d rows, of which %d are equal and %d pending:\n%s", name, total, same.Equal, same.Pending, shortened(report))
	}
	return later
}

// expected returns the rows of production for each key. In a table, a row that has come back to its old value need not be written again.
// The changed version leaves some tombstones as they are, since they have no value to change.
func (r *trialRun) expected(from, to *format.Point, byKey bool) (want map[string]int, optional map[string]bool, tombstones int) {
	before, after := r.written(from), r.written(to)
	want, optional = map[string]int{}, map[string]bool{}
	if old, now := lastRows(before), lastRows(after); byKey {
		for key, value := range now {
			want[key], optional[key] = 1, old[key] == value
		}
	} else {
		for sign, records := range map[int][]*kgo.Record{-1: before, 1: after} {
			for _, record := range records {
				if record.Value == nil && fate(string(record.Key)) == "changed" {
					tombstones += sign
				} else {
					want[string(record.Key)] += sign
				}
			}
		}
	}
	return want, optional, tombstones
}

func (r *trialRun) checkPlanted(name string, out trial.Output, want map[string]int, optional map[string]bool, plant func(string) bool) {
	got, pending := map[string]int{}, map[string]bool{}
	for _, e := range out.Examples {
		key, isTwin := strings.CutSuffix(e.Key, "'s twin")
		switch {
		case e.Kind == "pending":
			pending[key] = true
		case e.Kind != fate(key) || isTwin != (e.Kind == "added"):
			r.t.Errorf("%s: %s is %s, want %s", name, e.Key, e.Kind, fate(key))
		default:
			if got[key]++; e.Projected {
				r.count("planted rows that were projected", 1)
			}
			r.count("planted rows that were found", 1)
		}
	}
	for key, n := range want {
		if what := fate(key); what == "equal" || !plant(what) {
			n = 0
		}
		if isUnknown := optional[key] || pending[key] && out.ByKey; got[key] != n && (!isUnknown || got[key] > n) {
			r.t.Errorf("%s: %d rows of %s are %s, want %d", name, got[key], key, fate(key), n)
		}
		delete(got, key)
	}
	if len(got) > 0 {
		r.t.Errorf("%s: production has no rows with the keys %v", name, got)
	}
}

// tryLive tries the pipeline on the cluster, and explains some rows.
func (r *trialRun) tryLive(end *format.Point) {
	rows, o := map[string][]*kgo.Record{}, trial.Options{}
	for _, record := range r.written(end) {
		rows[string(record.Key)] = append(rows[string(record.Key)], record)
	}
	keys := slices.Sorted(maps.Keys(rows))
	r.Shuffle(len(keys), func(i, j int) { keys[i], keys[j] = keys[j], keys[i] })
	for _, key := range keys[:min(5, len(keys))] {
		o.Explain = append(o.Explain, r.output()+":"+key)
	}
	report, out := r.trial(r.version(nil), o)
	if report.Differs() || out.Pending > 0 {
		r.t.Fatalf("on the cluster, with %s:\n%s", strings.Join(r.features, ", "), shortened(report))
	}
	for _, h := range report.Histories {
		records := rows[h.Key]
		if out.ByKey || r.updates {
			records = records[len(records)-1:]
		}
		if records[len(records)-1].Value != nil {
			r.checkHistory(h, records)
		}
	}
}

func (r *trialRun) has(features ...string) bool {
	return slices.ContainsFunc(features, func(f string) bool { return slices.Contains(r.features, f) })
}

// checkHistory checks that the inputs of a history have all facts of its rows, and give those rows when they run alone.
func (r *trialRun) checkHistory(h trial.History, rows []*kgo.Record) {
	named := slices.DeleteFunc(slices.Clone(r.input), func(a arrival) bool {
		return !slices.ContainsFunc(h.Steps, func(s trial.Step) bool { return s.Kind == "input" && s.Topic == a.topic && s.Time.UnixMilli() == a.at })
	})
	fail := func(format string, args ...any) {
		r.t.Fatalf("with %s: "+format+"\n%s", slices.Concat([]any{strings.Join(r.features, ", ")}, args, []any{&trial.Report{Histories: []trial.History{h}}})...)
	}
	if len(named) == 0 || slices.ContainsFunc(h.Ends, func(end string) bool { return !strings.Contains(end, "processor") }) {
		fail("the history ends early")
	}
	wanted := map[int]bool{}
	for _, row := range rows {
		for _, fact := range decodeEvent(row.Topic, row.Key, row.Value, 0).facts {
			if wanted[fact] = true; r.keepsAll && !slices.ContainsFunc(named, func(a arrival) bool { return a.facts[0] == fact }) {
				fail("it lacks the input %d", fact)
			}
		}
	}
	// These depend on the absence of records too, or put a record into several windows, which a later stage can merge.
	if r.has("left join", "outer join", "outer join of windows", "sliding", "session", "timers", "top", "table top", "versioned table join") ||
		r.has("hopping", "offset") && !r.timeless {
		r.count("histories with all facts", 1)
		return
	}
	if r.keepsAll && !r.has("foreign-key join", "deduplicate", "deduplicate per key") && len(named) != len(wanted) {
		fail("it has %d inputs, and the rows have %d", len(named), len(wanted))
	}
	d := mustValue(streamstest.New(r.version(nil), streamstest.OnError(r.onError)))
	defer d.Close()
	for _, a := range named {
		must(r.t, d.PipeMessage(streams.Message{Topic: a.topic, Key: []byte(a.key), Value: a.value(), Timestamp: a.at}))
	}
	must(r.t, d.Finish())
	alone := slices.DeleteFunc(d.Drain(), func(m streams.Message) bool { return string(m.Key) != h.Key })
	if r.updates && len(alone) > 0 {
		alone = alone[len(alone)-1:]
	}
	for _, row := range rows {
		if !slices.ContainsFunc(alone, func(m streams.Message) bool { return string(m.Value) == string(row.Value) }) {
			fail("its inputs alone do not give %s", row.Value)
		}
	}
	r.count("histories that were run alone", 1)
}
