package flow

import (
	"container/heap"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Outcome says what a record led to.
type Outcome int8

// The outcomes.
const (
	Handled Outcome = iota
	Retried         // a copy of it comes later
	Buried          // it is a dead letter
)

// Past is what is known of a record that failed or that leads to something.
type Past struct {
	Failures     int       // tries that failed
	FirstFailed  time.Time // the first of them
	Replays      int32     // how often it came back from the dead letters
	ReplayedFrom string

	Due       time.Time // of the next attempt
	First     Tick      // when the first attempt began
	Proven    bool      // before its current attempt, one that began after First had succeeded
	Inherited bool      // this comes from a commit, and the record has not been taken since

	Outcome Outcome
	Results []*kgo.Record // what it leads to, to be sent
	size    int           // of the results, as it was counted
}

// wait is a record that is tried again at a time.
type wait struct {
	due  time.Time
	item *Item
}

// waits has the next one first.
type waits []wait

func (w *waits) push(x wait) { heap.Push(w, x) }
func (w *waits) pop() *Item {
	it := (*w)[0].item
	heap.Pop(w)
	return it
}

// Len implements heap.Interface, as do the methods below.
func (w *waits) Len() int           { return len(*w) }
func (w *waits) Less(i, j int) bool { return (*w)[i].due.Before((*w)[j].due) }
func (w *waits) Swap(i, j int)      { (*w)[i], (*w)[j] = (*w)[j], (*w)[i] }

// Push implements heap.Interface.
func (w *waits) Push(x any) {
	if one, ok := x.(wait); ok {
		*w = append(*w, one)
	}
}

// Pop implements heap.Interface.
func (w *waits) Pop() any {
	last := len(*w) - 1
	x := (*w)[last]
	(*w)[last] = wait{}
	*w = (*w)[:last]
	return x
}
