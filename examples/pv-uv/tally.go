package main

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

// tally holds the latest counts from the output topics.
type tally struct {
	window time.Duration
	zone   *time.Location           // nil without daily figures
	update func(outputLine) error   // called for each change, in order; may be nil
	mu     sync.Mutex               // guards the following
	rows   map[row]pageCounts       // all windows; nil unless they are printed at the end
	series []*series                // that of -window first
	days   map[recordKey]outputLine // daily figures and ranks
	input  inputStatus
}

// inputStatus says how complete the counts are.
type inputStatus struct {
	Valid    int64    `json:"valid"`
	Bad      int64    `json:"bad"`
	Ended    bool     `json:"ended,omitempty"`
	Gaps     []string `json:"gaps,omitempty"`     // oldest first
	Problems []string `json:"problems,omitempty"` // files that cannot be read at the moment, and possible double counts
}

// recordKey identifies the records that replace one another.
type recordKey struct{ topic, key string }

// row identifies a page in a window.
type row struct {
	window int64 // start, in milliseconds
	page   string
}

// pageCounts holds page views and unique visitors.
type pageCounts struct {
	PV int64 `json:"pv"`
	UV int64 `json:"uv"`
}

func newTally(o options) *tally {
	t := &tally{window: o.window, zone: o.zone, days: map[recordKey]outputLine{}}
	for _, p := range append([]period{{name: windowName(o.window), size: o.window, zone: time.UTC}}, o.periods()...) {
		t.series = append(t.series, newSeries(p))
	}
	if o.once {
		t.rows = map[row]pageCounts{}
	}
	return t
}

func (t *tally) set(r row, c pageCounts) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.series[0].set(r, c)
	if t.rows != nil {
		t.rows[r] = c
	}
}

func (t *tally) setPeriod(name string, r row, c pageCounts) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, s := range t.series {
		if s.name == name {
			s.set(r, c)
		}
	}
}

func (t *tally) setInput(s inputStatus) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.input = s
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

func (t *tally) setDay(k recordKey, l outputLine) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.days[k] = l
}

func (t *tally) deleteDay(k recordKey) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.days, k)
}

// sortedDays returns the lines of each day in turn: its figures by page, and then its ranks.
func (t *tally) sortedDays() []outputLine {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.SortedFunc(maps.Values(t.days), func(a, b outputLine) int {
		return cmp.Or(strings.Compare(a.Day, b.Day), cmp.Compare(a.Rank, b.Rank), strings.Compare(a.Page, b.Page))
	})
}
