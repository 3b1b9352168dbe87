package index

import (
	"encoding/json"
	"fmt"
	"slices"
)

// State is what became of a letter.
type State string

// The states.
const (
	Open        State = "open"
	Quarantined State = "quarantined" // it came back too often, or a person says so: a person has to look at it
	Replayed    State = "replayed"
	Resolved    State = "resolved" // a person says so
	Edited      State = "edited"   // another letter has its place
	Purged      State = "purged"
)

// All stands for every state but Purged in a filter.
const All State = "all"

// States returns all of them.
func States() []State { return []State{Open, Quarantined, Replayed, Resolved, Edited, Purged} }

// Fate is what is written down of a letter.
type Fate struct {
	State State  `json:"state"`
	At    int64  `json:"at_ms"`
	To    string `json:"to,omitempty"` // the topic that it was sent to, or the letter that has its place
	// Of is the time of the letter. A topic that is created anew uses the same places again.
	Of int64  `json:"of_ms"`
	By string `json:"by,omitempty"` // the process that wrote it down
}

// Fates are those of all letters. The zero value has none.
type Fates struct {
	all map[Place]fateAt
}

type fateAt struct {
	Fate
	offset int64
}

// Apply takes a record of the topic of fates. One that comes late, behind a newer one of the same
// letter, changes nothing.
func (f *Fates) Apply(key, value []byte, offset int64) error {
	place, err := ParsePlace(string(key))
	if err != nil {
		return err
	}
	known, ok := f.all[place]
	if ok && known.offset > offset {
		return nil
	}
	if value == nil {
		delete(f.all, place)
		return nil
	}
	var fate Fate
	if err := json.Unmarshal(value, &fate); err != nil {
		return fmt.Errorf("fate of %s: %w", place, err)
	}
	if !slices.Contains(States(), fate.State) {
		return fmt.Errorf("fate of %s: unknown state %q", place, fate.State)
	}
	if f.all == nil {
		f.all = map[Place]fateAt{}
	}
	f.all[place] = fateAt{fate, offset}
	return nil
}

// Of returns what became of a letter.
func (f *Fates) Of(e *Entry) Fate {
	if known, ok := f.all[e.Place]; ok && known.Of == e.Time {
		return known.Fate
	}
	if e.Letter.Held() {
		return Fate{State: Quarantined, Of: e.Time}
	}
	return Fate{State: Open, Of: e.Time}
}

// Known returns what is written down of a letter, nothing if nothing is.
func (f *Fates) Known(p Place) Fate { return f.all[p].Fate }

// Below returns the letters before an offset that have a fate.
func (f *Fates) Below(topic string, partition int32, offset int64) []Place {
	var old []Place
	for p := range f.all {
		if p.Topic == topic && p.Partition == partition && p.Offset < offset {
			old = append(old, p)
		}
	}
	return old
}
