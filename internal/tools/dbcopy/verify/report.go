package verify

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/dustin/go-humanize"
	"github.com/zeebo/xxh3"

	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// The results of a verification, and of each table.
const (
	Equal     = "equal"
	Undecided = "undecided" // nothing is known to differ, but not everything could be compared
	Different = "different"
)

// Report is the outcome of a verification.
type Report struct {
	Result string         `json:"result"`
	Time   time.Time      `json:"time"`             // of its start
	Tables []*TableReport `json:"tables"`           // sorted by name
	Reason string         `json:"reason,omitempty"` // why it is undecided whatever its tables are
	Notes  []string       `json:"notes,omitempty"`

	surplus string // the note about the tables that only the target has
}

// ForgetSurplus removes the note about the tables that only the target has. It is for a caller that has dropped some.
func (r *Report) ForgetSurplus() {
	r.Notes = slices.DeleteFunc(r.Notes, func(note string) bool { return note == r.surplus })
}

// TableReport is the outcome for one table.
type TableReport struct {
	Table  string `json:"table"`
	Target string `json:"target"`
	Result string `json:"result"`
	Rows   int64  `json:"rows"` // of the source

	Pending        bool     `json:"pending,omitempty"` // it is still to be copied, and was not compared
	MissingTable   bool     `json:"missing_table,omitempty"`
	MissingColumns []string `json:"missing_columns,omitempty"`
	Different      []Row    `json:"different,omitempty"`
	Undecided      []Row    `json:"undecided,omitempty"`
	// Unchecked counts further rows that had no equal on the other side, on either side. There were too many to check them for lag.
	Unchecked int64    `json:"unchecked,omitempty"`
	Reason    string   `json:"reason,omitempty"` // why the table is undecided, or some of its rows are
	Notes     []string `json:"notes,omitempty"`

	sides     [2]*side
	scansOnly bool // suspects are not looked up by key
}

// The ways in which a row differs.
const (
	Missing  = "missing" // from the target
	Extra    = "extra"
	Changed  = "changed"
	Repeated = "repeated" // the sides have it a different number of times
)

// Row is a row that differs.
type Row struct {
	Key     string       `json:"key"` // such as id=7
	Kind    string       `json:"kind"`
	Columns []ColumnDiff `json:"columns,omitempty"`

	suspect *suspect
}

// ColumnDiff has the values of a column as the databases print them, and nil for NULL. Long ones are shortened.
type ColumnDiff struct {
	Name   string  `json:"name"`
	Source *string `json:"source"`
	Target *string `json:"target"`
}

// Conclude sets the result of the report from those of its tables.
func (r *Report) Conclude() {
	if r.Result = Equal; r.Reason != "" {
		r.Result = Undecided
	}
	for _, t := range r.Tables {
		if t.Result == Different || t.Result == Undecided && r.Result == Equal {
			r.Result = t.Result
		}
	}
}

// find returns the report of a table, or nil. r may be nil.
func (r *Report) find(table string) *TableReport {
	if r == nil {
		return nil
	}
	if i, found := slices.BinarySearchFunc(r.Tables, table, func(t *TableReport, name string) int { return strings.Compare(t.Table, name) }); found {
		return r.Tables[i]
	}
	return nil
}

// IsEqualButPending reports whether all tables are equal, except for those that are still to be copied.
func (r *Report) IsEqualButPending() bool {
	return r.Reason == "" && !slices.ContainsFunc(r.Tables, func(t *TableReport) bool { return t.Result != Equal && !t.Pending })
}

// describe reads the rows of suspects for the report, sorted by key. It leaves out those that have become equal.
func (v *verifier) describe(ctx context.Context, t *table, suspects []*suspect) (rows []Row, err error) {
	found := map[*suspect]*[2]shownRow{}
	err = v.read(ctx, t, suspects, func(x *suspect, side int, row [][]byte) {
		if found[x] == nil {
			found[x] = new([2]shownRow)
		}
		found[x][side].add(t.sides[side], row)
	}, func(part []*suspect) {
		for _, x := range part {
			if both := found[x]; both != nil {
				if row := t.compare(x, both); row.Kind != "" {
					rows = append(rows, row)
				}
			}
		}
		clear(found)
	})
	slices.SortFunc(rows, func(a, b Row) int { return cmp.Or(cmp.Compare(len(a.Key), len(b.Key)), strings.Compare(a.Key, b.Key)) })
	return rows, err
}

// shownRow has the values of the rows with a key, or of the last if there are several.
type shownRow struct {
	count   int
	digests []uint64
	texts   []*string
}

func (r *shownRow) add(s *side, row [][]byte) {
	r.count, r.digests, r.texts = r.count+1, nil, nil
	for i, f := range s.forms {
		r.digests = append(r.digests, xxh3.Hash(appendValue(nil, row[i], f)))
		r.texts = append(r.texts, s.show(i, row[i]))
	}
}

// compare returns how two rows differ. The kind is empty if they do not.
func (t *table) compare(x *suspect, both *[2]shownRow) Row {
	row, shown := Row{suspect: x}, both[source].texts
	switch {
	case both[target].count == 0:
		row.Kind = Missing
	case both[source].count == 0:
		row.Kind, shown = Extra, both[target].texts
	case both[source].count != both[target].count:
		row.Kind = Repeated
	}
	for i, c := range t.sides[source].columns {
		if (row.Kind == "" || row.Kind == Changed) && both[source].digests[i] != both[target].digests[i] {
			row.Kind, row.Columns = Changed, append(row.Columns, ColumnDiff{c.Name, both[source].texts[i], both[target].texts[i]})
		}
	}
	key := make([]string, t.sides[source].keyed)
	for i := range key {
		c := t.sides[source].columns[i]
		if key[i] = c.Name + "=" + Show(shown[i]); c.Class == sqldb.Number && shown[i] != nil {
			key[i] = c.Name + "=" + *shown[i]
		}
	}
	row.Key = strings.Join(key, ", ")
	return row
}

// show returns a value for people.
func (s *side) show(column int, text []byte) *string {
	const maxBytes = 200
	if text == nil {
		return nil
	}
	class, suffix := s.columns[column].Class, ""
	isBinary := s.db.Kind != sqldb.PostgreSQL && (class == sqldb.Bytes || class == sqldb.Bits || class == sqldb.Geometry) || !utf8.Valid(text)
	if len(text) > maxBytes {
		text, suffix = text[:maxBytes], fmt.Sprintf("... (%d bytes)", len(text))
	}
	if isBinary {
		return new(`\x` + hex.EncodeToString(text) + suffix)
	}
	return new(string(bytes.ToValidUTF8(text, nil)) + suffix)
}

// Show returns a value of a [ColumnDiff] as SQL would write it.
func Show(text *string) string {
	if text == nil {
		return "NULL"
	}
	return "'" + strings.ReplaceAll(*text, "'", "''") + "'"
}

func progressText(rows, estimate int64) string {
	if estimate <= rows {
		return humanize.Comma(rows) + " rows"
	}
	return humanize.Comma(rows) + " of about " + humanize.Comma(estimate) + " rows"
}
