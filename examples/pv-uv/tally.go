package main

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"time"
)

// tally holds the latest counts from the output topic for each page and window.
type tally struct {
	window time.Duration
	update func(outputLine) error // called for each change, in order; may be nil
	mu     sync.Mutex             // guards rows
	rows   map[row]pageCounts
}

// row identifies a page in a window.
type row struct {
	window int64 // start, in milliseconds
	page   string
}

// pageCounts holds page views and unique visitors.
type pageCounts struct{ pv, uv int64 }

func newTally(window time.Duration) *tally { return &tally{window: window, rows: map[row]pageCounts{}} }

func (t *tally) set(r row, c pageCounts) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.rows[r] = c
}

func (t *tally) get(r row) pageCounts {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.rows[r]
}

// sorted returns all rows by window, then page, bytewise.
func (t *tally) sorted() []row {
	t.mu.Lock()
	defer t.mu.Unlock()
	rows := make([]row, 0, len(t.rows))
	for r := range t.rows {
		rows = append(rows, r)
	}
	slices.SortFunc(rows, func(a, b row) int {
		return cmp.Or(cmp.Compare(a.window, b.window), strings.Compare(a.page, b.page))
	})
	return rows
}
