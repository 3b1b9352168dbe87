package flow

import (
	"slices"
	"time"
)

// Attempt describes a call of the handler that failed.
type Attempt struct {
	Began Tick
	Dead  bool          // another attempt is useless
	Asked bool          // the handler chose the wait before the next attempt,
	After time.Duration // which is this
}

// Fail counts a failed attempt and decides about the record. Unless it is a dead letter, the caller passes it to Wait with
// its Past.Due, or sends it to a delay topic.
func (f *Flow) Fail(it *Item, a Attempt, now time.Time) Decision {
	if it.Past == nil {
		it.Past = &Past{}
	}
	past, g := it.Past, &f.guard
	if past.Failures++; past.Failures == 1 {
		past.FirstFailed, past.First = now, a.Began
	}
	past.Results = nil
	decision, wait := Retry, time.Duration(0)
	switch {
	case a.Dead:
		decision = DeadLetter
	case past.Failures <= len(f.o.Retries):
		wait = f.o.Retries[past.Failures-1]
	default:
		decision = g.exhausted(past, a.Began)
	}
	if decision != DeadLetter {
		g.failure = max(g.failure, a.Began)
	}
	past.Proven = past.Proven || g.proves(past.First)
	it.suspend(decision == Suspend)
	switch {
	case decision == Suspend && a.After < probeInterval:
		past.Due = time.Time{}
	case a.Asked:
		past.Due = now.Add(a.After)
	default:
		past.Due = now.Add(wait)
	}
	return decision
}

func (it *Item) suspend(suspended bool) {
	switch {
	case suspended && !it.suspended:
		it.part.suspended++
	case !suspended && it.suspended:
		it.part.suspended--
	}
	it.suspended = suspended
}

// Failing returns how many records in memory have failed and are not done, and how many of them are suspended.
func (f *Flow) Failing() (failing, suspended int) {
	for _, p := range f.parts {
		failing += p.failing
		suspended += p.suspended
	}
	return failing, suspended
}

// Wait postpones a record that failed until a time. Later records of its key wait too, unless it was
// handled before. A suspended record without a time waits for evidence, or for its turn as a probe.
func (f *Flow) Wait(it *Item, due time.Time) {
	f.share(it.part)
	switch it.state {
	case taken:
		it.part.taken--
	case sent:
		it.part.sent--
		it.part.open++
	case done: // with Hold, and what it leads to was refused
		it.part.open++
	case blocked, ready, picked, waiting, passed:
	}
	it.state = waiting
	if it.part.gone {
		return
	}
	if !it.failed && it.Past != nil && it.Past.Failures > 0 {
		it.failed = true
		it.part.failing++
	}
	f.lighten(it)
	f.eased(it.part)
	if !it.suspended || !due.IsZero() {
		f.waits.push(wait{due, it})
		return
	}
	f.probes.items = append(f.probes.items, it)
	if f.guard.proves(it.Past.First) { // the evidence came after Fail
		f.probes.checked = 0
	}
}

// Wake makes records ready whose time has come.
func (f *Flow) Wake(now time.Time) {
	for len(f.waits) > 0 && !f.waits[0].due.After(now) {
		f.wake(f.waits.pop())
	}
	f.probe(now)
}

func (f *Flow) wake(it *Item) {
	if it.part.gone {
		return
	}
	if it.failed && f.guard.proves(it.Past.First) {
		it.Past.Proven = true
	}
	if it.follows { // it was restored behind a record of its key that is handled again
		it.state = blocked
		return
	}
	f.push(it)
}

const (
	// probeInterval is the time between two rounds in which suspended records are retried.
	probeInterval = time.Second
	// probeRounds is how many rounds it takes to retry all of them, which limits the load on a service that is down.
	probeRounds = 60
)

// probes are the suspended records. They are retried in turn, because no new record may come to show that an outage is over.
type probes struct {
	items   []*Item
	checked Tick      // the success for which they were last checked
	next    time.Time // of the next round
}

// probe retries all suspended records for which there is evidence now, and some of the others.
func (f *Flow) probe(now time.Time) {
	p := &f.probes
	if len(p.items) == 0 {
		*p = probes{next: now.Add(probeInterval)}
		return
	}
	if p.checked != f.guard.success {
		p.checked = f.guard.success
		p.items = slices.DeleteFunc(p.items, func(it *Item) bool {
			proven := f.guard.proves(it.Past.First)
			if proven {
				f.wake(it)
			}
			return proven
		})
	}
	if now.Before(p.next) || f.Ready() { // probes that fail slowly must not keep the workers from records that may succeed
		return
	}
	n := (len(p.items) + probeRounds - 1) / probeRounds
	for _, it := range p.items[:n] {
		f.wake(it)
	}
	p.items, p.next = slices.Delete(p.items, 0, n), now.Add(probeInterval)
}
