// Package timeline decides, for one partition of all tiers, which records wait, which are due and
// what became of the others.
//
// A timeline reads the logs of its tiers in any order and sends records in the order of their keys:
// by due time, then by log, then by offset. What others must know of it is small, whatever waits:
//
//   - its progress: up to where each log was read, and the key of the last record sent;
//   - a note for each record that this does not tell the truth about: one that was cancelled, replaced
//     or moved.
//
// A record with a note is what its note says. Any other one that was read has been sent if its key is
// not behind that of the last record sent, and waits otherwise.
//
// Everything else is an index: what waits, in order and with all that it takes to send it. The index may
// be lost or old, and is then brought up to date from the logs, the notes and the progress.
//
// A change is a [Step]. The shell sends what is in it, with the notes and the progress, in one
// transaction, and applies the step when that is committed. A step that is never applied changes nothing.
package timeline

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"

	"github.com/weirstream/weir/statestore"
)

// Timeline is the index of one partition. It is used by one goroutine; its database may be read by others.
type Timeline struct {
	db    statestore.DB
	at    position
	front Key // nothing waits before it
	logs  map[uint32]*tally

	filter  idFilter
	hasIDs  bool      // the index has had a row for an id since it was opened
	learned *Progress // the last one among the records that were learned
}

// position is how far an index is. It is a row of the index itself.
type position struct {
	Said  Progress       `json:"said"`  // what was committed last
	Next  map[uint32]Log `json:"next"`  // up to where each log was read, committed or not
	State int64          `json:"state"` // up to where the timeline's own records were read
	Time  int64          `json:"time"`  // of the last change
}

// Progress is how far a timeline is, for whoever goes on with it.
type Progress struct {
	Seq    int64          `json:"seq"`  // counts the commits
	Sent   Key            `json:"sent"` // the last record sent; see the package
	Logs   map[uint32]Log `json:"logs"`
	Paused bool           `json:"paused,omitempty"`
	// Claimed is set once the ids of all waiting records have been claimed. A version without claims drops the field
	// when it writes the progress, which tells its successor to claim them again.
	Claimed bool `json:"claimed,omitempty"`
}

// Log is how far a log was read.
type Log struct {
	Topic string `json:"topic"`
	Next  int64  `json:"next"`
}

// Open returns the timeline of an index, which may be empty.
func Open(db statestore.DB) (*Timeline, error) {
	t := &Timeline{db: db, logs: map[uint32]*tally{}}
	t.at = position{Said: Progress{Sent: first(), Logs: map[uint32]Log{}}, Next: map[uint32]Log{}}
	row, ok, err := db.Get(nil, positionKey())
	if err != nil {
		return nil, err
	}
	if ok {
		if err := json.Unmarshal(row, &t.at); err != nil {
			return nil, fmt.Errorf("position of the index: %w", err)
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

// Progress returns what was committed last.
func (t *Timeline) Progress() Progress { return t.at.Said }

// Next returns the offset from which a log is to be read on.
func (t *Timeline) Next(log uint32) int64 { return t.at.Next[log].Next }

// State returns the offset from which the timeline's own records are to be read on.
func (t *Timeline) State() int64 { return t.at.State }

// Waiting returns how many records of a log wait, and their bytes.
func (t *Timeline) Waiting(log uint32) (records, bytes int64) {
	if l := t.logs[log]; l != nil {
		return l.all.n, l.all.bytes
	}
	return 0, 0
}

// Needed returns the offset before which nobody needs a log any more.
func (t *Timeline) Needed(log uint32) int64 {
	next := t.at.Said.Logs[log].Next
	if l := t.logs[log]; l != nil {
		if low, any := l.low(); any {
			return min(low, next)
		}
	}
	return next
}

// Due returns when the next record is due; not ok if none waits.
func (t *Timeline) Due() (due int64, ok bool, err error) {
	for p, err := range t.db.Range(entryKey(t.front), []byte{entryRows + 1}, statestore.Ascending) {
		if err != nil {
			return 0, false, err
		}
		k, err := parseEntryKey(p.Key)
		return k.Due, true, err
	}
	return 0, false, nil
}

// Apply makes a step count that is committed, or that has nothing to commit. state is the offset behind the
// timeline's own records, which follow from the step, or 0 if it wrote none.
func (t *Timeline) Apply(s *Step, state int64) error {
	at := t.at
	at.Next, at.Time = s.next, s.now
	if state > 0 {
		at.Said, at.State = s.Progress, state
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
	for place, c := range s.counts {
		t.tallyOf(place.log).add(place.bucket, c)
	}
	t.at, t.front, t.hasIDs = at, s.front, t.hasIDs || len(s.ids) > 0
	return nil
}

// Wipe empties the index, so that it is built anew.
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
	*t = *empty
	return nil
}

// errDamaged is a row that no version of this package has written.
var errDamaged = errors.New("a row of the index makes no sense")

// begin returns a step that changes nothing yet.
func (t *Timeline) begin(now int64) *Step {
	s := &Step{
		t: t, now: now, front: t.front, Progress: t.at.Said, next: maps.Clone(t.at.Next),
		ids: map[ID]*idRow{}, added: map[place]*Entry{}, notes: map[place]*Note{}, counts: map[bucketPlace]count{},
	}
	s.Progress.Seq++
	s.Progress.Logs = maps.Clone(t.at.Said.Logs)
	s.read(nil)
	return s
}
