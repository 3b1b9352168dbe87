package mirrorstate

import (
	"encoding/json"
	"slices"
	"time"

	"github.com/weirstream/weir/internal/cluster/extension"
)

// AsidePrefix begins the names of the topics in which a failover keeps the records that were later than its point.
const AsidePrefix = "__mirror.aside."

// Point is a state of the source that splits no transaction, and that the copy has reached. It must not be modified once it is shared.
type Point struct {
	At     time.Time             `json:"at"`
	Mirror Mirror                `json:"mirror"` // its definition then. The point says nothing about what that does not select.
	Topics map[string]PointTopic `json:"topics"`
	// Exempt are selected topics whose records the point says nothing about either, because they have stopped, are copies themselves, or are
	// being cut over. Any other that is not in Topics did not exist yet. An exempt topic is in Topics if the point has the groups' offsets
	// in it, with the bounds that its copy had then.
	Exempt []string              `json:"exempt,omitempty"`
	Groups map[string]PointGroup `json:"groups,omitempty"`
}

// PointTopic is a topic at a point.
type PointTopic struct {
	ID         string           `json:"id"` // on the target
	Partitions []PointPartition `json:"partitions"`
}

// Partition returns a partition, which is empty if it did not exist yet.
func (t PointTopic) Partition(index int) PointPartition {
	if index < len(t.Partitions) {
		return t.Partitions[index]
	}
	return PointPartition{}
}

// PointPartition is a partition at a point.
type PointPartition struct {
	Start int64 `json:"start"`
	End   int64 `json:"end"`
	// Open has the records below End whose transactions were committed only after the point.
	Open []extension.Span `json:"open,omitempty"`
	// Diverged is set if the source had replaced records of the copy, so that the point's offsets in it may name others.
	Diverged bool `json:"diverged,omitempty"`
}

// Stable returns the offset below which the point has every record of the copy.
func (p PointPartition) Stable() int64 {
	if len(p.Open) > 0 {
		return p.Open[0].From
	}
	return p.End
}

// PointGroup is a group at a point.
type PointGroup struct {
	Share   bool                     `json:"share,omitempty"`
	Offsets ByPartition[PointOffset] `json:"offsets"`
}

// PointOffset is a committed offset.
type PointOffset struct {
	Offset   int64  `json:"offset"`
	Metadata string `json:"metadata,omitempty"`
}

// Covers reports whether the point says what a topic had, which may be nothing.
func (p *Point) Covers(topic string) bool {
	selection, _ := p.Mirror.Selection() // it was validated when it was stored
	return selection.Topic(topic) && !slices.Contains(p.Exempt, topic)
}

// Later returns the ranges of a copy that are not part of the point, by partition. starts and ends are the copy's bounds, and id is
// its topic id. ok is false if the point says nothing about the topic, or the copy can no longer show the point's state.
func (p *Point) Later(name, id string, origin *extension.Origin, starts, ends []int64) (later map[int32][]extension.Span, ok bool) {
	t, known := p.Topics[name]
	if !p.Covers(name) || known && (t.ID != id || len(t.Partitions) > len(ends)) {
		return nil, false
	}
	later = map[int32][]extension.Span{}
	for i, end := range ends {
		at := t.Partition(i)
		if end < at.End || at.Start < at.End && (starts[i] > at.Start || origin.SettledOffset(int32(i)) > at.Stable()) {
			return nil, false // it has lost its tail, or was trimmed or compacted by a process that knew nothing of this point
		}
		spans := slices.Clone(at.Open)
		if from := max(at.End, starts[i]); from < end {
			spans = append(spans, extension.Span{From: from, To: end})
		}
		if len(spans) > 0 {
			later[int32(i)] = spans
		}
	}
	return later, true
}

// PutPoint returns the change that stores the mirror's latest point. nil deletes it.
func (m *Mirror) PutPoint(p *Point) Change { return putPoint(pointKind+"/"+m.ID, p) }

// PutFailover returns the change that stores the point which a failover has chosen, so that its repetition has the same. nil deletes it.
func (m *Mirror) PutFailover(p *Point) Change { return putPoint(failoverKind+"/"+m.ID, p) }

func putPoint(key string, p *Point) Change {
	if p == nil {
		return Change{key: key}
	}
	return Change{key, p}
}

// Point returns the latest point, or nil.
func (e Entry) Point() *Point { return decodePoint(e.point) }

// Failover returns the point that the last failover has chosen, or nil.
func (e Entry) Failover() *Point { return decodePoint(e.failover) }

// decodePoint runs on demand, because points are large and frequent, and most readers of the topic need none.
func decodePoint(value []byte) *Point {
	p := new(Point)
	if json.Unmarshal(value, p) != nil {
		return nil
	}
	return p
}
