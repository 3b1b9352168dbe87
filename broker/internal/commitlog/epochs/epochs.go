// Package epochs implements the leader epoch cache of a log, which followers and consumers use to find where a leader's
// records end (KIP-101, KIP-279).
package epochs

import (
	"slices"
	"sync"

	"github.com/weirstream/weir/broker/internal/commitlog/layout"
)

// History maps each leader epoch to the offset of its first batch. The zero value is empty. It is safe for concurrent use.
type History struct {
	mu    sync.Mutex
	list  []layout.EpochStart // both fields ascend
	dirty bool                // the file lacks an epoch that has data, or has one that was truncated
}

// Assign starts an epoch at an offset, unless a later epoch has started. data is set if the epoch has a batch. Only then
// does it have to be saved to the file.
func (e *History) Assign(epoch int32, start int64, data bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for n := len(e.list); data && n > 0 && e.list[n-1].Epoch > epoch && e.list[n-1].Start <= start; n-- {
		e.list, e.dirty = e.list[:n-1], true // that leader wrote nothing before records of an earlier epoch continued
	}
	if n := len(e.list); epoch < 0 || n > 0 && e.list[n-1].Epoch >= epoch {
		e.dirty = e.dirty || data && n > 0 && e.list[n-1] == layout.EpochStart{Epoch: epoch, Start: start}
		return
	}
	e.list = slices.DeleteFunc(e.list, func(s layout.EpochStart) bool { return s.Start >= start })
	e.list = append(e.list, layout.EpochStart{Epoch: epoch, Start: start})
	e.dirty = e.dirty || data
}

// Latest returns the newest epoch; ok is false when there is none.
func (e *History) Latest() (int32, bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if len(e.list) == 0 {
		return -1, false
	}
	return e.list[len(e.list)-1].Epoch, true
}

// End returns the largest known epoch that is not above the given one, and its end offset in a log that ends at logEnd.
func (e *History) End(epoch int32, logEnd int64) (int32, int64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	n := len(e.list)
	switch {
	case n == 0 || epoch < 0 || epoch > e.list[n-1].Epoch:
		return -1, -1
	case epoch == e.list[n-1].Epoch:
		return epoch, logEnd
	}
	above := slices.IndexFunc(e.list, func(s layout.EpochStart) bool { return s.Epoch > epoch })
	if above == 0 {
		return epoch, e.list[0].Start
	}
	return e.list[above-1].Epoch, e.list[above].Start
}

// Of returns the epoch of the record before the offset next, or -1 if it is unknown.
func (e *History) Of(next int64) int32 {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, s := range slices.Backward(e.list) {
		if s.Start < next {
			return s.Epoch
		}
	}
	return -1
}

// TruncateEnd removes the epochs that start at or after the log end offset.
func (e *History) TruncateEnd(end int64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	n := len(e.list)
	e.list = slices.DeleteFunc(e.list, func(s layout.EpochStart) bool { return s.Start >= end })
	e.dirty = e.dirty || len(e.list) != n
}

// TruncateStart removes the epochs that end at or before the log start offset.
func (e *History) TruncateStart(start int64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	keep := 0
	for i, s := range e.list {
		if s.Start <= start {
			keep = i
		}
	}
	if len(e.list) > 0 && e.list[keep].Start < start {
		e.list = slices.Delete(e.list, 0, keep)
		e.list[0].Start = start
		e.dirty = true
	}
}

// Encode returns the file contents and clears the dirty flag. If the write fails, the caller must call MarkDirty.
func (e *History) Encode() (data []byte, dirty bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	dirty, e.dirty = e.dirty, false
	return layout.EncodeEpochs(e.list), dirty
}

// Dirty reports whether the file is out of date.
func (e *History) Dirty() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.dirty
}

// MarkDirty records that writing the result of Encode has failed.
func (e *History) MarkDirty() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.dirty = true
}

// Decode replaces the history by the contents of a file. Errors wrap ErrCorrupt.
func (e *History) Decode(data []byte) error {
	list, err := layout.ParseEpochs(data)
	if err != nil {
		return err
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.list, e.dirty = list, false
	return nil
}
