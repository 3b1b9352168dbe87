// Package trash removes the deleted files and directories of a log directory after a delay.
package trash

import (
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/weirstream/weir/broker/internal/commitlog/layout"
	"github.com/weirstream/weir/internal/env"
)

// Bin holds paths until they are removed. Its methods are safe for concurrent use.
type Bin struct {
	env    env.Env
	logger *slog.Logger

	mu    sync.Mutex
	items []item
}

// item is a path to remove at a time, in milliseconds.
type item struct {
	due    int64
	path   string
	logged bool // a failed removal was already logged
}

// New returns an empty bin.
func New(e env.Env, logger *slog.Logger) *Bin { return &Bin{env: e, logger: logger} }

func (b *Bin) now() int64 { return b.env.Clock.Now().UnixMilli() }

// Find adds the directories of logs that were deleted before the last shutdown.
func (b *Bin) Find(dir string) error {
	entries, err := b.env.FS.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("list log directory: %w", err)
	}
	for _, e := range entries {
		if e.IsDir() && strings.HasSuffix(e.Name(), layout.DeleteSuffix) {
			b.Add(0, filepath.Join(dir, e.Name()))
		}
	}
	return nil
}

// Add schedules paths for removal after a delay in milliseconds.
func (b *Bin) Add(delay int64, paths ...string) {
	due := b.now() + delay
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, p := range paths {
		b.items = append(b.items, item{due: due, path: p})
	}
}

// Clear removes a path immediately if it is in the bin, so that its name can be reused.
func (b *Bin) Clear(path string) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	at := slices.IndexFunc(b.items, func(t item) bool { return t.path == path })
	if at < 0 {
		return nil
	}
	if err := b.env.FS.RemoveAll(path); err != nil {
		return fmt.Errorf("remove deleted log: %w", err)
	}
	b.items = slices.Delete(b.items, at, at+1)
	return nil
}

// Empty removes the paths that are due, or all of them. Failed removals are retried later.
func (b *Bin) Empty(all bool) {
	now := b.now()
	var due []item
	b.mu.Lock()
	b.items = slices.DeleteFunc(b.items, func(t item) bool {
		if all || t.due <= now {
			due = append(due, t)
			return true
		}
		return false
	})
	b.mu.Unlock()
	for _, t := range due {
		err := b.env.FS.RemoveAll(t.path)
		if err == nil {
			continue
		}
		if !t.logged {
			b.logger.Warn("cannot remove deleted file, will retry", slog.String("file", t.path), slog.Any("error", err))
		}
		b.mu.Lock()
		b.items = append(b.items, item{due: now + retryDelayMs, path: t.path, logged: true})
		b.mu.Unlock()
	}
}

// retryDelayMs is the delay before a failed removal is retried.
const retryDelayMs = 60_000
