package owner

import (
	"maps"

	"github.com/weirstream/weir/delay/internal/timeline"
)

// All in milliseconds.
const (
	// validFor is how long after its start a round clears records. It lets a round run ahead of the due time, so that it
	// adds no lateness. The price is that a replacement written later than that races with the record it replaces.
	validFor = 500
	// lookahead is how long before a record is due its round starts, and scanInterval how often the index is checked for that.
	lookahead, scanInterval = 250, 100
	// stallTimeout is how long a record that is not cleared may block others before it is deferred.
	stallTimeout = 750
	// minDeferral and maxDeferral bound how long a record is deferred at a time.
	minDeferral, maxDeferral = 20, 5000
)

// barrier decides when a record with an id may be sent. A replacement or cancel for the record may be in any partition,
// and that partition's owner may be slow or dead.
//
// Invariant: a record with an id is sent only after this owner has applied the claims and commands of everything that
// was readable in any tier when a round started. That round must have started after the record was ingested, and at most
// validFor before its due time. Records without an id need no round.
//
// In a round, the owner writes a request to the command topic. Every owner reads its tiers to their ends, publishes the
// resulting claims and commands, and then responds in the same topic. The topic has one partition, so all of those
// precede the last response. For example, partition 0 holds id x, and a newer x is still unread in partition 1. Owner 1
// must read it and publish its claim before it responds, so owner 0 drops the old x before its round completes.
//
// This holds only if the owners together read every partition of every tier. So a round also verifies that this owner's
// layout is still the cluster's, and counts only responses from owners with the same layout. The first round after a
// start also holds back records without an id; see [startupBarrier].
//
// Two alternatives were rejected. Routing records by id would put each id in one partition, but producers choose the
// partition, and moving records would break the order of each key. Waiting a fixed time for claims would make records
// late, and would still deliver both records whenever an owner is down for longer than that.
type barrier struct {
	done    round  // the last completed round
	pending *round // nil if none is in flight
	started int64  // number of rounds

	// moved holds the ids that were moved or fired recently, with the number of the first round that clears them.
	moved map[timeline.ID]int64

	deferral deferral
}

// round is one request to all owners.
type round struct {
	number   int64
	start    int64            // in milliseconds since 1970
	offset   int64            // of the request
	ingested map[uint32]int64 // how far each log had been read
	missing  map[int32]bool   // partitions that have not responded
	warned   bool

	verified bool // the layout was current after the start
}

func newBarrier() barrier {
	return barrier{moved: map[timeline.ID]int64{}, deferral: newDeferral()}
}

// begin starts a round whose request is at an offset.
func (b *barrier) begin(now, offset int64, ingested map[uint32]int64, partitions int32) {
	b.started++
	b.pending = &round{number: b.started, start: now, offset: offset, ingested: ingested, missing: map[int32]bool{}}
	for n := range partitions {
		b.pending.missing[n] = true
	}
}

// handleAck applies an owner's response. A response with another layout is ignored: one of the two owners is about to
// restart, and the first round of its successor makes all owners respond again.
func (b *barrier) handleAck(m *RoundAck, layout uint64) {
	if m == nil || b.pending == nil || m.Next <= b.pending.offset || m.Layout != 0 && m.Layout != layout {
		return
	}
	delete(b.pending.missing, m.Partition)
	b.complete()
}

// confirm records that the layout was verified for the round in flight.
func (b *barrier) confirm() {
	b.pending.verified = true
	b.complete()
}

// complete ends the round in flight if it waits for nothing more.
func (b *barrier) complete() {
	if b.pending.verified && len(b.pending.missing) == 0 {
		b.done, b.pending = *b.pending, nil
		maps.DeleteFunc(b.moved, func(_ timeline.ID, number int64) bool { return number <= b.done.number })
	}
}

// move records a new due time, which rounds that have already started must not clear: the command also moves an older
// record with the same id whose replacement has not been claimed yet.
func (b *barrier) move(id timeline.ID, now, due int64) {
	if due <= now+validFor {
		b.moved[id] = b.started + 1
	}
}

// cleared reports whether a record may be sent once it is due.
func (b *barrier) cleared(k timeline.Key, id timeline.ID, when int64) bool {
	return id == (timeline.ID{}) || k.Offset < b.done.ingested[k.Log] && when <= b.done.start+validFor && b.moved[id] == 0
}

// age returns how long the round in flight has taken so far.
func (b *barrier) age(now int64) int64 {
	if b.pending == nil {
		return 0
	}
	return now - b.pending.start
}
