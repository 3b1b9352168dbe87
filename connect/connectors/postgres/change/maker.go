package change

import (
	"strings"

	"github.com/weirstream/weir/connect/plugin"
)

// Maker is a record builder. It holds the settings that all records of a connector share.
type Maker struct {
	Format
	Server     string // topic.prefix
	Delimiter  string // topic.delimiter
	Database   string
	Version    string
	Headers    []plugin.Header // added to every record
	Tombstones bool            // emit a tombstone after each delete
	Skip       string          // the letters of the operations to skip
	NameMode   string          // schema.name.adjustment.mode: none, avro or avro_unicode
	FieldMode  string          // field.name.adjustment.mode

	Keep func(t *Table, column string) bool // column filter; nil keeps all columns
	Edit func(t *Table, c *Column) *Edit    // nil leaves all values unchanged

	source, transaction *plugin.Schema
	lastKey             sourceKey
	lastSource          plugin.Struct
}

// Edit is a mask or truncation of a column's values.
type Edit struct {
	Params map[string]string   // schema parameters
	Apply  func(value any) any // also called for nulls; may be nil
}

// NewMaker returns an initialized copy of m.
func NewMaker(m Maker) *Maker {
	m.source, m.transaction = sourceSchema(), transactionSchema()
	return &m
}

// Name joins the parts of a topic name. Invalid characters become underscores.
func (m *Maker) Name(parts ...string) string {
	name := strings.Map(func(r rune) rune {
		if r == '.' || r == '_' || r == '-' || r < 0x80 && isWord(byte(r)) {
			return r
		}
		return '_'
	}, strings.Join(parts, m.Delimiter))
	return name[:min(len(name), maxTopicLength)]
}

const maxTopicLength = 249

func isWord(b byte) bool {
	return b >= 'a' && b <= 'z' || b >= 'A' && b <= 'Z' || b >= '0' && b <= '9' || b == '_'
}

// adjust converts a name to one that Avro allows. Field names may not contain dots.
func adjust(name, mode string, dots bool) string {
	if mode == "" || mode == "none" {
		return name
	}
	var out strings.Builder
	for i, r := range name {
		switch {
		case r == '.' && dots, r < 0x80 && isWord(byte(r)) && (i > 0 || r < '0' || r > '9'):
			out.WriteRune(r)
		case mode == "avro_unicode":
			out.WriteString("_u" + hex4(r))
		default:
			out.WriteByte('_')
			if r >= '0' && r <= '9' {
				out.WriteRune(r)
			}
		}
	}
	return out.String()
}

func hex4(r rune) string {
	const digits = "0123456789abcdef"
	return string([]byte{digits[r>>12&15], digits[r>>8&15], digits[r>>4&15], digits[r&15]})
}

func text(optional bool) *plugin.Schema {
	return &plugin.Schema{Kind: plugin.String, Optional: optional}
}

func long(optional bool) *plugin.Schema {
	return &plugin.Schema{Kind: plugin.Int64, Optional: optional}
}

// sourceSchema returns the schema of an event's source field.
func sourceSchema() *plugin.Schema {
	snapshot := named(plugin.String, "io.debezium.data.Enum")
	snapshot.Optional, snapshot.Default = true, "false"
	snapshot.Params = map[string]string{"allowed": "true,first,first_in_data_collection,last_in_data_collection,last,false,incremental"}
	s := named(plugin.Object, "io.debezium.connector.postgresql.Source")
	s.Fields = []plugin.Field{
		{Name: "version", Schema: text(false)},
		{Name: "connector", Schema: text(false)},
		{Name: "name", Schema: text(false)},
		{Name: "ts_ms", Schema: long(false)},
		{Name: "snapshot", Schema: &snapshot},
		{Name: "db", Schema: text(false)},
		{Name: "sequence", Schema: text(true)},
		{Name: "ts_us", Schema: long(true)},
		{Name: "ts_ns", Schema: long(true)},
		{Name: "schema", Schema: text(false)},
		{Name: "table", Schema: text(false)},
		{Name: "txId", Schema: long(true)},
		{Name: "lsn", Schema: long(true)},
		{Name: "xmin", Schema: long(true)},
		{Name: "origin", Schema: text(true)},
		{Name: "origin_lsn", Schema: long(true)},
	}
	return &s
}

func transactionSchema() *plugin.Schema {
	s := named(plugin.Object, "event.block")
	s.Optional = true
	s.Fields = []plugin.Field{{Name: "id", Schema: text(false)}, {Name: "total_order", Schema: long(false)}, {Name: "data_collection_order", Schema: long(false)}}
	return &s
}

// envelope returns the change event schema for a row schema.
func (m *Maker) envelope(name string, row *plugin.Schema) *plugin.Schema {
	return &plugin.Schema{Kind: plugin.Object, Name: name, Version: 2, Fields: []plugin.Field{
		{Name: "before", Schema: row},
		{Name: "after", Schema: row},
		{Name: "source", Schema: m.source},
		{Name: "transaction", Schema: m.transaction},
		{Name: "op", Schema: text(false)},
		{Name: "ts_ms", Schema: long(true)},
		{Name: "ts_us", Schema: long(true)},
		{Name: "ts_ns", Schema: long(true)},
	}}
}
