package task

import (
	"context"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/internal/catalog"
	"github.com/weirstream/weir/connect/internal/conditions"
	"github.com/weirstream/weir/connect/internal/formats"
	"github.com/weirstream/weir/connect/internal/repair"
	"github.com/weirstream/weir/connect/internal/repair/keyindex"
	"github.com/weirstream/weir/connect/internal/repair/repairtest"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/registry/registrytest"
)

type tableRow = repairtest.Row

// meant is a Kafka record with what the source meant by it, so that the oracle needs no converter.
type meant struct {
	*kgo.Record

	id      int64
	row     *tableRow // nil for a delete
	isRead  bool
	form    string // the bytes of the key 1 with the schema of this key
	foreign bool
}

// world is a database, a source task without a producer, a topic in memory, and a copy that a sink keeps.
type world struct {
	t          *testing.T
	db         *repairtest.Database
	values     map[string]string
	others     []string
	archive    bool // its repairs may leave rows
	marksError error
	found      conditions.Memory

	task    *Source
	source  *repairtest.Source
	open    []meant // the transaction
	pending map[string]any
	offset  map[string]any
	wideKey bool
	forms   map[string]string // by key

	mu         sync.Mutex // guards what the repair's goroutine uses
	partitions [][]meant
	trimmed    bool
	scanError  error
	scanned    int
	marks      []string // values

	all  []meant // in the order of their commits
	copy map[int64]tableRow
}

// inWorld runs a test in simulated time, in which a seed also decides when the jobs of a repair end.
func inWorld(t *testing.T, settings string, test func(*testing.T, *world)) {
	t.Helper()
	server := httptest.NewServer(registrytest.New())
	defer server.Close()
	server.Config.SetKeepAlivesEnabled(false) // an idle connection would keep time from passing
	w := &world{db: repairtest.NewDatabase(), values: map[string]string{}, partitions: make([][]meant, 2), copy: map[int64]tableRow{}}
	w.forms = map[string]string{}
	for setting := range strings.FieldsSeq(settings + " converter.schema.registry.url=" + server.URL) {
		key, value, _ := strings.Cut(setting, "=")
		if strings.HasPrefix(key, "converter") {
			w.values["key."+key], key = value, "value."+key
		}
		w.values[key] = value
	}
	synctest.Test(t, func(t *testing.T) {
		w.t = t
		defer w.kill()
		test(t, w)
	})
}

func (w *world) Inspect(context.Context, repair.Topic) (repair.TopicState, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return repair.TopicState{Log: "log", Ends: w.ends(), Whole: !w.trimmed}, nil
}

func (w *world) ends() (ends []int64) {
	for _, p := range w.partitions {
		ends = append(ends, int64(len(p)))
	}
	return ends
}

func (w *world) Scan(_ context.Context, _ string, partition int32, from, to int64, visit func(*kgo.Record, bool) error) error {
	w.mu.Lock()
	records, err := w.partitions[partition][from:to], w.scanError
	w.scanned += len(records)
	w.mu.Unlock()
	for _, r := range records {
		if err == nil {
			err = visit(r.Record, !r.foreign)
		}
	}
	return err
}

// WriteMarks also sweeps the copy, as a sink would.
func (w *world) WriteMarks(_ context.Context, records ...*kgo.Record) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.marksError != nil {
		return w.marksError
	}
	var stored struct {
		Mark  struct{ Start, End []int64 }
		Scope *struct{ Payload []struct{ Parent int32 } }
	}
	w.marks = append(w.marks, string(records[0].Value))
	if records[0].Value == nil {
		return nil
	}
	if err := json.Unmarshal(records[0].Value, &stored); err != nil || stored.Mark.End == nil {
		return err
	}
	sent := map[int64]bool{}
	for i, p := range w.partitions {
		for _, r := range p[append(stored.Mark.Start, make([]int64, len(w.partitions))...)[i]:] {
			sent[r.id] = true
		}
	}
	maps.DeleteFunc(w.copy, func(id int64, row tableRow) bool {
		return !sent[id] && (stored.Scope == nil || slices.Contains(stored.Scope.Payload, struct{ Parent int32 }{row.Parent}))
	})
	return nil
}

func (w *world) start() {
	plugins := catalog.New(nil, formats.All()...)
	pipeline := func() (p Pipeline, err error) {
		if p.Converters, err = plugins.Converters(w.values, nil); err == nil {
			p.Stages, err = plugins.Stages(w.values)
		}
		return p, err
	}
	p, err := pipeline()
	if err != nil {
		w.t.Fatal(err)
	}
	w.source = w.db.Open(w.offset)
	w.source.Others, w.source.MayLeaveRows = w.others, w.archive
	w.task = &Source{
		Pipeline: p, source: w.source, TableTopic: func(context.Context, repair.Topic, bool) error { return nil },
		Repairs: repair.Config{
			Task:   plugin.Task{Log: slog.New(slog.DiscardHandler), Progress: func(string, int64, int64) {}, Conditions: &w.found},
			Values: w.values, Rate: 1 << 40, Cluster: w, Space: keyindex.Space{FS: env.RealFS(), Memory: 200},
			NewPipeline: func() (repair.Pipeline, error) { p, err := pipeline(); return &p, err },
		},
	}
	w.task.openTables(w.t.Context())
}

// kill loses the task with its transaction.
func (w *world) kill() {
	if w.task != nil {
		w.task.tables.Close()
	}
	w.task, w.open, w.pending = nil, nil, nil
}

// read adds a batch to the transaction.
func (w *world) read() error {
	if w.task == nil {
		w.start()
	}
	time.Sleep(time.Millisecond) // a job ends
	batch, err := w.source.Read(w.t.Context())
	synctest.Wait()
	for _, r := range batch.Records {
		original := *r
		m := meant{id: repairtest.ID(r.Key), row: repairtest.RowOf(r)}
		op, _ := r.Value.Field("op")
		m.isRead = op.Data == "r"
		var err error
		if m.Record, _, err = w.task.encodeForTables(w.t.Context(), r, &original, new(kgo.Record), 0); err != nil {
			return err
		}
		if m.Record != nil {
			m.form = w.formOf(m.Record, original.Key)
			w.open = append(w.open, m)
			w.task.tables.encoded++
		}
	}
	for _, p := range batch.Positions {
		w.pending = p.Offset
	}
	return err
}

func (w *world) formOf(r *kgo.Record, key plugin.Value) string {
	if r.Partition < 0 { // the delete of a repair has the bytes of an earlier record
		key.Data = plugin.Struct{map[plugin.Kind]any{plugin.Int32: int32(1), plugin.Int64: int64(1), plugin.String: "k1"}[key.Schema.Fields[0].Schema.Kind]}
		form, _ := w.task.EncodeKey(w.t.Context(), r.Topic, key)
		w.forms[string(r.Key)] = string(form)
	}
	return w.forms[string(r.Key)]
}

func (w *world) commit() {
	time.Sleep(time.Millisecond)
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, m := range w.open {
		if m.Partition < 0 {
			m.Partition = int32(crc32.ChecksumIEEE(m.Key) % uint32(len(w.partitions)))
		}
		m.Timestamp, m.Offset = time.Now().Truncate(time.Millisecond), int64(len(w.partitions[m.Partition]))
		w.partitions[m.Partition], w.all = append(w.partitions[m.Partition], m), append(w.all, m)
		if delete(w.copy, m.id); m.row != nil {
			w.copy[m.id] = *m.row
		}
	}
	if w.open = nil; w.pending != nil {
		w.offset = w.pending
	}
	if w.task != nil {
		w.task.tables.Committed(w.task.tables.encoded)
	}
}

// settle runs the task until it has nothing to do, and returns the records that it has sent.
func (w *world) settle() []meant {
	w.t.Helper()
	before := len(w.all)
	if err := w.try(); err != nil {
		w.t.Fatal(err)
	}
	return w.all[before:]
}

func (w *world) try() error {
	for w.task == nil || !w.source.Idle() {
		if err := w.read(); err != nil {
			return err
		}
		w.commit()
	}
	w.commit()
	return nil
}

func (w *world) visible(rows map[int64]tableRow) map[int64]tableRow {
	rows = maps.Clone(rows)
	for id, row := range rows {
		if strings.Contains(w.values["transforms"], "mask") {
			row.Secret = ""
		}
		rows[id] = row
	}
	return rows
}

func (w *world) wantCopy() {
	w.t.Helper()
	if got, want := w.visible(w.copy), w.visible(w.db.Rows()); !maps.Equal(got, want) {
		w.t.Fatalf("the copy has\n%v, want\n%v", got, want)
	}
}

// wantTopic judges the topic by the bytes of its keys, as compaction does.
func (w *world) wantTopic() {
	w.t.Helper()
	last := map[string]int{}
	for i, m := range w.all {
		j, known := last[string(m.Key)]
		switch previous := w.all[j]; {
		case known && m.id != previous.id:
			w.t.Fatalf("record %d is about row %d, but has the key of row %d", i, m.id, previous.id)
		case known && m.isRead && previous.row != nil && *previous.row == *m.row && !isInDoubt(previous, w.all[:i]):
			w.t.Fatalf("record %d repeats record %d: row %d, %v", i, j, m.id, m.row)
		}
		last[string(m.Key)] = i
	}
	got := map[int64]tableRow{}
	for _, i := range last {
		if m := w.all[i]; m.row != nil {
			if _, twice := got[m.id]; twice {
				w.t.Fatalf("row %d has two keys", m.id)
			}
			got[m.id] = *m.row
		}
	}
	if got, want := w.visible(got), w.visible(w.db.Rows()); !maps.Equal(got, want) {
		w.t.Fatalf("the topic has\n%v, want\n%v", got, want)
	}
}

// isInDoubt reports whether a row must be sent again although it is equal to a record: that may precede the delete of a key of another
// form, or a record of its key in another partition.
func isInDoubt(m meant, all []meant) bool {
	return slices.ContainsFunc(all, func(o meant) bool {
		return !o.Timestamp.Before(m.Timestamp) && (o.row == nil && o.form != m.form || o.id == m.id && o.Partition != m.Partition)
	})
}

// wantNoRemains checks that no partition keeps a row that is gone.
func (w *world) wantNoRemains() {
	w.t.Helper()
	rows := w.db.Rows()
	for _, p := range w.partitions {
		last := map[string]meant{}
		for _, m := range p {
			last[string(m.Key)] = m
		}
		for _, m := range last {
			if _, exists := rows[m.id]; m.row != nil && !exists {
				w.t.Fatalf("partition %d keeps row %d", m.Partition, m.id)
			}
		}
	}
}

func (w *world) fill(rows int64) {
	for id := range rows {
		w.db.Write(id, &tableRow{Name: fmt.Sprint("row ", id), Parent: int32(id % 5)})
	}
	w.settle()
}

// disturb does random things to the table and the task.
func (w *world) disturb(random *rand.Rand, steps int) {
	const ids = 60
	row := func() tableRow {
		return tableRow{
			Name: []string{"a", "b", "x},op=d,", ""}[random.IntN(4)], Secret: fmt.Sprint(random.IntN(2)), Parent: random.Int32N(4),
			Exact: []string{"", "", "1.5", "2.5"}[random.IntN(4)],
		}
	}
	for range steps {
		switch n := random.IntN(1000); {
		case n < 120:
			w.db.Write(random.Int64N(ids), new(row()))
		case n < 150:
			w.db.Write(random.Int64N(ids), nil)
		case n < 162:
			w.db.Gap(func(rows map[int64]tableRow) {
				for range random.IntN(20) {
					id := random.Int64N(ids)
					if rows[id] = row(); random.IntN(2) == 0 {
						delete(rows, id)
					}
				}
			})
		case n < 164:
			w.db.Gap(func(rows map[int64]tableRow) { clear(rows) })
		case n < 176:
			w.db.Cascade(random.Int32N(4))
		case n < 179:
			w.wideKey = !w.wideKey
			w.db.SetKey(map[bool]plugin.Kind{false: plugin.Int32, true: plugin.Int64}[w.wideKey])
		case n < 180:
			w.commit() // a key's records in two partitions need different timestamps
			w.mu.Lock()
			w.partitions = append(w.partitions, nil)
			w.mu.Unlock()
		case n < 192:
			w.kill()
		case n < 450:
			w.commit()
		default:
			if err := w.read(); err != nil {
				w.t.Fatal(err)
			}
		}
	}
}

const (
	unwrap = "transforms.unwrap.type=ExtractNewRecordState transforms.unwrap.add.fields=op,source.lsn,ts_ms:at transforms.unwrap.add.headers=op "
	mask   = "transforms.mask.type=MaskField$Value transforms.mask.fields=secret transforms.mask.predicate=gone transforms.mask.negate=true " +
		"predicates.gone.type=RecordIsTombstone "
	inHeader = "io.confluent.kafka.serializers.schema.id.HeaderSchemaIdSerializer"
	router   = "transforms.route.type=RegexRouter transforms.route.regex=shop.(.*) transforms.route.replacement=all "
)
