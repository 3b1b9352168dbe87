package tiered

import (
	"context"
	"log/slog"
	"slices"

	"github.com/weirstream/weir/broker/internal/clocks"
	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/broker/internal/partition"
	"github.com/weirstream/weir/broker/internal/tiered/format"
	"github.com/weirstream/weir/broker/internal/tiered/remotelog"
)

// expire applies retention.ms and retention.bytes to the whole log, and drops the segments before its start.
func (t *task) expire(ctx context.Context, c partition.RemoteConfig) error {
	remote, clock := t.p.RemoteLog(), t.m.o.Env.Clock
	local, localBytes, err := t.p.Log().SegmentsFrom(remote.End)
	if err != nil || !t.p.HasLease() { // without a lease, it may have missed a longer retention
		return err
	}
	if !clocks.Trusted(clock) {
		c.RetentionMs = -1
	}
	r := retention{RemoteConfig: c, now: clocks.Timestamp(clock), start: remote.Start, bytes: remote.All.Bytes + localBytes}
	if !remote.Empty() && !r.drop(remote.All) {
		if !r.expired(remote.First) {
			return nil
		}
		return t.prune(ctx, remote, r)
	}
	// This needs no store, so the disk does not fill with expired records during an outage.
	for _, s := range local {
		if s.End > t.p.HighWatermark() || !r.drop(metadata.Span{End: s.End, Bytes: s.Bytes, Time: s.Time}) {
			break
		}
	}
	if r.start == remote.Start {
		return nil
	}
	if !remote.Empty() {
		t.hasOrphans.Store(true)
	}
	if err := t.commit(ctx, remote, remote.WithStart(r.start)); err != nil {
		return err
	}
	t.logger.Info("remote segments deleted", slog.Int64("bytes", remote.All.Bytes), slog.Int64("start", r.start))
	return nil
}

// maxPrunedPages limits the work and the memory of one round.
const maxPrunedPages = 8

// prune deletes the oldest segments of a remote log, as far as they have expired.
func (t *task) prune(ctx context.Context, remote *remotelog.Log, r retention) error {
	d, err := t.newDraft(ctx, remote)
	if err != nil {
		return err
	}
	more := true
	for n := 0; more && n < maxPrunedPages && len(d.pages) > 0; n++ {
		page, err := remote.LoadPage(ctx, d.pages[0])
		if err != nil {
			return err
		}
		kept := d.dropExpired(page.Segments, &r)
		d.obsolete, d.pages = append(d.obsolete, d.pages[0].PageName()), d.pages[1:]
		if more = len(kept) == 0; !more {
			rest, err := t.writePage(ctx, remote, kept)
			if err != nil {
				return err
			}
			d.pages = slices.Insert(d.pages, 0, rest)
		}
	}
	if len(d.pages) == 0 {
		d.segments = d.dropExpired(d.segments, &r)
	}
	d.head = d.head.WithStart(r.start)
	if err := t.publish(ctx, d); err != nil {
		return err
	}
	t.logger.Info("remote segments deleted", slog.Int64("bytes", remote.All.Bytes-t.p.RemoteLog().All.Bytes), slog.Int64("start", r.start))
	return nil
}

// dropExpired returns the segments from the first one that has not expired.
func (d *draft) dropExpired(segments []format.Entry, r *retention) []format.Entry {
	for ; len(segments) > 0 && r.drop(segments[0].Span); segments = segments[1:] {
		d.obsolete = append(d.obsolete, segments[0].SegmentNames()...)
	}
	return segments
}
