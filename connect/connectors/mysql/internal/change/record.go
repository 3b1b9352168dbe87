package change

import (
	"fmt"
	"time"

	"github.com/weirstream/weir/connect/connectors/internal/debezium"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/table"
	"github.com/weirstream/weir/connect/plugin"
)

// Source is the source metadata of a change: its time and its position in the binlog.
type Source struct {
	Time       time.Time // of the change, or when a snapshot read the row
	Now        time.Time // when the record is created
	Snapshot   string    // "false" for a streamed change, or Debezium's marker for a snapshot row
	ServerID   int64
	GTID, File string
	Pos        int64
	Row        int   // index in its event
	Thread     int64 // 0 for none
	Query      string

	Transaction *debezium.Transaction // counts the events; may be nil
}

func sourceSchema(connector string) *plugin.Schema {
	return debezium.SourceSchema(connector,
		debezium.Optional("table", plugin.String),
		debezium.Required("server_id", plugin.Int64),
		debezium.Optional("gtid", plugin.String),
		debezium.Required("file", plugin.String),
		debezium.Required("pos", plugin.Int64),
		debezium.Required("row", plugin.Int32),
		debezium.Optional("thread", plugin.Int64),
		debezium.Optional("query", plugin.String),
	)
}

func (s *Shape) source(at *Source) plugin.Struct {
	k := &s.constants
	return plugin.Struct{
		k.version, k.connector, k.server, at.Time.UnixMilli(), at.Snapshot, k.database, nil, at.Time.UnixMicro(), at.Time.UnixNano(),
		k.table, at.ServerID, orNull(at.GTID), at.File, at.Pos, int32(at.Row), orNull(at.Thread), orNull(at.Query),
	}
}

func orNull[T comparable](value T) any {
	var zero T
	if value == zero {
		return nil
	}
	return value
}

// Append appends the records for one change to out. A row that cannot be converted gives a failed record. before and after
// are nil where the operation has no such row, and are not retained.
func (s *Shape) Append(out []*plugin.Record, at *Source, op byte, before, after table.Row) []*plugin.Record {
	c := debezium.Change{Op: op, Now: at.Now, KeyChanged: op == debezium.Update && differ(s.keys, before, after)}
	if !c.KeyChanged && s.skips(op, before, after) {
		return out
	}
	var err error
	if c.Before, err = s.image(before); err == nil {
		c.After, err = s.image(after)
	}
	if err != nil {
		if after == nil {
			after = before
		}
		return append(out, s.failed(after, err))
	}
	s.checkKey(after)
	first := len(out)
	out = s.layout.Append(out, &c, func() (plugin.Struct, any) { return s.source(at), at.Transaction.Count(s.name) })
	s.addExact(out[first:], before, after)
	return out
}

// EmitsRow reports whether Append emits the new row of a change.
func (s *Shape) EmitsRow(op byte, before, after table.Row) bool {
	if op == debezium.Update && differ(s.keys, before, after) {
		op = debezium.Create
	}
	return after != nil && !s.skips(op, before, after)
}

func (s *Shape) skips(op byte, before, after table.Row) bool {
	return s.builder.Skips(op) || op == debezium.Update && s.builder.skipUnchanged && !differ(s.fields, before, after)
}

func differ(fields []field, a, b table.Row) bool {
	for i := range fields {
		if at := fields[i].at; a[at] != b[at] {
			return true
		}
	}
	return false
}

// image converts a row and its key.
func (s *Shape) image(row table.Row) (image debezium.Image, err error) {
	if row == nil {
		return image, nil
	}
	if image.Row, err = convertRow(s.fields, row); err == nil && len(s.keys) > 0 {
		image.Key, err = convertRow(s.keys, row)
	}
	return image, err
}

func convertRow(fields []field, row table.Row) (plugin.Struct, error) {
	values := make(plugin.Struct, len(fields))
	for i := range fields {
		f := &fields[i]
		var err error
		if values[i], err = f.value(row); err != nil {
			return nil, fmt.Errorf("column %s: %w", f.name, err)
		}
	}
	return values, nil
}

func (f *field) value(row table.Row) (any, error) {
	if row[f.at].Null {
		return f.null, nil
	}
	return f.convert(row[f.at])
}

// failed returns the record for a row that cannot be converted. It holds the included columns as text. An edited column
// appears only as its converter returns it.
func (s *Shape) failed(row table.Row, cause error) *plugin.Record {
	shown := map[string]any{}
	for i := range s.fields {
		switch f := &s.fields[i]; {
		case f.edited:
			value, err := f.value(row)
			if text, ok := value.(string); ok && err == nil {
				shown[f.name] = text
			}
		case !row[f.at].Null:
			shown[f.name] = s.Table.Text(row, f.at)
		}
	}
	r := s.layout.Failed(s.name, shown, cause)
	if key, err := convertRow(s.keys, row); err == nil && len(key) > 0 { // a repair must know that the row exists
		r.Key = plugin.Value{Schema: s.layout.Key, Data: key}
	}
	return r
}
