// Package timeline is the state machine for one partition of all tiers. It tracks which records are pending, which are
// due, and what happened to the rest. It does no network I/O; package owner drives it.
//
// A timeline reads the logs of its tiers in any order, and sends records in [Key] order: by due time, then log, then
// offset. Its durable state in Kafka is small, no matter how many records are pending:
//
//   - the [Progress]: the read position in each log, and the key of the last record sent;
//   - an [Override] for each record that was cancelled, replaced or rescheduled.
//
// Invariant: for a record before its log's read position, the override gives its state. Without an override, it has been
// sent if its key is at most Progress.Sent, and is pending otherwise. The local index holds the pending records in key
// order with their payloads. It is only a cache: if it is lost or stale, it is rebuilt from the logs by this rule.
//
// For example, offsets 0, 1 and 2 of a log are due at 30, 10 and 20, and offset 0 is cancelled. After offset 1 is sent,
// the state is: read position 3, Sent = 10, and one override. A new owner rereads the log and finds that only offset 2
// is pending. Once Sent passes 30, the rule itself excludes offset 0, so the override is deleted.
//
// A committed consumer offset would not be enough, because records are not sent in offset order. A changelog with an
// entry for each pending record would work, but would add a write and a tombstone for every record.
//
// Every change is a [Step]. The owner writes the step's records, overrides and progress in one transaction, and applies
// the step after the commit. A step that is never applied changes nothing.
package timeline

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"

	"github.com/weirstream/weir/statestore"
)

// Timeline is the index of one partition. It is not safe for concurrent use, but other goroutines may read its database.
type Timeline struct {
	db    statestore.DB
	at    position
	front Key // no pending record precedes it
	logs  map[uint32]*tally

	filter   idFilter
	hasIDs   bool      // the index has had a row for an id since it was opened
	restored *Progress // the latest progress passed to Restore
}

// position is the checkpoint of an index. It is stored as a row of the index itself.
type position struct {
	Committed Progress       `json:"said"`  // the last committed progress
	Next      map[uint32]Log `json:"next"`  // the read position in each log, committed or not
	State     int64          `json:"state"` // the read position in the state topic
	Time      int64          `json:"time"`  // time of the last change

	Copy string `json:"copy,omitempty"` // see [Timeline.UseCopy]
}

// Progress is the committed position of a timeline, from which the next owner resumes.
type Progress struct {
	Seq    int64          `json:"seq"`  // counts the commits
	Sent   Key            `json:"sent"` // the last record sent; see the package comment
	Logs   map[uint32]Log `json:"logs"`
	Paused bool           `json:"paused,omitempty"`
	// Claimed is set once the ids of all pending records have been claimed. A version without claims drops the field
	// when it writes the progress, which makes its successor claim them again.
	Claimed bool `json:"claimed,omitempty"`
	// Moves counts, for each log, the promotions of a mirror that the progress takes into account. See [Timeline.Adopt].
	Moves map[uint32]int `json:"moves,omitempty"`
}

// Log is the read position in a log.
type Log struct {
	Topic string `json:"topic"`
	Next  int64  `json:"next"`
}

// Open returns the timeline of an index, which may be empty.
func Open(db statestore.DB) (*Timeline, error) {
	t := &Timeline{db: db, logs: map[uint32]*tally{}}
	t.at = position{Committed: Progress{Sent: minKey(), Logs: map[uint32]Log{}}, Next: map[uint32]Log{}}
	row, ok, err := db.Get(nil, positionKey())
	if err != nil {
		return nil, err
	}
	if ok {
		if err := json.Unmarshal(row, &t.at); err != nil {
			return nil, fmt.Errorf("decode the index position: %w", err)
		}
	}
	for p, err := range db.Range([]byte{countRows}, []byte{countRows + 1}, statestore.Ascending) {
		if err != nil {
			return nil, err
		}
		log, bucket, c, err := parseCount(p.Key, p.Value)
		if err != nil {
			return nil, err
		}
		t.tallyOf(log).add(bucket, c)
	}
	if t.filter, t.hasIDs, err = loadFilter(db); err != nil {
		return nil, err
	}
	return t, nil
}

func (t *Timeline) tallyOf(log uint32) *tally {
	if t.logs[log] == nil {
		t.logs[log] = &tally{}
	}
	return t.logs[log]
}

// Progress returns the last committed progress.
func (t *Timeline) Progress() Progress { return t.at.Committed }

// Logs returns every log that the committed progress or this index has read from.
func (t *Timeline) Logs() map[uint32]Log {
	all := map[uint32]Log{}
	maps.Copy(all, t.at.Committed.Logs)
	maps.Copy(all, t.at.Next)
	return all
}

// Next returns the next offset to read from a log.
func (t *Timeline) Next(log uint32) int64 { return t.at.Next[log].Next }

// StateOffset returns the next offset to read from the state topic.
func (t *Timeline) StateOffset() int64 { return t.at.State }

// Waiting returns the number of pending records in a log, and their total size.
func (t *Timeline) Waiting(log uint32) (records, bytes int64) {
	if l := t.logs[log]; l != nil {
		return l.all.n, l.all.bytes
	}
	return 0, 0
}

// TrimOffset returns the offset before which a log can be deleted.
func (t *Timeline) TrimOffset(log uint32) int64 {
	next := t.at.Committed.Logs[log].Next
	if l := t.logs[log]; l != nil {
		if low, any := l.low(); any {
			return min(low, next)
		}
	}
	return next
}

// NextDue returns the due time of the first pending record. ok is false if there is none.
func (t *Timeline) NextDue() (due int64, ok bool, err error) {
	for p, err := range t.db.Range(entryKey(t.front), []byte{entryRows + 1}, statestore.Ascending) {
		if err != nil {
			return 0, false, err
		}
		k, err := parseEntryKey(p.Key)
		return k.Due, true, err
	}
	return 0, false, nil
}

// Apply applies a step that was committed or is local. state is the offset after the step's state records, or 0 if it
// wrote none.
func (t *Timeline) Apply(s *Step, state int64) error {
	at := t.at
	at.Next, at.Time = s.next, s.now
	if state > 0 {
		at.Committed, at.State = s.Progress, state
	}
	return t.apply(s, at)
}

func (t *Timeline) apply(s *Step, at position) error {
	row, err := json.Marshal(at)
	if err != nil {
		return err
	}
	if err := t.filterIDs(s); err != nil {
		return err
	}
	s.finish()
	s.batch.Put(positionKey(), row)
	if err := t.db.Apply(&s.batch, nil); err != nil {
		return err
	}
	for bucket, c := range s.counts {
		t.tallyOf(bucket.log).add(bucket.bucket, c)
	}
	t.at, t.front, t.hasIDs = at, s.front, t.hasIDs || len(s.ids) > 0
	return nil
}

// Wipe empties the index, so that it can be rebuilt.
func (t *Timeline) Wipe() error {
	var b statestore.Batch
	b.DeleteRange([]byte{0}, []byte{lastRows + 1})
	if err := t.db.Apply(&b, nil); err != nil {
		return err
	}
	empty, err := Open(t.db)
	if err != nil {
		return err
	}
	empty.at.Copy = t.at.Copy
	*t = *empty
	return nil
}

// errCorrupt reports a row that no version of this package could have written.
var errCorrupt = errors.New("corrupt row in the index")

// begin returns an empty step.
func (t *Timeline) begin(now int64) *Step {
	s := &Step{
		t: t, now: now, front: t.front, Progress: t.at.Committed, next: maps.Clone(t.at.Next),
		ids: map[ID]*idRow{}, added: map[recordPos]*Entry{}, overrides: map[recordPos]*Override{}, counts: map[bucketID]count{},
	}
	s.Progress.Seq++
	s.Progress.Logs = maps.Clone(t.at.Committed.Logs)
	s.advance(nil)
	return s
}
