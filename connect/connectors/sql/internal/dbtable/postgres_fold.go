package dbtable

import (
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/coerce"
)

// Captured changes are whole rows, so only the last change of each key decides what a table has after a batch. If nothing can see the
// rows in between, the batch becomes one deletion and one upsert for each table. A deletion that an upsert follows is kept, because it
// resets the columns that the records lack.
//
// Any other change, such as a truncation, a changed key or a row that omits a long value, keeps its place among those of all tables.

// fold returns changes with the same effect. isPlain reports whether nothing observes the rows of a table while they are written.
func fold(changes []*Change, isPlain func(*Table) bool) (folded []*Change) {
	var open []*keyedRows
	flush := func() {
		for _, rows := range open {
			folded = rows.appendChanges(folded)
		}
		open = open[:0]
	}
	for _, c := range changes {
		key := c.exactKey()
		if key == nil || !isPlain(c.Table) {
			flush()
			folded = append(folded, c)
			continue
		}
		i := slices.IndexFunc(open, func(rows *keyedRows) bool { return rows.table == c.Table })
		if i >= 0 && !open[i].accepts(c.Statement) {
			flush()
			i = -1
		}
		if i < 0 {
			i, open = len(open), append(open, &keyedRows{table: c.Table, byKey: map[string]int{}})
		}
		open[i].add(c, key)
	}
	flush()
	return folded
}

// foldKey is how the rows of a statement are identified.
type foldKey struct {
	params  []int  // in the order of their columns' names; nil if the statement is not folded
	columns string // those names
}

// exactKey returns the key parameters of a change that can be folded: the server takes two of its keys for equal only if their text is.
func (c *Change) exactKey() []int {
	if c.foldKey == nil {
		c.foldKey = newFoldKey(c.Statement)
	}
	for _, i := range c.foldKey.params {
		for at := i; at < len(c.Values); at += len(c.Params) {
			if !c.Params[i].Column.HasOneSpelling(c.Values[at]) {
				return nil
			}
		}
	}
	return c.foldKey.params
}

func newFoldKey(st *Statement) *foldKey {
	if !st.Captured || st.Kind != Upsert && st.Kind != Remove || st.Table.inherited {
		return &foldKey{}
	}
	var key []int
	for i, p := range st.Params {
		if slices.Contains(st.Key, st.Names[p.Field]) {
			key = append(key, i)
		} else if slices.Contains(st.Table.insertOnly(), p.Column.Name) {
			return &foldKey{}
		}
	}
	slices.SortFunc(key, func(a, b int) int { return strings.Compare(st.Params[a].Column.Name, st.Params[b].Column.Name) })
	var columns []string
	for _, i := range key {
		columns = append(columns, st.Params[i].Column.Name)
	}
	if len(key) < len(st.Key) || !st.Table.IsUnique(columns) {
		return &foldKey{}
	}
	return &foldKey{key, strings.Join(columns, "\x00")}
}

// insertOnly returns the columns that keep the value of a row's first change.
func (t *Table) insertOnly() (names []string) {
	for _, c := range t.Columns {
		if c.Identity {
			names = append(names, c.Name)
		}
	}
	return names
}

// keyedRows has the last changes of a table's keys, in the order in which the keys first came.
type keyedRows struct {
	table          *Table
	remove, upsert *Statement // nil until one has come
	rows           []keyedRow
	byKey          map[string]int
	text           []byte
}

// keyedRow has the parameters of a key's deletion and of the upsert after that. Either may be nil.
type keyedRow struct {
	key            string
	remove, upsert []any
}

func (k *keyedRows) accepts(st *Statement) bool {
	for _, own := range []*Statement{k.remove, k.upsert} {
		if own != nil && (own.Kind == st.Kind && own != st || own.foldKey.columns != st.foldKey.columns) {
			return false
		}
	}
	return true
}

func (k *keyedRows) add(c *Change, key []int) {
	for n := range c.Rows {
		values := c.ValuesOf(n, 1)
		k.text = k.text[:0]
		for _, i := range key {
			k.text = append(coerce.AppendText(k.text, values[i]), 0)
		}
		at, found := k.byKey[string(k.text)]
		if !found {
			at, k.rows = len(k.rows), append(k.rows, keyedRow{key: string(k.text)})
			k.byKey[k.rows[at].key] = at
		}
		if c.Kind == Remove {
			k.remove, k.rows[at].remove, k.rows[at].upsert = c.Statement, values, nil
		} else {
			k.upsert, k.rows[at].upsert = c.Statement, values
		}
	}
}

// sort puts the rows about in the order of the key's index, so that consecutive rows use the same pages, which are then in the
// processor's cache. Shorter keys are first, which orders numbers by their text.
//
// The rows keep their order if it shows: one of them may free a unique value for the next, or the table may number them.
func (k *keyedRows) sort() {
	isNumbered := func(c database.Column) bool { return c.AutoIncrement && c.Key == 0 }
	if len(k.table.uniqueKeys) > 1 || slices.ContainsFunc(k.table.Columns, isNumbered) {
		return
	}
	slices.SortFunc(k.rows, func(a, b keyedRow) int {
		if len(a.key) != len(b.key) {
			return len(a.key) - len(b.key)
		}
		return strings.Compare(a.key, b.key)
	})
}

func (k *keyedRows) appendChanges(changes []*Change) []*Change {
	k.sort()
	removed, upserted := &Change{Statement: k.remove, folded: true}, &Change{Statement: k.upsert, folded: true}
	if k.upsert != nil {
		upserted.Values = make([]any, 0, len(k.rows)*len(k.upsert.Params))
	}
	for _, row := range k.rows {
		if row.remove != nil {
			removed.Rows, removed.Values = removed.Rows+1, append(removed.Values, row.remove...)
		}
		if row.upsert != nil {
			upserted.Rows, upserted.Values = upserted.Rows+1, append(upserted.Values, row.upsert...)
		}
	}
	return append(changes, slices.DeleteFunc([]*Change{removed, upserted}, func(c *Change) bool { return c.Rows == 0 })...)
}
