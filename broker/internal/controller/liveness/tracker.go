// Package liveness decides which brokers are alive. The controller has a Tracker, which finds the brokers to fence; each
// broker has a Lease, the time until which it cannot have been fenced.
package liveness

import (
	"time"

	"github.com/weirstream/weir/broker/internal/metadata"
)

// HeartbeatInterval is how often a broker sends a heartbeat.
const HeartbeatInterval = 500 * time.Millisecond

// Tracker finds the brokers that have stopped sending heartbeats. It is not safe for concurrent use.
type Tracker struct {
	SessionTimeout time.Duration // broker.session.timeout.ms
	term           uint64
	lastCheck      time.Time
	sessions       map[int32]session
	last           *formerLeader // nil if none is known
}

// session is the heartbeat state of one broker epoch.
type session struct {
	epoch    int64
	lastSeen time.Time
	probing  bool // a probe is in flight
	gone     bool // a probe found that the process is gone
	lost     bool // the broker is being fenced
}

// formerLeader is the previous Raft leader, and the time of the last contact with it.
type formerLeader struct {
	node int32
	at   time.Time
}

// ObserveLeader records that another node is the leader, and the time of the last contact with it.
func (t *Tracker) ObserveLeader(leader int32, at time.Time) {
	if !at.IsZero() {
		t.last = &formerLeader{leader, at}
	}
}

// Heartbeat records a heartbeat, unless its broker epoch is stale. It reports whether the broker may renew its lease. A
// broker that is being fenced may not until the fencing is committed, so that it learns of the new leaders first.
func (t *Tracker) Heartbeat(id int32, epoch int64, now time.Time) bool {
	s, ok := t.sessions[id]
	if ok && s.epoch == epoch {
		t.sessions[id] = session{epoch: epoch, lastSeen: now, lost: s.lost}
	}
	return !s.lost
}

// Probed records the result of probing a late broker.
func (t *Tracker) Probed(id int32, epoch int64, gone bool) {
	if s, ok := t.sessions[id]; ok && s.epoch == epoch {
		s.probing, s.gone = false, gone
		t.sessions[id] = s
	}
}

// reset restarts all sessions. A leader that is new or was paused has missed heartbeats itself, so every broker gets a full
// session timeout, except the former leader, whose session runs from the last contact.
func (t *Tracker) reset(now time.Time, term uint64, brokers []metadata.Broker) {
	t.sessions = map[int32]session{}
	for _, b := range brokers {
		at := now
		if last := t.last; term != t.term && last != nil && b.ID == last.node && last.at.Before(now) {
			at = last.at
		}
		t.sessions[b.ID] = session{epoch: b.Epoch, lastSeen: at}
	}
	t.term = term
}

// probeAfter is how long a broker may be silent before it is probed: long enough to have missed one heartbeat.
const probeAfter = HeartbeatInterval * 3 / 2

// Check returns the unfenced brokers to fence, because their session has expired or their process is gone, and the late
// brokers to probe.
func (t *Tracker) Check(now time.Time, term uint64, brokers []metadata.Broker) (lost, late []metadata.Broker) {
	if term != t.term || now.Sub(t.lastCheck) > t.SessionTimeout/2 {
		t.reset(now, term, brokers)
	}
	t.lastCheck, t.last = now, nil // last would be stale if this node is reelected with no other leader in between
	for _, b := range brokers {
		s, ok := t.sessions[b.ID]
		switch {
		case !ok || s.epoch != b.Epoch:
			t.sessions[b.ID] = session{epoch: b.Epoch, lastSeen: now}
		case b.Fenced:
			s.lost = false
			t.sessions[b.ID] = s
		case s.lost || s.gone || now.Sub(s.lastSeen) > t.SessionTimeout:
			s.lost = true
			t.sessions[b.ID] = s
			lost = append(lost, b)
		case !s.probing && now.Sub(s.lastSeen) > probeAfter:
			s.probing = true
			t.sessions[b.ID] = s
			late = append(late, b)
		}
	}
	return lost, late
}
