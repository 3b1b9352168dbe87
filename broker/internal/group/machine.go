// Package group is the state machine for consumer groups: membership by the classic protocol (JoinGroup,
// SyncGroup, Heartbeat, LeaveGroup) and committed offsets, as one machine for each partition of
// __consumer_offsets.
//
// A group of the classic protocol moves through these states:
//
//	Empty ── first join ──> PreparingRebalance ── all joined, or a timeout ───> CompletingRebalance
//	  ^                       ^            |                                        |
//	  └──── no members left ──┼────────────┘                 the leader's sync      v
//	                          └── member joins, leaves, or times out ─────────── Stable
//
// Only Stable and Empty are persisted, as one record with members and assignments. The rest (waiting requests, session
// deadlines, pending member ids) is in memory and is lost when the partition moves. Members then keep their ids, get a
// full session timeout, and rejoin if a rebalance was in progress.
//
// Offsets belong to a group id and need no members: a group that only ever committed offsets is
// Empty. Offsets that a transaction commits are pending until its marker. KIPs: 62, 211, 345, 394, 447, 496, 559, 800, 814, 890.
package group

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/broker/internal/machine"
)

// Options are the limits of groups, named after Kafka's configuration keys.
type Options struct {
	MinSessionTimeout time.Duration // group.min.session.timeout.ms
	MaxSessionTimeout time.Duration // group.max.session.timeout.ms
	InitialDelay      time.Duration // group.initial.rebalance.delay.ms
	MaxSize           int           // group.max.size
	OffsetsRetention  time.Duration // offsets.retention.minutes
	OffsetsCheck      time.Duration // offsets.retention.check.interval.ms
	MaxMetadata       int           // offset.metadata.max.bytes
	NewMemberTimeout  time.Duration // how long a new member may wait for its first join to end
	MaxRecordBytes    int           // maximum size of one log record
	MaxCommitBytes    int           // maximum bytes that one OffsetCommit may write
	MaxNewMembers     int           // per group: members whose first join has not completed
	MaxPendingMembers int           // per machine: member ids issued but not yet used to join
}

// DefaultOptions are Kafka's defaults.
func DefaultOptions() Options {
	return Options{
		MinSessionTimeout: 6 * time.Second,
		MaxSessionTimeout: 30 * time.Minute,
		InitialDelay:      3 * time.Second,
		MaxSize:           1<<31 - 1,
		OffsetsRetention:  7 * 24 * time.Hour,
		OffsetsCheck:      10 * time.Minute,
		MaxMetadata:       4096,
		NewMemberTimeout:  5 * time.Minute,
		MaxRecordBytes:    1 << 20,
		MaxCommitBytes:    1 << 20,
		MaxNewMembers:     10_000, // more would hardly fit in a group metadata record
		MaxPendingMembers: 1000,
	}
}

// The timer kinds: one timer per group, keyed by the group id, and one for offset expiration.
const (
	timerGroup  = "group"
	timerExpire = "expire"
)

// Machine keeps the groups of one partition of __consumer_offsets. It is a machine.Machine.
type Machine struct {
	options       Options
	durable       durable
	groups        map[string]*classic       // in memory; includes every group with members
	pendingIDs    []pendingID               // in memory; oldest first, may include used or expired ids
	verifications map[int64][]*verification // in memory; by producer id
}

// New returns a machine without groups.
func New(o Options) *Machine {
	return &Machine{options: o, durable: newDurable(), groups: make(map[string]*classic), verifications: make(map[int64][]*verification)}
}

// Replay applies one log record. Unknown record types are skipped.
func (m *Machine) Replay(r machine.Record) error { return m.durable.replay(r) }

// ReplayMarker commits or aborts a transaction's offsets. In-flight verifications for that transaction become stale;
// those for the producer's next transaction remain valid.
func (m *Machine) ReplayMarker(marker machine.Marker) {
	m.durable.replayMarker(marker)
	for _, j := range m.verifications[marker.ProducerID] {
		if j.req.ProducerEpoch <= marker.Ended() {
			j.stale = true
		}
	}
}

// Commit makes the oldest n replayed records and markers visible to Query.
func (m *Machine) Commit(n int) { m.durable.commit(n) }

// Query serves a FetchOffsets from committed state.
func (m *Machine) Query(event any) (any, error) {
	f, ok := event.(*FetchOffsets)
	if !ok {
		panic(fmt.Sprintf("bug: query of %T", event))
	}
	return m.durable.fetch(f, func(s *slot) *Offset { return s.committed }), nil
}

// Decide handles an event and returns its effects.
func (m *Machine) Decide(now time.Time, in machine.Input) machine.Effects {
	t := decision{Machine: m, now: now, token: in.Token}
	switch e := in.Event.(type) {
	case machine.Loaded:
		t.handleLoaded()
	case machine.Fired:
		t.handleTimer(e.Key)
	case machine.SendResult:
		t.handleSendResult(e)
	case *TopicsDeleted:
		t.topicsDeleted(e)
	case *Join:
		t.join(e)
	case *Sync:
		t.sync(e)
	case *Heartbeat:
		t.heartbeat(e)
	case *Leave:
		t.leave(e)
	default:
		t.handleRequest(e)
	}
	return t.effects
}

// handleRequest handles offset and admin requests.
func (dec *decision) handleRequest(event any) {
	switch e := event.(type) {
	case *CommitOffsets:
		dec.commitOffsets(e)
	case *CommitInTransaction:
		dec.commitInTransaction(e)
	case *FetchOffsets:
		dec.respond(dec.durable.fetch(e, func(s *slot) *Offset { return s.latest }))
	case *DeleteOffsets:
		dec.deleteOffsets(e)
	case *Describe:
		dec.describe(e)
	case *List:
		dec.list(e)
	case *DeleteGroup:
		dec.deleteGroup(e)
	default:
		panic(fmt.Sprintf("bug: decision on %T", event))
	}
}

// decision holds the context and effects of one Decide call.
type decision struct {
	*Machine
	now     time.Time
	token   machine.Token
	effects machine.Effects
}

func (dec *decision) reply(to machine.Token, value any, err error) {
	if to != 0 {
		dec.effects.Replies = append(dec.effects.Replies, machine.Reply{Token: to, Value: value, Err: err})
	}
}

func (dec *decision) respond(value any) { dec.reply(dec.token, value, nil) }

func (dec *decision) reject(err *kerr.Error) { dec.reply(dec.token, nil, err) }

func (dec *decision) write(key, value []byte) {
	dec.effects.Records = append(dec.effects.Records, machine.Record{Key: key, Value: value})
}

func (dec *decision) dropOffset(key offsetKey) { dec.write(encodeOffsetKey(key), nil) }

// find returns a group that has members, pending member ids or records in the log, or nil.
func (dec *decision) find(id string) *classic {
	if g := dec.groups[id]; g != nil {
		return g
	}
	if !dec.durable.has(id) {
		return nil
	}
	return dec.create(id)
}

func (dec *decision) create(id string) *classic {
	g := newClassic(id, dec.durable.groups[id])
	dec.groups[id] = g
	return g
}

// updateTimer sets the group's timer after its deadlines may have changed, or drops the group if nothing is left of it.
func (dec *decision) updateTimer(g *classic) {
	if g.state == Empty && len(g.pendingMembers) == 0 && !dec.recorded(g.id) {
		delete(dec.groups, g.id)
		if !g.armed.IsZero() {
			dec.timer(machine.TimerKey{Kind: timerGroup, ID: g.id}, time.Time{})
		}
		return
	}
	// Most deadlines only move later, so the timer is left alone then; if it fires early it is set again.
	if next := g.deadline(); !next.IsZero() && (g.armed.IsZero() || next.Before(g.armed)) {
		g.armed = next
		dec.timer(machine.TimerKey{Kind: timerGroup, ID: g.id}, next)
	}
}

// recorded reports whether the group is in the log, or will be after this decision.
func (dec *decision) recorded(id string) bool {
	return len(dec.effects.Records) > 0 || dec.durable.has(id)
}

func (dec *decision) timer(key machine.TimerKey, at time.Time) {
	dec.effects.Timers = append(dec.effects.Timers, machine.Timer{Key: key, At: at})
}

// handleLoaded builds the in-memory state. Restored members get a full session timeout.
func (dec *decision) handleLoaded() {
	for _, id := range sortedKeys(dec.durable.groups) {
		g := dec.create(id)
		for _, m := range g.members {
			dec.touch(m)
		}
		if len(g.members) > dec.options.MaxSize {
			dec.prepareRebalance(g)
		}
		dec.updateTimer(g)
	}
	dec.timer(machine.TimerKey{Kind: timerExpire}, dec.now.Add(dec.options.OffsetsCheck))
}

func (dec *decision) handleTimer(key machine.TimerKey) {
	if key.Kind == timerExpire {
		dec.expireOffsets()
		dec.timer(key, dec.now.Add(dec.options.OffsetsCheck))
		return
	}
	if g := dec.groups[key.ID]; g != nil {
		g.armed = time.Time{}
		dec.handleDeadlines(g)
		dec.updateTimer(g)
	}
}
