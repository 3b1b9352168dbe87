package commitlog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"io/fs"
	"log/slog"
	"math"
	"slices"
	"time"

	"github.com/weirstream/weir/broker/internal/commitlog/checkpoint"
	"github.com/weirstream/weir/broker/internal/commitlog/cleaner"
	"github.com/weirstream/weir/broker/internal/commitlog/compaction"
	"github.com/weirstream/weir/broker/internal/commitlog/segment"
	"github.com/weirstream/weir/broker/internal/record"
	"github.com/weirstream/weir/internal/env"
)

// Compaction writes segments anew with the records that package cleaner leaves. It works beside
// everybody else on segments that take no appends, and holds the log's mutex only while it swaps
// the new files for the old ones (swap.go). Old files stay readable for who has them.

// Keeper tells what a compaction has to leave of a log. It is called under no lock of this package.
type Keeper interface {
	// LastStable is the offset from which on nothing is compacted.
	LastStable() int64
	// LastBatches tells of each producer that may write again the newest that the log holds of it.
	LastBatches() map[int64]ProducerLast
	// KeepFrom is the offset from which on tombstones and markers stay, because a replica has yet to copy them.
	KeepFrom() int64
	// Purge calls swap, which removes tombstones or markers below an offset, unless KeepFrom has become lower. No replica may
	// begin to copy meanwhile.
	Purge(upTo int64, swap func())
}

// PurgedOffset is the offset after the last tombstone or marker that the log lacks because of compaction, or 0.
func (l *Log) PurgedOffset() int64 { return l.purged.Offset() }

// SetPurgedOffset changes that offset durably: the log is copied from one that lacks them, or has become shorter.
func (l *Log) SetPurgedOffset(offset int64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.purged.Set(l.dir.env.FS, l.path, offset); err != nil {
		return err
	}
	return l.dir.note("sync purged offset", l.syncDir(l.path))
}

// ProducerLast is the newest that a log holds of a producer.
type ProducerLast = cleaner.Last

// SetKeeper names who knows what must stay; a log without one is never compacted. It is to be set
// once, before the first append.
func (l *Log) SetKeeper(k Keeper) { l.keeper.Store(&k) }

// errStale reports segments that were deleted or cut while they were compacted; nothing was changed.
var errStale = errors.New("segments changed under compaction")

// SetCleaner puts options in force for the compactions that begin from now on. Whether there are
// any is decided when the directory is opened.
func (d *Dir) SetCleaner(o CleanerOptions) {
	fill(&o.MapBytes, 128<<20)
	if o.MapLoad <= 0 {
		o.MapLoad = 0.9
	}
	if o.Every <= 0 {
		o.Every = 15 * time.Second
	}
	if old := d.cleaner.Swap(&o); old != nil && *old == o {
		return
	}
	select {
	case d.recleaned <- struct{}{}:
	default:
	}
}

// runCleaner compacts what is due, and deletes what else is old in logs that are compacted, until
// ctx ends.
func (d *Dir) runCleaner(ctx context.Context) {
	if d.options.Cleaner.Disabled {
		return
	}
	for {
		due := make(chan struct{})
		timer := d.env.Clock.AfterFunc(d.cleaner.Load().Every, func() { close(due) })
		select {
		case <-ctx.Done():
			timer.Stop()
			return
		case <-d.recleaned:
			timer.Stop()
		case <-due:
			d.Clean(ctx)
			d.warn(d.retain(func(c *Config) bool { return c.Compact }))
		}
	}
}

// Clean compacts every log that is due, the most urgent first, until none is or ctx ends. A log
// whose files cannot be read is left as it is, and alone, until the directory is opened anew; the
// failure is logged and counted.
func (d *Dir) Clean(ctx context.Context) {
	type candidate struct {
		log  *Log
		plan plan
	}
	var due []candidate
	dirtiest := 0.0
	for _, l := range d.openLogs() {
		p, err := l.plan()
		l.blame(err)
		if err != nil {
			continue
		}
		dirtiest = max(dirtiest, p.Ratio)
		if p.Due {
			due = append(due, candidate{l, p})
		}
	}
	d.cleaning.Began(d.now(), dirtiest)
	slices.SortStableFunc(due, func(a, b candidate) int {
		return cmp.Or(cmp.Compare(b.plan.Overdue, a.plan.Overdue), cmp.Compare(b.plan.Ratio, a.plan.Ratio))
	})
	for _, c := range due {
		for again := true; again && ctx.Err() == nil; {
			before := c.plan.From
			err := d.compact(ctx, c.log, c.plan)
			if err == nil {
				c.plan, err = c.log.plan()
			}
			c.log.blame(err)
			again = err == nil && c.plan.Due && c.plan.From > before
		}
	}
}

// blame marks a log as one that cannot be compacted, if err says so.
func (l *Log) blame(err error) {
	l.scrub.Suspect(err)
	switch {
	case err == nil, errors.Is(err, errStale), errors.Is(err, context.Canceled), errors.Is(err, ErrClosed),
		errors.Is(err, ErrOffline), errors.Is(err, ErrNoSpace), errors.Is(err, fs.ErrNotExist), env.IsNoDescriptor(err):
		return
	}
	l.uncleanable.Store(true)
	l.dir.logger.Error("log cannot be compacted and keeps every record", slog.String("log", l.tp.String()), slog.Any("error", err))
}

// plan is a round of compaction, with the log as it was judged. Other logs may be compacted for minutes before it begins,
// and then the first segments may be others, with records of open transactions.
type plan struct {
	cleaner.Plan
	segs []*segment.Segment
	cuts int64
}

// plan looks at what there is to compact; the plan of a log that is not to be compacted is empty.
func (l *Log) plan() (p plan, err error) {
	c, keeper := l.config.Load(), l.keeper.Load()
	if !c.Compact || keeper == nil || l.uncleanable.Load() {
		return p, nil
	}
	if err := l.usable(); err != nil {
		return p, err
	}
	l.dir.points.Lock()
	segs, cleaned := *l.segs.Load(), l.dir.cleaned.Offsets[l.tp]
	p.segs, p.cuts = segs, l.cuts
	l.dir.points.Unlock()
	sealed := make([]cleaner.Segment, 0, len(segs))
	for i, s := range segs[:len(segs)-1] {
		info := cleaner.Segment{Base: s.Base, Next: segs[i+1].Base, Size: s.Size(), Largest: record.NoTimestamp, First: record.NoTimestamp}
		if c.MinLagMs > 0 {
			if err := s.Ready(c.IndexIntervalBytes); err != nil {
				return p, err
			}
			info.Largest, _ = s.Largest()
		}
		if c.MaxLagMs > 0 {
			if info.First, err = s.Oldest(); err != nil {
				return p, err
			}
		}
		sealed = append(sealed, info)
	}
	p.Plan = cleaner.Decide(sealed, cleaner.Bounds{
		Start: l.start.Load(), Cleaned: cleaned, Until: min(l.synced.Load(), (*keeper).LastStable()),
		Now: l.dir.now(), MinLag: c.MinLagMs, MaxLag: c.MaxLagMs, MinRatio: c.MinDirtyRatio,
	})
	return p, nil
}

// compact does one round on a log.
func (d *Dir) compact(ctx context.Context, l *Log, p plan) error {
	if p.Segments == 0 || (*l.segs.Load())[0] != p.segs[0] || l.cutSince(p.cuts) || !l.config.Load().Compact {
		return errStale
	}
	segs, cuts := p.segs[:p.Segments], p.cuts
	began, c, o := d.env.Clock.Now(), l.config.Load(), d.cleaner.Load()
	end := segs[len(segs)-1].Next()
	keeper := *l.keeper.Load()
	keepFrom := keeper.KeepFrom()
	j := &compaction.Job{
		Plan: p.Plan, Segments: segs, Pace: compaction.Pacer{Clock: d.env.Clock, Began: began, Rate: o.BytesPerSecond}, Files: d.files,
		SegmentBytes: c.SegmentBytes, SegmentIndexBytes: c.SegmentIndexBytes, IndexIntervalBytes: c.IndexIntervalBytes,
		Offsets: cleaner.NewOffsetMap(o.MapBytes, o.MapLoad, end-p.From, [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}),
		Aborted: func(from int64) []AbortedTxn { return l.AbortedIn(from, math.MaxInt64) },
		Judge:   l.judgeRewrite, RefuseHoles: l.Replicated(),
	}
	j.Replace = func(o *segment.Rewrite, old []*segment.Segment, aborted []AbortedTxn) (*segment.Segment, error) {
		return l.replaceBy(o, old, aborted, cuts, j.Round.Purged())
	}
	j.Round = cleaner.New(cleaner.Options{
		Map: j.Offsets, From: p.From, Now: d.now(), DeleteRetention: c.DeleteRetentionMs, Aborted: l.AbortedIn(p.From, math.MaxInt64),
		Producers: keeper.LastBatches(), Coders: &d.coders, MaxDecompressed: c.MaxDecompressed,
		Awaited: func(offset int64) bool { return offset >= keepFrom },
	})
	err := j.Run(ctx)
	if err == nil {
		err = d.noteCleaned(l, j.Round.End(), cuts)
	} else if l.cutSince(cuts) {
		err = errStale // whatever was read was cut meanwhile
	}
	if err != nil {
		return fmt.Errorf("compact %s: %w", l.tp, err)
	}
	took := d.env.Clock.Now().Sub(began)
	d.cleaning.Ended(j, took)
	d.logger.Info("log compacted", slog.String("log", l.tp.String()), slog.Int64("from", p.From), slog.Int64("to", j.Round.End()),
		slog.Int64("bytes", p.Clean+p.Dirty), slog.Int("segments", len(j.Segments)), slog.Duration("took", took))
	return nil
}

// judgeRewrite says what a failed write of a compaction means.
func (l *Log) judgeRewrite(failed *segment.WriteError) error {
	if l.closed.Load() {
		return errStale
	}
	return l.dir.refuse("compact", failed)
}

// noteCleaned checkpoints up to where a log is compacted, unless it was cut meanwhile.
func (d *Dir) noteCleaned(l *Log, upTo, cuts int64) error {
	d.points.Lock()
	defer d.points.Unlock()
	if l.closed.Load() || l.cuts != cuts {
		return errStale
	}
	offsets := d.present(d.cleaned)
	offsets[l.tp] = upTo
	if err := d.cleaned.Write(d.env.FS, offsets); err != nil {
		return d.refuse("write cleaner offsets", err)
	}
	return nil
}

// lowerCleaned forgets that a log was compacted beyond an offset, before it is cut there. The
// caller holds points.
func (d *Dir) lowerCleaned(l *Log, to int64) error {
	l.cuts++
	if d.cleaned.Offsets[l.tp] <= to && !d.cleaned.Unsure {
		return nil
	}
	offsets := d.present(d.cleaned)
	checkpoint.Lower(offsets, l.tp, to)
	if err := d.cleaned.Write(d.env.FS, offsets); err != nil {
		return d.refuse("write cleaner offsets", err)
	}
	return nil
}
