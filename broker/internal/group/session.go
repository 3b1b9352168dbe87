package group

import (
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

func zeroTime() time.Time { return time.Time{} }

func compare(a, b string) int { return strings.Compare(a, b) }

// touch extends the member's session.
func (t *decision) touch(m *member) { m.sessionDeadline = t.now.Add(m.sessionTimeout) }

// expel removes a member and fails its waiting requests.
func (t *decision) expel(g *classic, m *member) {
	t.reply(m.join, nil, kerr.UnknownMemberID)
	t.reply(m.sync, nil, kerr.UnknownMemberID)
	m.join, m.sync = 0, 0
	g.remove(m)
}

// persist writes the group's record. It returns false, without writing, if the record is too large.
func (t *decision) persist(g *classic) bool {
	key, value := encodeMetadataKey(g.id), encodeMetadata(g.metadata())
	if len(key)+len(value) > t.options.MaxRecordBytes {
		return false
	}
	t.write(key, value)
	return true
}

// sync handles a SyncGroup request: followers wait for the leader's assignments, which make the
// group stable once they are in the log.
func (t *decision) sync(e *Sync) {
	g := t.find(e.Group)
	if g == nil {
		t.reject(kerr.UnknownMemberID)
		return
	}
	defer t.updateTimer(g)
	m, err := g.validate(e.MemberID, e.InstanceID)
	switch {
	case err != nil:
		t.reject(err)
		return
	case e.Generation != g.generation:
		t.reject(kerr.IllegalGeneration)
		return
	case e.ProtocolType != nil && *e.ProtocolType != g.protocolType,
		e.Protocol != nil && *e.Protocol != g.protocol:
		t.reject(kerr.InconsistentGroupProtocol)
		return
	}
	switch g.state {
	case PreparingRebalance:
		t.reject(kerr.RebalanceInProgress)
	case CompletingRebalance:
		t.reply(m.sync, nil, kerr.RebalanceInProgress)
		m.sync = t.token
		g.markSynced(m)
		if m.id == g.leader {
			t.assign(g, e)
		}
	case Stable:
		g.markSynced(m)
		t.touch(m)
		t.respond(g.syncResult(m))
	case Empty, Dead:
		t.reject(kerr.UnknownMemberID)
	}
}

func (g *classic) markSynced(m *member) {
	m.synced = true
	if g.allSynced() {
		g.syncEnd = zeroTime()
	}
}

func (g *classic) syncResult(m *member) Synced {
	return Synced{ProtocolType: g.protocolType, Protocol: g.protocol, Assignment: m.assignment}
}

// assign applies the leader's assignments. Members that the leader omitted get an empty assignment.
func (t *decision) assign(g *classic, e *Sync) {
	assigned := make(map[string][]byte, len(e.Assignments))
	for _, a := range e.Assignments {
		assigned[a.MemberID] = a.MemberAssignment
	}
	for _, m := range g.members {
		m.assignment = slices.Clone(assigned[m.id])
	}
	state, since := g.state, g.since
	g.enter(Stable, t.now)
	if !t.persist(g) {
		g.state, g.since = state, since
		t.unassign(g)
		return
	}
	for _, m := range g.members {
		if m.sync != 0 {
			t.reply(m.sync, g.syncResult(m), nil)
			m.sync = 0
			t.touch(m)
		}
	}
}

// unassign abandons a generation whose assignments are too large for the log.
func (t *decision) unassign(g *classic) {
	for _, m := range g.members {
		m.assignment = nil
		if m.sync != 0 {
			t.reply(m.sync, nil, kerr.UnknownServerError)
			m.sync = 0
			t.touch(m)
		}
	}
	t.prepareRebalance(g)
}

// heartbeat handles a Heartbeat request.
func (t *decision) heartbeat(e *Heartbeat) {
	g := t.find(e.Group)
	if g == nil {
		t.reject(kerr.UnknownMemberID)
		return
	}
	m, err := g.validate(e.MemberID, e.InstanceID)
	switch {
	case err != nil:
		t.reject(err)
	case e.Generation != g.generation:
		t.reject(kerr.IllegalGeneration)
	case g.state == PreparingRebalance:
		t.touch(m)
		t.reject(kerr.RebalanceInProgress)
	default:
		t.touch(m)
		t.respond(nil)
	}
}

// leave handles a LeaveGroup request.
func (t *decision) leave(e *Leave) {
	g := t.find(e.Group)
	if g == nil {
		t.reject(kerr.UnknownMemberID)
		return
	}
	defer t.updateTimer(g)
	errs := make([]error, len(e.Members))
	left := false
	for i, l := range e.Members {
		if err := t.leaveOne(g, l); err != nil {
			errs[i] = err
		} else {
			left = true
		}
	}
	t.respond(errs)
	if left {
		t.handleMembersRemoved(g)
	}
}

// leaveOne removes one member. Operators remove static members by their instance id alone.
func (t *decision) leaveOne(g *classic, l LeavingMember) *kerr.Error {
	if l.MemberID == "" {
		if l.InstanceID == nil || g.static[*l.InstanceID] == nil {
			return kerr.UnknownMemberID
		}
		t.expel(g, g.static[*l.InstanceID])
		return nil
	}
	if _, ok := g.pendingMembers[l.MemberID]; ok {
		delete(g.pendingMembers, l.MemberID)
		return nil
	}
	m, err := g.validate(l.MemberID, l.InstanceID)
	if err != nil {
		return err
	}
	t.expel(g, m)
	return nil
}

// handleMembersRemoved starts a rebalance after members were removed, or tries to complete the current one.
func (t *decision) handleMembersRemoved(g *classic) {
	switch g.state {
	case Stable, CompletingRebalance:
		t.prepareRebalance(g)
	case PreparingRebalance:
		t.maybeCompleteJoin(g)
	case Empty, Dead:
	}
}

// handleDeadlines handles all expired deadlines of a group.
func (t *decision) handleDeadlines(g *classic) {
	gone := false
	for id, at := range g.pendingMembers {
		if !at.After(t.now) {
			delete(g.pendingMembers, id)
			gone = true
		}
	}
	lost := false
	for _, m := range slices.Clone(g.members) {
		if m.canExpire() && !m.sessionDeadline.After(t.now) {
			t.expel(g, m)
			lost = true
		}
	}
	switch {
	case lost:
		t.handleMembersRemoved(g)
	case gone:
		t.maybeCompleteJoin(g)
	}
	if reached(g.joinEnd, t.now) {
		t.handleJoinTimeout(g)
	}
	if reached(g.syncEnd, t.now) {
		t.handleSyncTimeout(g)
	}
}

func reached(at, now time.Time) bool { return !at.IsZero() && !at.After(now) }

// handleSyncTimeout removes the members that joined a generation but never sent SyncGroup.
func (t *decision) handleSyncTimeout(g *classic) {
	g.syncEnd = zeroTime()
	for _, m := range slices.Clone(g.members) {
		if !m.synced {
			t.expel(g, m)
		}
	}
	t.prepareRebalance(g)
}
