package topology

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"time"
)

// ErrIncompatible means that a topology would give wrong results from the data of an earlier one.
var ErrIncompatible = errors.New("the topology does not fit the existing data")

// Change is one difference between two topologies that gives wrong results.
type Change struct {
	// ID accepts this change and no other when it is in Config.AcceptChanges.
	ID string
	// Description says what changed, and where in the program.
	Description string
	// Fix says how to change the program so that it fits the data.
	Fix string
	// Effect says what accepting the change does to the data.
	Effect string
}

// Error lists the changes for which a topology is refused. It wraps [ErrIncompatible].
type Error struct {
	ApplicationID string // empty if only snapshots were compared
	Changes       []Change
}

// Error describes each change and the ways to go on.
func (e *Error) Error() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%v:\n", ErrIncompatible)
	for _, c := range e.Changes {
		fmt.Fprintf(&b, "- %s\n    to fix it: %s\n    to accept it: add %q to Config.AcceptChanges; %s\n", c.Description, c.Fix, c.ID, c.Effect)
	}
	fmt.Fprintf(&b, "or delete all state and process the input again: weir streams reset %s", cmp.Or(e.ApplicationID, "APP"))
	return b.String()
}

// Unwrap returns [ErrIncompatible].
func (e *Error) Unwrap() error { return ErrIncompatible }

// Finding is a change that matters if the topic of Old has data.
type Finding struct {
	Change
	Old       Entry
	RenamedTo string // the new name of Old, if that is the change
	Delete    bool   // accepting it deletes the topic of Old
	Allowed   bool   // the program asks for it, so it is only worth a warning
}

// Compare returns the changes from the saved topology to the next one.
func Compare(saved, next Snapshot, now time.Time) []Finding {
	successor := match(saved, next)
	continued := map[*Entry]bool{}
	for _, n := range successor {
		continued[n] = true
	}
	var found []Finding
	for i := range saved.Entries {
		old := &saved.Entries[i]
		moved, heir := successor[old], next.find(old)
		if moved == nil && old.RenamedTo != "" && heir == nil && now.Sub(time.UnixMilli(old.RenamedAt)) < renameWatch {
			moved = next.find(&Entry{Name: old.RenamedTo, Repartition: old.Repartition})
		}
		if moved != nil && moved != heir {
			found = append(found, renamed(old, moved))
		}
		if heir != nil {
			found = append(found, inherited(old, heir, moved, continued[heir])...)
		} else if moved == nil {
			found = slices.Concat(found, dropped(old), returned(old, saved, next, continued))
		}
	}
	return found
}

// dropped finds a repartition topic that nothing reads any more.
func dropped(old *Entry) []Finding {
	if !old.Repartition || old.Removed {
		return nil
	}
	change := Change{Description: withData(old) + ", and was removed", Effect: "the unread records are not processed"}
	return []Finding{{Old: *old, Allowed: true, Change: change}}
}

// returned finds a store that was removed earlier and is back under a new name. It starts
// empty, like any added store: the old rows lack what happened while it was away.
func returned(old *Entry, saved, next Snapshot, continued map[*Entry]bool) []Finding {
	if !old.Removed || old.Repartition {
		return nil
	}
	for i := range next.Entries {
		if n := &next.Entries[i]; !continued[n] && saved.find(n) == nil && related(old, n) && readable(old, n) && similar(old, n) {
			return []Finding{{Old: *old, Allowed: true, Change: Change{
				Description: fmt.Sprintf("%s: %s, was removed earlier, and is back as %s", place(n), withData(old), n.Name),
				Fix:         keepName(old, n),
				Effect:      "the store starts empty",
			}}}
		}
	}
	return nil
}

// inherited looks at the topic of old. heir has its name now, and moved, which may
// be nil, continues it. heirContinues says that heir continues some old entry.
func inherited(old, heir, moved *Entry, heirContinues bool) []Finding {
	same := moved == heir
	if moved == nil && related(old, heir) { // it came back, or its shape kept it from matching
		same = old.Removed && sameOutput(old, heir) || !old.Removed && !heirContinues
	}
	switched := moved == nil && !heirContinues && onlyInputDiffers(old, heir)
	switch {
	case !same && !switched:
		return []Finding{reused(old, heir, moved != nil || heirContinues)}
	case !readable(old, heir):
		return []Finding{reshaped(old, heir)}
	case switched && !old.Repartition:
		return []Finding{{Old: *old, Allowed: true, Change: Change{
			Description: fmt.Sprintf("%s: %s of %s, and now reads %s", place(heir), withData(old), inputs(old), inputs(heir)),
			Effect:      "the store keeps its rows; to start empty, give it a new name with " + nameOption(heir),
		}}}
	}
	return nil
}

func inputs(e *Entry) string { return strings.Join(slices.Concat(e.Sources, e.Patterns), ", ") }

func renamed(old, next *Entry) Finding {
	f := Finding{Old: *old, RenamedTo: next.Name, Allowed: !old.Generated && !next.Generated}
	f.Change = Change{
		ID:          changeID("renamed", old, next),
		Description: fmt.Sprintf("%s: %s, and is now named %s", place(next), withData(old), next.Name),
		Fix:         keepName(old, next),
		Effect:      "the store starts empty",
	}
	if old.Repartition {
		f.Effect = "the unread records are not processed"
	}
	return f
}

// reused is a generated name that passed to another operator. With shifted, a renaming
// is the cause, and has its own finding and fix.
func reused(old, next *Entry, shifted bool) Finding {
	fix := "give this operator a new name with " + nameOption(next)
	switch {
	case shifted:
		fix = "give the operators their old names, and new operators new names"
	case readable(old, next):
		fix += "; or, if the data is meant for it, " + keepName(old, next)
	}
	return Finding{Old: *old, Delete: true, Change: Change{
		ID: changeID("reused", old, next),
		Description: fmt.Sprintf("%s: %s of another operator (%s of %s), whose generated name has passed to this one",
			place(next), withData(old), old.Operator, inputs(old)),
		Fix:    fix,
		Effect: deletes,
	}}
}

const deletes = "that DELETES the records, and all instances must be stopped first"

func reshaped(old, next *Entry) Finding {
	f := Finding{Old: *old, Delete: true, Change: Change{
		ID:          changeID("reshaped", old, next),
		Description: fmt.Sprintf("%s: %s, and changes from %s to %s", place(next), withData(old), old.Shape(), next.Shape()),
		Fix:         "undo the change, or start empty under a new name with " + nameOption(next),
		Effect:      deletes,
	}}
	switch { // These stores hold input records, which the new store can still read.
	case old.Kind == Join && next.Kind == Join:
		f.Delete, f.Effect = false, "the records stay, but those that the old window has expired are not joined"
	case old.Kind == Versioned && next.Kind == KeyValue:
		f.Delete, f.Effect = false, "each key keeps the row that was written last, which need not be the newest"
	}
	return f
}

// changeID depends on both sides of a change, so that an ID which stays in a program
// accepts no later change.
func changeID(change string, old, next *Entry) string {
	for _, e := range []*Entry{old, next} {
		change += fmt.Sprintf(" %q %q %q %q %q %q", e.Name, e.Shape(), e.Operator, e.Sources, e.Patterns, e.Path)
	}
	return fmt.Sprintf("%s@%08x", old.Name, crc32.ChecksumIEEE([]byte(change)))
}

func place(e *Entry) string {
	if e.Pos == "" {
		return e.Operator
	}
	return e.Operator + " (" + e.Pos + ")"
}

func withData(e *Entry) string {
	if e.Repartition {
		return "repartition topic " + e.Name + " has unread records"
	}
	return "store " + e.Name + " has records"
}
