package app

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/runtime"
	"github.com/weirstream/weir/streams/internal/runtime/taskdb"
	"github.com/weirstream/weir/streams/internal/writebuffer"
	"github.com/weirstream/weir/streams/processor"
)

// deletedPrefix starts the name of a directory that is being deleted. Renaming it first means that a crash never leaves a partially
// deleted task directory.
const deletedPrefix = "deleted-"

// delete deletes a subdirectory of the state directory.
func (d *stateDir) delete(name string) error {
	from, to := filepath.Join(d.dir, name), filepath.Join(d.dir, deletedPrefix+name)
	if err := d.fs.RemoveAll(to); err != nil { // left over from an interrupted deletion
		return err
	}
	if err := d.fs.Rename(from, to); err != nil {
		return err
	}
	return d.fs.RemoveAll(to)
}

// taskUsage counts the open databases of a task directory.
type taskUsage struct {
	n    int
	idle time.Time // when it was last closed; zero if never
}

// trackedDB releases its task directory when it is closed.
type trackedDB struct {
	statestore.DB
	h  *stateDir
	id processor.TaskID
}

// Close implements statestore.DB.
func (d trackedDB) Close() error {
	err := d.DB.Close()
	d.h.mu.Lock()
	defer d.h.mu.Unlock()
	u := d.h.used[d.id]
	u.n--
	u.idle = time.Now()
	return err
}

// clean deletes the task directories that deletable allows and that have been unused for delay, counted from since or
// from their last close, whichever is later. It returns the deleted tasks. If listing fails, nothing is deleted.
func (d *stateDir) clean(since time.Time, delay time.Duration, deletable func(id processor.TaskID) bool) ([]processor.TaskID, error) {
	ids, err := d.storedTasks()
	if err != nil {
		return nil, err
	}
	var cleaned []processor.TaskID
	for _, id := range ids {
		if !deletable(id) || slices.Contains(d.unloggedTasks, id) {
			continue
		}
		done, err := d.cleanTask(id, since, delay)
		if err != nil {
			return cleaned, fmt.Errorf("state of task %s: %w", id, err)
		}
		if done {
			cleaned = append(cleaned, id)
		}
	}
	return cleaned, nil
}

func (d *stateDir) cleanTask(id processor.TaskID, since time.Time, delay time.Duration) (done bool, err error) {
	d.mu.Lock() // prevents a concurrent Open
	defer d.mu.Unlock()
	if u := d.used[id]; u != nil {
		if u.n > 0 {
			return false, nil
		}
		if u.idle.After(since) {
			since = u.idle
		}
	}
	if time.Since(since) < delay {
		return false, nil
	}
	return true, d.delete(id.String())
}

// cleanUp deletes all state.
func (d *stateDir) cleanUp() error {
	entries, err := d.fs.ReadDir(d.dir)
	if err != nil {
		return fmt.Errorf("state directory: %w", err)
	}
	for _, e := range entries {
		of, _, _ := strings.Cut(e.Name(), formerEngine)
		_, task := runtime.ParseTaskID(of)
		switch {
		case !e.IsDir():
		case strings.HasPrefix(e.Name(), deletedPrefix):
			err = errors.Join(err, d.fs.RemoveAll(filepath.Join(d.dir, e.Name())))
		case task, e.Name() == globalDir:
			err = errors.Join(err, d.delete(e.Name()))
		}
	}
	return err
}

// CleanUp implements streams.App.CleanUp.
func (a *App) CleanUp() error {
	h, err := a.openStateDir()
	if err != nil {
		return err
	}
	return errors.Join(h.cleanUp(), h.Close())
}

func (a *App) openStateDir() (*stateDir, error) {
	dir := filepath.Join(a.config.StateDir, a.config.ApplicationID)
	h, err := openStateDir(env.RealFS(), dir, a.config.Engine)
	if err == nil {
		h.writeBufferPool = a.writeBufferPools(writebuffer.NewPool(a.config.RestoreBytes))
	}
	return h, explain(dir, err)
}

// writeBufferPools returns a function that selects pool for tasks whose persistent stores all have changelogs, and nil for
// other tasks, which could not recover buffered writes after a crash.
func (a *App) writeBufferPools(pool *writebuffer.Pool) func(processor.TaskID) *writebuffer.Pool {
	return func(id processor.TaskID) *writebuffer.Pool {
		if !a.restorable(id) {
			return nil
		}
		return pool
	}
}

// startCleaner periodically deletes state that the app no longer needs. stop ends the cleaner and waits for it.
func (a *App) startCleaner(ctx context.Context, h *stateDir, holdings *runtime.OffsetSums) (stop func()) {
	if a.config.StateCleanupDelay < 0 {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		tick := time.NewTicker(a.config.StateCleanupDelay)
		defer tick.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
				a.clean(h, holdings)
			}
		}
	}()
	return func() {
		cancel()
		<-done
	}
}

// clean deletes the state of tasks that have been assigned to other instances for StateCleanupDelay. It does nothing
// unless the app is Running, because the assignment is not known otherwise.
func (a *App) clean(h *stateDir, holdings *runtime.OffsetSums) {
	a.mu.Lock()
	since, running := a.runningSince, a.state == Running
	a.mu.Unlock()
	if !running {
		return
	}
	cleaned, err := h.clean(since, a.config.StateCleanupDelay, a.restorable)
	for _, id := range cleaned {
		holdings.Set(id, 0)
		a.log.Info("deleted the local state of a task that runs on another instance", slog.String("task", id.String()))
	}
	if err != nil {
		a.log.Warn("cannot delete the local state of tasks that run on other instances", slog.Any("error", err))
	}
}

// restorable reports whether all persistent stores of a task can be restored from changelogs.
func (a *App) restorable(id processor.TaskID) bool {
	subs := a.topology.Graph().Subtopologies
	return id.Subtopology >= 0 && id.Subtopology < len(subs) && taskdb.UnloggedStore(&subs[id.Subtopology]) == ""
}
