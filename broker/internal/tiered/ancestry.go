package tiered

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/weirstream/weir/broker/internal/commitlog/layout"
	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/broker/internal/record"
	"github.com/weirstream/weir/broker/internal/tiered/format"
	"github.com/weirstream/weir/broker/internal/tiered/remotelog"
)

// Two histories that fork from one copy have the same IDs, offsets, leader epochs and Seqs, so no number shows which one a manifest
// belongs to. But logs only grow at their end: two that share a segment or a batch have the same records before it. So records are taken
// from another manifest only up to the head's last segment, whose ID is random, or up to a batch that the local log has too.
//
// The invariant: an adopted log ends between two batches. Otherwise a fetch of its last offsets would be empty for ever.

// adopt returns the log with the records before the local start, from the other log that has most of them. It returns nil if none is
// shown to be this log.
func (t *task) adopt(ctx context.Context, remote *remotelog.Log, others []*otherLog, local int64) (best *draft, _ error) {
	stored := storedObjects{}
	if err := t.m.walk(ctx, remote.Dir, func(name string) { stored[name] = true }); err != nil {
		return nil, err
	}
	var unrefuted []*otherLog
	for _, other := range ownLast(others, remote, local) {
		// An older manifest may fill a gap too, if it is proved: a leader that continues from its own local start moves the head back.
		older := local > remote.End && !other.mayFollow(remote)
		if !other.whole || older && remote.Empty() {
			continue
		}
		other = other.withExpired(others)
		end, refuted, err := t.sharedEnd(ctx, remote, other, local)
		switch {
		case err != nil:
			return nil, err
		case end >= local:
			best = stored.better(best, other.upTo(remote, end, local), local)
		case !refuted && !older:
			unrefuted = append(unrefuted, other)
		}
	}
	if best != nil {
		return best, nil
	}
	if local > remote.End {
		return t.adoptUpToLocalStart(remote, unrefuted, stored, local)
	}
	if deletedByLaterOwner(remote, others) { // and with it the proof, so nothing is taken from that owner
		return emptyDraft(remote, local), nil
	}
	return nil, nil
}

// ownLast moves the logs to the end that have the head's own segments up to the local start, so that they win a tie.
func ownLast(others []*otherLog, remote *remotelog.Log, local int64) []*otherLog {
	isOwn := func(o *otherLog) bool { return o.endOfHead(&remote.RemoteLog) >= local }
	isOther := func(o *otherLog) bool { return !isOwn(o) }
	return slices.Concat(slices.DeleteFunc(slices.Clone(others), isOwn), slices.DeleteFunc(slices.Clone(others), isOther))
}

// storedObjects holds the names of a partition's objects. A manifest does not prove that they exist: a write that has failed may take
// effect after the sweep that deleted its segments, which the leader has then uploaded again.
type storedObjects map[string]bool

func (o storedObjects) has(s format.Entry) bool {
	return !slices.ContainsFunc(s.SegmentNames(), func(name string) bool { return !o[name] })
}

// better returns the draft of which the store has more records before the local start, or else lacks fewer. In a tie it returns next,
// whose manifest is the later one. best may be nil.
func (o storedObjects) better(best, next *draft, local int64) *draft {
	if best == nil {
		return next
	}
	has, lacks := o.count(best, local)
	nextHas, nextLacks := o.count(next, local)
	if cmp.Or(cmp.Compare(has, nextHas), cmp.Compare(nextLacks, lacks)) > 0 {
		return best
	}
	return next
}

// count returns how many offsets of a draft the store has before the local start, and how many of all it lacks.
func (o storedObjects) count(d *draft, local int64) (has, lacks int64) {
	for _, s := range slices.Concat(d.expired, d.segments) {
		if o.has(s) {
			has += min(s.End, local) - min(s.Base, local)
		} else {
			lacks += s.End - s.Base
		}
	}
	return has, lacks
}

// deletedByLaterOwner reports whether a later owner of the store has deleted all that the head has.
func deletedByLaterOwner(remote *remotelog.Log, others []*otherLog) bool {
	return slices.ContainsFunc(others, func(o *otherLog) bool {
		return o.kind == format.ManifestKind && o.mayFollow(remote) && o.Start >= remote.End
	})
}

// sharedEnd returns an offset before which another log is shown to have this log's records, or -1. refuted means that its batch at the
// local start differs, or the outcome of a transaction there.
func (t *task) sharedEnd(ctx context.Context, remote *remotelog.Log, other *otherLog, local int64) (end int64, refuted bool, _ error) {
	if end = other.endOfHead(&remote.RemoteLog); end >= local {
		return end, false, nil
	}
	if t.endsAtLocalStart(remote, other, local) {
		return local, false, nil
	}
	log, at := t.p.Log(), max(local, other.Start, other.All.Base)
	if at >= min(other.End, log.EndOffset()) {
		return -1, false, nil
	}
	r, err := log.Read(at, log.EndOffset(), 1, true)
	ours := header(r)
	if err != nil || ours == nil {
		return -1, false, err
	}
	theirs, err := headerAt(ctx, other.Log, at)
	switch b := record.Batch(ours); {
	case remotelog.IsUnreadable(err):
		return -1, false, nil
	case err != nil || !bytes.Equal(ours, theirs):
		return -1, true, err
	case b.BaseOffset() < local: // DeleteRecords has put the start within it
		return b.NextOffset(), false, nil
	}
	if same, err := t.abortsTheSame(ctx, other, local); err != nil || !same {
		return -1, true, err
	}
	return local, false, nil // not the batch itself: its transaction may have ended differently there
}

// abortsTheSame reports whether another log has aborted the same of the transactions that are open at the local start. A batch in common
// proves the records before it, but not their outcome, and a segment is stored with that.
func (t *task) abortsTheSame(ctx context.Context, other *otherLog, local int64) (bool, error) {
	if local <= max(other.Start, other.All.Base) {
		return true, nil
	}
	r, theirs, err := readBatches(ctx, other.Log, local-1, 1)
	if r.Release(); remotelog.IsUnreadable(err) { // nobody reads its aborted transactions either
		return true, nil
	}
	producers := func(txns []layout.AbortedTxn) (ids []int64) {
		for _, txn := range txns {
			if txn.First < local && txn.Last >= local {
				ids = append(ids, txn.ProducerID)
			}
		}
		slices.Sort(ids)
		return ids
	}
	return slices.Equal(producers(theirs), producers(t.p.Log().AbortedIn(local, local))), err
}

// endsAtLocalStart reports whether another log is this one's past, and ends just where the local log starts. A follower is left with
// that when the leader's later uploads are lost. The two have no batch in common then. But a leader epoch that began before any fork
// has one writer in all histories, and a manifest from this metadata's past has no other epochs.
func (t *task) endsAtLocalStart(remote *remotelog.Log, other *otherLog, local int64) bool {
	if other.End != local || local <= max(remote.Start, other.Start) || local > remote.End || other.stamp == (metadata.Stamp{}) {
		return false
	}
	descends, certain := t.m.o.Cluster.Image().DescendsFrom(other.stamp)
	return descends && certain && other.EpochAt(local-1) == remote.EpochAt(local-1)
}

// adoptUpToLocalStart handles a local log that is newer than the metadata, and has no batch in common with any manifest. Retention has
// then cut it exactly where an upload ended. It returns an error if two histories have such an upload.
func (t *task) adoptUpToLocalStart(remote *remotelog.Log, others []*otherLog, stored storedObjects, local int64) (best *draft, _ error) {
	var first *otherLog
	var id string
	for _, other := range others {
		n := slices.IndexFunc(other.segments, func(s format.Entry) bool { return s.End == local })
		if n < 0 || other.Start < remote.End && !remote.Empty() && other.endOfHead(&remote.RemoteLog) < remote.End {
			continue
		}
		if best = stored.better(best, other.upTo(remote, local, local), local); !stored.has(other.segments[n]) {
			continue // an upload that was swept does not count as a second history
		}
		if first == nil {
			first, id = other, other.segments[n].ID
		}
		if other.segments[n].ID != id {
			return nil, fmt.Errorf("%s and %s in %s/%s belong to two histories, and either may have this log's records before offset %d; "+
				"move the wrong one out of the store", first.Manifest, other.Manifest, t.m.o.Store, remote.Dir, local)
		}
	}
	return best, nil
}

// withExpired returns the log with the segments before its start that are still kept. They may not have expired in this cluster.
func (o *otherLog) withExpired(others []*otherLog) *otherLog {
	n := slices.IndexFunc(others, func(list *otherLog) bool { return o.Kept != nil && list.Manifest == o.Kept.List && list.whole })
	if n < 0 {
		return o
	}
	longer := *o
	longer.Log = new(*o.Log)
	longer.Start, longer.Epochs = o.Kept.Start, metadata.EpochsBetween(o.Kept.Start, o.End, o.AllEpochs())
	longer.segments = slices.Concat(others[n].segments, o.segments)
	return &longer
}

// mayFollow reports whether the log may have been written after a head's manifest. That is necessary to descend from it, but not sufficient.
// The head's own Seq does not tell, because DeleteRecords raises it.
func (o *otherLog) mayFollow(remote *remotelog.Log) bool {
	if name, ok := format.ParseName(remote.Manifest); ok {
		return o.Seq > name.Number
	}
	return o.Seq > remote.Seq
}

// endOfHead returns the offset up to which the log has the last segment of a head, or -1.
func (o *otherLog) endOfHead(head *metadata.RemoteLog) int64 {
	switch {
	case head.Empty():
		return -1
	case head.Last != "":
		if n := slices.IndexFunc(o.segments, func(s format.Entry) bool { return s.ID == head.Last }); n >= 0 {
			return min(o.segments[n].End, head.End)
		}
		return -1
	}
	// An earlier version has not recorded the ID. The segments must then add up to what the head says about them.
	all := spanOf(slices.DeleteFunc(slices.Clone(o.segments), func(s format.Entry) bool { return s.Base < head.All.Base || s.End > head.End }))
	if all.Base > head.All.Base { // the oldest have expired
		all.Base, all.Bytes = head.All.Base, head.All.Bytes
	}
	if all != head.All || len(o.Epochs) > 0 && o.Start < head.End && o.EpochAt(head.End-1) != head.EpochAt(head.End-1) {
		return -1
	}
	return head.End
}

// upTo returns a draft that replaces a remote log with this one's records before an offset. It deletes no local record.
func (o *otherLog) upTo(remote *remotelog.Log, end, local int64) *draft {
	start := max(remote.Start, o.Start)
	d := emptyDraft(remote, local)
	if start > d.head.Start {
		return d
	}
	for _, s := range o.segments {
		if s.End, s.Expired = min(s.End, end), 0; max(s.Base, start) < s.End {
			d.segments = append(d.segments, s)
		}
	}
	if len(d.segments) == 0 {
		return d
	}
	end, epochs := d.segments[len(d.segments)-1].End, o.Epochs
	if end <= remote.End {
		epochs = remote.Epochs // a list of expired segments has none
	}
	d.head = metadata.RemoteLog{Start: start, End: end, Epochs: metadata.EpochsBetween(start, end, epochs)}
	if start == remote.Start {
		d.head.Kept = remote.Kept
		d.expired = slices.DeleteFunc(slices.Clone(o.segments), func(s format.Entry) bool { return s.End <= keptStart(remote) || s.End > start })
	}
	return d
}

// emptyDraft returns a draft that leaves only the local log.
func emptyDraft(remote *remotelog.Log, local int64) *draft {
	start := max(remote.Start, local)
	return &draft{old: remote, head: metadata.RemoteLog{Start: start, End: start}}
}

// includes reports whether a draft without pages has all records of another log, in the same segments.
func (d *draft) includes(other *otherLog) bool {
	return len(other.segments) > 0 && d.head.Start <= other.Start && d.hasLastOf(other)
}

// hasLastOf reports whether a draft without pages has all of the last segment of another log, which must have one.
func (d *draft) hasLastOf(other *otherLog) bool {
	last := other.segments[len(other.segments)-1]
	return slices.ContainsFunc(slices.Concat(d.expired, d.segments), func(s format.Entry) bool { return s.ID == last.ID && s.End >= last.End })
}
