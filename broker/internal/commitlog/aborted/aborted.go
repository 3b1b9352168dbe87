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
func (x *List) In(from, to int64) []layout.AbortedTxn {
	x.mu.RLock()
	defer x.mu.RUnlock()
	var out []layout.AbortedTxn
	for _, t := range x.list[searchMarker(x.list, from):] {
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
func (x *List) Covers(last int64) bool {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return len(x.list) > 0 && x.list[len(x.list)-1].Last >= last
}

// CanAppend reports whether appending t would keep the list in order.
func (x *List) CanAppend(t layout.AbortedTxn) bool {
	x.mu.RLock()
	defer x.mu.RUnlock()
	n := len(x.list)
	return n == 0 || x.list[n-1].Last < t.Last && x.list[n-1].LastStable <= t.LastStable
}

// overlapped returns a transaction of the same producer that is still open where the given one starts. One of the two is
// not in the log, and a client that receives both drops committed records.
func (x *List) overlapped(by layout.AbortedTxn) (earlier layout.AbortedTxn, found bool) {
	x.mu.RLock()
	defer x.mu.RUnlock()
	for _, t := range x.list[searchMarker(x.list, by.First):] {
		if t.ProducerID == by.ProducerID {
			return t, true
		}
	}
	return earlier, false
}

// Add appends a transaction to the list.
func (x *List) Add(t layout.AbortedTxn) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.list = append(x.list, t)
}

// Len returns the number of transactions.
func (x *List) Len() int {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return len(x.list)
}

// Encode returns the transactions whose markers are in [from, to), in the .txnindex format.
func (x *List) Encode(from, to int64) []byte {
	x.mu.RLock()
	defer x.mu.RUnlock()
	var data []byte
	for _, t := range x.list[searchMarker(x.list, from):] {
		if t.Last < to {
			data = layout.AppendTxn(data, t)
		}
	}
	return data
}

// TruncateEnd removes the transactions whose markers are at or after end, and reports whether there were any.
func (x *List) TruncateEnd(end int64) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	n := searchMarker(x.list, end)
	truncated := n < len(x.list)
	x.list = x.list[:n:n]
	return truncated
}

// TruncateStart removes the transactions whose markers are before start.
func (x *List) TruncateStart(start int64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.list = slices.DeleteFunc(x.list, func(t layout.AbortedTxn) bool { return t.Last < start })
}

// Replace replaces the transactions whose markers are in [from, to).
func (x *List) Replace(from, to int64, by []layout.AbortedTxn) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.list = slices.Replace(slices.Clone(x.list), searchMarker(x.list, from), searchMarker(x.list, to), by...)
}
