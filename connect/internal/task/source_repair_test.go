package task

import (
	"context"
	"encoding/json"
	"errors"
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

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/internal/catalog"
	"github.com/weirstream/weir/connect/internal/conditions"
	"github.com/weirstream/weir/connect/internal/formats"
	"github.com/weirstream/weir/connect/internal/repair"
	"github.com/weirstream/weir/connect/internal/repair/keyindex"
	"github.com/weirstream/weir/connect/internal/repair/repairtest"
	"github.com/weirstream/weir/connect/internal/sourcestate"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/schema/exact"
	"github.com/weirstream/weir/internal/schema/schemaformat"
	"github.com/weirstream/weir/internal/testing/testkit"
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
	t      *testing.T
	db     *repairtest.Database
	values map[string]string
	others []string
	found  conditions.Memory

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

	millis int64
	all    []meant // in the order of their commits
	copy   map[int64]tableRow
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
	w.source.Others = w.others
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
	w.mu.Lock()
	defer w.mu.Unlock()
	w.millis++
	for _, m := range w.open {
		if m.Partition < 0 {
			m.Partition = int32(crc32.ChecksumIEEE(m.Key) % uint32(len(w.partitions)))
		}
		m.Timestamp, m.Offset = time.UnixMilli(w.millis), int64(len(w.partitions[m.Partition]))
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

func TestRepairsMakeTheTopicEqualToTheTable(t *testing.T) {
	converters := map[string]string{
		"json": "converter=JsonConverter", "schemaless": "converter=JsonConverter converter.schemas.enable=false", "string": "converter=StringConverter",
		"avro": "converter=AvroConverter", "protobuf": "converter=ProtobufConverter", "jsonschema": "converter=JsonSchemaConverter",
		"id in header": "converter=JsonSchemaConverter key.converter.key.schema.id.serializer=" + inHeader + " value.converter.value.schema.id.serializer=" + inHeader,
	}
	transforms := map[string]string{
		"events": "", "rows": "transforms=unwrap,mask,route " + unwrap + mask + router,
		"flagged": "transforms=unwrap transforms.unwrap.delete.tombstone.handling.mode=rewrite " + unwrap,
	}
	for converter, settings := range converters {
		for transform, more := range transforms {
			for seed := range testkit.Size[uint64](1, 5) {
				t.Run(fmt.Sprint(converter, "/", transform, "/", seed), func(t *testing.T) {
					inWorld(t, settings+" "+more, func(t *testing.T, w *world) {
						random := rand.New(rand.NewPCG(seed, uint64(crc32.ChecksumIEEE([]byte(t.Name())))))
						for range testkit.Size(1, 4) {
							w.disturb(random, 400)
							w.settle()
							w.wantCopy()
							w.wantTopic()
						}
						w.db.Gap(func(map[int64]tableRow) {})
						w.settle()
						w.wantNoRemains()
						w.db.Gap(func(map[int64]tableRow) {})
						if sent := w.settle(); len(sent)+len(w.marks)+len(w.found.All()) > 0 {
							t.Fatalf("a false alarm has sent %d records, the marks %q, and the conditions %v", len(sent), w.marks, w.found.All())
						}
					})
				})
			}
		}
	}
}

func TestMarksMakeACopyEqualIfTheTopicCannotAnswer(t *testing.T) {
	for name, prepare := range map[string]func(*world){
		"trimmed": func(w *world) { w.trimmed = true },
		"denied":  func(w *world) { w.scanError = kerr.TopicAuthorizationFailed },
		"rekeyed": func(w *world) {
			maps.Copy(w.values, map[string]string{"transforms": "id", "transforms.id.type": "ExtractField$Key", "transforms.id.field": "id"})
		},
	} {
		for seed := range testkit.Size[uint64](1, 20) {
			t.Run(fmt.Sprint(name, "/", seed), func(t *testing.T) {
				inWorld(t, "", func(t *testing.T, w *world) {
					random := rand.New(rand.NewPCG(seed, 0))
					prepare(w)
					for range 4 {
						w.disturb(random, 400)
						w.settle()
						w.wantCopy()
					}
				})
			})
		}
	}
}

// A sink empties a column in all rows at the first record without it.
func TestARepairSendsTheValuesOfAColumnThatWasMissing(t *testing.T) {
	for _, duringRepair := range []bool{false, true} {
		inWorld(t, "converter=JsonConverter", func(t *testing.T, w *world) {
			for id := range int64(3) {
				w.db.Write(id, &tableRow{Secret: "s"})
			}
			w.settle()
			if w.db.Gap(func(map[int64]tableRow) {}); duringRepair {
				if err := w.read(); err != nil {
					t.Fatal(err)
				}
			}
			w.db.Write(0, &tableRow{Narrow: true})
			w.db.Write(0, &tableRow{Secret: "s"})
			resent := map[int64]bool{}
			for _, m := range w.settle() {
				resent[m.id] = true
			}
			w.db.Gap(func(map[int64]tableRow) {})
			if len(resent) != 3 {
				t.Errorf("during the repair: %t; only the rows %v have a record after the one without the column", duringRepair, resent)
			}
			if sent := w.settle(); len(sent) > 1 { // row 0 has the same timestamp as that record
				t.Errorf("during the repair: %t; a false alarm has sent %d records", duringRepair, len(sent))
			}
		})
	}
}

func TestARepairDeletesNothingInDoubt(t *testing.T) {
	const byName = "transforms=unwrap transforms.unwrap.type=ExtractNewRecordState transforms.unwrap."
	broken := func(w *world) { w.db.Gap(func(rows map[int64]tableRow) { rows[2] = tableRow{Broken: true} }) }
	for name, c := range map[string]struct {
		settings string
		prepare  func(*world)
		mark     string // a part of the last mark; "" for none that is finished
		left     bool
	}{
		"another table": {settings: "transforms=route " + router, prepare: func(w *world) { w.others = []string{"shop.items"} }, mark: `"shared":true`},
		"another writer": {mark: `"shared":true`, prepare: func(w *world) {
			w.open = append(w.open, meant{Record: &kgo.Record{Key: []byte("k"), Value: []byte("v")}, id: 99, row: &tableRow{}, foreign: true})
		}},
		"a truncation": {mark: `"end"`, prepare: func(w *world) { w.open = append(w.open, meant{Record: &kgo.Record{Value: []byte("t")}, id: 99}) }},
		"another key converter": {mark: `"end"`, settings: "converter=StringConverter", prepare: func(w *world) {
			w.values["key.converter"] = "JsonConverter"
		}},
		"a failed row":              {prepare: broken, left: true},
		"a failed row and marks":    {prepare: func(w *world) { w.trimmed = true; broken(w) }, left: true},
		"a topic for each row":      {settings: byName + "route.by.field=name", left: true},
		"dropped deletes":           {settings: byName + "delete.tombstone.handling.mode=drop"},
		"dropped deletes and marks": {settings: byName + "delete.tombstone.handling.mode=drop", prepare: func(w *world) { w.trimmed = true }},
		"flagged deletes and marks": {settings: byName + "delete.tombstone.handling.mode=rewrite", prepare: func(w *world) { w.trimmed = true }, left: true},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, c.settings, func(t *testing.T, w *world) {
				w.fill(10)
				if c.prepare != nil {
					c.prepare(w)
				}
				w.commit()
				w.kill()
				w.db.Gap(func(rows map[int64]tableRow) { delete(rows, 1); rows[3] = tableRow{Name: "changed"} })
				sent := w.settle()
				if slices.ContainsFunc(sent, func(m meant) bool { return m.row == nil }) || w.copy[3].Name != "changed" {
					t.Errorf("got %v, want the changed row and no delete", sent)
				}
				last := strings.Join(w.marks[max(len(w.marks)-1, 0):], "")
				if !strings.Contains(last, c.mark) || strings.Contains(last, `"end"`) != (c.mark != "") {
					t.Errorf("the last mark is %q, want %q", last, c.mark)
				}
				if got := w.found.All(); len(got) > 0 != c.left {
					t.Errorf("got the conditions %v, want one: %t", got, c.left)
				}
			})
		})
	}
}

func TestARepairStopsBeforeItsRowsIfTransformsKeepItFromDeleting(t *testing.T) {
	const unwrap = "transforms=unwrap transforms.unwrap.type=ExtractNewRecordState transforms.unwrap."
	for name, c := range map[string]struct {
		settings         string
		trimmed, emptied bool
		stops            bool
	}{
		"a topic for each row":      {settings: unwrap + "route.by.field=name", stops: true},
		"and no row is left":        {settings: unwrap + "route.by.field=name", emptied: true, stops: true},
		"flagged deletes":           {settings: unwrap + "delete.tombstone.handling.mode=rewrite"},
		"flagged deletes and marks": {settings: unwrap + "delete.tombstone.handling.mode=rewrite", trimmed: true, stops: true},
		"dropped deletes and marks": {settings: unwrap + "delete.tombstone.handling.mode=drop", trimmed: true},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, c.settings, func(t *testing.T, w *world) {
				w.fill(10)
				w.trimmed, w.source.MustDelete = c.trimmed, true
				w.db.Gap(func(rows map[int64]tableRow) {
					maps.DeleteFunc(rows, func(id int64, _ tableRow) bool { return c.emptied || id == 1 })
				})
				err := w.try()
				failure, _ := errors.AsType[*plugin.TaskError](err)
				if (err != nil) != c.stops || c.stops && (failure == nil || failure.Code != "deletes_impossible" || len(w.all) != 10) {
					t.Fatalf("got %v after %d records, want a stop with a code and no record: %t", err, len(w.all), c.stops)
				}
				w.kill()
				if w.settle(); len(w.found.All()) > 0 != c.stops {
					t.Errorf("without the demand, got the conditions %v", w.found.All())
				}
			})
		})
	}
}

// refusingKeys is a pipeline whose registry refuses the schema of the keys.
type refusingKeys struct{ repair.Pipeline }

func (refusingKeys) EncodeKey(context.Context, string, plugin.Value) ([]byte, error) {
	return nil, schemaformat.ErrRefused
}

func TestARefusedKeyStopsARepairWithACode(t *testing.T) {
	inWorld(t, "", func(t *testing.T, w *world) {
		w.fill(3)
		working := w.task.Repairs.NewPipeline
		w.task.Repairs.NewPipeline = func() (repair.Pipeline, error) { p, err := working(); return refusingKeys{p}, err }
		w.task.openTables(t.Context())
		w.db.Gap(func(map[int64]tableRow) {})
		err := w.try()
		if failure, ok := errors.AsType[*plugin.TaskError](err); !ok || failure.Code != "record_failed" || !errors.Is(err, schemaformat.ErrRefused) {
			t.Errorf("got %v, want the refusal with the code of a record's", err)
		}
	})
}

func TestARowThatLooksLikeTheTextOfAnEventIsCompared(t *testing.T) {
	inWorld(t, "converter=StringConverter", func(t *testing.T, w *world) {
		for _, text := range []string{"x},after=Struct{id=1,name=", "x},source=Struct{version=1},op=d,"} {
			w.db.Write(1, &tableRow{Name: "old"})
			w.db.Write(1, &tableRow{Name: text + "a"})
			for _, name := range []string{text + "b", "b"} {
				w.db.Gap(func(rows map[int64]tableRow) { rows[1] = tableRow{Name: name} })
				w.settle()
				w.wantCopy()
			}
		}
	})
}

func TestADeleteHasTheExactValuesOfItsKey(t *testing.T) {
	inWorld(t, "", func(t *testing.T, w *world) {
		w.db.Write(1, &tableRow{Exact: "1.5"})
		w.db.Gap(func(rows map[int64]tableRow) { clear(rows) })
		sent := w.settle()
		if len(sent) != 3 {
			t.Fatalf("got %d records, want the row, a delete and a tombstone", len(sent))
		}
		for _, m := range sent {
			if len(m.Headers) != 1 || exact.Unseal(m.Headers[0].Value, m.Value) != "id=1.5" {
				t.Errorf("got the headers %q", m.Headers)
			}
		}
	})
}

func TestARejectedRowWithdrawsTheMark(t *testing.T) {
	inWorld(t, "", func(t *testing.T, w *world) {
		w.fill(10)
		w.trimmed = true
		w.db.Gap(func(map[int64]tableRow) {})
		if err := w.read(); err != nil {
			t.Fatal(err)
		}
		w.task.tables.Rejected()
		if w.settle(); len(w.marks) != 2 || w.marks[1] != "" || len(w.found.All()) != 1 {
			t.Errorf("got the marks %q and the conditions %v, want a withdrawal and one condition", w.marks, w.found.All())
		}
		w.db.Gap(func(map[int64]tableRow) {})
		if w.settle(); len(w.found.All()) != 0 {
			t.Errorf("a complete repair has left %v", w.found.All())
		}
	})
}

func TestACascadeReadsOnlyWhatIsNewInTheTopic(t *testing.T) {
	inWorld(t, "", func(t *testing.T, w *world) {
		w.fill(500)
		w.db.Cascade(1)
		if sent := w.settle(); len(sent) != 200 || w.scanned != 500 {
			t.Fatalf("the first cascade has read %d records and sent %d, want 500 and 200", w.scanned, len(sent))
		}
		w.db.Cascade(2)
		w.db.Cascade(3)
		if sent := w.settle(); len(sent) != 400 || w.scanned != 700 {
			t.Fatalf("all have read %d records, and the last two have sent %d; want 700 and 400", w.scanned, len(sent))
		}
		w.wantTopic()
	})
}

// foldingRepairs gives each repair the scope of the rows whose name is "a" in any case.
type foldingRepairs struct{ sourcestate.Repairs }

func (f foldingRepairs) Begin(t sourcestate.Table) sourcestate.Repair {
	t.Scope = &sourcestate.Scope{
		Fields: []plugin.Field{{Name: "name", Schema: &plugin.Schema{Kind: plugin.String}}}, Values: []plugin.Struct{{"a"}},
		Fold: func(text string) (string, bool) { return strings.ToLower(text), text != "ä" },
	}
	return f.Repairs.Begin(t)
}

func TestAScopeOfTextIsFoldedOrWidened(t *testing.T) {
	for _, c := range []struct {
		other   string
		trimmed bool
	}{{"b", false}, {"ä", false}, {"b", true}} {
		inWorld(t, "", func(t *testing.T, w *world) {
			w.db.Write(1, &tableRow{Name: "a", Parent: 1})
			w.db.Write(2, &tableRow{Name: "A", Parent: 1})
			w.db.Write(3, &tableRow{Name: c.other, Parent: map[string]int32{"ä": 1}[c.other]})
			w.db.Write(4, &tableRow{Name: "c"})
			w.settle()
			w.source.UseRepairs(foldingRepairs{w.task.tables})
			w.trimmed = c.trimmed
			w.db.Cascade(1)
			w.settle()
			w.wantCopy()
			if len(w.marks) > 0 && strings.Contains(w.marks[1], "scope") {
				t.Errorf("the mark has a scope: %s", w.marks[1])
			}
		})
	}
}

func TestARepairFailsIfTheTopicCannotBeRead(t *testing.T) {
	inWorld(t, "", func(t *testing.T, w *world) {
		w.fill(3)
		w.scanError = kerr.CorruptMessage
		w.db.Gap(func(rows map[int64]tableRow) { clear(rows) })
		if err := w.try(); err == nil || !strings.Contains(err.Error(), "repair of orders: CORRUPT_MESSAGE") || len(w.copy) != 3 {
			t.Errorf("got %v and %d rows, want the error and all rows", err, len(w.copy))
		}
	})
}
