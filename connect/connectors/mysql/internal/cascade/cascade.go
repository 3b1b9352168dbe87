// Package cascade finds the rows that foreign keys may have changed. InnoDB applies CASCADE and SET NULL below the binlog, which has
// only the change of the parent. It does no I/O.
//
// A result may name more rows than have changed, but never fewer. It also has the values that changed rows have now, so that a repair
// does not take a row that has left its parent for a deleted one.
package cascade

import (
	"math"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors/mysql/internal/ddl"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/table"
)

// Action is what a foreign key does to the children of a changed parent.
type Action byte

// The actions.
const (
	Restrict Action = iota
	Cascade
	SetNull
)

// Key is a foreign key.
type Key struct {
	Child, Parent       ddl.Name
	Columns, Referenced []string
	OnDelete, OnUpdate  Action
}

// ExplainHidden says what is missed if the user cannot read the key's parent.
func (k *Key) ExplainHidden() string {
	return "the user cannot read the foreign keys of " + k.Parent.String() + ", so cascades that pass through it to " + k.Child.String() + " are missed"
}

// Change selects the rows of a table that may have changed.
type Change struct {
	Table   string
	Columns []string // nil for all rows; the tables below it then have such a change too
	Old     []string // the values that the rows had
	New     []string // those that they have, or nil if they are deleted
	// Deferred says that the rows have children whose values are not known yet. The caller passes each row that the repair deletes to
	// [Graph.Row], or else calls [Graph.Below].
	Deferred bool
}

// Graph has the foreign keys through which changes reach the captured tables.
type Graph struct {
	children map[string][]*Key // by parent
}

// New returns the graph of some keys. All of them lead to a captured table.
func New(keys []Key) *Graph {
	g := &Graph{children: map[string][]*Key{}}
	for i := range keys {
		parent := keys[i].Parent.String()
		g.children[parent] = append(g.children[parent], &keys[i])
	}
	return g
}

// IsParent reports whether the changes of a table can cascade. It is safe for concurrent use.
func (g *Graph) IsParent(table string) bool { return g.children[table] != nil }

// Below returns a change of all rows for each table that a table's changes can reach.
func (g *Graph) Below(table string) []Change {
	w := walk{Graph: g}
	for _, k := range g.children[table] {
		w.whole(k.Child.String())
	}
	return w.changes
}

// Row returns the changes that the update or delete of a row may have caused. after is nil for a delete. defers reports whether the
// repair of a table will show which of its rows are gone.
func (g *Graph) Row(t *table.Table, before, after table.Row, defers func(table string) bool) []Change {
	w := walk{Graph: g, defers: defers}
	if after != nil && endsPeriod(t, before, after) {
		w.row(t, before, nil)
	}
	w.row(t, before, after)
	return w.changes
}

// endsPeriod reports whether an update may be the delete of a row in one of MariaDB's system-versioned tables. That replaces the greatest
// TIMESTAMP(6), which depends on the server's version, in a column of any name. The binlog does not mark such tables.
func endsPeriod(t *table.Table, before, after table.Row) bool {
	for i := range t.Columns {
		if c := &t.Columns[i]; c.Type != table.Timestamp || c.Scale != 6 || before[i] == after[i] {
			continue
		}
		if end, ok := before[i].Time(); ok && (end.Unix() == math.MaxInt32 || end.Unix() == math.MaxUint32) {
			return true
		}
	}
	return false
}

// row applies the actions of the keys that refer to a changed row.
func (w *walk) row(t *table.Table, before, after table.Row) {
	for _, k := range w.children[t.String()] {
		action := k.OnDelete
		if after != nil {
			action = k.OnUpdate
		}
		if action == Restrict || after != nil && !differ(t, before, after, k.Referenced) {
			continue
		}
		old, known := values(t, before, k.Referenced)
		current, follows := values(t, after, k.Referenced)
		switch {
		case slices.Contains(old, null): // nothing refers to it
		case known && follows:
			w.follow(k, action, Change{Columns: k.Columns, Old: old, New: current})
		default:
			w.whole(k.Child.String())
		}
	}
}

// Rekeys reports whether an update changes columns that children refer to.
func (g *Graph) Rekeys(t *table.Table, before, after table.Row) bool {
	return slices.ContainsFunc(g.children[t.String()], func(k *Key) bool { return differ(t, before, after, k.Referenced) })
}

// walk collects the changes that one row causes.
type walk struct {
	*Graph
	defers  func(table string) bool
	changes []Change
}

// add reports whether a change is new. That ends the cycles of the graph.
func (w *walk) add(c Change) bool {
	known := slices.ContainsFunc(w.changes, func(o Change) bool {
		return o.Table == c.Table && (o.Columns == nil || slices.Equal(o.Columns, c.Columns) && slices.Equal(o.Old, c.Old) && slices.Equal(o.New, c.New))
	})
	if !known {
		w.changes = append(w.changes, c)
	}
	return !known
}

func (w *walk) whole(table string) {
	if !w.add(Change{Table: table}) {
		return
	}
	for _, k := range w.children[table] {
		w.whole(k.Child.String())
	}
}

// follow applies a key's action to the children that c selects, and goes on to their children.
func (w *walk) follow(k *Key, action Action, c Change) {
	if c.Table = k.Child.String(); action == SetNull {
		c.New = slices.Repeat([]string{null}, len(c.Old))
	}
	at := len(w.changes)
	if !w.add(c) {
		return
	}
	for _, next := range w.children[c.Table] {
		action := next.OnDelete
		if c.New != nil {
			action = next.OnUpdate
		}
		changed := func(column string) bool { return indexOf(k.Columns, column) >= 0 }
		if action == Restrict || c.New != nil && !slices.ContainsFunc(next.Referenced, changed) {
			continue
		}
		switch inherited := next.inherit(c.Columns); {
		case inherited != nil:
			w.follow(next, action, Change{Columns: inherited, Old: c.Old, New: c.New})
		case c.New == nil && w.defers(c.Table):
			w.changes[at].Deferred = true
		default:
			w.whole(next.Child.String())
		}
	}
}

// inherit returns the columns of the child that have the values of some columns of the parent, or nil if it lacks one.
func (k *Key) inherit(columns []string) (inherited []string) {
	for _, column := range columns {
		at := indexOf(k.Referenced, column)
		if at < 0 {
			return nil
		}
		inherited = append(inherited, k.Columns[at])
	}
	return inherited
}

func indexOf(columns []string, name string) int {
	return slices.IndexFunc(columns, func(column string) bool { return strings.EqualFold(column, name) })
}
