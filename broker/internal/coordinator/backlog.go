package coordinator

import (
	"log/slog"

	"github.com/weirstream/weir/broker/internal/machine"
)

// backlog holds records of a load back, so that the machine is spared those that a later one of the same key replaces. That is
// most of a log that compaction has not reached, and clients wait while it is read.
type backlog struct {
	machine machine.Machine
	logger  *slog.Logger
	entries []entry
	last    map[string]*int // by key, where in entries its last value is
}

// maxBacklog is how many records wait at most. More would cost more in fresh memory than they spare.
const maxBacklog = 2048

func newBacklog(m machine.Machine, logger *slog.Logger) *backlog {
	return &backlog{machine: m, logger: logger, last: map[string]*int{}}
}

// entry is a record of a backlog.
type entry struct {
	machine.Record
	offset   int64
	replaces int // a record of the backlog, -1 for none
	replaced bool
}

// add takes the next record, and keeps its bytes until flush. A deletion and a record of a transaction do more than set a value,
// so they neither replace nor are replaced.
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

// flush gives the machine what is not replaced, in the order of the log.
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

// replay gives the machine one record. Where it does not understand that, the one before it counts.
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
