package continuity

import "fmt"

// Mark identifies the last transaction that a connector started to read. The server sent no other transaction between
// it and the connector's position. A Mark without an XID is the LSN at which the connector started.
type Mark struct {
	LSN    uint64 // where the commit record begins
	XID    uint32
	Micros int64 // time of the commit
}

// End returns the LSN that the WAL must reach to contain the mark.
func (m Mark) End() uint64 {
	if m.XID == 0 {
		return m.LSN
	}
	return m.LSN + 1
}

// Encode encodes the mark for the position lsn.
func (m Mark) Encode(lsn uint64) string {
	return fmt.Sprintf("%d:%d:%d:%d", m.LSN, m.XID, m.Micros, lsn)
}

// DecodeMark decodes the mark for the position lsn. It returns the zero Mark if the mark was encoded for another
// position, so that a user can edit the LSN of an offset and leave the rest unchanged.
func DecodeMark(text string, lsn uint64) Mark {
	var m Mark
	var of uint64
	if _, err := fmt.Sscanf(text, "%d:%d:%d:%d", &m.LSN, &m.XID, &m.Micros, &of); err != nil || of != lsn {
		return Mark{}
	}
	return m
}

// Replay compares a stream that starts at a mark with what the connector read there before.
//
// A server restored from a file-level backup keeps its system identifier and timeline, and its WAL soon grows past the
// position. Only the WAL's content shows that it has diverged. The restored slot is as old as the backup, so the
// server can still send that range.
type Replay struct {
	last         Mark
	position     uint64
	awaitingMark bool // the mark's transaction has not arrived yet
	done         bool
}

// NewReplay returns the replay up to a position. The server sends nothing that was committed before confirmed.
func NewReplay(last Mark, position, confirmed uint64) *Replay {
	r := &Replay{last: last, position: position, awaitingMark: last.XID != 0 && confirmed <= last.LSN}
	r.done = !r.awaitingMark && max(confirmed, last.LSN) >= position
	return r
}

// Done reports whether the WAL was found to match. The message that ended the replay, and all later ones, are new to
// the connector.
func (r *Replay) Done() bool { return r.done }

// Begin records the start of a streamed transaction.
func (r *Replay) Begin(tx Mark) error {
	switch {
	case r.awaitingMark && tx != r.last:
		return r.missing()
	case !r.awaitingMark && tx.LSN < r.position:
		return fmt.Errorf("the WAL has transaction %d at %s, where it had none when the connector read it: %s", tx.XID, Format(tx.LSN),
			restored)
	}
	r.awaitingMark, r.done = false, tx.LSN >= r.position
	return nil
}

// Reached records that the server has sent everything committed before lsn.
func (r *Replay) Reached(lsn uint64) error {
	if r.awaitingMark && lsn > r.last.LSN {
		return r.missing()
	}
	r.done = !r.awaitingMark && lsn >= r.position
	return nil
}

const restored = "the server was restored from a backup, and has written other changes since"

func (r *Replay) missing() error {
	return fmt.Errorf("the WAL no longer has transaction %d, which the connector read at %s: %s", r.last.XID, Format(r.last.LSN), restored)
}
