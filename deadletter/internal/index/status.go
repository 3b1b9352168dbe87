package index

import (
	"encoding/json"
	"fmt"
	"slices"
)

// State is the lifecycle state of a dead letter.
type State string

// The states.
const (
	Open        State = "open"
	Quarantined State = "quarantined" // needs manual review: replayed too often, truncated, or set by a user
	Replayed    State = "replayed"
	Resolved    State = "resolved" // marked as resolved by a user
	Edited      State = "edited"   // replaced by an edited copy
	Purged      State = "purged"
)

// All matches every state except Purged in a filter.
const All State = "all"

// States returns every state.
func States() []State { return []State{Open, Quarantined, Replayed, Resolved, Edited, Purged} }

// Status is the stored state of a dead letter. Its JSON is the value format of the status topic.
type Status struct {
	State State  `json:"state"`
	At    int64  `json:"at_ms"`
	To    string `json:"to,omitempty"` // the replay's target topic, or the ID of the edited copy
	// LetterTime is the dead letter's timestamp. It identifies the dead letter, since a recreated topic reuses offsets.
	LetterTime int64  `json:"of_ms"`
	By         string `json:"by,omitempty"` // the process that wrote the status
}

// Statuses holds the status of every dead letter that has one. The zero value is empty.
type Statuses struct {
	all map[Location]versionedStatus
}

type versionedStatus struct {
	Status
	offset int64
}

// Apply applies a record from the status topic. It ignores a record that is older than one already applied for the
// same dead letter.
func (ss *Statuses) Apply(key, value []byte, offset int64) error {
	loc, err := ParseLocation(string(key))
	if err != nil {
		return err
	}
	known, ok := ss.all[loc]
	if ok && known.offset > offset {
		return nil
	}
	if value == nil {
		delete(ss.all, loc)
		return nil
	}
	var status Status
	if err := json.Unmarshal(value, &status); err != nil {
		return fmt.Errorf("status of %s: %w", loc, err)
	}
	if !slices.Contains(States(), status.State) {
		return fmt.Errorf("status of %s: unknown state %q", loc, status.State)
	}
	if ss.all == nil {
		ss.all = map[Location]versionedStatus{}
	}
	ss.all[loc] = versionedStatus{status, offset}
	return nil
}

// StatusOf returns the status of a dead letter: the stored one, or else its initial status.
func (ss *Statuses) StatusOf(e *Entry) Status {
	if known, ok := ss.all[e.Location]; ok && known.LetterTime == e.Time {
		return known.Status
	}
	if e.Letter.Held() {
		return Status{State: Quarantined, LetterTime: e.Time}
	}
	return Status{State: Open, LetterTime: e.Time}
}

// Stored returns the status stored for a location, or the zero Status.
func (ss *Statuses) Stored(p Location) Status { return ss.all[p].Status }

// Below returns the locations in a partition that are below offset and have a stored status.
func (ss *Statuses) Below(topic string, partition int32, offset int64) []Location {
	var old []Location
	for p := range ss.all {
		if p.Topic == topic && p.Partition == partition && p.Offset < offset {
			old = append(old, p)
		}
	}
	return old
}
