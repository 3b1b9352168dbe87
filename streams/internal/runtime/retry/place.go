package retry

import (
	"cmp"
	"slices"

	"github.com/weirstream/weir/internal/redelivery/retrylog"
	"github.com/weirstream/weir/streams/internal/runtime/sorter"
	"github.com/weirstream/weir/streams/internal/watermark"
)

// A return is processed between two records. The first run notes that place, and later runs keep it. They never take it later than that,
// since its window could close.

// Progress is how far a task has come in the topic of a return, and in those that it merges with that in order.
type Progress struct {
	Partition int32
	Inputs    []Input
	// Last is the position of the last record. Its time is watermark.None if the order of the topic does not matter.
	Last sorter.Position
}

// Input is the state of a partition.
type Input struct {
	Reached  int64 // see [retrylog.Place.Reached]; 0 if no operator depends on time
	Topic    string
	ByOffset bool  // it is one of the user's, and is read in the order of its offsets
	Offset   int64 // of the next record
	LastTime int64 // the order time of the last record, or watermark.None
	Head     sorter.Position
	HasHead  bool
	IsNext   bool // the task is about to process its head
}

// place returns the place that the task has reached.
func (p *Progress) place(topic string) *retrylog.Place {
	at := &retrylog.Place{Partition: p.Partition, Offsets: map[string]int64{}, Time: p.Last.Time, Origin: []byte(p.Last.Origin), OwnTime: watermark.None}
	for _, in := range p.Inputs {
		if in.ByOffset {
			at.Offsets[in.Topic] = in.Offset
		}
		if in.Topic == topic {
			at.OwnTime, at.Reached = in.LastTime, in.Reached
		}
	}
	return at
}

// HasCome reports whether the task has processed the records that preceded a return in an earlier run, or is about to process one that
// followed it. The former may be gone, or in another order.
func (p *Progress) HasCome(r *Return) bool {
	at := r.place
	place := sorter.Position{Time: at.Time, Origin: cmp.Or(string(at.Origin), string(sorter.ReturnOrigin(at.Batch, 0)))}
	compare := func(in Input) (waits, passes bool) {
		if offset, ok := at.Offsets[in.Topic]; ok && at.Partition == p.Partition {
			return in.Offset < offset, in.Offset >= offset
		}
		if at.Time == watermark.None {
			return false, false
		}
		follows := in.HasHead && in.Head.Compare(place) > 0
		isLater := in.Topic == r.ticket.Topic && at.OwnTime != watermark.None && in.Head.Time > at.OwnTime
		return p.Last.Time < at.Time || in.HasHead && !follows, follows || isLater
	}
	return !slices.ContainsFunc(p.Inputs, func(in Input) bool { waits, _ := compare(in); return waits }) ||
		slices.ContainsFunc(p.Inputs, func(in Input) bool { _, passes := compare(in); return in.IsNext && passes })
}

// OrderTime returns the time by which a return is late, as any record at its place would be. The clocks of the operators would not do: in a
// recomputation they may lag, and a window that had closed would count the return if that version is the first to pass it on.
func (p *Progress) OrderTime(r *Return) int64 {
	if r.place != nil {
		return r.place.Reached
	}
	return p.place(r.ticket.Topic).Reached
}
