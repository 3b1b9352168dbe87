package watermark

import (
	"slices"
	"sort"
)

// Mark states how far time may advance once a partition has been processed up to an offset.
type Mark struct {
	end    int64
	bounds []bound // by scope; shared with the other partitions of the source
	round  int64   // the records that were in the user's topics when this round began have all arrived, or are held
	quiet  bool    // the partition has had no records for the idle time
	final  bool    // a bounded run will write nothing beyond end
}

// bound is the part of a mark that concerns one scope.
type bound struct {
	time int64 // no record before this time follows
	top  int64 // the highest timestamp in the scope
	idle int64 // the wall clock if all partitions of the scope are quiet, and otherwise None
	by   Cause // what keeps time below top
	read bool  // time is that of a record of the slowest task, so it needs no [Input.confirm]
}

// maxMarks limits the marks that wait for the reader of one partition.
const maxMarks = 256

// marks holds the marks of a partition, by offset.
type marks []Mark

// add adds the newest mark. It replaces those that are not below it, including any that a truncation has put out of reach.
func (ms *marks) add(m Mark) {
	*ms = append((*ms)[:ms.search(m.end-1)], m)
	if len(*ms) <= maxMarks {
		return
	}
	// The reader is far behind. Keep the marks evenly spaced, so that its watermark still advances in small steps.
	list, closest := *ms, 1
	for i := 2; i < len(list)-1; i++ {
		if list[i+1].end-list[i-1].end < list[closest+1].end-list[closest-1].end {
			closest = i
		}
	}
	*ms = slices.Delete(list, closest, closest+1)
}

// search returns the number of marks that a position has reached.
func (ms *marks) search(position int64) int {
	return sort.Search(len(*ms), func(i int) bool { return (*ms)[i].end > position })
}

// reached returns the last mark that a position has reached.
func (ms *marks) reached(position int64) (Mark, bool) {
	if n := ms.search(position); n > 0 {
		return (*ms)[n-1], true
	}
	return Mark{}, false
}

// trim drops the marks that no reader needs, since none goes back behind the committed offset.
func (ms *marks) trim(committed int64) { *ms = slices.Delete(*ms, 0, max(0, ms.search(committed)-1)) }
