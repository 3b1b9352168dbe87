package flow

import (
	"container/heap"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Outcome is the result of processing a record.
type Outcome int8

// The outcomes.
const (
	Handled      Outcome = iota
	Retried              // a copy is redelivered through the delay topics
	DeadLettered         // it goes to the dead-letter topic
)

// History holds the retry state and pending outputs of a record.
type History struct {
	Failures     int       // number of failed attempts
	FirstFailed  time.Time // time of the first failure
	Replays      int32     // how many times it was replayed from the dead-letter topic
	ReplayedFrom string

	Due       time.Time // time of the next attempt
	First     Tick      // start of the first attempt
	Proven    bool      // an attempt that started after First had succeeded before the current attempt
	Inherited bool      // restored from a commit, and the record has not been taken since

	Outcome Outcome
	Outputs []*kgo.Record // records to produce
	size    int           // bytes of Outputs that are counted in the memory use
}

// retryEntry schedules the retry of a record.
type retryEntry struct {
	due  time.Time
	item *Item
}

// retryHeap is a min-heap of retries by due time.
type retryHeap []retryEntry

func (w *retryHeap) push(x retryEntry) { heap.Push(w, x) }
func (w *retryHeap) pop() *Item {
	it := (*w)[0].item
	heap.Pop(w)
	return it
}

// Len implements heap.Interface, as do the methods below.
func (w *retryHeap) Len() int           { return len(*w) }
func (w *retryHeap) Less(i, j int) bool { return (*w)[i].due.Before((*w)[j].due) }
func (w *retryHeap) Swap(i, j int)      { (*w)[i], (*w)[j] = (*w)[j], (*w)[i] }

// Push implements heap.Interface.
func (w *retryHeap) Push(x any) {
	if one, ok := x.(retryEntry); ok {
		*w = append(*w, one)
	}
}

// Pop implements heap.Interface.
func (w *retryHeap) Pop() any {
	last := len(*w) - 1
	x := (*w)[last]
	(*w)[last] = retryEntry{}
	*w = (*w)[:last]
	return x
}
