// Package sinkorder merges the partitions that a sink writes into one target, so that the sink gets their records in the order in which
// the source sent them. It is a pure state machine: the task tells it what it has fetched and listed, and takes the records that may go.
//
// Kafka orders records only within a partition. That is enough while each row stays in its partition. But a truncation concerns all of
// them, and a row moves when partitions are added, when its key changes its type, or when it goes to another table with the same target.
//
// The invariant is that a record is taken only if no partition of its target can still bring an older one. A partition cannot if it has
// a newer record waiting, or if it has been read up to an end offset that was listed after the record was fetched. That offset is the
// high watermark and not the last stable one, since the markers of a transaction reach its partitions one after the other. Once all
// records up to those offsets are taken, the record goes whatever the times say, so a wrong clock cannot starve its partition.
//
// For example, partition 1 brings an update, and partition 0 has nothing waiting. The task lists the end offsets, and finds that
// partition 0 has ten more records. The update waits for those, among which is the insert of its row from before partition 1 was added.
//
// The rejected alternative is to store a position with each row, and to skip older changes. That costs a second write, needs a design for
// each kind of target, and cannot place a change that has only some of the fields.
package sinkorder

import (
	"cmp"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/plugin"
)

// Unlisted is the end offset of a partition that has no leader.
const Unlisted int64 = math.MaxInt64

// maxBytes is about how much a merger holds before it asks the task to pause partitions.
const maxBytes = 64 << 20

// Merger holds the fetched records of a task until it is their turn.
type Merger struct {
	// Alone says that the task is to get all partitions, so that records wait for those that it lacks. Otherwise they are another task's.
	Alone bool

	convert func(from *kgo.Record, to *plugin.Record) (ok bool)
	groups  []*group
	queues  map[plugin.Place]*queue
	topics  map[string]*group
	turn    int // the group that is served first
	bytes   int
}

// group is the partitions of the topics that have one target.
type group struct {
	target string
	queues []*queue // by topic and partition, so that a tie goes to the partition that existed first
}

type queue struct {
	plugin.Place

	owned   bool
	records []*kgo.Record
	bytes   int
	paused  bool

	next   int64 // the offset after the last fetched record
	end    int64 // at the last listing
	idleTo int64 // there are no records from next up to here
	listed int   // how many of the records were fetched before the last listing

	// The first records, as many as bound says, follow no others than those before the ends in after.
	bound int
	after []listing

	head               plugin.Record // the first record, converted
	at                 position
	located, converted bool // at and head are valid
}

// listing is the end offset of a partition at some time.
type listing struct {
	queue *queue
	end   int64
}

// New returns a merger without partitions. convert applies the converters, and reports whether they have succeeded.
func New(convert func(from *kgo.Record, to *plugin.Record) (ok bool)) *Merger {
	return &Merger{convert: convert, queues: map[plugin.Place]*queue{}, topics: map[string]*group{}}
}

// Assign states that the task reads a partition from an offset. partitions is the size of its topic.
func (m *Merger) Assign(p plugin.Place, next int64, partitions int, target string) {
	if m.topics[p.Topic] == nil {
		i := slices.IndexFunc(m.groups, func(g *group) bool { return g.target == target })
		if i < 0 {
			i, m.groups = len(m.groups), append(m.groups, &group{target: target})
		}
		m.topics[p.Topic] = m.groups[i]
	}
	m.grow(p.Topic, max(partitions, int(p.Partition)+1))
	m.Rewind(p, next)
	m.queues[p].owned = true
	m.topics[p.Topic].relist() // the last listing may have been before the topic was known
}

// grow reports whether it has added partitions.
func (m *Merger) grow(topic string, partitions int) (added bool) {
	g := m.topics[topic]
	for p := (plugin.Place{Topic: topic, Partition: int32(partitions) - 1}); p.Partition >= 0 && m.queues[p] == nil; p.Partition-- {
		m.queues[p], added = &queue{Place: p}, true
		g.queues = append(g.queues, m.queues[p])
	}
	if added {
		slices.SortFunc(g.queues, func(a, b *queue) int {
			return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
		})
	}
	return added
}

func (g *group) relist() {
	for _, q := range g.queues {
		q.listed, q.bound = 0, 0
	}
}

// Revoke forgets the records of a partition, and its topic if the task has no other partition of it.
func (m *Merger) Revoke(p plugin.Place) {
	if m.queues[p] == nil {
		return
	}
	m.Rewind(p, 0)
	m.queues[p].owned = false
	g := m.topics[p.Topic]
	if slices.ContainsFunc(g.queues, func(q *queue) bool { return q.Topic == p.Topic && q.owned }) {
		return
	}
	g.queues = slices.DeleteFunc(g.queues, func(q *queue) bool {
		if q.Topic == p.Topic {
			delete(m.queues, q.Place)
		}
		return q.Topic == p.Topic
	})
	delete(m.topics, p.Topic)
}

// Rewind forgets the records of a partition, whose next fetch is from an offset.
func (m *Merger) Rewind(p plugin.Place, next int64) {
	if q := m.queues[p]; q != nil {
		m.bytes -= q.bytes
		if next < q.position() { // older records come again
			for _, other := range m.topics[p.Topic].queues {
				other.bound = 0
			}
		}
		*q = queue{Place: p, owned: q.owned, paused: q.paused, next: next, end: q.end}
	}
}

// IsNeeded reports whether a target has several partitions, or records wait. Otherwise the task may call Rewind instead of Add.
func (m *Merger) IsNeeded() bool {
	return m.bytes > 0 || slices.ContainsFunc(m.groups, func(g *group) bool { return len(g.queues) > 1 })
}

// Add takes the next records of a partition, with their transaction markers. It refuses those of one that was not assigned.
func (m *Merger) Add(p plugin.Place, records []*kgo.Record) (added bool) {
	q := m.queues[p]
	if q == nil || len(records) == 0 {
		return false
	}
	for _, r := range records {
		q.bytes, m.bytes = q.bytes+sizeOf(r), m.bytes+sizeOf(r)
	}
	q.records, q.next = append(q.records, records...), records[len(records)-1].Offset+1
	return true
}

func sizeOf(r *kgo.Record) int {
	const overhead = 200
	return len(r.Key) + len(r.Value) + overhead
}

// Held returns the waiting records of a partition. The caller must not change them.
func (m *Merger) Held(p plugin.Place) []*kgo.Record {
	if q := m.queues[p]; q != nil {
		return q.records
	}
	return nil
}

// Take passes on up to limit records whose turn it is. converted is nil unless the merger has converted the record, and is valid only
// during the call.
func (m *Merger) Take(limit int, take func(from *kgo.Record, converted *plugin.Record)) {
	for i := 0; i < len(m.groups) && limit > 0; i++ {
		m.turn = (m.turn + 1) % len(m.groups)
		for g := m.groups[m.turn]; limit > 0; limit-- {
			q := m.choose(g)
			if q == nil {
				break
			}
			r := q.records[0]
			if q.converted {
				take(r, &q.head)
			} else {
				take(r, nil)
			}
			q.records[0], q.records, q.listed, q.bound = nil, q.records[1:], max(q.listed-1, 0), max(q.bound-1, 0)
			q.bytes, m.bytes, q.located, q.converted = q.bytes-sizeOf(r), m.bytes-sizeOf(r), false, false
		}
	}
}

// CanTake reports whether Take has a record, at least after a listing.
func (m *Merger) CanTake() bool {
	return slices.ContainsFunc(m.groups, func(g *group) bool {
		return slices.ContainsFunc(g.queues, (*queue).holds) && !slices.ContainsFunc(g.queues, m.isAwaited) || slices.ContainsFunc(g.queues, m.isFree)
	})
}

// position returns the offset before which all records are taken.
func (q *queue) position() int64 {
	if q.holds() {
		return q.records[0].Offset
	}
	return max(q.next, q.idleTo)
}

// isFree reports whether all records are taken that can have preceded the first of a partition.
func (m *Merger) isFree(q *queue) bool {
	for q.bound > 0 && len(q.after) > 0 {
		if l := q.after[0]; l.queue.owned && l.queue.position() < l.end || !l.queue.owned && m.Alone {
			return false
		}
		q.after = q.after[1:]
	}
	return q.bound > 0
}

// bind notes the latest ends for the records that have none yet.
func (g *group) bind() {
	for _, q := range g.queues {
		if q.bound > 0 || q.listed == 0 {
			continue
		}
		q.bound, q.after = q.listed, make([]listing, 0, len(g.queues))
		for _, other := range g.queues {
			if other != q {
				q.after = append(q.after, listing{other, other.end})
			}
		}
	}
}

func (q *queue) holds() bool { return len(q.records) > 0 }

// isAwaited reports whether a partition is known to have records that the task has yet to get, or may have some.
func (m *Merger) isAwaited(q *queue) bool {
	if !q.owned {
		return m.Alone
	}
	return !q.holds() && max(q.next, q.idleTo) < q.end
}

// choose returns the partition whose first record is next, or nil.
func (m *Merger) choose(g *group) *queue {
	var oldest *queue
	awaits, mixed := false, false
	for _, q := range g.queues {
		switch {
		case !q.holds():
			awaits = awaits || m.isAwaited(q)
		case q.records[0].Attrs.IsControl(), m.isFree(q):
			return q
		case oldest == nil:
			oldest = q
		default:
			if mixed = mixed || q.records[0].ProducerID != oldest.records[0].ProducerID; m.isBefore(q, oldest) {
				oldest = q
			}
		}
	}
	if oldest == nil || awaits {
		return nil
	}
	if mixed {
		oldest = m.oldestOfProducer(g, oldest)
	}
	if len(g.queues) > 1 && oldest.listed == 0 { // also if all have records, since there may be a new partition
		return nil
	}
	return oldest
}

// oldestOfProducer corrects a choice among several producers. Their clocks may disagree with the epochs of one of them.
func (m *Merger) oldestOfProducer(g *group, oldest *queue) *queue {
	for _, q := range g.queues {
		if q.holds() && q.records[0].ProducerID == oldest.records[0].ProducerID && m.isBefore(q, oldest) {
			oldest = q
		}
	}
	return oldest
}

func (m *Merger) isBefore(a, b *queue) bool { return m.locate(a).compare(m.locate(b)) < 0 }

func (m *Merger) locate(q *queue) *position {
	if !q.located {
		head := &q.head
		if q.converted = m.convert(q.records[0], head); !q.converted {
			head = nil
		}
		q.at, q.located = positionOf(q.records[0], head), true
	}
	return &q.at
}

// ToList returns the topics whose end offsets must be listed before more records can be taken.
func (m *Merger) ToList() (topics []string) {
	for _, g := range m.groups {
		if slices.ContainsFunc(g.queues, (*queue).holds) && !slices.ContainsFunc(g.queues, m.isAwaited) && m.choose(g) == nil {
			topics = g.appendTopics(topics)
		}
	}
	return topics
}

func (g *group) appendTopics(topics []string) []string {
	for _, q := range g.queues {
		if q.Partition == 0 {
			topics = append(topics, q.Topic)
		}
	}
	return topics
}

// Listed takes the end offsets of the topics of ToList, by partition. They must have been listed after the last Add. It reports whether
// they show new partitions.
func (m *Merger) Listed(ends map[string][]int64) (added bool) {
	for topic, offsets := range ends {
		if m.topics[topic] == nil {
			continue
		}
		added = m.grow(topic, len(offsets)) || added
		for _, q := range m.topics[topic].queues {
			if q.Topic != topic {
				continue
			}
			if q.listed, q.end = len(q.records), Unlisted; int(q.Partition) < len(offsets) {
				q.end = offsets[q.Partition]
			}
		}
	}
	for _, g := range m.groups {
		g.bind()
	}
	return added
}

// Wait is a partition for which the records of others wait.
type Wait struct {
	plugin.Place

	Owned     bool
	Next, End int64 // the offsets that have yet to be fetched; End may be [Unlisted]
}

// Waits returns the partitions that hold up others.
func (m *Merger) Waits() (waits []Wait) {
	for _, g := range m.groups {
		if !slices.ContainsFunc(g.queues, (*queue).holds) {
			continue
		}
		for _, q := range g.queues {
			if m.isAwaited(q) {
				waits = append(waits, Wait{q.Place, q.owned, max(q.next, q.idleTo), q.end})
			}
		}
	}
	return waits
}

// Skip ends a wait: the partition has no record in that range, as after compaction, or it has a leader again.
func (m *Merger) Skip(w Wait) {
	q := m.queues[w.Place]
	if w.End != Unlisted {
		q.idleTo = w.End
		return
	}
	q.end = 0
	m.topics[w.Topic].relist()
}

// Throttle returns the partitions that the task must pause, because they are far ahead of others, and those that it must resume.
func (m *Merger) Throttle() (pause, resume []plugin.Place) {
	share := maxBytes / max(len(m.queues), 1)
	for _, q := range m.queues {
		switch {
		case !q.paused && m.bytes > maxBytes && q.bytes > share:
			q.paused, pause = true, append(pause, q.Place)
		case q.paused && q.bytes <= share/2:
			q.paused, resume = false, append(resume, q.Place)
		}
	}
	return pause, resume
}
