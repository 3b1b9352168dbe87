package flow

import (
	"slices"
	"time"
)

// Attempt describes a failed handler call.
type Attempt struct {
	Started    Tick
	Dead       bool          // the error is not retriable
	HasBackoff bool          // the handler chose the backoff
	Backoff    time.Duration // that backoff
}

// Fail counts a failed attempt and decides what happens to the record. Unless the decision is DeadLetter, the caller
// passes the record to Wait with its History.Due, or sends it to a delay topic.
func (f *Flow) Fail(it *Item, a Attempt, now time.Time) Decision {
	if it.History == nil {
		it.History = &History{}
	}
	history, g := it.History, &f.guard
	if history.Failures++; history.Failures == 1 {
		history.FirstFailed, history.First = now, a.Started
	}
	history.Outputs = nil
	decision, wait := Retry, time.Duration(0)
	switch {
	case a.Dead:
		decision = DeadLetter
	case history.Failures <= len(f.o.Retries):
		wait = f.o.Retries[history.Failures-1]
	default:
		decision = g.exhausted(history, a.Started)
	}
	if decision != DeadLetter {
		g.failure = max(g.failure, a.Started)
	}
	history.Proven = history.Proven || g.proves(history.First)
	it.suspend(decision == Suspend)
	switch {
	case decision == Suspend && a.Backoff < probeInterval:
		history.Due = time.Time{}
	case a.HasBackoff:
		history.Due = now.Add(a.Backoff)
	default:
		history.Due = now.Add(wait)
	}
	return decision
}

func (it *Item) suspend(suspended bool) {
	switch {
	case suspended && !it.suspended:
		it.partition.suspended++
	case !suspended && it.suspended:
		it.partition.suspended--
	}
	it.suspended = suspended
}

// Failing returns how many records in memory have failed and are not done, and how many of them are suspended.
func (f *Flow) Failing() (failing, suspended int) {
	for _, p := range f.partitions {
		failing += p.failing
		suspended += p.suspended
	}
	return failing, suspended
}

// Wait postpones a failed record until due. Later records with its key wait too, unless it had already been handled.
// A suspended record with a zero due time waits for evidence, or for its turn as a probe.
func (f *Flow) Wait(it *Item, due time.Time) {
	f.endExclusive(it.partition)
	switch it.state {
	case taken:
		it.partition.taken--
	case sent:
		it.partition.sent--
		it.partition.unhandled++
	case done: // transactional mode, and its outputs were rejected
		it.partition.unhandled++
	case blocked, ready, picked, waiting, released:
	}
	it.state = waiting
	if it.partition.dropped {
		return
	}
	if !it.failed && it.History != nil && it.History.Failures > 0 {
		it.failed = true
		it.partition.failing++
	}
	f.removeOutputs(it)
	f.checkResume(it.partition)
	if !it.suspended || !due.IsZero() {
		f.retries.push(retryEntry{due, it})
		return
	}
	f.probes.items = append(f.probes.items, it)
	if f.guard.proves(it.History.First) { // the evidence arrived after Fail
		f.probes.checked = 0
	}
}

// Wake makes the records that are due ready.
func (f *Flow) Wake(now time.Time) {
	for len(f.retries) > 0 && !f.retries[0].due.After(now) {
		f.wake(f.retries.pop())
	}
	f.probe(now)
}

func (f *Flow) wake(it *Item) {
	if it.partition.dropped {
		return
	}
	if it.failed && f.guard.proves(it.History.First) {
		it.History.Proven = true
	}
	if it.hasPredecessor { // it was restored after a record with its key that is being handled again
		it.state = blocked
		return
	}
	f.markReady(it)
}

const (
	// probeInterval is the time between two rounds in which suspended records are retried.
	probeInterval = time.Second
	// probeRounds is how many rounds it takes to retry all of them, which limits the load on a service that is down.
	probeRounds = 60
)

// probes holds the suspended records. They are retried in turn, because no new record may arrive to show that an outage is over.
type probes struct {
	items   []*Item
	checked Tick      // the success for which they were last checked
	next    time.Time // time of the next round
}

// probe retries all suspended records that are now proven bad, and some of the others.
func (f *Flow) probe(now time.Time) {
	p := &f.probes
	if len(p.items) == 0 {
		*p = probes{next: now.Add(probeInterval)}
		return
	}
	if p.checked != f.guard.success {
		p.checked = f.guard.success
		p.items = slices.DeleteFunc(p.items, func(it *Item) bool {
			proven := f.guard.proves(it.History.First)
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
