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
func (dec *decision) touch(m *member) { m.sessionDeadline = dec.now.Add(m.sessionTimeout) }

// expel removes a member and fails its waiting requests.
func (dec *decision) expel(g *classic, m *member) {
	dec.reply(m.join, nil, kerr.UnknownMemberID)
	dec.reply(m.sync, nil, kerr.UnknownMemberID)
	m.join, m.sync = 0, 0
	g.remove(m)
}

// persist writes the group's record. It returns false, without writing, if the record is too large.
func (dec *decision) persist(g *classic) bool {
	key, value := encodeMetadataKey(g.id), encodeMetadata(g.metadata())
	if len(key)+len(value) > dec.options.MaxRecordBytes {
		return false
	}
	dec.write(key, value)
	return true
}

// sync handles a SyncGroup request: followers wait for the leader's assignments, which make the
// group stable once they are in the log.
func (dec *decision) sync(e *Sync) {
	g := dec.find(e.Group)
	if g == nil {
		dec.reject(kerr.UnknownMemberID)
		return
	}
	defer dec.updateTimer(g)
	m, err := g.validate(e.MemberID, e.InstanceID)
	switch {
	case err != nil:
		dec.reject(err)
		return
	case e.Generation != g.generation:
		dec.reject(kerr.IllegalGeneration)
		return
	case e.ProtocolType != nil && *e.ProtocolType != g.protocolType,
		e.Protocol != nil && *e.Protocol != g.protocol:
		dec.reject(kerr.InconsistentGroupProtocol)
		return
	}
	switch g.state {
	case PreparingRebalance:
		dec.reject(kerr.RebalanceInProgress)
	case CompletingRebalance:
		dec.reply(m.sync, nil, kerr.RebalanceInProgress)
		m.sync = dec.token
		g.markSynced(m)
		if m.id == g.leader {
			dec.assign(g, e)
		}
	case Stable:
		g.markSynced(m)
		dec.touch(m)
		dec.respond(g.syncResult(m))
	case Empty, Dead:
		dec.reject(kerr.UnknownMemberID)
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
func (dec *decision) assign(g *classic, e *Sync) {
	assigned := make(map[string][]byte, len(e.Assignments))
	for _, a := range e.Assignments {
		assigned[a.MemberID] = a.MemberAssignment
	}
	for _, m := range g.members {
		m.assignment = slices.Clone(assigned[m.id])
	}
	state, since := g.state, g.since
	g.enter(Stable, dec.now)
	if !dec.persist(g) {
		g.state, g.since = state, since
		dec.unassign(g)
		return
	}
	for _, m := range g.members {
		if m.sync != 0 {
			dec.reply(m.sync, g.syncResult(m), nil)
			m.sync = 0
			dec.touch(m)
		}
	}
}

// unassign abandons a generation whose assignments are too large for the log.
func (dec *decision) unassign(g *classic) {
	for _, m := range g.members {
		m.assignment = nil
		if m.sync != 0 {
			dec.reply(m.sync, nil, kerr.UnknownServerError)
			m.sync = 0
			dec.touch(m)
		}
	}
	dec.prepareRebalance(g)
}

// heartbeat handles a Heartbeat request.
func (dec *decision) heartbeat(e *Heartbeat) {
	g := dec.find(e.Group)
	if g == nil {
		dec.reject(kerr.UnknownMemberID)
		return
	}
	m, err := g.validate(e.MemberID, e.InstanceID)
	switch {
	case err != nil:
		dec.reject(err)
	case e.Generation != g.generation:
		dec.reject(kerr.IllegalGeneration)
	case g.state == PreparingRebalance:
		dec.touch(m)
		dec.reject(kerr.RebalanceInProgress)
	default:
		dec.touch(m)
		dec.respond(nil)
	}
}

// leave handles a LeaveGroup request.
func (dec *decision) leave(e *Leave) {
	g := dec.find(e.Group)
	if g == nil {
		dec.reject(kerr.UnknownMemberID)
		return
	}
	defer dec.updateTimer(g)
	errs := make([]error, len(e.Members))
	left := false
	for i, l := range e.Members {
		if err := dec.leaveOne(g, l); err != nil {
			errs[i] = err
		} else {
			left = true
		}
	}
	dec.respond(errs)
	if left {
		dec.handleMembersRemoved(g)
	}
}

// leaveOne removes one member. Operators remove static members by their instance id alone.
func (dec *decision) leaveOne(g *classic, l LeavingMember) *kerr.Error {
	if l.MemberID == "" {
		if l.InstanceID == nil || g.static[*l.InstanceID] == nil {
			return kerr.UnknownMemberID
		}
		dec.expel(g, g.static[*l.InstanceID])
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
	dec.expel(g, m)
	return nil
}

// handleMembersRemoved starts a rebalance after members were removed, or tries to complete the current one.
func (dec *decision) handleMembersRemoved(g *classic) {
	switch g.state {
	case Stable, CompletingRebalance:
		dec.prepareRebalance(g)
	case PreparingRebalance:
		dec.maybeCompleteJoin(g)
	case Empty, Dead:
	}
}

// handleDeadlines handles all expired deadlines of a group.
func (dec *decision) handleDeadlines(g *classic) {
	gone := false
	for id, at := range g.pendingMembers {
		if !at.After(dec.now) {
			delete(g.pendingMembers, id)
			gone = true
		}
	}
	lost := false
	for _, m := range slices.Clone(g.members) {
		if m.canExpire() && !m.sessionDeadline.After(dec.now) {
			dec.expel(g, m)
			lost = true
		}
	}
	switch {
	case lost:
		dec.handleMembersRemoved(g)
	case gone:
		dec.maybeCompleteJoin(g)
	}
	if reached(g.joinEnd, dec.now) {
		dec.handleJoinTimeout(g)
	}
	if reached(g.syncEnd, dec.now) {
		dec.handleSyncTimeout(g)
	}
}

func reached(at, now time.Time) bool { return !at.IsZero() && !at.After(now) }

// handleSyncTimeout removes the members that joined a generation but never sent SyncGroup.
func (dec *decision) handleSyncTimeout(g *classic) {
	g.syncEnd = zeroTime()
	for _, m := range slices.Clone(g.members) {
		if !m.synced {
			dec.expel(g, m)
		}
	}
	dec.prepareRebalance(g)
}
