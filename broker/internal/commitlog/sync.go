package commitlog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weirstream/weir/broker/internal/commitlog/segment"
	"github.com/weirstream/weir/internal/env"
)

const (
	// manyFiles is the number of dirty files at which syncing the whole file system is cheaper.
	manyFiles = 8
	// maxConcurrentSyncs is how many files are synced in parallel, so that they share a flush of the disk cache.
	maxConcurrentSyncs = 4
	// syncRetryBackoff is the delay before a sync that ran out of file descriptors is retried.
	syncRetryBackoff = 100 * time.Millisecond
)

// job is the work of one sync round for one log.
type job struct {
	log      *Log
	mark     segment.Mark // the log end when the round started
	segs     []synced     // data files
	small    []string
	dirs     []string
	first    int64                 // base of the log's first segment
	retryErr atomic.Pointer[error] // set if a file could not be opened; the job is then left to a later round
}

// synced is a segment with the size that the round covers.
type synced struct {
	seg  *segment.Segment
	size int64
	h    env.File
}

// schedule queues a log for the syncer. Logs that are queued during one round share the next.
func (d *Dir) schedule(l *Log) {
	d.queueMu.Lock()
	if !l.queued {
		l.queued = true
		d.queue = append(d.queue, l)
	}
	d.queueMu.Unlock()
	env.Notify(d.wake)
}

func (d *Dir) takeQueue() []*Log {
	d.queueMu.Lock()
	defer d.queueMu.Unlock()
	logs := d.queue
	d.queue = d.spare[:0]
	d.spare = logs
	for _, l := range logs {
		l.queued = false
	}
	return logs
}

// runSyncer syncs the scheduled logs until ctx is canceled.
func (d *Dir) runSyncer(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-d.wake:
			_ = d.sync(d.takeQueue()) // a failure is reported to every log, and the directory stays offline
		}
	}
}

// sync makes the logs durable up to their current ends, in one round, and notifies their listeners. If the directory is or
// goes offline, it notifies all of its logs. A log that runs out of file descriptors is retried soon, and sync returns that
// error.
func (d *Dir) sync(logs []*Log) error {
	err := d.Err()
	var jobs []job
	if err == nil {
		jobs, err = d.round(logs)
	}
	if errors.Is(err, ErrOffline) {
		d.notifyOffline(err)
	}
	if err != nil {
		return err
	}
	for i := range jobs {
		l := jobs[i].log
		if retryErr := jobs[i].retryErr.Load(); retryErr != nil {
			err = fmt.Errorf("sync: %w", *retryErr)
			d.env.Clock.AfterFunc(syncRetryBackoff, func() { d.schedule(l) })
			continue
		}
		l.notify(l.synced.Load(), nil)
	}
	return err
}

func (l *Log) notify(synced int64, err error) {
	l.mu.Lock()
	f := l.onSync
	l.mu.Unlock()
	if f != nil {
		f(synced, err)
	}
}

// notifyOffline notifies every open log, once, that nothing more will become durable.
func (d *Dir) notifyOffline(err error) {
	if d.offlineNotified.Swap(true) {
		return
	}
	for _, l := range d.openLogs() {
		l.notify(l.synced.Load(), err)
	}
}

// round does the work of sync.
func (d *Dir) round(logs []*Log) ([]job, error) {
	d.syncLock.Lock()
	defer d.syncLock.Unlock()
	if err := d.Err(); err != nil {
		return nil, err // a round failed while this one waited: its bytes may be gone
	}
	jobs, err := d.makeDurable(logs)
	for i := range jobs {
		jobs[i].log.finishSync(&jobs[i], err)
	}
	if err != nil {
		return nil, d.fail("sync", err)
	}
	return jobs, nil
}

// makeDurable flushes the logs' buffers and syncs their files. With few logs, each sync starts immediately and overlaps the
// next log's write. With many files, it syncs the whole file system.
func (d *Dir) makeDurable(logs []*Log) ([]job, error) {
	jobs := make([]job, len(logs))
	var syncs errgroup.Group
	syncs.SetLimit(maxConcurrentSyncs)
	early := 1 < len(logs) && len(logs) < manyFiles
	files := 0
	for i, l := range logs {
		j := &jobs[i]
		if err := l.capture(j); err != nil {
			return jobs[:i], cmp.Or(syncs.Wait(), err)
		}
		files += len(j.segs) + len(j.small) + len(j.dirs)
		if early {
			d.start(&syncs, j)
		}
	}
	switch {
	case d.faults.SkipSync || files == 0:
		return jobs, nil
	case early:
		return jobs, syncs.Wait()
	case files == 1 && len(jobs[0].segs) == 1:
		return jobs, jobs[0].segs[0].h.Sync()
	case files >= manyFiles:
		if err := d.claim.Volume.Sync(); !errors.Is(err, errors.ErrUnsupported) {
			return jobs, err
		}
	}
	for i := range jobs {
		d.start(&syncs, &jobs[i])
	}
	return jobs, syncs.Wait()
}

// capture fills j with the files that a sync of the log up to its current end has to cover.
func (l *Log) capture(j *job) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.flushBuffer(); err != nil {
		return err
	}
	s := l.active()
	j.log, j.mark, j.first = l, segment.Mark{Segment: s, Offset: l.end.Load(), Pos: s.Size()}, (*l.segs.Load())[0].Base
	for _, s := range l.dirty {
		h, err := s.Log.Acquire(false)
		if err != nil {
			return fmt.Errorf("open segment: %w", err)
		}
		j.segs = append(j.segs, synced{s, s.Size(), h})
	}
	l.inRound = len(j.segs) > 0
	j.small, l.unsynced = l.unsynced, nil
	l.syncing = len(j.small) > 0
	if l.newFiles {
		j.dirs = append(j.dirs, l.path)
	}
	if l.newDir {
		j.dirs = append(j.dirs, l.dir.path)
	}
	l.newFiles, l.newDir = false, false
	return nil
}

// finishSync records what a round has made durable. Anything that it could not sync is left for the next round.
func (l *Log) finishSync(j *job, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.syncing, l.inRound = false, false
	done := err == nil && j.retryErr.Load() == nil
	for _, s := range j.segs {
		s.seg.Log.Release()
		if done && s.seg.Dirty && s.seg.Size() == s.size && l.buffer.Bytes() == nil {
			s.seg.Dirty = false
			s.seg.Log.Release()
			l.dirty = slices.DeleteFunc(l.dirty, func(d *segment.Segment) bool { return d == s.seg })
		}
	}
	if !done {
		l.unsynced = append(l.unsynced, j.small...)
		l.newFiles = l.newFiles || slices.Contains(j.dirs, l.path)
		l.newDir = l.newDir || slices.Contains(j.dirs, l.dir.path)
		return
	}
	l.firstBase.Store(j.first)
	if j.mark.Offset > l.synced.Load() {
		l.synced.Store(j.mark.Offset)
		l.mark.Store(&j.mark)
	}
}

// start starts syncing the files and directories of a job.
func (d *Dir) start(syncs *errgroup.Group, j *job) {
	if d.faults.SkipSync {
		return
	}
	for _, s := range j.segs {
		syncs.Go(s.h.Sync)
	}
	for _, name := range j.small {
		syncs.Go(func() error { return j.deferIfNoDescriptor(d.syncFile(name)) })
	}
	for _, dir := range j.dirs {
		syncs.Go(func() error { return j.deferIfNoDescriptor(ignoreMissing(d.env.FS.SyncDir(dir))) })
	}
}

// deferIfNoDescriptor returns err, unless it is a lack of file descriptors. No fsync was attempted then, so a retry is safe.
func (j *job) deferIfNoDescriptor(err error) error {
	if !env.IsNoDescriptor(err) {
		return err
	}
	j.retryErr.Store(&err)
	return nil
}

// syncFile syncs a file by name. A missing file is not an error.
func (d *Dir) syncFile(name string) error {
	f := d.files.File(name)
	h, err := f.Acquire(false)
	if err != nil {
		return ignoreMissing(err)
	}
	defer f.Retire()
	defer f.Release()
	return h.Sync()
}

// Err returns the error that took the directory offline, wrapping ErrOffline, or nil.
func (d *Dir) Err() error {
	if failed := d.failed.Load(); failed != nil {
		return *failed
	}
	return nil
}

// fail takes the directory offline and returns the first failure. A lack of file descriptors is transient and leaves it
// online, because a file that could not be opened was not modified.
func (d *Dir) fail(what string, err error) error {
	if env.IsNoDescriptor(err) {
		return fmt.Errorf("%s: %w", what, err)
	}
	failed := fmt.Errorf("%w: %s: %w", ErrOffline, what, err)
	if d.failed.CompareAndSwap(nil, &failed) {
		d.logger.Error("log directory is offline", slog.String("dir", d.path), slog.Any("error", failed))
		d.claim.MarkSyncFailed()
	}
	env.Notify(d.wake) // the syncer notifies the logs
	return d.Err()
}

// failUnlessFull is fail for an operation that an append needs. A full disk gives ErrNoSpace and leaves the directory online.
func (d *Dir) failUnlessFull(what string, err error) error {
	if env.IsNoSpace(err) {
		return fmt.Errorf("%w: %s: %w", ErrNoSpace, what, err)
	}
	return d.fail(what, err)
}

// failUnlessTransient is fail for an operation that can wait. It ignores a full disk and a lack of file descriptors.
func (d *Dir) failUnlessTransient(what string, err error) error {
	if err == nil || env.IsNoSpace(err) || env.IsNoDescriptor(err) {
		return nil
	}
	return d.fail(what, err)
}
