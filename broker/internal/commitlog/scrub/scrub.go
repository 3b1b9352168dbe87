// Package scrub finds damaged segments while the broker runs. Fetches send files without looking at them, so it verifies in the
// background those that readers may be in trouble with:
//
//   - a segment in which a read or a compaction has failed;
//   - one that is read at the same offset again and again, as consumers and followers do after a bad checksum;
//   - a sealed one that another process has written, when it is read.
//
// It only reports. To scan all segments in turn would cost disk time on every healthy broker, and take days to reach the one that
// blocks a reader.
package scrub

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstream/weir/broker/internal/commitlog/segment"
	"github.com/weirstream/weir/internal/env"
)

const (
	every = time.Second // how often the reads are looked at
	// A segment is not verified again for rest, and ten times as long as that takes.
	rest = 5 * time.Second
)

// Scrubber verifies the segments of one log directory.
type Scrubber struct {
	Env    env.Env
	Logger *slog.Logger

	mu   sync.Mutex
	read []*Log // since the last round
}

// State is what a log says under its lock, so that no append, cut or swap is half done.
type State struct {
	Usable bool
	Cuts   int64 // how often it was cut
	Epoch  int32 // the latest leader epoch, -1 for none
}

// Log is one log as the scrubber sees it. All methods are safe for concurrent use.
type Log struct {
	queued atomic.Bool
	// Replicated says that another replica is in the ISR, so that damage can be repaired.
	Replicated atomic.Bool
	damaged    atomic.Pointer[segment.Segment] // the first that was found

	Scrubber *Scrubber
	Segments *atomic.Pointer[[]*segment.Segment]
	State    func() State
}

// Read has the next round look at the log, after a read has left its note in a segment.
func (l *Log) Read() {
	if l.queued.Load() || l.queued.Swap(true) {
		return
	}
	l.Scrubber.mu.Lock()
	defer l.Scrubber.mu.Unlock()
	l.Scrubber.read = append(l.Scrubber.read, l)
}

// Suspect has all segments verified if an error may come from damage.
func (l *Log) Suspect(err error) {
	if !IsDamage(err) {
		return
	}
	for _, s := range *l.Segments.Load() {
		s.Reads.Suspect.Store(true)
	}
	l.Read()
}

// Damaged returns the base offset of the first segment that was found damaged, while that is in the log and has records from
// the offset start on.
func (l *Log) Damaged(start int64) (base int64, ok bool) {
	s := l.damaged.Load()
	if s == nil || s.Next() <= start || !slices.Contains(*l.Segments.Load(), s) {
		return 0, false
	}
	return s.Base, true
}

// Run verifies until ctx ends.
func (sc *Scrubber) Run(ctx context.Context) {
	due, stop := env.Every(sc.Env.Clock, every)
	defer stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-due:
			sc.round(ctx)
		}
	}
}

// job is a segment to verify.
type job struct {
	log *Log
	seg *segment.Segment
}

// round verifies the segments that a reader may be blocked in, and then others for as long as a round lasts. Those that it leaves
// out come up again if they are still read.
func (sc *Scrubber) round(ctx context.Context) {
	sc.mu.Lock()
	logs := sc.read
	sc.read = nil
	sc.mu.Unlock()
	began := sc.Env.Clock.Now()
	var urgent, others []job
	for _, l := range logs {
		urgent, others = l.due(began, urgent, others)
	}
	for i, j := range append(urgent, others...) {
		if ctx.Err() != nil || i >= len(urgent) && sc.Env.Clock.Now().Sub(began) > every {
			return
		}
		r := &j.seg.Reads
		r.Suspect.Store(false)
		j.log.check(j.seg, sc.pacer(ctx))
		r.Unverified, r.NotBefore = false, sc.Env.Clock.Now().Add(rest+10*timeFor(j.seg.Size()))
	}
}

// due appends the segments that are to be verified.
func (l *Log) due(now time.Time, urgent, others []job) (_, _ []job) {
	l.queued.Store(false)
	segs := *l.Segments.Load()
	for i, s := range segs {
		r := &s.Reads
		at, suspect := r.Take(), r.Suspect.Load()
		if at < 0 && !suspect {
			continue
		}
		repeated := at+1 == r.Previous
		r.Previous = at + 1
		switch {
		case now.Before(r.NotBefore):
			if suspect {
				l.Read()
			}
		case suspect || repeated:
			urgent = append(urgent, job{l, s})
		case r.Unverified && i < len(segs)-1:
			others = append(others, job{l, s})
		}
	}
	return urgent, others
}

// CheckHeaders verifies at once the batch headers of the segment that holds an offset. A truncation there walks them, and cannot
// stop halfway.
func (l *Log) CheckHeaders(offset int64) {
	for _, s := range slices.Backward(*l.Segments.Load()) {
		if s.Base <= offset {
			l.check(s, nil)
			return
		}
	}
}

// check verifies a segment, with the checksums if there is a pace to read them at, and notes damage.
func (l *Log) check(s *segment.Segment, pace func(bytes int) error) {
	before := l.State()
	segs := *l.Segments.Load()
	v := verification{fs: l.Scrubber.Env.FS, seg: s, sealed: s != segs[len(segs)-1], size: s.Size(), pace: pace}
	v.epoch = l.State().Epoch // after the size: an append notes its epoch last
	err := v.run()
	if !IsDamage(err) {
		return
	}
	if now := l.State(); !now.Usable || now.Cuts != before.Cuts || !slices.Contains(*l.Segments.Load(), s) {
		return // it was cut, compacted or deleted meanwhile
	}
	if base, known := l.Damaged(0); known && base <= s.Base {
		return
	}
	l.damaged.Store(s)
	fix := "no other replica is in the ISR, so the log stays as it is: start a broker that has the partition, " +
		"or stop this node and restore the file from a backup, or from the -stray file of the same segment on another broker. " +
		"Only if there is no copy, delete the records up to the end of the segment"
	if l.Replicated.Load() {
		fix = "this replica leaves the ISR and copies the records again; check the disk"
	}
	if errors.Is(err, fs.ErrNotExist) {
		fix += "; to free space, lower retention.ms or retention.bytes"
	}
	l.Scrubber.Logger.Error("a segment is damaged", slog.String("file", s.Log.Name()), slog.Int64("end", s.Next()),
		slog.Any("err", err), slog.String("fix", fix))
}
