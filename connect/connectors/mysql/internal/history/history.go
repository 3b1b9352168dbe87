// Package history keeps the definitions of the captured tables as they are at the stream's position. It does no I/O.
//
// A table map lacks defaults, comments and some types, and the catalog has only today's. So the definitions are read from the
// catalog once, follow the DDL in the binlog, and are stored in the offset. It also finds the statements that may have
// changed rows without logging them.
package history

import (
	"bytes"
	"compress/zlib"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors/mysql/internal/ddl"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/table"
)

const (
	// OffsetKey is the field of an offset that has the history.
	OffsetKey = "definitions"
	// maxEncoded leaves room for the rest of an offset, which has to fit in one Kafka record.
	maxEncoded = 512 << 10
	maxDecoded = 256 << 20
	// maxGone bounds the names that are remembered of dropped tables, and of a table's dropped columns.
	maxGone = 1000
)

// History is the state that an offset stores.
type History struct {
	Filters string            `json:"filters"` // identifies the table filters that chose the tables
	Tables  map[string]*Table `json:"tables"`  // by database.table
	Gone    []string          `json:"gone"`    // names whose topics have the rows of a table that was dropped, renamed or excluded
	// Cascades says that the cascades of foreign keys have been followed. It is false in the offsets of release e07592e2.
	Cascades bool `json:"cascades,omitempty"`

	encoded string // "" after a change
	hides   func(database, table, column string) bool
}

// Table is a table's definition. It lacks the columns of which nothing is known.
type Table struct {
	Database string   `json:"database"`
	Columns  []Column `json:"columns"`
	Key      []string `json:"key,omitempty"`
	KeyKnown bool     `json:"key_known,omitempty"`
	Dropped  []string `json:"dropped,omitempty"` // columns that copies may still have
	Empty    bool     `json:"empty,omitempty"`   // it has had no row since its CREATE TABLE
}

// New returns a history without tables.
func New() *History { return &History{Tables: map[string]*Table{}, Cascades: true} }

// Parse is the inverse of [History.AddTo]. It returns nil if the offset has no history.
func Parse(offset map[string]any) (*History, error) {
	text, ok := offset[OffsetKey].(string)
	if !ok {
		return nil, nil
	}
	h := &History{encoded: text}
	r, err := zlib.NewReader(base64.NewDecoder(base64.StdEncoding, strings.NewReader(text)))
	if err == nil {
		err = json.NewDecoder(io.LimitReader(r, maxDecoded)).Decode(h)
	}
	if err == nil && (h.Tables == nil || slices.Contains(slices.Collect(maps.Values(h.Tables)), nil)) {
		err = errors.New("a table is missing")
	}
	if err != nil {
		return nil, fmt.Errorf("%s is damaged, so leave it out: %w", OffsetKey, err)
	}
	return h, nil
}

// AddTo adds the history to an offset, if it fits.
func (h *History) AddTo(offset map[string]any) {
	if h.Fits() {
		offset[OffsetKey] = h.encoded
	}
}

// Fits reports whether the history is small enough for an offset.
func (h *History) Fits() bool {
	if h.encoded == "" {
		var packed bytes.Buffer
		w := zlib.NewWriter(&packed)
		_ = json.NewEncoder(w).Encode(h.redacted()) // writing plain values to memory cannot fail
		_ = w.Close()
		h.encoded = base64.StdEncoding.EncodeToString(packed.Bytes())
	}
	return len(h.encoded) <= maxEncoded
}

// Hide keeps the defaults of some columns out of the offset. It returns an effect for each column that only an earlier run has hidden.
func (h *History) Hide(hides func(database, table, column string) bool) (effects []Effect) {
	h.hides, h.encoded = hides, ""
	for _, name := range h.Names() {
		t, parts := h.Tables[name], h.Split(name)
		for i := range t.Columns {
			c := &t.Columns[i]
			if c.Hidden && !t.Empty && !hides(parts.Database, parts.Table, c.Name) {
				effects = append(effects, Effect{Table: name, Cause: "column " + c.Name + " was omitted or masked before"})
			}
			c.Hidden = false
		}
	}
	return effects
}

// redacted returns a copy without the hidden defaults.
func (h *History) redacted() *History {
	if h.hides == nil {
		return h
	}
	stored := &History{Filters: h.Filters, Tables: make(map[string]*Table, len(h.Tables)), Gone: h.Gone, Cascades: h.Cascades}
	for name, t := range h.Tables {
		clone, parts := *t, h.Split(name)
		clone.Columns, stored.Tables[name] = slices.Clone(t.Columns), &clone
		for i := range clone.Columns {
			c := &clone.Columns[i]
			if c.Hidden = h.hides(parts.Database, parts.Table, c.Name); c.Hidden && (c.Default.Set || c.Fill != nil) {
				c.Default, c.Fill = Value{Unknown: true}, nil
			}
		}
	}
	return stored
}

// Names returns the names of the tables, sorted.
func (h *History) Names() []string { return slices.Sorted(maps.Keys(h.Tables)) }

// Split returns the parts of database.table, of which both may have dots.
func (h *History) Split(name string) ddl.Name {
	database, _, _ := strings.Cut(name, ".")
	if t := h.Tables[name]; t != nil {
		database = t.Database
	}
	return ddl.Name{Database: database, Table: strings.TrimPrefix(name, database+".")}
}

// Refilter removes the tables that new filters do not capture.
func (h *History) Refilter(filters string, captures func(database, table string) bool) {
	h.Filters, h.encoded = filters, ""
	maps.DeleteFunc(h.Tables, func(name string, _ *Table) bool {
		parts := h.Split(name)
		left := !captures(parts.Database, parts.Table)
		if left {
			h.Gone = remember(h.Gone, name)
		}
		return left
	})
}

// Reclaim reports whether the topic of a table that enters the history has rows from before.
func (h *History) Reclaim(name ddl.Name) bool {
	used := slices.Contains(h.Gone, name.String())
	h.Gone, h.encoded = slices.DeleteFunc(h.Gone, func(gone string) bool { return gone == name.String() }), ""
	return used
}

// Inherit remembers the names of a history that has ended with lost changes. Their topics outlast the binlog, so a table that takes such
// a name later must still be repaired.
func (h *History) Inherit(former *History) {
	for _, name := range slices.Concat(former.Gone, former.Names()) {
		if h.Tables[name] == nil {
			h.Gone, h.encoded = remember(h.Gone, name), ""
		}
	}
}

// edit returns a table for a change, and adds it if it is unknown.
func (h *History) edit(name ddl.Name) *Table {
	h.encoded = ""
	if h.Tables[name.String()] == nil {
		h.Tables[name.String()] = &Table{Database: name.Database}
	}
	return h.Tables[name.String()]
}

// column returns the column with a name, or nil.
func (t *Table) column(name string) *Column {
	for i := range t.Columns {
		if strings.EqualFold(t.Columns[i].Name, name) {
			return &t.Columns[i]
		}
	}
	return nil
}

func (t *Table) remove(name string) {
	t.Columns = slices.DeleteFunc(t.Columns, func(c Column) bool { return strings.EqualFold(c.Name, name) })
}

func hasName(names []string, name string) bool {
	return slices.ContainsFunc(names, func(other string) bool { return strings.EqualFold(other, name) })
}

func remember(names []string, name string) []string {
	if slices.Contains(names, name) {
		return names
	}
	return append(names[max(len(names)+1-maxGone, 0):], name)
}

// Knows reports whether the history has all that a table map lacks.
func (h *History) Knows(logged *table.Table) bool {
	t := h.Tables[logged.String()]
	return t != nil && !slices.ContainsFunc(logged.Columns, func(l table.Column) bool {
		c := t.column(l.Name)
		return c == nil || !c.matches(&l) || c.Default.Unknown || c.isImplicitlyRequired(&l)
	})
}

// Complete adds the known details to a table from a table map. It returns the columns whose defaults are unknown.
func (h *History) Complete(logged *table.Table) (unknown []*table.Column) {
	t := h.edit(ddl.Name{Database: logged.Database, Table: logged.Name})
	t.Empty = false
	for i := range logged.Columns {
		l := &logged.Columns[i]
		c := t.column(l.Name)
		if c == nil || !c.matches(l) {
			t.remove(l.Name)
			t.Columns = append(t.Columns, fromCatalog(l))
			c = &t.Columns[len(t.Columns)-1]
			c.Default.Unknown = true
		}
		c.Nullable, c.Labels = l.Nullable, l.Labels
		l.Type, l.Declared, l.Comment = c.Type, c.Declared, c.Comment
		if l.Default, l.DefaultsToNow = c.Default.cell(l), c.Default.Now; c.Default.Unknown {
			unknown = append(unknown, l)
		}
	}
	h.AddFills(logged)
	return unknown
}

// SetKey notes a table's key. If that has changed, it returns the cause of a gap.
func (h *History) SetKey(name ddl.Name, key []string) (cause string) {
	t := h.edit(name)
	key = slices.DeleteFunc(slices.Clone(key), func(column string) bool { return column == "row_end" }) // MariaDB's catalog hides it
	same := len(key) == len(t.Key) && !slices.ContainsFunc(key, func(column string) bool { return !hasName(t.Key, column) })
	if t.KeyKnown && !t.Empty && !same {
		cause = fmt.Sprintf("its key changed from (%s) to (%s)", strings.Join(t.Key, ", "), strings.Join(key, ", "))
	}
	t.Key, t.KeyKnown = key, true
	return cause
}

// Learn fills in what is unknown of a table from a result of [Rewind], except the key. logged may be nil, or else has the
// columns whose types prevail.
func (h *History) Learn(name ddl.Name, from *Table, logged *table.Table) {
	t := h.edit(name)
	for _, found := range from.Columns {
		switch c := t.column(found.Name); {
		case c == nil:
			t.Columns = append(t.Columns, found)
		case c.Default.Unknown, c.Type == "", c.contradicts(logged):
			if found.Fill = c.Fill; c.Fill != nil && c.Fill.Unknown && found.Default.Set {
				found.Fill = &found.Default
			}
			*c = found
		}
	}
}
