package commitlog

import (
	"math"

	"github.com/weirstream/weir/broker/internal/commitlog/segment"
	"github.com/weirstream/weir/broker/internal/record"
)

// AppendForSync is Append for callers that treat a batch as stored only after OnSync reports it. In Fsync mode the bytes may
// be buffered in memory until the next sync round, and are lost if the process dies.
//
// Appends are buffered while the log is being synced. Appending to a file during its fsync is expensive: its last page is
// already being written and has to be written again, along with the file size. The next round writes the whole buffer with
// one call.
func (l *Log) AppendForSync(batches []byte, epoch int32) (first, last int64, err error) {
	return l.append(batches, epoch, true)
}

// tryBuffer buffers batches that already have their offsets and end before next, and reports whether it did. It requires
// preallocated space, because a batch can no longer be rejected once its offsets are returned. The caller holds mu.
func (l *Log) tryBuffer(c *Config, batches []byte, next int64) bool {
	if !l.inRound || c.Durability != Fsync {
		return false
	}
	s := l.active()
	size := s.Size() + int64(len(l.buffer.Bytes()))
	if l.mustRoll(s, size, c, batches, next) {
		return false
	}
	h, err := l.open(s)
	if err != nil || !s.Reserve(h, size+int64(len(batches)), c.SegmentBytes, c.Preallocate) || !l.buffer.Add(batches) {
		return false
	}
	l.bufferedFrom.Store(min(l.bufferedFrom.Load(), l.end.Load()))
	return true
}

// flushBuffer writes the buffered batches. A failure takes the directory offline. The caller holds mu.
func (l *Log) flushBuffer() error {
	if l.buffer.Bytes() == nil {
		return nil
	}
	if err := l.usable(); err != nil {
		return err
	}
	s := l.active()
	h, err := l.open(s)
	if err == nil {
		err = s.Append(h, l.buffer.Bytes(), l.end.Load(), l.config.Load().IndexIntervalBytes)
	}
	if err != nil {
		return l.dir.fail("append", err)
	}
	l.buffer.Drop()
	l.bufferedFrom.Store(math.MaxInt64)
	return l.writeIndex(s)
}

// flushUpTo writes the buffered batches if any of them is below upTo.
func (l *Log) flushUpTo(upTo int64) error {
	if upTo <= l.bufferedFrom.Load() {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.flushBuffer()
}

// ReadAsReplica is Read up to the log end, for followers. Buffered batches are copied from memory. Followers read each batch
// immediately, so flushing for them would cancel the benefit of AppendForSync.
func (l *Log) ReadAsReplica(from int64, maxBytes int, minOne bool) (Range, error) {
	bufferedFrom := l.bufferedFrom.Load()
	if from >= bufferedFrom {
		if r, ok := l.readBuffered(from, maxBytes, minOne); ok {
			return r, l.usable()
		}
	}
	end := l.end.Load()
	if from < bufferedFrom {
		end = min(end, bufferedFrom)
	}
	catchingUp := from < l.hw.Load() // skip the order check for in-sync followers: producers wait for them, and they read fresh data
	return l.readRange(segment.Query{From: from, UpTo: end, MaxBytes: maxBytes, MinOne: minOne, Ordered: catchingUp})
}

// readBuffered copies whole batches from the buffer, and reports whether it contains the offset from.
func (l *Log) readBuffered(from int64, maxBytes int, minOne bool) (Range, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	buffered := l.buffer.Bytes()
	if buffered == nil || from < l.bufferedFrom.Load() || from >= l.end.Load() {
		return Range{}, false
	}
	first, end := -1, 0
	for at := 0; at < len(buffered); {
		b, _, err := record.Split(buffered[at:])
		if err != nil {
			return Range{}, false // unreachable: the batches were already split successfully
		}
		at += len(b)
		if b.NextOffset() <= from {
			continue
		}
		if first < 0 {
			first = at - len(b)
			end = first
		}
		if at-first > maxBytes && (!minOne || end > first) {
			break
		}
		end = at
	}
	if first < 0 {
		return Range{}, false
	}
	return segment.Copied(buffered[first:end]), true
}
