package sink

import (
	"slices"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/changeevent"
	"github.com/weirstream/weir/connect/connectors/sql/internal/dbtable"
	"github.com/weirstream/weir/connect/connectors/sql/internal/sinkkeys"
	"github.com/weirstream/weir/connect/plugin"
)

// run describes consecutive records that differ only in their values. Most of the work for a record depends on its topic and its schema:
// finding the table, choosing the fields, checking the columns and finding the statement. In a run, only the first record needs that.
// The zero value has no records.
type run struct {
	first  *plugin.Record
	table  database.Table
	change *dbtable.Change
	fields []runField // by field of the row
	source []byte     // the source table of captured rows
}

type runField struct {
	at      int // index in the value
	keyAt   int // likewise in the record's key, or -1
	isKey   bool
	logical bool // its data is converted for the column
}

// startRun returns the run that begins with a record whose row has just been added to the batch, or the zero run.
func (s *sink) startRun(b *batch, from *plugin.Record, name database.Table, r *record) run {
	e, _ := s.event(from) // it has been read before
	if _, isStruct := e.Row.Data.(plugin.Struct); !isStruct || e.Op != changeevent.Write || len(b.changes) == 0 || !s.isPlain(b, e.Row.Schema, r) {
		return run{}
	}
	last := b.changes[len(b.changes)-1]
	if t := s.catalog.Tables[name]; t == nil || cachedStatement(t, r) != last.Statement {
		return run{}
	}
	fields := make([]runField, len(r.names))
	for i := range fields {
		var ok bool
		if fields[i], ok = s.findField(from, e.Row.Schema, r, i); !ok {
			return run{}
		}
	}
	return run{first: from, table: name, change: last, fields: fields, source: e.AppendSource(nil, from)}
}

// findField reports whether a field of a row is one of its value, and needs no more than a conversion.
func (s *sink) findField(from *plugin.Record, schema *plugin.Schema, r *record, i int) (f runField, ok bool) {
	name := r.names[i]
	f = runField{at: schema.Index(name), keyAt: -1, isKey: slices.Contains(r.key, name), logical: s.isLogical(r.schemas[i])}
	if f.at < 0 || r.schemas[i] == nil || r.schemas[i] != schema.Fields[f.at].Schema || changeevent.IsGeometry(r.schemas[i]) {
		return f, false
	}
	if f.isKey && s.keys.mode == sinkkeys.RecordKey {
		if _, isStruct := from.Key.Data.(plugin.Struct); !isStruct {
			return f, false
		}
		f.keyAt = from.Key.Schema.Index(name)
	}
	return f, !slices.ContainsFunc(schema.Fields[f.at+1:], func(other plugin.Field) bool { return other.Name == name })
}

// isPlain reports whether a row depends only on the values of its record, and adds nothing to a batch but its parameters.
func (s *sink) isPlain(b *batch, schema *plugin.Schema, r *record) bool {
	keyIsInValue := s.keys.mode != sinkkeys.KafkaKey && s.keys.mode != sinkkeys.RecordHeader
	tracksFields := r.kind != dbtable.Insert && !r.captured && (s.missingFields == sinkkeys.ClearMissing || !hasFixedFields(schema))
	isWhole := !r.partial && !r.outdated && len(r.omitted) == 0 && r.exact == nil
	return keyIsInValue && !tracksFields && isWhole && len(s.timestamps) == 0 && !r.placed.store && !b.waits && len(b.overtaken) == 0
}

// isAlike reports whether two records have the same topic and the same schemas.
func isAlike(a, b *plugin.Record) bool {
	return a.Value.Schema == b.Value.Schema && a.Key.Schema == b.Key.Schema && a.Topic == b.Topic && a.Origin.SourceTopic == b.Origin.SourceTopic
}

// rowInRun returns the values of a record, if that writes a row in the same way as the first of a run.
func (s *sink) rowInRun(in *run, from *plugin.Record) plugin.Struct {
	if in.first == nil || !isAlike(in.first, from) {
		return nil
	}
	r := &s.current
	e, err := s.event(from)
	if exact, _ := from.Exact(); err != nil || exact != nil || e.Op != changeevent.Write || e.IsRead != r.read || e.IsCaptured() != r.captured {
		return nil
	}
	if s.route = e.AppendSource(s.route[:0], from); string(s.route) != string(in.source) || !e.MovedKey(from).IsNull() {
		return nil
	}
	if o := r.placed.order; o != nil {
		o.latest.Sent = from.Time.UnixMilli()
		o.latest.Created, o.latest.Log = e.Created()
	}
	values, _ := e.Row.Data.(plugin.Struct)
	return values
}

// continueRun makes s.current the row of a record, and reports whether that belongs to the run. If not, s.current is undefined.
func (s *sink) continueRun(in *run, from *plugin.Record) bool {
	values := s.rowInRun(in, from)
	key, _ := from.Key.Data.(plugin.Struct)
	for i := 0; i < len(in.fields) && values != nil; i++ {
		f := &in.fields[i]
		v := values[f.at]
		if f.isKey && v == nil || f.keyAt >= 0 && (key == nil || key[f.keyAt] == nil || changeevent.Differ(key[f.keyAt], v)) || !s.setValue(in, i, v) {
			return false
		}
	}
	return values != nil
}

// setValue sets a field of s.current, and reports whether it is an ordinary value.
func (s *sink) setValue(in *run, i int, v any) bool {
	r := &s.current
	if v == nil && s.defaults {
		v = r.schemas[i].Default
	}
	if r.values[i] = v; v == nil {
		return true
	}
	var err error
	if in.fields[i].logical {
		r.values[i], err = s.binder.convert(in.change.Table, r.names[i], r.schemas[i], v)
	}
	return err == nil && !s.placeholder.Matches(r.schemas[i], v)
}
