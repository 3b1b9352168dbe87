package fill

import (
	"fmt"
	"hash/crc32"
	"hash/fnv"
	"strings"
)

// A task commits the state of its feeds as marks in the metadata of its offsets. Every release carries over the marks that it
// does not know, so they survive a rollback. An odd value means that work is under way.
const (
	// Prefix starts the name of each of these marks. By itself, it is the mark of a task that has one for each of its feeds.
	Prefix = "feed/"
	// RereadMark, followed by a topic, has the offset up to which that topic has been read again.
	RereadMark = Prefix + "@"
	// SentMark has the number of records that the current fill has sent.
	SentMark = Prefix + "#"
	// ReceivedMark, followed by the id of a sender, has the number of the last record that was received from it.
	ReceivedMark = Prefix + ">"
	// VersionsMark has twice the sum of the versions of a task's stores, and is odd during a migration. The changelogs decide
	// whether a store is migrated; this only tells other instances.
	VersionsMark = Prefix + "="
	// MovedMark is set by a move to more partitions. Older source records are then in partitions that their keys have left.
	MovedMark = "moved"
)

// State is the value of a feed's mark.
//
// While a fill runs, the high bits hold its position. Afterwards they hold a hash of the feed's definition.
type State int64

const (
	running State = 1 << iota
	blind         // the fill began in a task whose offsets had no metadata
	filled        // the feed was filled, and was not there from the start; while it runs: its old rows are deleted

	flagBits = 3
	rootBits = 8

	// stale is the state of a feed that was missing from a version of the program that has committed since.
	stale State = 1 << 62
)

// Running reports whether the fill is not complete.
func (s State) Running() bool { return s&running != 0 }

// Stale reports whether the feed has missed changes.
func (s State) Stale() bool { return s == stale }

// Cleared reports whether a running fill has deleted the old rows.
func (s State) Cleared() bool { return s&filled != 0 }

// Position returns the index of the root that a running fill reads, and the [RowHash] of the last row that it has sent, or 0.
func (s State) Position() (root int, row int64) {
	return int(s >> flagBits & (1<<rootBits - 1)), int64(s >> (flagBits + rootBits))
}

// At returns the state of a running fill that has deleted the old rows, and is at a position.
func (s State) At(root int, row int64) State {
	return State(row<<rootBits|int64(root))<<flagBits | s&blind | filled | running
}

// RowHash identifies a row by its position in a store, which is too long for a mark. It is never 0.
func RowHash(position []byte) int64 {
	const offset, prime = 14695981039346656037, 1099511628211 // FNV-1a, without the allocation of package fnv
	h := uint64(offset)
	for _, b := range position {
		h = (h ^ uint64(b)) * prime
	}
	return max(1, int64((h^h>>32)&(1<<(62-flagBits-rootBits)-1)))
}

// Mark returns the name of a mark. name and topicID identify a feed or a handover; a topic that was deleted has lost its rows.
func Mark(name, topicID string) string {
	return fmt.Sprintf("%s%08x", Prefix, crc32.ChecksumIEEE([]byte(name+"@"+topicID)))
}

// Mark returns the name of the mark of f, given the id of its first topic.
func (f *Feed) Mark(topicID string) string { return Mark(f.name, topicID) }

// isFeedMark reports whether [Mark] has made a name.
func isFeedMark(name string) bool {
	id, ok := strings.CutPrefix(name, Prefix)
	return ok && id != "" && !strings.ContainsAny(id[:1], "@#>=")
}

// definition returns the state of a feed that has always been there.
func definition(f *Feed, generation int64) State {
	h := fnv.New32a()
	_, _ = fmt.Fprint(h, f.Selection, generation) // a hash does not fail
	return State(h.Sum32()) << flagBits
}
