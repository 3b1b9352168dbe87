package sink

import (
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors/sql/internal/coerce"
)

// Captured changes are whole rows, so only the last change of each key decides what a table has after a batch. If nothing can see the
// rows in between, the batch becomes one deletion and one upsert for each table. A deletion that an upsert follows is kept, because it
// resets the columns that the records lack.
//
// Any other change, such as a truncation, a changed key or a row that omits a long value, keeps its place among those of all tables.

// fold returns changes with the same effect. isPlain reports whether nothing observes the rows of a table while they are written.
func fold(changes []*change, isPlain func(*table) bool) (folded []*change) {
	var open []*keyedRows
	flush := func() {
		for _, rows := range open {
			folded = rows.appendChanges(folded)
		}
		open = open[:0]
	}
	for _, c := range changes {
		key := c.exactKey()
		if key == nil || !isPlain(c.table) {
			flush()
			folded = append(folded, c)
			continue
		}
		i := slices.IndexFunc(open, func(rows *keyedRows) bool { return rows.table == c.table })
		if i >= 0 && !open[i].accepts(c.statement) {
			flush()
			i = -1
		}
		if i < 0 {
			i, open = len(open), append(open, &keyedRows{table: c.table, byKey: map[string]int{}})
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
func (c *change) exactKey() []int {
	if c.foldKey == nil {
		c.foldKey = newFoldKey(c.statement)
	}
	for _, i := range c.foldKey.params {
		for at := i; at < len(c.values); at += len(c.params) {
			if !c.params[i].column.HasOneSpelling(c.values[at]) {
				return nil
			}
		}
	}
	return c.foldKey.params
}

func newFoldKey(st *statement) *foldKey {
	if !st.captured || st.kind != upsert && st.kind != remove || st.table.inherited {
		return &foldKey{}
	}
	var key []int
	for i, p := range st.params {
		if slices.Contains(st.key, st.names[p.field]) {
			key = append(key, i)
		} else if slices.Contains(st.table.insertOnly(), p.column.Name) {
			return &foldKey{}
		}
	}
	slices.SortFunc(key, func(a, b int) int { return strings.Compare(st.params[a].column.Name, st.params[b].column.Name) })
	var columns []string
	for _, i := range key {
		columns = append(columns, st.params[i].column.Name)
	}
	if len(key) < len(st.key) || !st.table.isUnique(columns) {
		return &foldKey{}
	}
	return &foldKey{key, strings.Join(columns, "\x00")}
}

// insertOnly returns the columns that keep the value of a row's first change.
func (t *table) insertOnly() (names []string) {
	for _, c := range t.columns {
		if c.Identity {
			names = append(names, c.Name)
		}
	}
	return names
}

// keyedRows has the last changes of a table's keys, in the order in which the keys first came.
type keyedRows struct {
	table          *table
	remove, upsert *statement // nil until one has come
	rows           []keyedRow
	byKey          map[string]int
	text           []byte
}

// keyedRow has the parameters of a key's deletion and of the upsert after that. Either may be nil.
type keyedRow struct{ remove, upsert []any }

func (k *keyedRows) accepts(st *statement) bool {
	for _, own := range []*statement{k.remove, k.upsert} {
		if own != nil && (own.kind == st.kind && own != st || own.foldKey.columns != st.foldKey.columns) {
			return false
		}
	}
	return true
}

func (k *keyedRows) add(c *change, key []int) {
	for n := range c.rows {
		values := c.valuesOf(n, 1)
		k.text = k.text[:0]
		for _, i := range key {
			k.text = append(coerce.AppendText(k.text, values[i]), 0)
		}
		at, found := k.byKey[string(k.text)]
		if !found {
			at, k.rows = len(k.rows), append(k.rows, keyedRow{})
			k.byKey[string(k.text)] = at
		}
		if c.kind == remove {
			k.remove, k.rows[at] = c.statement, keyedRow{remove: values}
		} else {
			k.upsert, k.rows[at].upsert = c.statement, values
		}
	}
}

func (k *keyedRows) appendChanges(changes []*change) []*change {
	removed, upserted := &change{statement: k.remove, folded: true}, &change{statement: k.upsert, folded: true}
	if k.upsert != nil {
		upserted.values = make([]any, 0, len(k.rows)*len(k.upsert.params))
	}
	for _, row := range k.rows {
		if row.remove != nil {
			removed.rows, removed.values = removed.rows+1, append(removed.values, row.remove...)
		}
		if row.upsert != nil {
			upserted.rows, upserted.values = upserted.rows+1, append(upserted.values, row.upsert...)
		}
	}
	return append(changes, slices.DeleteFunc([]*change{removed, upserted}, func(c *change) bool { return c.rows == 0 })...)
}
