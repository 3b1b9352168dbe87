package flow

import (
	"slices"
	"time"
)

// MaxUnproven is how many records in a row may become dead letters without evidence that the handler works.
const MaxUnproven = 10

// Tick orders the beginnings of attempts. It is the time in Unix nanoseconds, so that it still means something to another
// member, but within one member it never stands still or goes back.
type Tick int64

// guard tells bad records from an outage. The evidence that a record is bad is the success of an attempt that began after
// the record's first attempt. A success that began earlier says nothing, however late it ends.
type guard struct {
	clock    Tick
	success  Tick   // the latest beginning of an attempt that succeeded
	failure  Tick   // the latest beginning of an attempt that failed and is repeated
	unproven []Tick // the first attempts of the dead letters that no later success has confirmed
	reopened Tick   // when a success last made room in a full unproven
}

// Decision says what happens to a record whose attempt failed.
type Decision int8

// The decisions.
const (
	Retry      Decision = iota // it gets another attempt
	Suspend                    // it has used its attempts, but this may be an outage
	DeadLetter                 // it is given up
)

func (g *guard) advance(now time.Time) Tick {
	g.clock = max(g.clock+1, Tick(now.UnixNano()))
	return g.clock
}

func (g *guard) succeeded(began Tick) {
	if began <= g.success {
		return
	}
	g.success = began
	wasFull := g.full()
	g.unproven = slices.DeleteFunc(g.unproven, g.proves)
	if wasFull && !g.full() {
		g.reopened = g.clock
	}
}

func (g *guard) full() bool { return len(g.unproven) >= MaxUnproven }

// proves reports whether there is evidence against a record whose first attempt began at first.
func (g *guard) proves(first Tick) bool { return g.success > first }

// exhausted decides about a record that has used its attempts. The last one began at began.
func (g *guard) exhausted(past *Past, began Tick) Decision {
	switch {
	case past.Proven:
		return DeadLetter
	case !g.proves(past.First) && g.full():
		return Suspend
	case began <= g.reopened: // the attempt began during an outage that has ended since
		return Retry
	case !g.proves(past.First):
		g.unproven = append(g.unproven, past.First)
	}
	return DeadLetter
}

// inherit takes over the count of a partition's previous owner, so that a restart does not allow more dead letters.
func (g *guard) inherit(unproven int) {
	for len(g.unproven) < min(unproven, MaxUnproven) {
		g.unproven = append(g.unproven, g.clock)
	}
}

// Advance returns a tick that is later than all before it.
func (f *Flow) Advance(now time.Time) Tick { return f.guard.advance(now) }

// Succeeded notes that an attempt which began at a tick has succeeded.
func (f *Flow) Succeeded(began Tick) { f.guard.succeeded(began) }

// LastSuccess returns the latest beginning of an attempt that succeeded.
func (f *Flow) LastSuccess() Tick { return f.guard.success }
