package apporacle

import (
	"fmt"
	"slices"
	"strconv"
)

// This file computes the expected answers. It must use no code of the product.

// Event time, in milliseconds.
const (
	windowSize  = 4000
	rollupSize  = 3 * windowSize
	gracePeriod = 1000
	dedupWithin = 8000
)

// event is a record of the stream that the queries read.
type event struct {
	Seq      int // unique
	At       int64
	User, To string
	Page     string
	ID       int   // shared by duplicates
	Amount   int64 // negative to close the user's account
}

// row is a row of any input table.
type row struct {
	Ref   string // the key of a page, or for an order that of a user
	Value int64  // for an order, its time
}

// change sets or deletes a row.
type change struct {
	at       int64
	key      string
	row      *row
	snapshot bool // the row has existed since before all events
}

// The input, as the names of its feeds. All but the first are tables.
const (
	events    = "events"
	accounts  = "accounts"  // by user
	pages     = "pages"     // by page
	orders    = "orders"    // each is written once
	flags     = "flags"     // by user; read as a global table
	customers = "customers" // by user; written as change events
)

// history is all input so far, in the order in which it was written. That is the order of time, unless a step says otherwise.
type history struct {
	events  []event
	changes map[string][]change
}

// answer has the rows of a result.
type answer map[string]string

// asOf returns the rows of a table at a time: for each key, the last change that is not later.
func (h *history) asOf(table string, at int64) map[string]*row {
	rows := map[string]*row{}
	for _, c := range h.changes[table] {
		switch {
		case c.at > at && !c.snapshot:
		case c.row == nil:
			delete(rows, c.key)
		default:
			rows[c.key] = c.row
		}
	}
	return rows
}

// swapped returns the history behind a relay that exchanges the users of each event.
func (h *history) swapped() *history {
	out := &history{changes: h.changes}
	for _, e := range h.events {
		e.User, e.To = e.To, e.User
		out.events = append(out.events, e)
	}
	return out
}

func (h *history) newestEvent() int64 {
	if len(h.events) == 0 {
		return 0
	}
	return h.events[len(h.events)-1].At
}

func numbers(sums map[string]int64) answer {
	out := answer{}
	for key, n := range sums {
		out[key] = strconv.FormatInt(n, 10)
	}
	return out
}

func windowKey(key string, at, size int64) string { return fmt.Sprintf("%d %s", at-at%size, key) }

// windowStart returns the start in a result of windowKey.
func windowStart(text string) (start int64) {
	_, _ = fmt.Sscanf(text, "%d", &start) // a malformed key matches no expected row
	return start
}

func (h *history) balances() answer {
	sums := map[string]int64{}
	for _, e := range h.events {
		if sums[e.User] += e.Amount; e.Amount < 0 {
			delete(sums, e.User)
		}
	}
	return numbers(sums)
}

func (h *history) countBy(key func(e event) string) answer {
	counts := map[string]int64{}
	for _, e := range h.events {
		counts[key(e)]++
	}
	return numbers(counts)
}

func (h *history) firstCopies() answer {
	out, passed := answer{}, map[int]int64{}
	for _, e := range h.events {
		if at, ok := passed[e.ID]; !ok || e.At-at > dedupWithin {
			passed[e.ID], out[strconv.Itoa(e.Seq)] = e.At, strconv.Itoa(e.ID)
		}
	}
	return out
}

// lookUp returns a row for each event. A lookup gives 0 if it finds nothing.
func (h *history) lookUp(lookup func(h *history, e event) int64) answer {
	found := map[string]int64{}
	for _, e := range h.events {
		found[strconv.Itoa(e.Seq)] = lookup(h, e)
	}
	return numbers(found)
}

// orOldest lets each event that is older than all changes of a table have the first version of its row. A live app cannot know that yet.
func (h *history) orOldest(table string, found answer) answer {
	changes := h.changes[table]
	for _, e := range h.events {
		i := slices.IndexFunc(changes, func(c change) bool { return c.key == e.User })
		if i >= 0 && e.At < changes[0].at && changes[i].row != nil {
			found[strconv.Itoa(e.Seq)] += fmt.Sprint(alternative, changes[i].row.Value)
		}
	}
	return found
}

func (h *history) valueAsOf(table, key string, at int64) int64 {
	if r := h.asOf(table, at)[key]; r != nil {
		return r.Value
	}
	return 0
}

// referencesAsOf counts the rows of a table that refer to a key.
func (h *history) referencesAsOf(table, key string, at int64) (n int64) {
	for _, r := range h.asOf(table, at) {
		if r.Ref == key {
			n++
		}
	}
	return n
}

// receivedAsOf counts the events that were sent to a user, including one at that very time.
func (h *history) receivedAsOf(user string, at int64) (n int64) {
	for _, e := range h.events {
		if e.To == user && e.At <= at {
			n++
		}
	}
	return n
}

// countRowsBy groups the current rows of a table.
func (h *history) countRowsBy(table string, key func(r *row) string) answer {
	counts := map[string]int64{}
	for _, r := range h.asOf(table, 1<<62) {
		counts[key(r)]++
	}
	return numbers(counts)
}

// rollUp sums the counts of windows by larger windows.
func rollUp(windows answer) answer {
	sums := map[string]int64{}
	for key, count := range windows {
		start := windowStart(key)
		n, _ := strconv.ParseInt(count, 10, 64) // the check of the windows reports a malformed count
		sums[windowKey("all", start, rollupSize)] += n
	}
	return numbers(sums)
}

// pair combines two numbers into one, or gives 0 unless both exist.
func pair(a, b int64) int64 {
	if a == 0 || b == 0 {
		return 0
	}
	return a*1_000_000 + b
}

// The users are the numbers below this one. The last is dormant: only the steps about old state use it.
const (
	users   = 9
	dormant = "8"
)

// aliasOf is a permutation of the users.
func aliasOf(user string) string {
	n, _ := strconv.Atoi(user) // users are numbers
	return strconv.Itoa(users - 1 - n)
}
