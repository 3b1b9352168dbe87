package sink

import (
	"slices"

	"github.com/weirstream/weir/connect/connectors/internal/database"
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
}

type runField struct {
	at    int // index in the value
	isKey bool
}

// startRun returns the run that begins with a record whose row has just been added to the batch, or the zero run.
func (s *sink) startRun(b *batch, from *plugin.Record, name database.Table, r *record) run {
	schema := from.Value.Schema
	if _, isStruct := from.Value.Data.(plugin.Struct); !isStruct || len(b.changes) == 0 || !s.isPlain(b, schema, r) {
		return run{}
	}
	last := b.changes[len(b.changes)-1]
	if t := s.catalog.Tables[name]; t == nil || cachedStatement(t, r) != last.Statement {
		return run{}
	}
	fields := make([]runField, len(r.names))
	for i, field := range r.names {
		at := schema.Index(field)
		isNamesake := func(f plugin.Field) bool { return f.Name == field }
		if at < 0 || r.schemas[i] == nil || s.isLogical(r.schemas[i]) || slices.ContainsFunc(schema.Fields[at+1:], isNamesake) {
			return run{}
		}
		fields[i] = runField{at, slices.Contains(r.key, field)}
	}
	return run{first: from, table: name, change: last, fields: fields}
}

// isPlain reports whether a row depends only on the value of its record, and adds nothing to a batch but its parameters.
func (s *sink) isPlain(b *batch, schema *plugin.Schema, r *record) bool {
	keyIsInValue := s.keys.mode == sinkkeys.NoKey || s.keys.mode == sinkkeys.RecordValue
	tracksFields := r.kind != dbtable.Insert && (s.missingFields == sinkkeys.ClearMissing || !hasFixedFields(schema))
	return keyIsInValue && !tracksFields && s.events == nil && len(s.timestamps) == 0 &&
		!r.captured && !r.partial && len(r.omitted) == 0 && !b.waits && len(b.overtaken) == 0
}

// isAlike reports whether two records have the same topic and the same schema.
func isAlike(a, b *plugin.Record) bool {
	return a.Value.Schema == b.Value.Schema && a.Topic == b.Topic && a.Origin.SourceTopic == b.Origin.SourceTopic
}

// continueRun makes s.current the row of a record, and reports whether that belongs to the run. If not, s.current is undefined.
func (s *sink) continueRun(in *run, from *plugin.Record) bool {
	values, isStruct := from.Value.Data.(plugin.Struct)
	if in.first == nil || !isStruct || !isAlike(in.first, from) {
		return false
	}
	if exact, _ := from.Exact(); exact != nil {
		return false
	}
	r := &s.current
	for i, f := range in.fields {
		v := values[f.at]
		if v == nil && f.isKey {
			return false
		}
		if v == nil && s.defaults {
			v = r.schemas[i].Default
		}
		if v != nil && s.placeholder.Matches(r.schemas[i], v) {
			return false
		}
		r.values[i] = v
	}
	return true
}
