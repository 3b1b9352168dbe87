package coordinator

import (
	"log/slog"

	"github.com/weirstream/weir/broker/internal/machine"
)

// backlog buffers records during a load, so that records superseded by a later one with the same key are not replayed.
// Most records in the uncompacted part of a log are superseded, and clients are waiting for the load to finish.
type backlog struct {
	machine machine.Machine
	logger  *slog.Logger
	entries []entry
	last    map[string]*int // index in entries of each key's latest value
}

// maxBacklog is the most records that are buffered. A larger buffer would cost more in allocation than it saves.
const maxBacklog = 2048

func newBacklog(m machine.Machine, logger *slog.Logger) *backlog {
	return &backlog{machine: m, logger: logger, last: map[string]*int{}}
}

// entry is a record of a backlog.
type entry struct {
	machine.Record
	offset   int64
	replaces int // index of the entry that this one supersedes, or -1
	replaced bool
}

// add buffers a record and retains its bytes until flush. Tombstones and transactional records do more than set a value,
// so they neither supersede other records nor are superseded.
func (b *backlog) add(r machine.Record, offset int64) {
	at, next := len(b.entries), entry{Record: r, offset: offset, replaces: -1}
	switch last := b.last[string(r.Key)]; {
	case r.Value == nil || r.Txn != nil:
		delete(b.last, string(r.Key))
	case last == nil:
		b.last[string(r.Key)] = new(at)
	default:
		b.entries[*last].replaced = true
		next.replaces, *last = *last, at
	}
	if b.entries = append(b.entries, next); len(b.entries) == maxBacklog {
		b.flush()
	}
}

// flush replays the records that were not superseded, in log order.
func (b *backlog) flush() {
	for at := range b.entries {
		if !b.entries[at].replaced {
			delete(b.last, string(b.entries[at].Key))
			b.replay(at)
		}
	}
	clear(b.entries)
	b.entries = b.entries[:0]
}

// replay applies one record. If the machine rejects it, replay falls back to the record that it superseded.
func (b *backlog) replay(at int) {
	for ; at >= 0; at = b.entries[at].replaces {
		err := b.machine.Replay(b.entries[at].Record)
		b.machine.Commit(1)
		if err == nil {
			return
		}
		b.logger.Warn("coordinator record skipped", slog.Int64("offset", b.entries[at].offset), slog.Any("err", err))
	}
}
