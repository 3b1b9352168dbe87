package debezium

import "strings"

// Window holds the rows that an incremental snapshot has read, until the stream has delivered all changes that were
// committed before they were read. A row that changes meanwhile is dropped, because the record of its change is newer.
type Window[Row any] struct {
	rows  map[string]Row
	order []string
}

func windowKey(key []string) string { return strings.Join(key, "\x00") }

// Add adds a row, unless the window already has one with its key.
func (w *Window[Row]) Add(key []string, row Row) {
	if w.rows == nil {
		w.rows = map[string]Row{}
	}
	name := windowKey(key)
	if _, ok := w.rows[name]; !ok {
		w.rows[name], w.order = row, append(w.order, name)
	}
}

// Get returns the row with a key.
func (w *Window[Row]) Get(key []string) (Row, bool) {
	row, ok := w.rows[windowKey(key)]
	return row, ok
}

// Drop drops the row with a key.
func (w *Window[Row]) Drop(key []string) { delete(w.rows, windowKey(key)) }

// Clear drops all rows.
func (w *Window[Row]) Clear() { w.rows, w.order = nil, nil }

// Rows returns the rows that are left, in the order in which they were added.
func (w *Window[Row]) Rows() []Row {
	var all []Row
	for _, name := range w.order {
		if row, ok := w.rows[name]; ok {
			all = append(all, row)
		}
	}
	return all
}
