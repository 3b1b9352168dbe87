// Package liveness decides which brokers are alive. The controller has a Tracker, which finds the brokers to fence; each
// broker has a Lease, which says until when it cannot have been fenced.
package liveness

import (
	"time"

	"github.com/weirstream/weir/broker/internal/metadata"
)

// HeartbeatInterval is how often a broker sends a heartbeat.
const HeartbeatInterval = 500 * time.Millisecond

// Tracker finds the brokers whose heartbeats the controller misses. It is not safe for concurrent use.
type Tracker struct {
	SessionTimeout time.Duration // broker.session.timeout.ms
	term           uint64
	looked         time.Time
	seen           map[int32]session
	last           *formerLeader // nil if none is known
}

// session is when a life of a broker was last heard of.
type session struct {
	epoch int64
	at    time.Time
	asked bool // whether it is there, and has not answered yet
	gone  bool // nobody was at its address
	lost  bool // it is being taken out of service
}

// formerLeader is the leader before this one, and when it was last heard of.
type formerLeader struct {
	node int32
	at   time.Time
}

// Follows takes that another node leads, and when it was last heard of.
func (w *Tracker) Follows(leader int32, at time.Time) {
	if !at.IsZero() {
		w.last = &formerLeader{leader, at}
	}
}

// Heartbeat records a heartbeat, unless its broker epoch is stale. It reports whether the broker may go on: one that was found
// lost must not rely on its place any more, until it has seen that others took it.
func (w *Tracker) Heartbeat(id int32, epoch int64, now time.Time) bool {
	s, ok := w.seen[id]
	if ok && s.epoch == epoch {
		w.seen[id] = session{epoch: epoch, at: now, lost: s.lost}
	}
	return !s.lost
}

// Probed takes what came of asking a late broker whether it is there.
func (w *Tracker) Probed(id int32, epoch int64, gone bool) {
	if s, ok := w.seen[id]; ok && s.epoch == epoch {
		s.asked, s.gone = false, gone
		w.seen[id] = s
	}
}

// begin forgets what was seen. A new leader has heard nobody yet, nor has one that was paused itself: all brokers get their
// time, but for the former leader.
func (w *Tracker) begin(now time.Time, term uint64, brokers []metadata.Broker) {
	w.seen = map[int32]session{}
	for _, b := range brokers {
		at := now
		if last := w.last; term != w.term && last != nil && b.ID == last.node && last.at.Before(now) {
			at = last.at
		}
		w.seen[b.ID] = session{epoch: b.Epoch, at: at}
	}
	w.term = term
}

// overdue is how long a broker may be silent before it is asked whether it is there: a heartbeat is missing.
const overdue = HeartbeatInterval * 3 / 2

// Check returns the brokers in service that are lost, because they were silent for too long or nobody is at their address
// any more, and those that are to be asked.
func (w *Tracker) Check(now time.Time, term uint64, brokers []metadata.Broker) (lost, late []metadata.Broker) {
	if term != w.term || now.Sub(w.looked) > w.SessionTimeout/2 {
		w.begin(now, term, brokers)
	}
	w.looked, w.last = now, nil // old news if this node leads again without another one between
	for _, b := range brokers {
		s, ok := w.seen[b.ID]
		switch {
		case !ok || s.epoch != b.Epoch:
			w.seen[b.ID] = session{epoch: b.Epoch, at: now}
		case b.Fenced:
			s.lost = false
			w.seen[b.ID] = s
		case s.lost || s.gone || now.Sub(s.at) > w.SessionTimeout:
			s.lost = true
			w.seen[b.ID] = s
			lost = append(lost, b)
		case !s.asked && now.Sub(s.at) > overdue:
			s.asked = true
			w.seen[b.ID] = s
			late = append(late, b)
		}
	}
	return lost, late
}
