// Package repairtest has a table in memory, and a source that captures and repairs it as those of real databases do.
package repairtest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstream/weir/connect/internal/sourcestate"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/env"
)

// Topic is the topic of the table.
const Topic = "shop.orders"

// Row is a row without its key.
type Row struct {
	Name, Secret string
	Parent       int32
	Exact        string // the exact value of the key
	Broken       bool   // its record fails
	Narrow       bool   // its record lacks the column secret
}

// entry is an entry of the database's log: a change, or a gap.
type entry struct {
	id            int64
	before, after *Row
	key           plugin.Kind

	gap     bool
	parents []int32 // of a gap: only their children have changed
}

// Database has one table, and a log. It is safe for concurrent use.
type Database struct {
	Unrepaired atomic.Bool // its sources say that they do not send rows again

	mu      sync.Mutex
	rows    map[int64]Row
	key     plugin.Kind
	log     []entry
	repairs int
}

// NewDatabase returns an empty table with a key of type Int32.
func NewDatabase() *Database { return &Database{rows: map[int64]Row{}, key: plugin.Int32} }

// Rows returns a copy of the table.
func (d *Database) Rows() map[int64]Row {
	d.mu.Lock()
	defer d.mu.Unlock()
	return maps.Clone(d.rows)
}

// Repairs counts the repairs that have ended.
func (d *Database) Repairs() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.repairs
}

// Write inserts or updates a row, or deletes it if row is nil.
func (d *Database) Write(id int64, row *Row) {
	d.mu.Lock()
	defer d.mu.Unlock()
	e := entry{id: id, after: row, key: d.key}
	if old, exists := d.rows[id]; exists {
		e.before = &old
	} else if row == nil {
		return
	}
	if delete(d.rows, id); row != nil {
		d.rows[id] = *row
	}
	d.log = append(d.log, e)
}

// Gap changes the table without logging how.
func (d *Database) Gap(change func(rows map[int64]Row)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	change(d.rows)
	d.log = append(d.log, entry{gap: true})
}

// Cascade deletes the children of a parent without logging them.
func (d *Database) Cascade(parent int32) {
	d.mu.Lock()
	defer d.mu.Unlock()
	maps.DeleteFunc(d.rows, func(_ int64, r Row) bool { return r.Parent == parent })
	d.log = append(d.log, entry{gap: true, parents: []int32{parent}})
}

// SetKey changes the type of the key to Int32, Int64 or String, which is a gap, or drops it with 0. As text, the ids 2n and 2n+1 differ
// only in their case.
func (d *Database) SetKey(kind plugin.Kind) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.key = kind; kind != 0 {
		d.log = append(d.log, entry{gap: true})
	}
}

// Connector returns a connector of the class "table" that captures the table.
func (d *Database) Connector() plugin.Connector {
	return plugin.Connector{Class: "table", Source: func(_ context.Context, t plugin.Task) (plugin.Source, error) {
		s := d.Open(t.Position(partition()))
		s.Blocks = true
		return s, nil
	}}
}

func partition() map[string]any { return map[string]any{"server": "shop"} }

// Source reads a database. It reads a chunk only when it has streamed the whole log, which keeps the two in step.
type Source struct {
	Blocks       bool     // Read waits for a moment if it has nothing
	Others       []string // topics of other tables
	MayLeaveRows bool
	Abandons     bool // the next repair, in the batch of its first chunk
	RowsRead     int  // in chunks

	db      *Database
	schemas map[plugin.Kind]*schemas
	clock   int64

	next    int   // in the log
	gapFrom int   // the first gap that is not repaired, or -1
	since   int64 // when it was read, in milliseconds
	repairs sourcestate.Repairs
	repair  sourcestate.Repair
	parents []int32 // of the repair; nil for all
	began   int     // next at its beginning
}

// Open returns a source that continues at an offset, which may be nil.
func (d *Database) Open(offset map[string]any) *Source {
	s := &Source{db: d, gapFrom: -1, schemas: map[plugin.Kind]*schemas{}, clock: time.Now().UnixNano()}
	if next, ok := offset["next"].(int64); ok {
		gap, _ := offset["gap"].(int64)
		s.next, s.gapFrom = int(next), int(gap)
		s.since, _ = offset["since"].(int64)
	}
	return s
}

// Idle reports whether the source has nothing to do.
func (s *Source) Idle() bool {
	s.db.mu.Lock()
	defer s.db.mu.Unlock()
	return s.gapFrom < 0 && s.next == len(s.db.log)
}

// UseRepairs implements [sourcestate.TableSource].
func (s *Source) UseRepairs(r sourcestate.Repairs) { s.repairs = r }

// KeepsRows implements [sourcestate.TableSource].
func (s *Source) KeepsRows(string) bool { return true }

// Resends implements [sourcestate.TableSource].
func (s *Source) Resends(string) bool { return !s.db.Unrepaired.Load() }

// Close implements [plugin.Source].
func (s *Source) Close() error { return nil }

// batchRows is the size of a batch and of a chunk.
const batchRows = 7

// Read implements [plugin.Source].
func (s *Source) Read(ctx context.Context) (b plugin.Batch, err error) {
	s.db.mu.Lock()
	next, gapFrom := s.next, s.gapFrom
	for ; s.next < len(s.db.log) && len(b.Records) < batchRows; s.next++ {
		e := s.db.log[s.next]
		if !e.gap {
			b.Records = append(b.Records, s.records(e, false)...)
			continue
		}
		if e.parents == nil { // a cascade waits for the running repair
			s.repair = nil
		}
		if s.gapFrom < 0 {
			s.gapFrom, s.since = s.next, time.Now().UnixMilli()
		}
	}
	if s.gapFrom >= 0 && s.next == len(s.db.log) {
		b.Records, err = s.step(b.Records)
	}
	b.Behind = s.next < len(s.db.log)
	s.db.mu.Unlock()
	if s.next != next || s.gapFrom != gapFrom {
		offset := map[string]any{"next": int64(s.next), "gap": int64(s.gapFrom), "since": s.since}
		b.Positions = []plugin.Position{{Partition: partition(), Offset: offset}}
	} else if s.Blocks && len(b.Records) == 0 && !env.Sleep(ctx, env.RealClock(), 5*time.Millisecond) {
		err = ctx.Err()
	}
	return b, err
}

func (s *Source) begin() {
	key := s.db.key
	t := sourcestate.Table{Name: "orders", Topic: Topic, Others: s.Others, MayLeaveRows: s.MayLeaveRows, Key: s.schemasOf(key).key, Since: time.UnixMilli(s.since)}
	t.Delete = func(k plugin.Value) []*plugin.Record {
		return s.records(entry{id: ID(k), before: &Row{}, key: key}, false)
	}
	s.parents, s.began = nil, s.next
	for _, e := range s.db.log[s.gapFrom:s.next] {
		if s.parents = append(s.parents, e.parents...); e.gap && e.parents == nil {
			s.parents = nil
			break
		}
	}
	if s.parents != nil {
		t.Scope = &sourcestate.Scope{Fields: []plugin.Field{field("parent", plugin.Int32)}}
		for _, parent := range s.parents {
			t.Scope.Values = append(t.Scope.Values, plugin.Struct{parent})
		}
	}
	s.repair = s.repairs.Begin(t)
}

func (s *Source) step(out []*plugin.Record) ([]*plugin.Record, error) {
	if s.repair == nil {
		s.begin()
	}
	step, err := s.repair.Next()
	out = append(out, step.Records...)
	switch step.Action {
	case sourcestate.Wait:
	case sourcestate.Done:
		s.end(step.Repeat)
	case sourcestate.ReadChunk:
		if out = append(out, s.readChunk(step)...); s.Abandons {
			s.repair.Close()
			s.repair, s.Abandons = nil, false
		}
	}
	return out, err
}

// end closes the gaps from before the repair began, unless it is to be repeated.
func (s *Source) end(repeat bool) {
	if s.repair = nil; repeat {
		return
	}
	s.db.repairs++
	if s.gapFrom = slices.IndexFunc(s.db.log[s.began:], func(e entry) bool { return e.gap }); s.gapFrom >= 0 {
		s.gapFrom += s.began
	}
}

// readChunk reads a chunk. Its cursor is the first id that it has not read.
func (s *Source) readChunk(step sourcestate.Step) (chunk []*plugin.Record) {
	from, _ := step.After.(int64)
	var end sourcestate.Cursor
	for _, id := range slices.Sorted(maps.Keys(s.db.rows)) {
		row := s.db.rows[id]
		wanted := s.parents == nil || step.Whole || slices.Contains(s.parents, row.Parent) ||
			slices.ContainsFunc(step.Keys, func(key plugin.Value) bool { return ID(key) == id })
		if id < from || !wanted {
			continue
		}
		if chunk = append(chunk, s.records(entry{id: id, after: &row, key: s.db.key}, true)...); len(chunk) == batchRows {
			end = id + 1
			break
		}
	}
	s.RowsRead += len(chunk)
	s.repair.Rows(chunk, end)
	return chunk
}

type schemas struct{ key, envelope *plugin.Schema }

func field(name string, kind plugin.Kind) plugin.Field {
	return plugin.Field{Name: name, Schema: &plugin.Schema{Kind: kind}}
}

func (s *Source) schemasOf(kind plugin.Kind) *schemas {
	if s.schemas[kind] == nil {
		object := func(name string, fields ...plugin.Field) *plugin.Schema {
			return &plugin.Schema{Kind: plugin.Object, Name: Topic + "." + name, Fields: fields}
		}
		id := field("id", max(kind, plugin.Int32))
		row := object("Value", id, field("name", plugin.String), field("secret", plugin.String), field("parent", plugin.Int32)).OrNull()
		source := object("Source", field("version", plugin.String), field("lsn", plugin.Int64))
		s.schemas[kind] = &schemas{key: object("Key", id), envelope: object("Envelope",
			plugin.Field{Name: "before", Schema: row}, plugin.Field{Name: "after", Schema: row}, plugin.Field{Name: "source", Schema: source},
			field("op", plugin.String), field("ts_ms", plugin.Int64))}
	}
	return s.schemas[kind]
}

// records returns the change event of an entry, and the tombstone of a delete.
func (s *Source) records(e entry, isRead bool) []*plugin.Record {
	var id any = int32(e.id)
	if e.key == plugin.Int64 {
		id = e.id
	}
	if e.key == plugin.String {
		id = fmt.Sprintf("%c%d", "kK"[e.id%2], e.id/2)
	}
	image := func(r *Row) any {
		if r == nil {
			return nil
		}
		return plugin.Struct{id, r.Name, r.Secret, r.Parent}
	}
	op := "u"
	switch {
	case isRead:
		op = "r"
	case e.before == nil:
		op = "c"
	case e.after == nil:
		op = "d"
	}
	s.clock++
	of := s.schemasOf(e.key)
	r := &plugin.Record{
		Topic: Topic, Partition: plugin.AnyPartition,
		Value: plugin.Value{Schema: of.envelope, Data: plugin.Struct{image(e.before), image(e.after), plugin.Struct{"1", s.clock}, op, s.clock}},
	}
	if e.key != 0 {
		r.Key = plugin.Value{Schema: of.key, Data: plugin.Struct{id}}
	}
	switch {
	case e.after == nil:
		return []*plugin.Record{r, {Topic: Topic, Partition: plugin.AnyPartition, Key: r.Key}}
	case e.after.Broken:
		r.Key, r.Failed = plugin.Value{}, errors.New("the row cannot be converted")
	case e.after.Narrow:
		envelope, row := *of.envelope, *of.envelope.Fields[1].Schema
		row.Fields, envelope.Fields = slices.Delete(slices.Clone(row.Fields), 2, 3), slices.Clone(envelope.Fields)
		envelope.Fields[0].Schema, envelope.Fields[1].Schema = &row, &row
		r.Value = plugin.Value{Schema: &envelope, Data: plugin.Struct{nil, plugin.Struct{id, e.after.Name, e.after.Parent}, plugin.Struct{"1", s.clock}, op, s.clock}}
	case e.after.Exact != "":
		r.SetExact(map[string]string{"id": e.after.Exact}, nil)
	}
	return []*plugin.Record{r}
}

// ID returns the number in a key of the source.
func ID(key plugin.Value) int64 {
	id, _ := key.Field("id")
	if text, _ := id.Data.(string); text != "" {
		n, _ := strconv.ParseInt(text[1:], 10, 64)
		return 2*n + int64(strings.Count(text, "K"))
	}
	narrow, _ := id.Data.(int32)
	wide, _ := id.Data.(int64)
	return int64(narrow) + wide
}

// RowOf returns the row in a record of the source, or nil if it is a delete.
func RowOf(r *plugin.Record) *Row {
	after, _ := r.Value.Field("after")
	fields, ok := after.Data.(plugin.Struct)
	if !ok {
		return nil
	}
	var row Row
	row.Name, _ = fields[1].(string)
	row.Secret, _ = fields[2].(string)
	row.Parent, _ = fields[len(fields)-1].(int32)
	exact, _ := r.Exact()
	row.Exact = exact["id"]
	return &row
}
