package group

import (
	"maps"
	"slices"
	"time"
	"unicode/utf16"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/broker/internal/machine"
	"github.com/weirstream/weir/broker/internal/machine/field"
)

// commitOffsets handles an OffsetCommit request.
func (dec *decision) commitOffsets(e *CommitOffsets) {
	g := dec.find(e.Group)
	if g == nil {
		if err := validateNewGroupCommit(e); err != nil {
			dec.reject(err)
			return
		}
		g = dec.create(e.Group)
		defer dec.updateTimer(g)
	} else if err := g.validateCommit(e); err != nil {
		dec.reject(err)
		return
	}
	if m := g.byID[e.MemberID]; m != nil && (g.state == Stable || g.state == PreparingRebalance) {
		dec.touch(m)
	}
	errs, err := dec.writeOffsets(e.Group, e.Offsets, e.Retention)
	if err != nil {
		dec.effects.Records = nil
		dec.reject(err)
		return
	}
	dec.respond(errs)
}

// writeOffsets writes the valid offsets and returns an error for each invalid one. If their total size is too large, the
// caller must discard the written records.
func (dec *decision) writeOffsets(group string, offsets []CommitOffset, retention time.Duration) ([]error, *kerr.Error) {
	errs := make([]error, len(offsets))
	size := 0
	for i := range offsets {
		o := &offsets[i]
		switch {
		case dec.metadataTooLong(o.Metadata):
			errs[i] = kerr.OffsetMetadataTooLarge
			continue
		case len(group) > field.MaxString || len(o.Topic) > field.MaxString || len(o.Metadata) > field.MaxString:
			errs[i] = kerr.InvalidRequest
			continue
		}
		dec.writeOffset(group, o, retention)
		if size += dec.effects.Records[len(dec.effects.Records)-1].Size(); size > dec.options.MaxCommitBytes {
			return nil, kerr.InvalidCommitOffsetSize
		}
	}
	return errs, nil
}

func (dec *decision) writeOffset(group string, o *CommitOffset, retention time.Duration) {
	v := Offset{
		Offset: o.Offset, LeaderEpoch: o.LeaderEpoch, Metadata: o.Metadata,
		CommitTime: dec.now.UnixMilli(), ExpireTime: -1, TopicID: o.TopicID,
	}
	if retention >= 0 {
		v.ExpireTime = dec.now.Add(retention).UnixMilli()
	}
	dec.write(encodeOffsetKey(offsetKey{group, o.Topic, o.Partition}), encodeOffset(&v))
}

// validateNewGroupCommit checks a commit for an unknown group. Only a client that does not use group membership may
// create a group this way.
func validateNewGroupCommit(e *CommitOffsets) *kerr.Error {
	switch {
	case e.Generation < 0:
		return nil
	case e.Version >= 9:
		return kerr.GroupIDNotFound
	}
	return kerr.IllegalGeneration
}

// validateCommit checks that the client may commit offsets for an existing group.
func (g *classic) validateCommit(e *CommitOffsets) *kerr.Error {
	if e.Generation < 0 && g.state == Empty {
		return nil
	}
	if e.Generation < 0 && e.MemberID == "" && e.InstanceID == nil {
		return kerr.UnknownMemberID
	}
	if _, err := g.validate(e.MemberID, e.InstanceID); err != nil {
		return err
	}
	switch {
	case e.Generation != g.generation:
		return kerr.IllegalGeneration
	case g.state == CompletingRebalance:
		return kerr.RebalanceInProgress
	}
	return nil
}

// metadataTooLong measures as Kafka does, in UTF-16 code units.
func (dec *decision) metadataTooLong(s string) bool {
	return len(s) > dec.options.MaxMetadata && len(utf16.Encode([]rune(s))) > dec.options.MaxMetadata
}

// fetch reads offsets; view selects the latest or the committed ones.
func (d *durable) fetch(f *FetchOffsets, view func(*slot) *Offset) []FetchedTopic {
	requested := f.Topics
	if f.All {
		requested = d.slots(f.Group, func(s *slot) bool { return view(s) != nil })
	}
	out := make([]FetchedTopic, len(requested))
	for i, w := range requested {
		out[i] = FetchedTopic{Topic: w.Topic, TopicID: w.TopicID, Partitions: make([]FetchedPartition, len(w.Partitions))}
		for j, partition := range w.Partitions {
			p := &out[i].Partitions[j]
			*p = FetchedPartition{Partition: partition, Offset: -1, LeaderEpoch: -1}
			key := offsetKey{f.Group, w.Topic, partition}
			if f.RequireStable && d.unstable(key) {
				p.Err = kerr.UnstableOffsetCommit
			} else if s := d.slot(key, false); s != nil {
				p.fill(view(s), w.TopicID)
			}
		}
	}
	return out
}

func (p *FetchedPartition) fill(o *Offset, topicID [16]byte) {
	if o == nil || isOtherTopic(o.TopicID, topicID) {
		return
	}
	p.Offset, p.LeaderEpoch, p.Metadata = o.Offset, o.LeaderEpoch, o.Metadata
}

// isOtherTopic reports whether both topic ids are known and differ.
func isOtherTopic(a, b [16]byte) bool {
	unknown := [16]byte{}
	return a != unknown && b != unknown && a != b
}

// slots returns the sorted partitions of the group whose slots satisfy match.
func (d *durable) slots(group string, match func(*slot) bool) []TopicPartitions {
	g := d.offsets[group]
	if g == nil {
		return nil
	}
	var out []TopicPartitions
	for _, topic := range sortedKeys(g.topics) {
		slots := g.topics[topic]
		w := TopicPartitions{Topic: topic}
		for _, partition := range slices.Sorted(maps.Keys(slots)) {
			if match(slots[partition]) {
				w.Partitions = append(w.Partitions, partition)
			}
		}
		if w.Partitions != nil {
			out = append(out, w)
		}
	}
	return out
}

// mayBelongToTopic reports whether an offset of a slot, latest or pending, may belong to a topic.
func (d *durable) mayBelongToTopic(s *slot, key offsetKey, topicID [16]byte) bool {
	if s.latest != nil {
		return !isOtherTopic(s.latest.TopicID, topicID)
	}
	return slices.ContainsFunc(s.open, func(producerID int64) bool {
		return !isOtherTopic(d.txns[producerID].offsets[key].TopicID, topicID)
	})
}

// deleteOffsets handles an OffsetDelete request (KIP-496).
func (dec *decision) deleteOffsets(e *DeleteOffsets) {
	g := dec.find(e.Group)
	if g == nil {
		dec.reject(kerr.GroupIDNotFound)
		return
	}
	if g.state != Empty && g.protocolType != consumerProtocol {
		dec.reject(kerr.NonEmptyGroup)
		return
	}
	var errs []error
	for _, topic := range e.Topics {
		for _, partition := range topic.Partitions {
			var err error
			key := offsetKey{e.Group, topic.Topic, partition}
			if g.topics[topic.Topic] {
				err = kerr.GroupSubscribedToTopic
			} else if dec.durable.latest(key) != nil || dec.durable.unstable(key) {
				dec.dropOffset(key)
			}
			errs = append(errs, err)
		}
	}
	dec.respond(errs)
}

// topicsDeleted removes the offsets of topics that are gone.
func (dec *decision) topicsDeleted(e *TopicsDeleted) {
	for _, group := range sortedKeys(dec.durable.offsets) {
		topics := dec.durable.offsets[group].topics
		for _, gone := range e.Topics {
			slots := topics[gone.Name]
			for _, partition := range slices.Sorted(maps.Keys(slots)) {
				if dec.durable.mayBelongToTopic(slots[partition], offsetKey{group, gone.Name, partition}, gone.ID) {
					dec.dropOffset(offsetKey{group, gone.Name, partition})
				}
			}
		}
	}
}

// expireOffsets removes offsets that are past their retention, and the groups that are left with nothing.
func (dec *decision) expireOffsets() {
	ids := make(map[string]bool)
	for id := range dec.groups {
		ids[id] = true
	}
	for id := range dec.durable.groups {
		ids[id] = true
	}
	for id := range dec.durable.offsets {
		ids[id] = true
	}
	for _, id := range sortedKeys(ids) {
		g := dec.find(id)
		if g == nil {
			continue
		}
		kept := dec.expireGroup(g)
		if kept || g.state != Empty || len(g.pendingMembers) > 0 || dec.durable.inTransaction(id) {
			continue
		}
		dec.write(encodeMetadataKey(id), nil)
		dec.forget(g)
	}
}

// expireGroup removes a group's expired offsets and reports whether any remain. Retention starts when the group became
// Empty. It starts at the commit time if that time is unknown, or if the group has members but none subscribes to the topic.
func (dec *decision) expireGroup(g *classic) (kept bool) {
	since := int64(-1)
	live := g.state == Stable && g.protocolType == consumerProtocol && g.topicsKnown
	switch {
	case g.protocolType == "" || live:
	case g.state == Empty:
		since = g.since
	default:
		return true
	}
	for _, w := range dec.durable.slots(g.id, func(s *slot) bool { return s.latest != nil }) {
		for _, partition := range w.Partitions {
			key := offsetKey{g.id, w.Topic, partition}
			if g.topics[w.Topic] || dec.durable.unstable(key) || !dec.expired(dec.durable.latest(key), since) {
				kept = true
				continue
			}
			dec.dropOffset(key)
		}
	}
	return kept
}

func (dec *decision) expired(o *Offset, since int64) bool {
	now := dec.now.UnixMilli()
	if o.ExpireTime >= 0 {
		return now >= o.ExpireTime
	}
	if since < 0 {
		since = o.CommitTime
	}
	return now-since >= dec.options.OffsetsRetention.Milliseconds()
}

// forget drops the in-memory state of a deleted group.
func (dec *decision) forget(g *classic) {
	delete(dec.groups, g.id)
	if !g.armed.IsZero() {
		dec.timer(machine.TimerKey{Kind: timerGroup, ID: g.id}, zeroTime())
	}
}
