// Package aborted tracks the aborted transactions of a log, which read_committed consumers need in order to skip aborted
// records. There are few of them, so all are kept in memory.
package aborted

import (
	"slices"
	"sort"
	"sync"

	"github.com/weirstream/weir/broker/internal/commitlog/layout"
)

// List holds aborted transactions, sorted by marker offset. Their LastStable never decreases.
// The zero value is empty. It is safe for concurrent use.
type List struct {
	mu   sync.RWMutex
	list []layout.AbortedTxn
}

// In returns the transactions that have batches in [from, to), sorted by marker offset.
func (l *List) In(from, to int64) []layout.AbortedTxn {
	l.mu.RLock()
	defer l.mu.RUnlock()
	var out []layout.AbortedTxn
	for _, t := range l.list[searchMarker(l.list, from):] {
		if t.First < to {
			out = append(out, t)
		}
		if t.LastStable >= to {
			break // all later transactions started at or after that offset
		}
	}
	return out
}

// searchMarker returns the index of the first transaction whose marker is at or after offset.
func searchMarker(list []layout.AbortedTxn, offset int64) int {
	return sort.Search(len(list), func(i int) bool { return list[i].Last >= offset })
}

// Covers reports whether the list has a marker at or after the offset last.
func (l *List) Covers(last int64) bool {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return len(l.list) > 0 && l.list[len(l.list)-1].Last >= last
}

// CanAppend reports whether appending t would keep the list in order.
func (l *List) CanAppend(t layout.AbortedTxn) bool {
	l.mu.RLock()
	defer l.mu.RUnlock()
	n := len(l.list)
	return n == 0 || l.list[n-1].Last < t.Last && l.list[n-1].LastStable <= t.LastStable
}

// overlapped returns a transaction of the same producer that is still open where the given one starts. One of the two is
// not in the log, and a client that receives both drops committed records.
func (l *List) overlapped(by layout.AbortedTxn) (earlier layout.AbortedTxn, found bool) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	for _, t := range l.list[searchMarker(l.list, by.First):] {
		if t.ProducerID == by.ProducerID {
			return t, true
		}
	}
	return earlier, false
}

// Add appends a transaction to the list.
func (l *List) Add(t layout.AbortedTxn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.list = append(l.list, t)
}

// Len returns the number of transactions.
func (l *List) Len() int {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return len(l.list)
}

// Encode returns the transactions whose markers are in [from, to), in the .txnindex format.
func (l *List) Encode(from, to int64) []byte {
	l.mu.RLock()
	defer l.mu.RUnlock()
	var data []byte
	for _, t := range l.list[searchMarker(l.list, from):] {
		if t.Last < to {
			data = layout.AppendTxn(data, t)
		}
	}
	return data
}

// TruncateEnd removes the transactions whose markers are at or after end, and reports whether there were any.
func (l *List) TruncateEnd(end int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := searchMarker(l.list, end)
	truncated := n < len(l.list)
	l.list = l.list[:n:n]
	return truncated
}

// TruncateStart removes the transactions whose markers are before start.
func (l *List) TruncateStart(start int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.list = slices.DeleteFunc(l.list, func(t layout.AbortedTxn) bool { return t.Last < start })
}

// Replace replaces the transactions whose markers are in [from, to).
func (l *List) Replace(from, to int64, by []layout.AbortedTxn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.list = slices.Replace(slices.Clone(l.list), searchMarker(l.list, from), searchMarker(l.list, to), by...)
}
