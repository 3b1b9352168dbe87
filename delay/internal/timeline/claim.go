package timeline

import (
	"cmp"
	"encoding/binary"

	"github.com/weirstream/weir/internal/redelivery/delayformat"
	"github.com/weirstream/weir/statestore"
)

// Resolve is the command that applies the claim of another partition.
const Resolve delayformat.Op = "claim"

// Claim notifies the other partitions that a record with an id is pending. Producers use different partitioners, so an
// older record with that id may be pending in any partition.
//
// A partition that receives a claim drops its own record if that is older. If its own is newer, it repeats its own claim,
// because the sender may have seen that one before it had read its record. So the newest record is never dropped, and claims
// can be applied late or twice. Records stay in their partitions, which keeps the order of each key.
type Claim struct {
	ID      ID
	Written int64 // log append time of the record, in milliseconds since 1970
}

const claimSize = len(ID{}) + 8

// AppendClaims appends the binary form of claims.
func AppendClaims(b []byte, claims []Claim) []byte {
	for _, c := range claims {
		b = binary.BigEndian.AppendUint64(append(b, c.ID[:]...), uint64(c.Written))
	}
	return b
}

// ParseClaims returns the commands for the claims that partition from sent to partition to. A partition ignores its own.
func ParseClaims(b []byte, from, to int32) []Command {
	if from == to {
		return nil
	}
	commands := make([]Command, 0, len(b)/claimSize)
	for ; len(b) >= claimSize; b = b[claimSize:] {
		written := int64(binary.BigEndian.Uint64(b[len(ID{}):]))
		commands = append(commands, Command{Op: Resolve, ID: ID(b), By: &Source{Written: written}, tie: cmp.Compare(from, to)})
	}
	return commands
}

// resolve applies the claim of another partition.
func (s *Step) resolve(c *Command) error {
	r, err := s.id(c.ID)
	switch {
	case r == nil || err != nil:
		return err
	case r.result != Pending:
		if r.at <= c.By.Written { // the id was reused, and the partition that now holds it reports its result
			s.ids[c.ID] = nil
		}
		return nil
	case cmp.Or(cmp.Compare(c.By.Written, r.written), c.tie) < 0:
		s.Claims = append(s.Claims, Claim{c.ID, r.written})
		return nil
	}
	e, err := s.entry(r.key)
	if e == nil || err != nil {
		return err
	}
	s.remove(e)
	s.ids[c.ID] = nil
	return s.markDone(e, Replaced)
}

// Announce claims the ids of all pending records, unless the progress shows that this was done. It is needed after a
// version without claims has owned the partition. commit must commit and apply each step.
func (t *Timeline) Announce(now int64, commit func(*Step) error) error {
	for from := []byte{idRows}; from != nil && !t.at.Committed.Claimed; {
		s := t.begin(now)
		var err error
		if from, err = s.claimFrom(from); err != nil {
			return err
		}
		s.Progress.Claimed = from == nil
		if s.IsLocal() {
			t.at.Committed.Claimed = true // the next commit publishes it
		} else if err := commit(s); err != nil {
			return err
		}
	}
	return nil
}

// ForgetClaims makes the next [Timeline.Announce] claim all ids again.
func (t *Timeline) ForgetClaims() { t.at.Committed.Claimed = false }

// claimFrom claims one batch of ids, and returns the row to continue from, or nil after the last batch.
func (s *Step) claimFrom(from []byte) ([]byte, error) {
	for p, err := range s.t.db.Range(from, []byte{idRows + 1}, statestore.Ascending) {
		if err != nil {
			return nil, err
		}
		r, err := parseID(p.Value)
		if err != nil || len(p.Key) != 1+len(ID{}) {
			return nil, errCorrupt
		}
		if len(s.Claims) == maxStepRecords {
			return idKey(ID(p.Key[1:])), nil
		}
		if r.result == Pending {
			s.Claims = append(s.Claims, Claim{ID(p.Key[1:]), r.written})
		}
	}
	return nil, nil
}

// HasIDs reports whether a record with an id may be waiting.
func (t *Timeline) HasIDs() bool { return t.hasIDs }
