package sorter

import (
	"errors"
	"hash/maphash"
	"math"
	"sort"

	"github.com/weirstream/weir/streams/processor"
)

// The last change of a row must stay the last. If a change is older than earlier ones of its key, a keyed sorter therefore moves those back
// to its time. The row as of a time is then the last change that is not later.
//
// Moving the older change forward instead would not survive a restart: compaction may have removed the changes that explain its new time,
// and the cursor would then cover it. A record with a negative time has none, and moves no other.

// maxKeptKeys is for how many keys an empty sorter keeps the memory.
const maxKeptKeys = 1 << 12

// keyTimes knows the times of the records of each key that a sorter holds.
type keyTimes struct {
	seed   maphash.Seed
	newest map[uint64]int64 // by the hash of a key; a collision only causes a move that changes nothing
	grown  bool

	moves    map[string][]rank // by key, the changes that earlier ones have yet to move to; offsets and times ascend
	earliest int64             // the lowest time in moves
}

// KeepKeyOrder makes the sorter keep the order of each key. It has no effect while the sorter has records or a cursor, since their order is decided.
func (s *Sorter) KeepKeyOrder() {
	if s.len == 0 && s.cursor.Next == 0 {
		s.cursor.Keyed = true
	}
}

// Overtakes reports whether a keyed sorter would have to move records for a new one.
func (s *Sorter) Overtakes(key []byte, time int64) bool {
	return s.keys.hasNewer(key, s.raised(Position{Time: time}).Time)
}

func (k *keyTimes) hasNewer(key []byte, time int64) bool {
	if len(k.newest) == 0 || key == nil {
		return false
	}
	newest, ok := k.newest[maphash.Bytes(k.seed, key)]
	return ok && newest > time
}

// HasPassed reports whether the sorter has returned a record of a time, or a later one. A new record of that time must not overtake
// others, because the cursor would cover them.
func (s *Sorter) HasPassed(time int64) bool { return s.cursor.Next > 0 && time <= s.cursor.Time }

// Skip takes the place of [Sorter.Add] for a record that the cursor covers. After a restart, it shows which others were moved and returned.
func (s *Sorter) Skip(m *processor.Message, time int64) {
	if time >= 0 {
		s.keys.planMove(m, time)
	}
}

func (k *keyTimes) planMove(m *processor.Message, time int64) {
	if !k.hasNewer(m.Key, time) {
		return
	}
	if k.moves == nil {
		k.moves, k.earliest = map[string][]rank{}, math.MaxInt64
	}
	moves := k.moves[string(m.Key)]
	moves = moves[:sort.Search(len(moves), func(i int) bool { return moves[i].Time >= time })]
	k.moves[string(m.Key)], k.earliest = append(moves, rank{Position: Position{Time: time}, offset: m.Offset}), min(k.earliest, time)
}

// Move moves the records that others have overtaken, and drops those that the cursor then covers. That sorts all records again, so it
// waits until the next one may be affected. After a restart, call it once all records below the cursor's limit are added or skipped.
func (s *Sorter) Move() error {
	if s.keys.moves == nil || s.len == 0 || s.keys.earliest > s.Next().Time {
		return nil
	}
	old, moves := Sorter{memory: s.memory, runs: s.runs}, s.keys.moves
	s.memory, s.runs, s.bytes, s.oldest, s.cursor.Moved = heap{}, runs{create: s.runs.create}, 0, nil, true
	s.keys.clear()
	for range s.len {
		at := old.Next()
		m, err := old.take()
		own := moves[string(m.Key)]
		if i := sort.Search(len(own), func(i int) bool { return own[i].offset > m.Offset }); i < len(own) && m.Key != nil {
			at.Time = min(at.Time, own[i].Time)
		}
		switch {
		case err != nil:
		case s.cursor.Covers(at, m.Offset):
			s.release(m.Offset)
		default:
			err = s.hold(&m, at)
		}
		if err != nil {
			return errors.Join(err, old.Close())
		}
	}
	return nil
}

func (k *keyTimes) add(key []byte, time int64) {
	if k.newest == nil {
		k.seed, k.newest = maphash.MakeSeed(), map[uint64]int64{}
	}
	hash := maphash.Bytes(k.seed, key)
	if held, ok := k.newest[hash]; !ok || held < time {
		k.newest[hash], k.grown = time, k.grown || len(k.newest) > maxKeptKeys
	}
}

func (k *keyTimes) clear() {
	if k.moves = nil; k.grown {
		k.newest, k.grown = nil, false
	}
	clear(k.newest)
}

// remove forgets a key whose newest record is returned. Others of that time may be left, but new records are raised to it.
func (k *keyTimes) remove(key []byte, time int64) {
	if len(k.newest) == 0 {
		return
	}
	if hash := maphash.Bytes(k.seed, key); k.newest[hash] <= time {
		delete(k.newest, hash)
	}
}
