package controller

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/weirstream/weir/broker/internal/metadata"
)

// fsm is raft's side of the metadata. Raft calls it from one goroutine and answers no proposal
// meanwhile, so it only computes the next image. The enforcer sees to what that means for this node.
type fsm struct {
	logger  *slog.Logger
	grown   func(entries, bytes int)       // told how much was applied
	image   atomic.Pointer[metadata.Image] // after the last entry applied, in force or not
	failed  chan<- error                   // told of metadata that this binary does not understand
	stuck   error                          // that error; nothing is applied behind it. It is for raft's goroutine.
	changed chan struct{}                  // has room for one: the image has changed since take
	copying sync.Mutex                     // images are copied by one goroutine at a time
}

var _ raft.BatchingFSM = (*fsm)(nil)

func newFSM(logger *slog.Logger, grown func(entries, bytes int), failed chan<- error) *fsm {
	f := &fsm{logger: logger, grown: grown, failed: failed, changed: make(chan struct{}, 1)}
	f.image.Store(metadata.Empty())
	return f
}

// ApplyBatch applies entries in order; the answer to each command is a metadata.Result.
func (f *fsm) ApplyBatch(entries []*raft.Log) []any {
	f.copying.Lock()
	defer f.copying.Unlock()
	img := f.image.Load()
	results := make([]any, len(entries))
	bytes := 0
	for n, e := range entries {
		if e.Type != raft.LogCommand {
			continue
		}
		img, results[n] = f.apply(img, e)
		bytes += len(e.Data)
	}
	f.put(img)
	f.grown(len(entries), bytes)
	return results
}

// apply returns the image after one command.
func (f *fsm) apply(img *metadata.Image, e *raft.Log) (*metadata.Image, metadata.Result) {
	if f.stuck != nil {
		return img, metadata.Result{Err: f.stuck}
	}
	next, r := metadata.Apply(img, int64(e.Index), e.Data)
	switch {
	case errors.Is(r.Err, metadata.ErrUndecodable):
		r.Err = f.stop(fmt.Errorf("entry %d: %w", e.Index, r.Err))
		return img, r
	case r.Err != nil:
		f.logger.Warn("metadata entry was refused", slog.Uint64("index", e.Index), slog.Any("error", r.Err))
	}
	return next, r
}

// stop ends the node. If it skipped what it does not understand, it would disagree with the others about leaders and
// replicas, and its next snapshot would make that permanent.
func (f *fsm) stop(cause error) error {
	f.stuck = fmt.Errorf("%w; start this broker with the version of Weir that the others run, or that last ran on this directory", cause)
	select {
	case f.failed <- f.stuck:
	default: // the node ends already
	}
	return f.stuck
}

// Apply is ApplyBatch of one entry.
func (f *fsm) Apply(entry *raft.Log) any { return f.ApplyBatch([]*raft.Log{entry})[0] }

// view makes a view of an image while no command is applied.
func (f *fsm) view(of func() *metadata.Image) *metadata.Image {
	f.copying.Lock()
	defer f.copying.Unlock()
	return of()
}

func (f *fsm) put(img *metadata.Image) {
	if f.image.Swap(img) == img {
		return
	}
	select {
	case f.changed <- struct{}{}:
	default: // somebody is to look already
	}
}

// take returns the image. A change that comes later makes changed ready.
func (f *fsm) take() *metadata.Image {
	select {
	case <-f.changed:
	default:
	}
	return f.image.Load()
}

// Snapshot holds on to the image, which never changes.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) { return frozen{f.image.Load()}, f.stuck }

// Restore replaces the image with a snapshot: at the start, and when this node lags so far behind
// that the leader sends one.
func (f *fsm) Restore(r io.ReadCloser) error {
	data, err := io.ReadAll(r)
	if err != nil {
		return fmt.Errorf("read snapshot: %w", err)
	}
	img, err := metadata.Restore(data)
	if errors.Is(err, metadata.ErrUndecodable) {
		return f.stop(err)
	}
	if err != nil {
		return err
	}
	f.put(img)
	return nil
}

type frozen struct{ image *metadata.Image }

// Persist writes the image and makes it durable.
func (f frozen) Persist(sink raft.SnapshotSink) error {
	data, err := metadata.Snapshot(f.image)
	if err != nil {
		return err
	}
	if _, err := sink.Write(data); err != nil {
		return err
	}
	return sink.Close()
}

func (f frozen) Release() {}
