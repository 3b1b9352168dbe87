package sinkstate

import (
	"slices"
	"strings"
)

// Effect is what a record does to its target.
type Effect struct {
	Row     string // identifies the row; "" if there is none
	Partial bool   // the row keeps its other fields. Otherwise the record replaces or deletes it.
	// A partial record replaces the fields in Sets, and changes those in Edits in part. Neither has the key. A dot leads to a nested field.
	Sets, Edits []string
}

// Verdict says what becomes of a replayed dead letter.
type Verdict int

// The verdicts.
const (
	Current     Verdict = iota // no later record has changed what it writes
	Outdated                   // later records have replaced all of that
	Conflicting                // they have changed a part, so that both writing and skipping it would lose a value
)

// Later sums up the effects of the records of a row that follow a dead letter.
type Later struct {
	Effect

	found, whole bool
}

// Add takes the effect of a record.
func (l *Later) Add(e Effect) {
	union := func(a, b []string) []string { return slices.Compact(slices.Sorted(slices.Values(append(a, b...)))) }
	l.found, l.whole, l.Sets, l.Edits = true, l.whole || !e.Partial, union(l.Sets, e.Sets), union(l.Edits, e.Edits)
}

// Judge takes the effect of the dead letter.
func (l *Later) Judge(e Effect) Verdict {
	switch {
	case !l.found:
		return Current
	case l.whole:
		return Outdated
	case !e.Partial:
		return Conflicting
	}
	replaced, touched := true, false
	for _, field := range slices.Concat(e.Sets, e.Edits) {
		replaced = replaced && slices.ContainsFunc(l.Sets, func(later string) bool { return contains(later, field) })
		touched = touched || slices.ContainsFunc(slices.Concat(l.Sets, l.Edits), func(later string) bool { return contains(later, field) || contains(field, later) })
	}
	switch {
	case replaced:
		return Outdated
	case touched:
		return Conflicting
	}
	return Current
}

func contains(outer, inner string) bool { return strings.HasPrefix(inner+".", outer+".") }
