package change

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/connectors/internal/debezium"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/slab"
)

// errOmitted is returned for an unchanged TOAST value whose type has no placeholder.
var errOmitted = errors.New("the value did not change, so the server omitted it, and no placeholder fits its type; " +
	"ALTER TABLE ... REPLICA IDENTITY FULL makes the server send it, and unavailable.value.read=true reads it from the table")

// The operations.
const (
	Read     = debezium.Read // a row of a snapshot
	Create   = debezium.Create
	Update   = debezium.Update
	Delete   = debezium.Delete
	Truncate = debezium.Truncate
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

// transaction counts a record and returns its transaction field.
func (at *Moment) transaction() any {
	if at.Count == nil {
		return nil
	}
	return at.Count()
}

// orNull turns 0 into null.
func orNull[N int64 | uint64](v *slab.Values, n N) any {
	if n == 0 {
		return nil
	}
	return v.Int64(int64(n))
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
	source := m.values.Fields(len(m.lastSource))
	copy(source, m.lastSource)
	return source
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
	v := m.values
	return append(v.Fields(len(m.source.Fields))[:0],
		v.String(m.Version), "postgresql", v.String(m.Server), v.Int64(at.Time.UnixMilli()), v.String(at.Snapshot), v.String(m.Database),
		v.Text(sequence), v.Int64(at.Time.UnixMicro()), v.Int64(at.Time.UnixNano()), v.String(schema), v.String(table),
		orNull(v, at.Xid), orNull(v, at.LSN), nil, origin, orNull(v, at.OriginLSN))
}

// Append appends the records for one change to out. old is nil if the server did not send the old row.
func (s *Shape) Append(out []*plugin.Record, at *Moment, op byte, old, cells []Cell) []*plugin.Record {
	s.maker.values.BeginRow(sizeOf(old) + sizeOf(cells))
	c := debezium.Change{Op: op, Now: at.Now, KeyChanged: op == Update && old != nil && s.keyChanged(old, cells)}
	var err error
	if c.Before, err = s.image(old, nil); err == nil {
		c.After, err = s.image(cells, old)
	}
	if err == nil && op == Delete {
		err = s.checkKeySent(old)
	}
	if err != nil {
		failed := s.failed(cells, err)
		if op == Read && s.Keyed() { // a repair must not take the row for deleted
			if key, err := row(s.maker.values, s.keys, cells, nil); err == nil {
				failed.Key = plugin.Value{Schema: s.layout.Key, Data: key}
			}
		}
		return append(out, failed)
	}
	first := len(out)
	out = s.layoutOf(cells).Append(out, &c, func() (plugin.Struct, any) {
		return s.maker.sourceOf(s.Table.Schema, s.Table.Name, at), at.transaction()
	})
	if s.inexact {
		s.addExact(out[first:], old, cells)
	}
	return out
}

// Delete returns the records that delete the row with a key, for a repair.
func (s *Shape) Delete(at *Moment, key plugin.Value) []*plugin.Record {
	return s.layoutOf(nil).Delete(key, at.Now, func() (plugin.Struct, any) { return s.maker.sourceOf(s.Table.Schema, s.Table.Name, at), nil })
}

func sizeOf(cells []Cell) (size int) {
	for i := range cells {
		size += len(cells[i].Text)
	}
	return size
}

// checkKeySent fails a delete whose key the server did not send, if a zero or a default would stand in for it. That
// would be the key of another row.
func (s *Shape) checkKeySent(old []Cell) error {
	for i := range s.keys {
		f := &s.keys[i]
		if !s.Table.Full && old[f.at].Kind == Null && s.Table.Columns[f.at].Required && !strings.ContainsRune(s.maker.Skip, Delete) {
			return fmt.Errorf("the server sent a delete without the key column %s, which is not in the table's replica identity; "+
				"name the identity's columns in message.key.columns, or set REPLICA IDENTITY FULL for later deletes and skip this "+
				"one with errors.tolerance=all", f.name)
		}
	}
	return nil
}

// image converts a row and its key. Omitted values are taken from old.
func (s *Shape) image(cells, old []Cell) (image debezium.Image, err error) {
	if cells == nil {
		return image, nil
	}
	if image.Row, err = row(s.maker.values, s.fields, cells, old); err == nil && s.Keyed() {
		image.Key, err = row(s.maker.values, s.keys, cells, old)
	}
	return image, err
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
