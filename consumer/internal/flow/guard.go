package flow

import (
	"slices"
	"time"
)

// MaxUnproven is how many consecutive records may be dead-lettered without evidence that the handler works.
const MaxUnproven = 10

// Tick orders the starts of attempts. It is a time in Unix nanoseconds, so that it is also meaningful to other
// members, but within one member it increases strictly.
type Tick int64

// outageGuard distinguishes bad records from an outage. A record is proven bad when an attempt that started after its
// first attempt succeeds. A success that started earlier proves nothing, however late it ends.
type outageGuard struct {
	clock    Tick
	success  Tick   // start of the latest successful attempt
	failure  Tick   // start of the latest failed attempt that will be retried
	unproven []Tick // first attempts of the dead letters that no later success has confirmed
	reopened Tick   // when a success last removed entries while unproven was full
}

// Decision is what happens to a record after a failed attempt.
type Decision int8

// The decisions.
const (
	Retry      Decision = iota // the record gets another attempt
	Suspend                    // it has exhausted its attempts, but this may be an outage
	DeadLetter                 // it goes to the dead-letter topic
)

func (g *outageGuard) advance(now time.Time) Tick {
	g.clock = max(g.clock+1, Tick(now.UnixNano()))
	return g.clock
}

func (g *outageGuard) succeeded(started Tick) {
	if started <= g.success {
		return
	}
	g.success = started
	wasFull := g.full()
	g.unproven = slices.DeleteFunc(g.unproven, g.proves)
	if wasFull && !g.full() {
		g.reopened = g.clock
	}
}

func (g *outageGuard) full() bool { return len(g.unproven) >= MaxUnproven }

// proves reports whether a record whose first attempt started at first is proven bad.
func (g *outageGuard) proves(first Tick) bool { return g.success > first }

// exhausted decides what happens to a record that has exhausted its attempts. started is the start of the last one.
func (g *outageGuard) exhausted(history *History, started Tick) Decision {
	switch {
	case history.Proven:
		return DeadLetter
	case !g.proves(history.First) && g.full():
		return Suspend
	case started <= g.reopened: // the attempt started during an outage that has since ended
		return Retry
	case !g.proves(history.First):
		g.unproven = append(g.unproven, history.First)
	}
	return DeadLetter
}

// inherit adopts the count of a partition's previous owner, so that a restart does not allow more dead letters.
func (g *outageGuard) inherit(unproven int) {
	for len(g.unproven) < min(unproven, MaxUnproven) {
		g.unproven = append(g.unproven, g.clock)
	}
}

// Advance returns a tick that is later than all previous ticks.
func (f *Flow) Advance(now time.Time) Tick { return f.guard.advance(now) }

// Succeeded records the success of an attempt that started at the given tick.
func (f *Flow) Succeeded(started Tick) { f.guard.succeeded(started) }

// LastSuccess returns the start of the latest successful attempt.
func (f *Flow) LastSuccess() Tick { return f.guard.success }
