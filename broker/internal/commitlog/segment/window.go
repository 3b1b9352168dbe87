package segment

import (
	"sync"
	"sync/atomic"

	"github.com/weirstream/weir/broker/internal/record"
)

const (
	// windowSize is the read-ahead size for small reads.
	windowSize = 64 << 10
	// evictEvery limits thrashing when there are too few windows: only one in this many readers that find no free window takes
	// one from another segment.
	evictEvery = 16
)

// windows is the pool of read-ahead buffers, for a bounded number of segments. A window mirrors bytes of the file, so a
// segment releases its window when it is truncated or retired.
type windows struct {
	limit  int
	mu     sync.Mutex
	all    []*window
	free   []*window
	oldest int // index in all of the next window to evict
	misses int // failed requests since the last eviction attempt

	sink atomic.Uint32 // keeps the compiler from optimizing Prefetch away
}

// window is a cached byte range of a segment's file. It may be refilled only after its segment and all readers have released it.
type window struct {
	pool  *windows
	refs  atomic.Int32 // its segment, and readers
	owner *Segment     // the segment that acquired it last; guarded by the pool's mutex
	at    int64        // file position of the cached bytes
	bytes []byte
}

// acquire returns an unfilled window with one reference for a segment, or nil.
func (ws *windows) acquire(s *Segment) *window {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	var w *window
	switch n := len(ws.free); {
	case n > 0:
		w, ws.free = ws.free[n-1], ws.free[:n-1]
	case len(ws.all) < ws.limit:
		w = &window{pool: ws, bytes: make([]byte, windowSize)}
		ws.all = append(ws.all, w)
	default:
		w = ws.evict()
	}
	if w != nil {
		w.owner = s
		w.refs.Store(1)
	}
	return w
}

// evict occasionally takes a window from its segment, unless readers hold it. The caller holds the mutex.
func (ws *windows) evict() *window {
	if ws.misses++; ws.misses < evictEvery || len(ws.all) == 0 {
		return nil
	}
	ws.misses = 0
	w := ws.all[ws.oldest]
	ws.oldest = (ws.oldest + 1) % len(ws.all)
	if w.owner.window.CompareAndSwap(w, nil) && w.refs.Add(-1) == 0 {
		return w
	}
	return nil
}

// Release drops a reference. The last one returns the window to the pool.
func (w *window) Release() {
	if w.refs.Add(-1) > 0 {
		return
	}
	w.pool.mu.Lock()
	defer w.pool.mu.Unlock()
	w.pool.free = append(w.pool.free, w)
}

// tryRetain adds a reference, unless the window has none left.
func (w *window) tryRetain() bool {
	for n := w.refs.Load(); n > 0; n = w.refs.Load() {
		if w.refs.CompareAndSwap(n, n+1) {
			return true
		}
	}
	return false
}

// from returns n bytes of the file at pos, or nil if the window does not contain them.
func (w *window) from(pos int64, n int) []byte {
	off := pos - w.at
	if off < 0 || off+int64(n) > int64(len(w.bytes)) {
		return nil
	}
	return w.bytes[off : off+int64(n) : off+int64(n)]
}

// windowAt returns the segment's window if it contains n bytes at pos. The caller must release it.
func (s *Segment) windowAt(pos int64, n int) *window {
	w := s.window.Load()
	if w == nil || !w.tryRetain() {
		return nil
	}
	if s.window.Load() == w && w.from(pos, n) != nil {
		return w
	}
	w.Release()
	return nil
}

// readAhead fills a window from pos, for a reader that needs n bytes now. The caller must release it. It returns nil if little
// data follows, if no window is available, or if the read fails. In the last case the caller's own read reports the error.
func (s *Segment) readAhead(sc *Scanner, pos int64, n int) *window {
	size := min(s.size.Load()-pos, windowSize) // a truncation since the scanner was created is detected below
	if size < int64(2*n) {
		return nil
	}
	s.dropWindow()
	w := s.Log.pool.windows.acquire(s)
	if w == nil {
		return nil
	}
	w.at, w.bytes = pos, w.bytes[:size]
	if sc.ReadFull(w.bytes, pos) != nil {
		w.Release()
		return nil
	}
	w.refs.Add(1)
	if old := s.window.Swap(w); old != nil {
		old.Release()
	}
	if s.positions.truncations.Load() != sc.truncations {
		if s.window.CompareAndSwap(w, nil) {
			w.Release()
		}
		w.Release()
		return nil
	}
	return w
}

// invalidate discards cached positions and bytes, including those that reads in progress are about to cache.
func (s *Segment) invalidate() {
	s.positions.invalidate()
	s.dropWindow()
}

// dropWindow releases the segment's window.
func (s *Segment) dropWindow() {
	if w := s.window.Swap(nil); w != nil {
		w.Release()
	}
}

// MaxPrefetch is the maximum number of segments for one call of Prefetch.
const MaxPrefetch = 32

// Prefetch loads the data for a small read, at one offset of each segment, into the CPU cache. Segments may be nil. Each loop
// touches a little of every segment, so that the cache misses overlap instead of occurring one by one during the reads.
func Prefetch(segs []*Segment, from []int64) {
	var windows [MaxPrefetch]*window
	var at [MaxPrefetch]int64
	for i, s := range segs {
		if s != nil {
			windows[i], at[i] = s.window.Load(), s.cachedPosition(from[i])
		}
	}
	sum := uint32(0)
	for i, s := range segs {
		if w := windows[i]; w != nil {
			sum += uint32(w.refs.Load()) + uint32(s.Log.pool.max)
		}
	}
	for i, s := range segs {
		if windows[i] != nil {
			windows[i] = s.windowAt(at[i], record.HeaderSize)
		}
	}
	for i, w := range windows {
		if w != nil {
			head := w.from(at[i], record.HeaderSize)
			sum += uint32(head[0]) + uint32(head[record.HeaderSize-1])
		}
	}
	for _, w := range windows {
		if w != nil {
			w.pool.sink.Store(sum)
			w.Release()
		}
	}
}
