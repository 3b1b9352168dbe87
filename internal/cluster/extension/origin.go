package extension

import (
	"math"
	"slices"
	"sort"
)

// A mirror uses ordinary requests with a private field, because clients can route only the API keys that they know:
//
//   - CreateTopics: an Origin on a topic creates it as a mirrored topic.
//   - IncrementalAlterConfigs: an OriginChange on a topic, in place of any configs, changes its Origin.
//   - Metadata: any value on the request asks for the Origin of each topic.
//   - Produce: an Append on the request appends batches at their own offsets.
//   - CreatePartitions, DeleteRecords and OffsetCommit: a Writer on the request names the mirror that sends it.

// MirrorLevel is the weir.version from which a cluster has these extensions.
const MirrorLevel = 8

// TieredLevel is the weir.version from which a cluster has tiered storage.
const TieredLevel = 9

// PointLevel is the weir.version from which an Origin has Settled and SetAside, and a Source has its times.
const PointLevel = 10

// AsideMirror is the mirror of the topics in which a failover keeps the records that it has set aside. It is never promoted.
const AsideMirror = "__aside"

// OriginState is the stage of a topic between the start of its mirror and its promotion.
type OriginState string

// The states. A topic that has never been mirrored has the empty one.
const (
	Claimed  OriginState = "claimed"  // it existed before, and rejects all writes while the mirror checks that it is empty
	Mirrored OriginState = "mirrored" // it accepts writes only from its mirror
	Sealed   OriginState = "sealed"   // it rejects all writes while it is being promoted
	Promoted OriginState = "promoted" // it is an ordinary topic
)

// Origin says where the records of a topic were copied from. It must not be modified once it is shared.
type Origin struct {
	State    OriginState `json:"state,omitempty"`
	Mirror   string      `json:"mirror,omitempty"`    // the name of the mirror
	MirrorID string      `json:"mirror_id,omitempty"` // differs between mirrors that had the same name
	Restore  bool        `json:"restore,omitempty"`   // the mirror is the restore of a backup
	// Sources are the logs that had these records before, oldest first. The last is the one that the mirror copies.
	Sources []Source `json:"sources,omitempty"`
	// Settled has the offset of each partition below which no failover will set a record aside. Compaction stops there, or a record that
	// is set aside later could have replaced one that stays. It is nil for no limit, and a partition beyond its length has 0.
	Settled []int64 `json:"settled,omitempty"`
	// SetAside has the records that were later than the point of a failover, by partition and in order. The logs still have them, so
	// their offsets are not used again, but they are not served, and compaction removes them like aborted ones. It never changes.
	SetAside map[int32][]Span `json:"set_aside,omitempty"`
}

// Span is a range of offsets that begins and ends between batches, or begins at the log start offset.
type Span struct {
	From int64 `json:"from"`
	To   int64 `json:"to"` // the first offset after it
	// Bytes is the size of its batches, once they are set aside.
	Bytes int64 `json:"bytes,omitempty"`
}

// Source is a topic in another cluster that shares its first records, and their offsets, with this one.
type Source struct {
	Cluster string `json:"cluster"`
	Topic   string `json:"topic,omitempty"` // the topic id in Kafka's text form; empty if the source has no topic ids
	// Ends has the offset of each partition below which the two topics agree. It is nil while the source is being copied.
	Ends []int64 `json:"ends,omitempty"`
	// Left is the time at which the source had the records below Ends, and Arrived the time at which its copy was promoted. They are in
	// milliseconds, and 0 until then. The time between them does not count for retention.
	Left    int64 `json:"left,omitempty"`
	Arrived int64 `json:"arrived,omitempty"`
}

// ReadOnly reports whether the topic rejects producers. o may be nil.
func (o *Origin) ReadOnly() bool {
	return o != nil && (o.State == Claimed || o.State == Mirrored || o.State == Sealed)
}

// FailedOver reports whether a failover has set records aside and promoted the topic. A reader of the mirrored topic may have seen
// those records. o may be nil.
func (o *Origin) FailedOver() bool { return o != nil && o.SetAside != nil && !o.ReadOnly() }

// AcceptsWriter reports whether the named mirror may write to the topic. o may be nil.
func (o *Origin) AcceptsWriter(mirror string) bool {
	return o != nil && o.State == Mirrored && o.Mirror == mirror
}

// SettledOffset returns the offset from which a partition must not be compacted. o may be nil.
func (o *Origin) SettledOffset(partition int32) int64 {
	switch {
	case o == nil || o.Settled == nil:
		return math.MaxInt64
	case int(partition) < len(o.Settled):
		return o.Settled[partition]
	}
	return 0
}

// NextSetAside returns the first span of SetAside that ends after an offset. o may be nil.
func (o *Origin) NextSetAside(partition int32, offset int64) (_ Span, found bool) {
	if o == nil {
		return Span{}, false
	}
	spans := o.SetAside[partition]
	if i := sort.Search(len(spans), func(i int) bool { return spans[i].To > offset }); i < len(spans) {
		return spans[i], true
	}
	return Span{}, false
}

// SetAsideBytes returns the size of the spans of SetAside that begin after an offset. o may be nil.
func (o *Origin) SetAsideBytes(partition int32, offset int64) (bytes int64) {
	if o == nil {
		return 0
	}
	for _, s := range o.SetAside[partition] {
		if s.From > offset {
			bytes += s.Bytes
		}
	}
	return bytes
}

// CopiedEnd returns the offset below which the records of a partition were promoted or restored, or 0. o may be nil.
func (o *Origin) CopiedEnd(partition int32) int64 {
	if o == nil || len(o.Sources) == 0 {
		return 0
	}
	if spans := o.SetAside[partition]; len(spans) > 0 {
		return spans[len(spans)-1].To
	}
	if ends := o.Sources[len(o.Sources)-1].Ends; int(partition) < len(ends) {
		return ends[partition]
	}
	return 0
}

// Arrived returns the time in milliseconds of the last promotion or restore, or 0. o may be nil.
func (o *Origin) Arrived() int64 {
	if o == nil || len(o.Sources) == 0 {
		return 0
	}
	return o.Sources[len(o.Sources)-1].Arrived
}

// RetainedSince returns the time from which retention counts for a record with a timestamp. o may be nil.
//
// A record that was a day old at a restore point is a day old when it has been restored, even if that is a month later.
func (o *Origin) RetainedSince(timestamp int64) int64 {
	for i := 0; o != nil && i < len(o.Sources); i++ {
		if s := o.Sources[i]; timestamp < s.Arrived {
			timestamp = min(s.Arrived, timestamp+max(0, s.Arrived-s.Left))
		}
	}
	return timestamp
}

// Promote returns the origin of a topic that accepts producers, and agrees with its source below the given offsets. See [Source] for the times.
func (o *Origin) Promote(ends []int64, left, arrived int64) Origin {
	promoted := Origin{State: Promoted, Mirror: o.Mirror, MirrorID: o.MirrorID, Restore: o.Restore, Sources: slices.Clone(o.Sources), SetAside: o.SetAside}
	for i, s := range o.Sources {
		if i == len(o.Sources)-1 {
			promoted.Sources[i].Left, promoted.Sources[i].Arrived = left, arrived
		}
		shared := slices.Clone(ends)
		if s.Ends != nil { // an earlier source: this topic has only what the next one had of it
			shared = shared[:min(len(shared), len(s.Ends))]
			for p := range shared {
				shared[p] = min(shared[p], s.Ends[p])
			}
		}
		promoted.Sources[i].Ends = shared
	}
	return promoted
}

// OriginChange replaces the Origin of a topic, unless the topic has changed since the sender read it.
type OriginChange struct {
	Topic  [16]byte    `json:"topic"`
	From   OriginState `json:"from,omitempty"`
	Origin Origin      `json:"origin"`
}

// Writer marks a request of a mirror. The request fails for topics that do not accept that mirror's writes, so a process that
// has missed a promotion can do no harm.
type Writer struct {
	Mirror string `json:"mirror"`
}

// Replaces makes the commit of a partition in OffsetCommit conditional. It fails with UNSTABLE_OFFSET_COMMIT unless the group has
// this offset, or already the new one. So a commit that was delayed undoes neither a later one nor a consumer's.
type Replaces struct {
	Offset int64 `json:"offset"` // -1 for none
}

// Append marks a Produce request whose batches keep their offsets. A partition may have any number of batches.
//
// The response has the log end offset as the base offset, once it is committed. For a partition without batches, its private
// field is the header of the log's last batch, if there is one.
type Append struct {
	Writer
	// From has the log end offset that each partition must have, in the order of the request. Otherwise the error is
	// OFFSET_OUT_OF_RANGE. It is ignored for a partition without batches.
	From []int64 `json:"from"`
	// Final asks for ends that cannot change. A leader that does not know yet that the topic is claimed or sealed returns a retriable error.
	Final bool `json:"final,omitempty"`
}

// MaxGap is the number of offsets that a batch may skip, unless the log is new. The offsets of a segment must fit in 31 bits.
const MaxGap = 1 << 30
