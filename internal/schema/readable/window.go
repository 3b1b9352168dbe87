package readable

import (
	"context"
	"encoding/binary"
	"time"

	"github.com/weirstream/weir/internal/schema/schemajson"
)

// Window is the window of a key, in milliseconds. Only the key of a session has an end.
type Window struct {
	Start int64  `json:"start_ms"`
	End   *int64 `json:"end_ms,omitempty"`
}

// String returns START or START/END.
func (w *Window) String() string {
	text := FormatMillis(w.Start)
	if w.End != nil {
		text += "/" + FormatMillis(*w.End)
	}
	return text
}

// FormatMillis returns a time in milliseconds since 1970 as values show it.
func FormatMillis(ms int64) string {
	return time.UnixMilli(ms).UTC().Format(timestampLayout(time.Millisecond) + "Z")
}

// The times that eight bytes at the end of a key are taken for. Before the year 2000 they might be any number, unless text precedes them.
const (
	year2000       = 946_684_800_000
	year2100       = 4_102_444_800_000
	longestSession = 366 * 86_400_000
)

// The lengths of what Kafka Streams appends to a key.
const (
	sessionTail   = 16 // an end and a start
	windowTail    = 8  // a start
	changelogTail = 12 // a start and a sequence number
)

// windowOf returns the window that a key ends with, or nil if its tail cannot be one.
func windowOf(tail []byte) *Window {
	w := &Window{Start: int64(binary.BigEndian.Uint64(tail))}
	last := w.Start
	if len(tail) == sessionTail {
		w.Start, w.End = int64(binary.BigEndian.Uint64(tail[windowTail:])), &last
	}
	if w.Start < 0 || last < w.Start || last >= year2100 || last-w.Start > longestSession {
		return nil
	}
	return w
}

// windowed reads a key that ends with a window. The end of a binary key can pass for a time, so a reading wins that makes sense of the rest.
func (r *Reader) windowed(ctx context.Context, p schemajson.Part) (key Value, ok bool) {
	whole := p.Data
	for _, tail := range [...]int{sessionTail, windowTail, changelogTail} {
		n := len(whole) - tail
		if n <= 0 {
			continue
		}
		w := windowOf(whole[n:])
		if w == nil {
			continue
		}
		p.Data = whole[:n]
		inner, _ := r.read(ctx, p) // without its schema it is binary
		if inner.Window = w; inner.Kind != Binary {
			return inner, true
		}
		if !ok && w.Start >= year2000 {
			key, ok = guess(p.Data), true
			key.Window = w
		}
	}
	return key, ok
}
