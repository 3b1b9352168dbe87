package change

import (
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/plugin"
)

// errLeftOut names the ways out for a value that no placeholder fits.
var errLeftOut = errors.New("the value did not change, so the server left it out, and no placeholder fits its type; " +
	"ALTER TABLE ... REPLICA IDENTITY FULL makes the server send it, and unavailable.value.read=true reads it from the table")

// The operations.
const (
	Read     = 'r' // a row of a snapshot
	Create   = 'c'
	Update   = 'u'
	Delete   = 'd'
	Truncate = 't'
)

// Moment is when a change was made, and where it stands in the server's log.
type Moment struct {
	Time      time.Time // of the commit, or of the reading of a row
	Now       time.Time // at which the record is made
	Snapshot  string    // "false" for a change, or Debezium's word for a row that was read
	Xid       int64     // 0 for none
	LSN, Last uint64    // of the change, and the end of the transaction before; 0 for none
	Origin    string    // server that the change was made on first
	OriginLSN uint64

	Count func() any // counts a record, and returns what it says of its transaction; nil for nothing
}

// orNull turns 0 into null.
func orNull[N int64 | uint64](n N) any {
	if n == 0 {
		return nil
	}
	return int64(n)
}

func (m *Maker) sourceOf(schema, table string, at *Moment) plugin.Struct {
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

// Append makes the records of one change and appends them. old is nil where the server does not
// tell the old row.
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
		return s.put(out, at, op, oldKey, before, nil), nil
	case op == Update && s.key != nil && old != nil && s.moved(old, cells):
		header := func(name string, key any) plugin.Header {
			return plugin.Header{Name: name, Value: plugin.Value{Schema: s.key, Data: key}}
		}
		out = s.put(out, at, Delete, oldKey, before, nil, header("__debezium.newkey", newKey))
		return s.put(out, at, Create, newKey, nil, after, header("__debezium.oldkey", oldKey)), nil
	}
	return s.put(out, at, op, newKey, before, after), nil
}

// moved says that a row has another key than before.
func (s *Shape) moved(old, cells []Cell) bool {
	for i := range s.keys {
		at := s.keys[i].at
		told := s.Table.Full || old[at].Kind != Null // else the server tells the replica identity alone
		if told && cells[at].Kind != Same && old[at] != cells[at] {
			return true
		}
	}
	return false
}

func (s *Shape) put(out []*plugin.Record, at *Moment, op byte, key, before, after any, headers ...plugin.Header) []*plugin.Record {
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
		before, after, m.sourceOf(s.Table.Schema, s.Table.Name, at), transaction, string(rune(op)), at.Now.UnixMilli(), at.Now.UnixMicro(), at.Now.UnixNano(),
	}}
	if out = append(out, r); op == Delete && m.Tombstones {
		out = append(out, &plugin.Record{Topic: s.Topic, Partition: plugin.AnyPartition, Key: r.Key, Headers: r.Headers})
	}
	return out
}
