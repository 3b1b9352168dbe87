package window

import (
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/weirstream/weir/streams/internal/op"
)

// Buffer configures the buffer of Table.Suppress.
type Buffer struct {
	records, bytes int64
	strict         bool
}

// Unbounded returns a buffer without limits.
func Unbounded() Buffer { return Buffer{records: math.MaxInt64, bytes: math.MaxInt64, strict: true} }

// MaxRecords returns a buffer for n rows, which emits the oldest row early when it is full.
func MaxRecords(n int64) Buffer { return Buffer{records: n, bytes: math.MaxInt64} }

// MaxBytes returns a buffer for n bytes of keys, values and headers, which emits the oldest row early when it is full.
func MaxBytes(n int64) Buffer { return Buffer{records: math.MaxInt64, bytes: n} }

// MaxRecords implements streams.Buffer.MaxRecords.
func (b Buffer) MaxRecords(n int64) Buffer { b.records = n; return b }

// MaxBytes implements streams.Buffer.MaxBytes.
func (b Buffer) MaxBytes(n int64) Buffer { b.bytes = n; return b }

// EmitEarlyWhenFull implements streams.Buffer.EmitEarlyWhenFull.
func (b Buffer) EmitEarlyWhenFull() Buffer { b.strict = false; return b }

// ShutDownWhenFull implements streams.Buffer.ShutDownWhenFull.
func (b Buffer) ShutDownWhenFull() Buffer { b.strict = true; return b }

// Suppressed specifies which changes of a table are suppressed, and for how long.
type Suppressed struct {
	wait   time.Duration
	final  bool
	buffer Buffer
}

// UntilTimeLimit suppresses the changes of each key for the given stream time, counted from the first buffered change.
func UntilTimeLimit(wait time.Duration, b Buffer) Suppressed {
	return Suppressed{wait: wait, buffer: b}
}

// UntilWindowCloses suppresses windowed results until they are final. The buffer must be unbounded or shut down when it
// is full.
func UntilWindowCloses(b Buffer) Suppressed { return Suppressed{final: true, buffer: b} }

// Suppression validates s and converts it for the operator. If final is set, the caller must check that the windows close.
func Suppression[K any](s Suppressed) (by op.Suppression[K], final bool, err error) {
	by = op.Suppression[K]{
		Wait: Millis(s.wait), Time: op.TimeOfRecord[K],
		Records: s.buffer.records, Bytes: s.buffer.bytes, EmitEarly: !s.buffer.strict, Final: s.final,
	}
	switch {
	case s.buffer.records <= 0 || s.buffer.bytes <= 0:
		err = errors.New("a buffer needs capacity for at least one record and one byte")
	case s.wait < 0:
		err = fmt.Errorf("the wait %v is negative", s.wait)
	case s.final && by.EmitEarly:
		err = errors.New("final results cannot be emitted early: let the buffer be unbounded or shut down when it is full")
	}
	return by, s.final, err
}
