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
	empty bool                // the last epoch has had no batch since it was assigned
}

// Assign starts an epoch at an offset, unless a later epoch has started. data is set if the epoch has a batch. Only then
// does it have to be saved to the file.
func (h *History) Assign(epoch int32, start int64, data bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for n := len(h.list); data && n > 0 && h.list[n-1].Epoch > epoch && h.list[n-1].Start <= start; n-- {
		h.list, h.dirty = h.list[:n-1], true // that leader wrote nothing before records of an earlier epoch continued
	}
	if n := len(h.list); epoch < 0 || n > 0 && h.list[n-1].Epoch >= epoch {
		if data && n > 0 && h.list[n-1].Epoch == epoch { // in a mirrored log, its first batch may follow a gap
			h.dirty, h.empty = h.dirty || h.empty || h.list[n-1].Start == start, false
		}
		return
	}
	h.list = slices.DeleteFunc(h.list, func(s layout.EpochStart) bool { return s.Start >= start })
	h.list = append(h.list, layout.EpochStart{Epoch: epoch, Start: start})
	h.dirty, h.empty = h.dirty || data, !data
}

// Latest returns the newest epoch; ok is false when there is none.
func (h *History) Latest() (int32, bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.list) == 0 {
		return -1, false
	}
	return h.list[len(h.list)-1].Epoch, true
}

// List returns a copy of the history.
func (h *History) List() []layout.EpochStart {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.list)
}

// End returns the largest known epoch that is not above the given one, and its end offset in a log that ends at logEnd.
func (h *History) End(epoch int32, logEnd int64) (int32, int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	n := len(h.list)
	switch {
	case n == 0 || epoch < 0 || epoch > h.list[n-1].Epoch:
		return -1, -1
	case epoch == h.list[n-1].Epoch:
		return epoch, logEnd
	}
	above := slices.IndexFunc(h.list, func(s layout.EpochStart) bool { return s.Epoch > epoch })
	if above == 0 {
		return epoch, h.list[0].Start
	}
	return h.list[above-1].Epoch, h.list[above].Start
}

// Of returns the epoch of the record before the offset next, or -1 if it is unknown.
func (h *History) Of(next int64) int32 {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, s := range slices.Backward(h.list) {
		if s.Start < next {
			return s.Epoch
		}
	}
	return -1
}

// TruncateEnd removes the epochs that start at or after the log end offset.
func (h *History) TruncateEnd(end int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	n := len(h.list)
	h.list = slices.DeleteFunc(h.list, func(s layout.EpochStart) bool { return s.Start >= end })
	h.dirty = h.dirty || len(h.list) != n
}

// TruncateStart removes the epochs that end at or before the log start offset.
func (h *History) TruncateStart(start int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	keep := 0
	for i, s := range h.list {
		if s.Start <= start {
			keep = i
		}
	}
	if len(h.list) > 0 && h.list[keep].Start < start {
		h.list = slices.Delete(h.list, 0, keep)
		h.list[0].Start = start
		h.dirty = true
	}
}

// Encode returns the file contents and clears the dirty flag. If the write fails, the caller must call MarkDirty.
func (h *History) Encode() (data []byte, dirty bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	dirty, h.dirty = h.dirty, false
	return layout.EncodeEpochs(h.list), dirty
}

// Dirty reports whether the file is out of date.
func (h *History) Dirty() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.dirty
}

// MarkDirty records that writing the result of Encode has failed.
func (h *History) MarkDirty() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.dirty = true
}

// Decode replaces the history by the contents of a file. Errors wrap ErrCorrupt.
func (h *History) Decode(data []byte) error {
	list, err := layout.ParseEpochs(data)
	if err != nil {
		return err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.list, h.dirty = list, false
	return nil
}
