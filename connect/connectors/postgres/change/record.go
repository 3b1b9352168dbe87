package change

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/plugin"
)

// errOmitted is returned for an unchanged TOAST value whose type has no placeholder.
var errOmitted = errors.New("the value did not change, so the server omitted it, and no placeholder fits its type; " +
	"ALTER TABLE ... REPLICA IDENTITY FULL makes the server send it, and unavailable.value.read=true reads it from the table")

// The operations.
const (
	Read     = 'r' // a row of a snapshot
	Create   = 'c'
	Update   = 'u'
	Delete   = 'd'
	Truncate = 't'
)

// Moment is the source metadata of a change: its time and its position in the WAL.
type Moment struct {
	Time      time.Time // commit time, or when a snapshot read the row
	Now       time.Time // when the record is created
	Snapshot  string    // "false" for a streamed change, or Debezium's marker for a snapshot row
	Xid       int64     // 0 for none
	LSN, Last uint64    // LSN of the change, and end of the previous transaction; 0 for none
	Origin    string    // replication origin
	OriginLSN uint64

	Count func() any // counts a record and returns its transaction metadata; may be nil
}

// opName returns an operation as a value, without allocating for the frequent ones.
func opName(op byte) any {
	switch op {
	case Read:
		return string(Read)
	case Create:
		return string(Create)
	case Update:
		return string(Update)
	}
	return string(rune(op))
}

// orNull turns 0 into null.
func orNull[N int64 | uint64](n N) any {
	if n == 0 {
		return nil
	}
	return int64(n)
}

// sourceKey holds all that the source field of a record depends on.
type sourceKey struct {
	schema, table, snapshot, origin string
	time                            time.Time
	xid                             int64
	lsn, last, originLSN            uint64
}

// sourceOf returns the source field of a record. The rows of a snapshot all have the same, so the last one is kept. Each
// record gets a copy, which transforms may change.
func (m *Maker) sourceOf(schema, table string, at *Moment) plugin.Struct {
	if at.Snapshot != "true" {
		return m.newSource(schema, table, at)
	}
	key := sourceKey{schema, table, at.Snapshot, at.Origin, at.Time, at.Xid, at.LSN, at.Last, at.OriginLSN}
	if key != m.lastKey {
		m.lastKey, m.lastSource = key, m.newSource(schema, table, at)
	}
	return slices.Clone(m.lastSource)
}

func (m *Maker) newSource(schema, table string, at *Moment) plugin.Struct {
	sequence := make([]byte, 0, 48)
	if sequence = append(sequence, '['); at.Last == 0 {
		sequence = append(sequence, "null"...)
	} else {
		sequence = append(strconv.AppendUint(append(sequence, '"'), at.Last, 10), '"')
	}
	sequence = append(strconv.AppendUint(append(sequence, `,"`...), at.LSN, 10), `"]`...)
	var origin any
	if at.Origin != "" {
		origin = at.Origin
	}
	return plugin.Struct{
		m.Version, "postgresql", m.Server, at.Time.UnixMilli(), at.Snapshot, m.Database, string(sequence), at.Time.UnixMicro(), at.Time.UnixNano(),
		schema, table, orNull(at.Xid), orNull(at.LSN), nil, origin, orNull(at.OriginLSN),
	}
}

// Append appends the records for one change to out. old is nil if the server did not send the old row.
func (s *Shape) Append(out []*plugin.Record, at *Moment, op byte, old, cells []Cell) []*plugin.Record {
	more, err := s.records(out, at, op, old, cells)
	if err == nil {
		return more
	}
	return append(out, s.failed(cells, err))
}

func (s *Shape) records(out []*plugin.Record, at *Moment, op byte, old, cells []Cell) ([]*plugin.Record, error) {
	var before, after, oldKey, newKey any // stay nil where there is none
	for _, side := range []struct {
		cells, old []Cell
		row, key   *any
	}{{old, nil, &before, &oldKey}, {cells, old, &after, &newKey}} {
		if side.cells == nil {
			continue
		}
		values, err := row(s.fields, side.cells, side.old)
		if err != nil {
			return nil, err
		}
		*side.row = values
		if s.key == nil {
			continue
		}
		if values, err = row(s.keys, side.cells, side.old); err != nil {
			return nil, err
		}
		*side.key = values
	}
	switch {
	case op == Delete:
		return s.appendEvent(out, at, op, oldKey, before, nil), nil
	case op == Update && s.key != nil && old != nil && s.keyChanged(old, cells):
		header := func(name string, key any) plugin.Header {
			return plugin.Header{Name: name, Value: plugin.Value{Schema: s.key, Data: key}}
		}
		out = s.appendEvent(out, at, Delete, oldKey, before, nil, header("__debezium.newkey", newKey))
		return s.appendEvent(out, at, Create, newKey, nil, after, header("__debezium.oldkey", oldKey)), nil
	}
	return s.appendEvent(out, at, op, newKey, before, after), nil
}

// keyChanged reports whether an update changed the row's key.
func (s *Shape) keyChanged(old, cells []Cell) bool {
	for i := range s.keys {
		at := s.keys[i].at
		sent := s.Table.Full || old[at].Kind != Null // otherwise the server sends only the replica identity
		if sent && cells[at].Kind != Same && old[at] != cells[at] {
			return true
		}
	}
	return false
}

func (s *Shape) appendEvent(out []*plugin.Record, at *Moment, op byte, key, before, after any, headers ...plugin.Header) []*plugin.Record {
	m := s.maker
	if strings.IndexByte(m.Skip, op) >= 0 {
		return out
	}
	var transaction any
	if at.Count != nil {
		transaction = at.Count()
	}
	r := &plugin.Record{Topic: s.Topic, Partition: plugin.AnyPartition, Headers: append(headers, m.Headers...)}
	if key != nil {
		r.Key = plugin.Value{Schema: s.key, Data: key}
	}
	r.Value = plugin.Value{Schema: s.envelope, Data: plugin.Struct{
		before, after, m.sourceOf(s.Table.Schema, s.Table.Name, at), transaction, opName(op), at.Now.UnixMilli(), at.Now.UnixMicro(), at.Now.UnixNano(),
	}}
	if out = append(out, r); op == Delete && m.Tombstones {
		out = append(out, &plugin.Record{Topic: s.Topic, Partition: plugin.AnyPartition, Key: r.Key, Headers: r.Headers})
	}
	return out
}
