package group

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// GroupType is what this protocol's groups are called in ListGroups (KIP-848).
const GroupType = "classic"

// describe handles DescribeGroups for one group. Member metadata is returned only in Stable, when the protocol is known.
func (dec *decision) describe(e *Describe) {
	g := dec.find(e.Group)
	if g == nil {
		dec.reject(kerr.GroupIDNotFound)
		return
	}
	r := kmsg.NewDescribeGroupsResponseGroup()
	r.Group, r.State, r.ProtocolType = g.id, g.state.String(), g.protocolType
	if g.state == Stable {
		r.Protocol = g.protocol
	}
	for _, m := range g.members {
		d := kmsg.NewDescribeGroupsResponseGroupMember()
		d.MemberID, d.InstanceID, d.ClientID, d.ClientHost = m.id, m.instanceID, m.clientID, m.clientHost
		d.MemberAssignment = m.assignment
		if g.state == Stable {
			d.ProtocolMetadata = m.metadata(g.protocol)
		}
		r.Members = append(r.Members, d)
	}
	dec.respond(&r)
}

// list handles ListGroups for the groups of this partition.
func (dec *decision) list(e *List) {
	groups := []kmsg.ListGroupsResponseGroup{}
	ids := make(map[string]bool, len(dec.groups))
	for id := range dec.groups {
		ids[id] = true
	}
	for id := range dec.durable.offsets {
		if dec.durable.has(id) {
			ids[id] = true
		}
	}
	for _, id := range sortedKeys(ids) {
		g := dec.groups[id]
		if g == nil {
			g = newClassic(id, nil)
		}
		if !e.include[g.state] {
			continue
		}
		r := kmsg.NewListGroupsResponseGroup()
		r.Group, r.ProtocolType, r.GroupState, r.GroupType = id, g.protocolType, g.state.String(), GroupType
		groups = append(groups, r)
	}
	dec.respond(groups)
}

// deleteGroup removes a group without members, and its offsets.
func (dec *decision) deleteGroup(e *DeleteGroup) {
	g := dec.find(e.Group)
	switch {
	case g == nil:
		dec.reject(kerr.GroupIDNotFound)
		return
	case g.state != Empty:
		dec.reject(kerr.NonEmptyGroup)
		return
	}
	for _, w := range dec.durable.slots(g.id, func(s *slot) bool { return s.latest != nil || len(s.open) > 0 }) {
		for _, partition := range w.Partitions {
			dec.dropOffset(offsetKey{g.id, w.Topic, partition})
		}
	}
	dec.write(encodeMetadataKey(g.id), nil)
	dec.forget(g)
	dec.respond(nil)
}
