package sink

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/changeevent"
	"github.com/weirstream/weir/connect/connectors/sql/internal/dbtable"
	"github.com/weirstream/weir/connect/connectors/sql/internal/sinkkeys"
	"github.com/weirstream/weir/connect/plugin"
)

// keyConfig specifies where a row's primary key comes from.
type keyConfig struct {
	mode   string
	fields []string
}

// record is a Connect record converted to a table row.
type record struct {
	kind          string // insert, upsert, update, remove, truncate or ensure
	names         []string
	schemas       []*plugin.Schema // nil where there is none
	values        []any
	key           []string          // columns of the primary key
	mismatchedKey string            // a key column whose data differs between the record's key and value
	exact         map[string]string // see [plugin.Record.Exact]
	hasFormerKey  bool              // it deletes by the key from before a migration
	outdated      bool              // it is from before a migration, and lacks the fields that this has changed
	migrates      bool              // it is the first with a new definition of its source table
	read          bool              // it comes from a snapshot
	captured      bool              // it comes from change capture
	partial       bool              // unchanged long values are left out
	omitted       []string          // those of their columns that have no condition yet
	lacked        []string          // fields that earlier records have had
	clears        bool              // the columns of those are cleared
	topic         string            // as it was read
	first         *firstTypes       // nil unless the types are tracked

	placed     placement
	setsKey    bool  // the upsert may find its row under another spelling of the key
	shape      int64 // see [rowPosition]
	fromBinlog bool
	movedKey   plugin.Value // the old or new key of a row whose key has changed
	sent       []string     // if movedKey is set, the fields that the sink writes of such rows
}

func (r *record) set(name string, s *plugin.Schema, data any) {
	if i := slices.Index(r.names, name); i >= 0 {
		r.schemas[i], r.values[i] = s, data
		return
	}
	r.names, r.schemas, r.values = append(r.names, name), append(r.schemas, s), append(r.values, data)
}

func (r *record) without(i int) {
	r.names, r.schemas, r.values = slices.Delete(r.names, i, i+1), slices.Delete(r.schemas, i, i+1), slices.Delete(r.values, i, i+1)
}

// read converts a record to a row and returns its table. The row is nil on error, and for a record that changes nothing.
func (s *sink) read(ctx context.Context, b *batch, from *plugin.Record) (t database.Table, r *record, err error) {
	e, err := s.event(from)
	if err != nil {
		return t, nil, recordError{err}
	}
	if reason := s.skipReason(&e); reason != "" {
		return t, nil, s.reportSkipped(ctx, from, &e, reason, len(b.changes) > 0)
	}
	if r, err = s.row(from, &e); err != nil {
		return t, nil, s.explainRowError(ctx, from, &e, err)
	}
	if t, err = s.namer.tableOf(ctx, from, &e); err != nil {
		return t, nil, err
	}
	if outdated, err := s.isOutdated(ctx, b, t, from, &e, r); outdated || err != nil {
		return t, nil, err
	}
	if skips, err := s.follower.follow(ctx, b, t, from, &e, r); skips || err != nil {
		return t, nil, err
	}
	if e.Op == changeevent.Delete && s.evolve && e.Row.Schema != nil && !slices.Contains(b.absent, t) {
		err = s.evolveForDelete(ctx, t, from, e)
	} else {
		err = s.tracker.findLacked(ctx, t, from, e.Row, r)
	}
	if err != nil {
		return t, nil, err
	}
	return t, r, nil
}

// isOutdated reports whether a newer change from another partition has made a record obsolete.
func (s *sink) isOutdated(
	ctx context.Context, b *batch, t database.Table, from *plugin.Record, e *changeevent.Event, r *record,
) (bool, error) {
	if r.captured {
		r.fromBinlog, r.movedKey = e.IsFromBinlog(), e.MovedKey(from)
	}
	if !r.movedKey.IsNull() {
		s.eachField(e.Row, func(name string, _ plugin.Value) { r.sent = append(r.sent, name) })
		r.sent = append(slices.DeleteFunc(r.sent, func(name string) bool { return !s.fields.Passes(from.Topic, name) }), r.key...)
	}
	truncated, err := s.ledger.place(ctx, b, t, from, e, r)
	return truncated || b.overtaken[b.index], err
}

// event interprets a record. Only Debezium's class unwraps envelopes.
func (m *mapping) event(r *plugin.Record) (changeevent.Event, error) {
	switch {
	case m.events != nil:
		return m.events.Read(r)
	case !r.Value.IsNull():
		return changeevent.Event{Row: r.Value}, nil
	case !m.anyDeletes && (!m.deletes || !isCaptured(r, &changeevent.Event{Op: changeevent.Tombstone})):
		return changeevent.Event{}, errors.New("the record has no value; " +
			"with delete.enabled=true and pk.mode=record_key it deletes the row with its key")
	}
	return changeevent.Event{Op: changeevent.Tombstone}, nil
}

// The reasons for skipping an event that leave rows in a table.
const (
	skipsTruncate = "a truncate event needs truncate.enabled=true"
	skipsDelete   = "a deletion needs delete.enabled=true"
)

// skipReason returns why an event is skipped, or "" if it is not.
func (m *mapping) skipReason(e *changeevent.Event) string {
	switch {
	case e.Op == changeevent.Write:
		return ""
	case e.Op == changeevent.Metadata:
		return "heartbeats, schema changes, transaction boundaries and messages change no table"
	case e.Op == changeevent.Truncate && !m.truncates:
		return skipsTruncate
	case e.Op != changeevent.Truncate && !m.deletes:
		return skipsDelete
	case e.Op == changeevent.Tombstone && (m.keys.mode != sinkkeys.RecordKey || len(m.names.SourceFields) > 0):
		return "with this pk.mode or table.name.format a tombstone does not identify its row; the delete event before it does"
	}
	return ""
}

// row converts an event that is not skipped to a row, which is valid until the next call.
func (s *sink) row(from *plugin.Record, e *changeevent.Event) (*record, error) {
	if e.Op == changeevent.Truncate {
		return &record{kind: dbtable.Truncate, captured: true}, nil
	}
	r := &s.current
	*r = record{kind: s.mode, names: r.names[:0], schemas: r.schemas[:0], values: r.values[:0], topic: from.Origin.SourceTopic}
	r.captured, r.read = isCaptured(from, e), e.IsRead
	r.exact, _ = from.Exact()
	if err := s.addKey(r, from, e.Row); err != nil {
		return nil, err
	}
	if e.Op != changeevent.Write {
		r.kind = dbtable.Remove
		return r, nil
	}
	if s.keys.mode == sinkkeys.RecordValue && s.events == nil { // a new table has its columns in the order of the value
		r.names, r.schemas, r.values = r.names[:0], r.schemas[:0], r.values[:0]
	}
	s.eachField(e.Row, func(name string, v plugin.Value) {
		keyed := slices.Contains(r.key, name)
		if keyed && s.replacesKey(r, from.Topic, e, name, v) || !keyed && s.fields.Passes(from.Topic, name) {
			s.addField(r, name, v)
		}
	})
	if len(r.names) == 0 && s.fields.HasPatterns() {
		return nil, errors.New("field.include.list and field.exclude.list leave no field of the record")
	}
	return r, nil
}

// isCaptured reports whether a record comes from change capture. A tombstone shows that only by the name of its key's schema.
func isCaptured(from *plugin.Record, e *changeevent.Event) bool {
	return e.IsCaptured() || e.Op == changeevent.Tombstone && from.Key.Schema != nil && strings.HasSuffix(from.Key.Schema.Name, ".Key")
}

// replacesKey reports whether a value field overwrites the key column of the same name. A field that equals the record's
// key does, because it may have a better type, such as a number where the key is a string. A field with different data
// does not, since a tombstone would then miss the row. Only the [plainTopics] write it.
func (s *sink) replacesKey(r *record, topic string, e *changeevent.Event, name string, v plugin.Value) bool {
	switch {
	case s.keys.mode != sinkkeys.RecordKey:
		return s.keys.mode == sinkkeys.RecordValue
	case !changeevent.Differ(r.values[slices.Index(r.names, name)], v.Data):
		return v.Data != nil
	case e.Envelope || !s.namer.isPlainTopic(topic):
		return false
	}
	r.mismatchedKey = name
	return true
}

// addField puts a field into a row.
func (m *mapping) addField(r *record, name string, v plugin.Value) {
	switch {
	case m.defaults && v.Data == nil && v.Schema != nil:
		v.Data = v.Schema.Default
	case m.events != nil:
		v.Schema = changeevent.WithShapeType(v)
	}
	if _, isTime := v.Data.(time.Time); !isTime && slices.Contains(m.timestamps, name) {
		v.Schema = m.epochTime
	}
	r.set(name, v.Schema, v.Data)
}

// eachField calls f for each field of a value. The order is the same for all records with the same fields, so that
// they can share a statement.
func (m *mapping) eachField(v plugin.Value, f func(string, plugin.Value)) {
	switch data := v.Data.(type) {
	case plugin.Struct:
		for i, field := range v.Schema.Fields {
			f(field.Name, plugin.Value{Schema: field.Schema, Data: data[i]})
		}
	case map[string]any:
		for _, name := range slices.Sorted(maps.Keys(data)) {
			f(name, plugin.Value{Data: data[name]})
		}
	default:
		f(m.valueColumn, v)
	}
}

// addKey puts the columns of the primary key into an empty row.
func (m *mapping) addKey(r *record, from *plugin.Record, value plugin.Value) error {
	switch m.keys.mode {
	case sinkkeys.KafkaKey:
		if r.key = m.keys.fields; len(r.key) != 3 {
			r.key = []string{"__connect_topic", "__connect_partition", "__connect_offset"}
		}
		r.set(r.key[0], &plugin.Schema{Kind: plugin.String}, from.Topic)
		r.set(r.key[1], &plugin.Schema{Kind: plugin.Int32}, from.Partition)
		r.set(r.key[2], &plugin.Schema{Kind: plugin.Int64}, from.Offset)
	case sinkkeys.RecordKey:
		return m.addRecordKey(r, from)
	case sinkkeys.RecordValue:
		return m.addKeyFields(r, "value", value, func(name string) bool { return m.fields.Passes(from.Topic, name) })
	case sinkkeys.RecordHeader:
		return m.addKeyFields(r, "list of headers", headerFields(from.Headers), func(name string) bool {
			// Debezium and the dead-letter queue add headers to some records only.
			return !strings.HasPrefix(name, "__") && !strings.HasPrefix(name, "weir.") && !m.fields.Excludes(from.Topic, name)
		})
	}
	return nil
}

func (m *mapping) addRecordKey(r *record, from *plugin.Record) error {
	switch from.Key.Data.(type) {
	case nil:
		return missingKeyError{errors.New("the record has no key, and pk.mode=record_key needs one")}
	case plugin.Struct, map[string]any:
		return m.addKeyFields(r, "key", from.Key, func(name string) bool { return !m.fields.Excludes(from.Topic, name) })
	}
	if r.key = m.keys.fields; len(r.key) != 1 {
		return fmt.Errorf("the key is a single value, so pk.fields has to name one column, not %d", len(r.key))
	}
	m.addField(r, r.key[0], from.Key)
	return nil
}

// addKeyFields builds the key from a part of the record: from the fields in pk.fields, or else all that wanted accepts.
func (m *mapping) addKeyFields(r *record, part string, v plugin.Value, wanted func(name string) bool) error {
	if v.IsNull() {
		return errors.New("the delete event has no old row; set pk.mode=record_key")
	}
	if r.key = m.keys.fields; len(r.key) == 0 {
		r.key = nil
		m.eachField(v, func(name string, _ plugin.Value) {
			if wanted(name) {
				r.key = append(r.key, name)
			}
		})
	}
	if len(r.key) == 0 {
		return fmt.Errorf("the %s has no field that is left for the primary key; name one in pk.fields", part)
	}
	for _, name := range r.key {
		field, ok := v.Field(name)
		if !ok && name == m.valueColumn && !changeevent.HasFields(v) {
			field = v
		}
		if field.IsNull() {
			err := fmt.Errorf("the %s has no %s, which is a part of the primary key", part, name)
			if !ok && m.keys.mode != sinkkeys.RecordHeader {
				return missingKeyError{err}
			}
			return err
		}
		m.addField(r, name, field)
	}
	return nil
}

// headerFields returns headers as the fields of a value. The header converter gives a number the narrowest type that
// holds it, which would make a column too narrow for later keys.
func headerFields(headers []plugin.Header) plugin.Value {
	schema, data := &plugin.Schema{Kind: plugin.Object}, make(plugin.Struct, 0, len(headers))
	for _, h := range slices.Backward(headers) { // of duplicate names, the last one wins
		if schema.Index(h.Name) >= 0 {
			continue
		}
		v := h.Value
		if n, ok := changeevent.Integer(v.Data); ok && (v.Schema == nil || v.Schema.Name == "") {
			v = plugin.Value{Schema: &plugin.Schema{Kind: plugin.Int64}, Data: n}
		}
		schema.Fields, data = append(schema.Fields, plugin.Field{Name: h.Name, Schema: v.Schema}), append(data, v.Data)
	}
	slices.Reverse(schema.Fields)
	slices.Reverse(data)
	return plugin.Value{Schema: schema, Data: data}
}
