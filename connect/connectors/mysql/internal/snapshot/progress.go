package snapshot

import (
	"bytes"
	"compress/zlib"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/debezium"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/config"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/ddl"
)

// Progress is the state of an unfinished snapshot, which is stored with the position of the stream. The zero value is a
// snapshot that has emitted nothing. Tables are named as in SQL, with quotes.
//
// A row is unread unless its table is finished, or its key is adopted or at most the cursor. The invariant is that the topics are
// up to date for all other rows, and have no live record of an unread row unless its table is unfiltered. So a table that
// Progress does not mention is always read in full.
type Progress struct {
	finished   tableSet
	unfiltered tableSet
	repeated   bool // all tables are unfiltered
	cursor     cursor
	adopted    adoptedKeys
	request    *debezium.Request // the only table to read, or nil
}

// cursor is the last row that was emitted of a partly read table.
type cursor struct {
	table     string // "" if no table is partly read
	key       []string
	signature string
}

// Repeat returns the Progress of a new snapshot whose topics already have records. It leaves out some tables.
func Repeat(omitted ...ddl.Name) *Progress {
	p := &Progress{repeated: true}
	for _, t := range omitted {
		p.finished.set(config.Quote(t.Database, t.Table), true)
	}
	return p
}

// Requested returns the Progress of a snapshot that reads one table for a signal. It is not stored: the request stays in the
// offset until the table, which has no key to resume at, has been read.
func Requested(r debezium.Request) *Progress { return &Progress{repeated: true, request: &r} }

// Request returns the argument of [Requested], or nil.
func (p *Progress) Request() *debezium.Request { return p.request }

// IsRepeated reports whether the topics had records before the snapshot.
func (p *Progress) IsRepeated() bool { return p.repeated }

// IsFinished reports whether a table has been read.
func (p *Progress) IsFinished(t ddl.Name) bool {
	return p.finished.names[config.Quote(t.Database, t.Table)]
}

// IsUnstarted reports whether a table's topic has none of its rows yet.
func (p *Progress) IsUnstarted(t ddl.Name) bool {
	name := config.Quote(t.Database, t.Table)
	return !p.repeated && !p.finished.names[name] && !p.unfiltered.names[name] && p.cursor.table != name && !p.adopted.hasRows(name)
}

func (p *Progress) finish(table string) {
	p.finished.set(table, true)
	p.unfiltered.set(table, false)
	p.adopted.forget(table)
	p.cursor = cursor{}
}

// restart makes all rows of a table unread, although some were emitted.
func (p *Progress) restart(table string) {
	p.finished.set(table, false)
	p.unfiltered.set(table, true)
	p.adopted.forget(table)
	if p.cursor.table == table {
		p.cursor = cursor{}
	}
}

// invalidatedBy returns the tables that have to be read again after a statement. Any DDL may reorder the rows around the
// cursor or change those that would be skipped, while a finished table is affected only if it can gain rows that the binlog does not show.
func (p *Progress) invalidatedBy(s *ddl.Statement) (tables []string) {
	if Affects(s, p.cursor.table) {
		tables = append(tables, p.cursor.table)
	}
	for table := range p.adopted.tables {
		if table != p.cursor.table && Affects(s, table) && p.adopted.hasRows(table) {
			tables = append(tables, table)
		}
	}
	if MovesRows(s) {
		for table := range p.finished.names {
			if Affects(s, table) {
				tables = append(tables, table)
			}
		}
	}
	return tables
}

// MovesRows reports whether a statement may put rows under a table's name without row events.
func MovesRows(s *ddl.Statement) bool { return s.Unlogged || len(s.Renames) > 0 }

// Affects reports whether a statement may change the table with a quoted name. It ignores case, as some servers do.
func Affects(s *ddl.Statement, table string) bool {
	if s.IfNotExists && !s.Unlogged { // it can replace a table only after a DROP or RENAME, which counts by itself
		return false
	}
	if s.Kind == ddl.DropDatabase {
		return strings.HasPrefix(strings.ToLower(table), strings.ToLower(config.Quote(s.Database))+".")
	}
	return slices.ContainsFunc(s.Tables, func(n ddl.Name) bool { return strings.EqualFold(config.Quote(n.Database, n.Table), table) })
}

// AddTo adds the progress to an offset.
func (p *Progress) AddTo(offset map[string]any) {
	if p.request != nil {
		return
	}
	offset["snapshot"], offset["snapshot_completed"], offset["snapshot_repeated"] = "INITIAL", false, p.repeated
	offset["snapshot_finished"], offset["snapshot_unfiltered"] = p.finished.encode(), p.unfiltered.encode()
	if len(p.adopted.tables) > 0 {
		offset["snapshot_adopted"] = p.adopted.encode()
	}
	if c := p.cursor; c.table != "" {
		offset["snapshot_table"], offset["snapshot_key"], offset["snapshot_key_signature"] = c.table, debezium.EncodeStrings(c.key), c.signature
	}
}

// ParseProgress returns the progress in an offset, or nil if no snapshot is unfinished. Debezium does not store its
// progress, so its snapshot is repeated.
func ParseProgress(offset map[string]any) (*Progress, error) {
	kind := strings.ToLower(fmt.Sprint(offset["snapshot"]))
	if kind != "initial" && kind != "true" || fmt.Sprint(offset["snapshot_completed"]) == "true" {
		return nil, nil
	}
	repeated, ok := offset["snapshot_repeated"].(bool)
	if !ok {
		return Repeat(), nil
	}
	p := &Progress{repeated: repeated, cursor: cursor{key: debezium.DecodeStrings(offset["snapshot_key"])}}
	p.cursor.table, _ = offset["snapshot_table"].(string)
	p.cursor.signature, _ = offset["snapshot_key_signature"].(string)
	p.adopted.decode(offset["snapshot_adopted"])
	for field, set := range map[string]*tableSet{"snapshot_finished": &p.finished, "snapshot_unfiltered": &p.unfiltered} {
		if err := set.decode(offset[field]); err != nil {
			return nil, fmt.Errorf("%s is not a list of tables: %w", field, err)
		}
	}
	return p, nil
}

// maxPlainTables is the longest list of tables that is stored uncompressed. An offset has to fit in one Kafka record.
const maxPlainTables = 100

// tableSet is a set of tables in an offset.
type tableSet struct {
	names   map[string]bool
	encoded any // nil after a change
}

func (s *tableSet) set(table string, member bool) {
	switch {
	case s.names[table] == member:
		return
	case !member:
		delete(s.names, table)
	case s.names == nil:
		s.names = map[string]bool{table: true}
	default:
		s.names[table] = true
	}
	s.encoded = nil
}

func (s *tableSet) encode() any {
	if s.encoded != nil {
		return s.encoded
	}
	names := slices.Sorted(maps.Keys(s.names))
	if len(names) <= maxPlainTables {
		s.encoded = debezium.EncodeStrings(names)
		return s.encoded
	}
	var packed bytes.Buffer
	w := zlib.NewWriter(&packed)
	_ = json.NewEncoder(w).Encode(names) // writing strings to memory cannot fail
	_ = w.Close()
	s.encoded = base64.StdEncoding.EncodeToString(packed.Bytes())
	return s.encoded
}

func (s *tableSet) decode(value any) error {
	names := debezium.DecodeStrings(value)
	if packed, ok := value.(string); ok {
		r, err := zlib.NewReader(base64.NewDecoder(base64.StdEncoding, strings.NewReader(packed)))
		if err != nil {
			return err
		}
		if err := json.NewDecoder(r).Decode(&names); err != nil {
			return err
		}
	}
	for _, name := range names {
		s.set(name, true)
	}
	return nil
}
