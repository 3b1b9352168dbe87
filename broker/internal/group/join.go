package group

import (
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/broker/internal/machine/field"
)

// join handles a JoinGroup request.
func (t *decision) join(e *Join) {
	g := t.find(e.Group)
	switch {
	case e.SessionTimeout < t.options.MinSessionTimeout || e.SessionTimeout > t.options.MaxSessionTimeout:
		t.reject(kerr.InvalidSessionTimeout)
		return
	case !e.fits(t.options.MaxRecordBytes):
		t.reject(kerr.InvalidRequest)
		return
	case g == nil && e.MemberID != "":
		t.reject(kerr.UnknownMemberID)
		return
	case g == nil:
		g = t.create(e.Group)
	}
	defer t.updateTimer(g)
	if !t.accepts(g, e.MemberID) {
		t.reject(kerr.GroupMaxSizeReached)
		if m := g.byID[e.MemberID]; m != nil {
			t.expel(g, m)
		}
		delete(g.pendingMembers, e.MemberID)
		t.maybeCompleteJoin(g)
		return
	}
	if !g.supports(e.ProtocolType, e.Protocols) {
		t.reject(kerr.InconsistentGroupProtocol)
		return
	}
	if e.MemberID == "" {
		t.joinNew(g, e)
	} else {
		t.joinKnown(g, e)
	}
}

// maxProtocols is how many protocols a member may support. Clients have a handful.
const maxProtocols = 100

// fits reports whether the request's fields fit in a group metadata record.
func (e *Join) fits(maxRecordBytes int) bool {
	longest := max(len(e.Group), len(e.MemberID), len(e.ProtocolType), len(e.ClientID), len(e.ClientHost),
		len(e.prefix())+1+len(e.Random))
	size := 0
	for _, p := range e.Protocols {
		longest = max(longest, len(p.Name))
		size += len(p.Name) + len(p.Metadata)
	}
	return longest <= field.MaxString && len(e.Protocols) <= maxProtocols && size <= maxRecordBytes
}

func (e *Join) prefix() string {
	if e.InstanceID != nil {
		return *e.InstanceID
	}
	return e.ClientID
}

// accepts reports whether the group's size limits allow the member to join.
func (t *decision) accepts(g *classic, memberID string) bool {
	m := g.byID[memberID]
	if m == nil && g.numNew() >= t.options.MaxNewMembers {
		return false
	}
	switch g.state {
	case PreparingRebalance:
		return (m != nil && m.join != 0) || g.numJoining() < t.options.MaxSize
	case CompletingRebalance, Stable:
		return m != nil || len(g.members) < t.options.MaxSize
	case Empty, Dead:
	}
	return true
}

// joinNew handles a join without a member id. From version 4 the client only receives an id and must join again with it,
// so that a client that never reads the response leaves no member behind (KIP-394).
func (t *decision) joinNew(g *classic, e *Join) {
	id := e.prefix() + "-" + e.Random
	if e.InstanceID != nil {
		if old := g.static[*e.InstanceID]; old != nil {
			t.replaceStatic(g, old, id, e)
			return
		}
	} else if e.Version >= 4 {
		t.addPendingMember(g, id, t.now.Add(e.SessionTimeout))
		t.reply(t.token, Joined{MemberID: id}, kerr.MemberIDRequired)
		return
	}
	t.admit(g, id, e)
}

// pendingID identifies a member id that was issued but not yet used to join.
type pendingID struct{ group, id string }

// addPendingMember records an issued member id. If too many are pending, the oldest is dropped: clients normally join
// with their id immediately, and otherwise request a new one.
func (t *decision) addPendingMember(g *classic, id string, until time.Time) {
	g.pendingMembers[id] = until
	t.pendingIDs = append(t.pendingIDs, pendingID{g.id, id})
	if len(t.pendingIDs) <= t.options.MaxPendingMembers {
		return
	}
	oldest := t.pendingIDs[0]
	t.pendingIDs[0], t.pendingIDs = pendingID{}, t.pendingIDs[1:]
	g = t.groups[oldest.group]
	if g == nil || g.pendingMembers[oldest.id].IsZero() {
		return
	}
	delete(g.pendingMembers, oldest.id)
	t.maybeCompleteJoin(g)
	t.updateTimer(g)
}

// joinKnown handles a join with the id of a pending or current member.
func (t *decision) joinKnown(g *classic, e *Join) {
	if _, ok := g.pendingMembers[e.MemberID]; ok && e.InstanceID == nil {
		t.admit(g, e.MemberID, e)
		return
	}
	m, err := g.validate(e.MemberID, e.InstanceID)
	if err != nil {
		t.reject(err)
		return
	}
	switch g.state {
	case PreparingRebalance:
		t.rejoin(g, m, e)
	case CompletingRebalance:
		// Nothing changed, so the response to an earlier join was lost.
		if m.matches(e.Protocols) {
			t.respond(t.joinResult(g, m))
			return
		}
		t.rejoin(g, m, e)
	case Stable:
		// The leader rejoins to trigger a new assignment.
		if m.id != g.leader && m.matches(e.Protocols) {
			t.respond(t.joinResult(g, m))
			return
		}
		t.rejoin(g, m, e)
	case Empty, Dead:
		t.reject(kerr.UnknownMemberID)
	}
}

// admit adds a member.
func (t *decision) admit(g *classic, id string, e *Join) {
	delete(g.pendingMembers, id)
	m := &member{id: strings.Clone(id), isNew: true, join: t.token, sessionDeadline: t.now.Add(t.options.NewMemberTimeout)}
	if e.InstanceID != nil {
		instance := strings.Clone(*e.InstanceID)
		m.instanceID = &instance
	}
	m.update(e)
	if len(g.members) == 0 {
		g.protocolType = e.ProtocolType
	}
	g.memberAdded = g.memberAdded || (g.state == PreparingRebalance && g.initial)
	g.add(m)
	t.rebalanceOrComplete(g)
}

// rejoin updates a member's metadata and makes it wait for the next generation.
func (t *decision) rejoin(g *classic, m *member, e *Join) {
	t.reply(m.join, nil, kerr.RebalanceInProgress) // probably from a closed connection
	g.update(m, e)
	m.join = t.token
	t.rebalanceOrComplete(g)
}

// replaceStatic replaces a static member with its new incarnation and fences the old one (KIP-345). A stable group does
// not rebalance unless the selected protocol changes.
func (t *decision) replaceStatic(g *classic, m *member, id string, e *Join) {
	t.reply(m.join, nil, kerr.FencedInstanceID)
	t.reply(m.sync, nil, kerr.FencedInstanceID)
	m.join, m.sync = t.token, 0
	oldLeader := g.leader
	g.rename(m, id)
	g.update(m, e)
	t.touch(m)
	if g.state != Stable {
		t.rebalanceOrComplete(g)
		return
	}
	if g.selectProtocol() != g.protocol {
		t.prepareRebalance(g)
		return
	}
	g.updateSubscriptions()
	if !t.persist(g) {
		t.prepareRebalance(g)
		return
	}
	j := t.joinResult(g, m)
	if e.Version >= 9 {
		j.SkipAssignment = g.leader == m.id // it remains the leader but must not assign (KIP-814)
	} else {
		j.Leader, j.Members = oldLeader, nil // an older client would run the assignor if it saw itself as leader
	}
	m.join, m.isNew = 0, false
	t.respond(j)
}

// joinResult builds the JoinGroup response for a member.
func (t *decision) joinResult(g *classic, m *member) Joined {
	j := Joined{
		MemberID: m.id, Generation: g.generation, ProtocolType: g.protocolType, Protocol: g.protocol, Leader: g.leader,
	}
	if m.id != g.leader {
		return j
	}
	for _, m := range g.members {
		r := kmsg.NewJoinGroupResponseMember()
		r.MemberID, r.InstanceID, r.ProtocolMetadata = m.id, m.instanceID, m.metadata(g.protocol)
		j.Members = append(j.Members, r)
	}
	return j
}

// validate finds a member by id. With an instance id, both must name the same one.
func (g *classic) validate(memberID string, instanceID *string) (*member, *kerr.Error) {
	if instanceID != nil {
		switch m := g.static[*instanceID]; {
		case m == nil:
			return nil, kerr.UnknownMemberID
		case m.id != memberID:
			return nil, kerr.FencedInstanceID
		}
	}
	if m := g.byID[memberID]; m != nil {
		return m, nil
	}
	return nil, kerr.UnknownMemberID
}

// rebalanceOrComplete starts a join phase, or completes the current one if all members have joined.
func (t *decision) rebalanceOrComplete(g *classic) {
	if g.state == PreparingRebalance {
		t.maybeCompleteJoin(g)
		return
	}
	t.prepareRebalance(g)
}

// prepareRebalance starts a join phase. It lasts until all members have joined, but no longer than their longest
// rebalance timeout. If the group was empty, it lasts for the initial delay, so that members that start together
// join the same generation.
func (t *decision) prepareRebalance(g *classic) {
	for _, m := range g.members {
		if m.sync != 0 {
			t.reply(m.sync, nil, kerr.RebalanceInProgress)
			m.sync = 0
			t.touch(m)
		}
	}
	g.syncEnd = zeroTime()
	g.initial = g.state == Empty
	g.enter(PreparingRebalance, t.now)
	if !g.initial {
		g.joinEnd = t.now.Add(g.rebalanceTimeout())
		t.maybeCompleteJoin(g)
		return
	}
	g.memberAdded = false
	g.step = t.options.InitialDelay
	g.delayLeft = max(g.rebalanceTimeout()-g.step, 0)
	g.joinEnd = t.now.Add(g.step)
	if g.step <= 0 {
		t.completeJoin(g)
	}
}

// maybeCompleteJoin completes the join phase if all members have joined. An initial delay runs to its end unless all
// members have left.
func (t *decision) maybeCompleteJoin(g *classic) {
	if g.state == PreparingRebalance && (!g.initial || len(g.members) == 0) && g.allJoined() {
		t.completeJoin(g)
	}
}

// handleJoinTimeout completes a join phase that timed out. An initial delay is extended instead while new members keep
// arriving, up to the rebalance timeout.
func (t *decision) handleJoinTimeout(g *classic) {
	if g.initial && g.memberAdded && g.delayLeft != 0 {
		last := g.step
		g.memberAdded = false
		g.step = min(t.options.InitialDelay, g.delayLeft)
		g.delayLeft = max(g.delayLeft-last, 0)
		g.joinEnd = t.now.Add(g.step)
		return
	}
	t.completeJoin(g)
}

// completeJoin completes the join phase. Dynamic members that did not rejoin are removed; static members stay until their
// session expires.
func (t *decision) completeJoin(g *classic) {
	g.joinEnd = zeroTime()
	for _, m := range slices.Clone(g.members) {
		if m.join == 0 && m.instanceID == nil {
			t.expel(g, m)
		}
	}
	if len(g.members) > 0 && !g.elect() {
		g.joinEnd = t.now.Add(max(g.rebalanceTimeout(), time.Second)) // clients may send 0
		return
	}
	g.initial = false
	g.generation++
	if len(g.members) == 0 {
		g.protocol = ""
		g.enter(Empty, t.now)
		g.updateSubscriptions()
		t.persist(g)
		return
	}
	g.protocol = g.selectProtocol()
	g.enter(CompletingRebalance, t.now)
	g.updateSubscriptions()
	for _, m := range g.members {
		t.reply(m.join, t.joinResult(g, m), nil)
		m.join, m.isNew, m.synced = 0, false, false
		t.touch(m)
	}
	g.syncEnd = t.now.Add(g.rebalanceTimeout())
}
