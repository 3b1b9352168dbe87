package tiered

import (
	"context"
	"log/slog"

	"github.com/weirstream/weir/broker/internal/clocks"
	"github.com/weirstream/weir/broker/internal/commitlog"
	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/broker/internal/tiered/format"
	"github.com/weirstream/weir/broker/internal/tiered/remotelog"
	"github.com/weirstream/weir/internal/env"
)

// retention returns the state of retention for a remote log, and the closed segments that follow it. ok is false if nothing may be
// deleted now.
func (t *task) retention(remote *remotelog.Log) (r retention, local []commitlog.SegmentInfo, ok bool) {
	c, clock := t.p.RemoteConfig(), t.m.o.Env.Clock
	local, localBytes, err := t.p.Log().SegmentsFrom(remote.End)
	if !clocks.Trusted(clock) {
		c.RetentionMs = -1
	}
	r = retention{RemoteConfig: c, now: clocks.Timestamp(clock), start: remote.Start, bytes: remote.All.Bytes + localBytes}
	return r, local, err == nil && t.p.HasLease() // uploads report the error; without a lease, it may have missed a longer retention
}

// runExpiry applies the part of retention that needs no store. It uses no copier, since all of them hang when the store does, and the
// disk must not fill with expired records meanwhile.
func (m *Manager) runExpiry(ctx context.Context) {
	due, stop := env.Every(m.o.Env.Clock, m.o.Interval)
	defer stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-due:
		}
		for _, t := range m.allTasks() {
			if err := t.expireAll(ctx); err != nil {
				t.logger.Debug("cannot apply retention, will retry", slog.Any("err", err))
			}
		}
	}
}

// expireAll drops a remote log that has expired as a whole, and then the local segments that have expired before their upload.
func (t *task) expireAll(ctx context.Context) error {
	epoch, leads := t.p.LeaderEpoch()
	remote := t.p.RemoteLog()
	if !leads || !t.p.Tiered() {
		return nil
	}
	r, local, ok := t.retention(remote)
	if !ok || !remote.Empty() && !r.drop(remote.All) {
		return nil
	}
	for _, s := range local {
		if s.End > t.p.HighWatermark() || !r.drop(metadata.Span{End: s.End, Bytes: s.Bytes, Time: s.Time}) {
			break
		}
	}
	if r.start == remote.Start || r.start < t.p.Log().StartOffset() { // a survey may find the records in between
		return nil
	}
	err := t.m.commit(ctx, t.p, epoch, remote.Seq, remote.WithStart(r.start))
	if t.m.schedule(t.p, !remote.Empty()); err == nil {
		t.logger.Info("remote segments deleted", slog.Int64("bytes", remote.All.Bytes), slog.Int64("start", r.start))
	}
	return err
}

// maxPrunedPages limits the work and the memory of one round.
const maxPrunedPages = 8

// prune deletes the oldest segments of a remote log, as far as they have expired or lie before its start.
func (t *task) prune(ctx context.Context) error {
	remote := t.p.RemoteLog()
	if remote.Empty() {
		return nil
	}
	r, _, ok := t.retention(remote)
	if !ok || !r.expired(remote.First) {
		return nil
	}
	d, err := t.newDraft(ctx, remote)
	for n, more := 0, true; err == nil && more && n < maxPrunedPages && len(d.pages) > 0; n++ {
		more, err = t.prunePage(ctx, d, &r)
	}
	if err != nil {
		return err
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

// prunePage removes the expired segments from the first page of a draft, and reports whether those were all.
func (t *task) prunePage(ctx context.Context, d *draft, r *retention) (all bool, _ error) {
	first := d.pages[0]
	page, err := d.old.LoadPage(ctx, first)
	if remotelog.IsUnreadable(err) && r.drop(first.Span) {
		t.hasOrphans.Store(true)
		page = &format.Page{}
	} else if err != nil {
		return false, err
	}
	d.obsolete = append(d.obsolete, first.PageName())
	kept := d.dropExpired(page.Segments, r)
	if len(kept) == 0 {
		d.pages = d.pages[1:]
		return true, nil
	}
	d.pages[0], err = t.writePage(ctx, d.old, kept)
	return false, err
}

// dropExpired returns the segments from the first one that has not expired.
func (d *draft) dropExpired(segments []format.Entry, r *retention) []format.Entry {
	for ; len(segments) > 0 && r.drop(segments[0].Span); segments = segments[1:] {
		d.obsolete = append(d.obsolete, segments[0].SegmentNames()...)
	}
	return segments
}
