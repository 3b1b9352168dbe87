package commitlog

import (
	"errors"
	"path/filepath"

	"github.com/weirstream/weir/broker/internal/commitlog/layout"
	"github.com/weirstream/weir/internal/env"
)

// At startup and shutdown, thousands of logs may need a sync. They share a few syncs of the whole file system, instead of
// each doing several of its own.

// maxConcurrentOpens is how many logs are read in parallel while they are opened.
const maxConcurrentOpens = 16

// syncBeforeOpen syncs a recovered log, together with others that are being opened at the same time.
func (d *Dir) syncBeforeOpen(l *Log) error {
	err := d.recoverySync.Do(l, d.sync)
	if l.synced.Load() == l.end.Load() && d.Err() == nil {
		return nil // err may concern other logs of the group, which ran out of file descriptors
	}
	return err
}

// saveManyEpochs saves the outdated leader epoch checkpoints of the logs whose recovery point is about to advance. One sync
// covers the new files, and one their renames. If there are only a few such logs, it leaves them to Checkpoint.
func (d *Dir) saveManyEpochs() error {
	var outdated []*Log
	for _, l := range d.openLogs() {
		if l.synced.Load() != l.recoveryPoint.Load() && l.epochs.Dirty() {
			outdated = append(outdated, l)
		}
	}
	if len(outdated) < manyFiles {
		return nil
	}
	d.syncLock.Lock() // the kernel reports a failed file system sync only once
	defer d.syncLock.Unlock()
	d.checkpointMu.Lock() // no log is truncated, and no checkpoint relies on epochs that are not durable yet
	defer d.checkpointMu.Unlock()
	if err := d.Err(); err != nil {
		return err
	}
	err := d.replaceEpochs(outdated)
	if err != nil {
		for _, l := range outdated {
			l.epochs.MarkDirty()
		}
	}
	if errors.Is(err, errors.ErrUnsupported) {
		return nil
	}
	return err
}

// replaceEpochs writes the leader epochs of logs to temporary files and, once those are durable, renames them over the old ones.
func (d *Dir) replaceEpochs(logs []*Log) error {
	each := func(f func(l *Log, name string) error) error {
		for _, l := range logs {
			l.mu.Lock()
			var err error
			if !l.closed.Load() {
				err = f(l, filepath.Join(l.path, layout.EpochFile))
			}
			l.mu.Unlock()
			if err != nil {
				return d.failUnlessFull("write leader epochs", err)
			}
		}
		if err := d.claim.Volume.Sync(); err != nil && !errors.Is(err, errors.ErrUnsupported) {
			return d.fail("sync leader epochs", err)
		} else if err != nil {
			return err
		}
		return nil
	}
	err := each(func(l *Log, name string) error {
		data, _ := l.epochs.Encode()
		return env.WriteFile(d.env.FS, name+layout.TmpSuffix, data)
	})
	if err != nil {
		return err
	}
	return each(func(_ *Log, name string) error { return d.env.FS.Rename(name+layout.TmpSuffix, name) })
}
