package timeline

import (
	"encoding/binary"
	"maps"
	"math"

	"github.com/weirstream/weir/statestore"
)

// UseCopy wipes the index unless it was built from the same copy of the topics, because another copy may have other records at the
// same offsets. id is "" if no topic was ever mirrored.
func (t *Timeline) UseCopy(id string) error {
	if t.at.Copy == id {
		return nil
	}
	t.at.Copy = id
	return t.Wipe()
}

// Adopt returns the step that makes the progress fit logs that a mirror has copied, or nil if it fits. ends has, for each such
// log and each of its moves, the offset at which the copy ended. The step must be committed before any log is replayed or read.
//
// After a failover, the state may describe records that were not copied. For example, the read position is 10, offset 8 is
// canceled, and the copy ends at 7. New records get the offsets from 7 on, and would count as sent or canceled. So the position
// goes back to 7, and the overrides from there on are deleted. [Progress.Moves] keeps that from happening twice.
func (t *Timeline) Adopt(now int64, ends map[uint32][]int64) (*Step, error) {
	s, moves := t.begin(now), map[uint32]int{}
	maps.Copy(moves, s.Progress.Moves)
	for log, all := range ends {
		if moves[log] >= len(all) {
			continue
		}
		if err := s.truncate(log, all[moves[log]]); err != nil {
			return nil, err
		}
		moves[log], s.mustCommit = len(all), true
	}
	if !s.mustCommit {
		return nil, nil
	}
	s.Progress.Moves = moves
	return s, nil
}

// truncate forgets the records of a log from an offset on. The index must not have any of them.
func (s *Step) truncate(log uint32, end int64) error {
	if l := s.Progress.Logs[log]; l.Next > end {
		s.Progress.Logs[log] = Log{Topic: l.Topic, Next: end}
	}
	from, to := offsetRow(overrideRows, log, end), offsetRow(overrideRows, log, math.MaxInt64)
	for p, err := range s.t.db.Range(from, to, statestore.Ascending) {
		if err != nil {
			return err
		}
		offset := int64(binary.BigEndian.Uint64(p.Key[len(p.Key)-8:]))
		if err := s.restoreOverride(recordPos{log, offset}, nil); err != nil {
			return err
		}
	}
	return nil
}
