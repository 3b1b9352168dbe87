package tiered

import (
	"bytes"
	"cmp"
	"context"
	"sync"

	"github.com/weirstream/weir/internal/objectstore"
)

// maxDirCalls bounds the threads and buffers that a hanging file system can hold.
const maxDirCalls = 64

// SharedDir returns a store for a directory whose calls end with their context. On a network file system whose server is down, a
// system call blocks until it is back. That must neither hide the outage from the status, nor keep the broker from stopping.
func SharedDir(dir objectstore.Dir) objectstore.Store {
	return sharedDir{dir, make(chan struct{}, maxDirCalls)}
}

type sharedDir struct {
	objectstore.Dir
	calls chan struct{} // semaphore
}

// abandonable returns the result of call, or the error of ctx if that is done first. call must share no memory with the caller.
func abandonable[T any](ctx context.Context, d sharedDir, call func() (T, error)) (none T, _ error) {
	select {
	case d.calls <- struct{}{}:
	case <-ctx.Done():
		return none, ctx.Err()
	}
	var result T
	done := make(chan error, 1)
	go func() {
		var err error
		result, err = call()
		<-d.calls
		done <- err
	}()
	select {
	case err := <-done:
		return result, err
	case <-ctx.Done():
		return none, ctx.Err()
	}
}

func (d sharedDir) Put(ctx context.Context, name string, parts ...[]byte) error {
	data := bytes.Join(parts, nil)
	_, err := abandonable(ctx, d, func() (struct{}, error) { return struct{}{}, d.Dir.Put(ctx, name, data) })
	return err
}

func (d sharedDir) Get(ctx context.Context, name string) ([]byte, error) {
	return abandonable(ctx, d, func() ([]byte, error) { return d.Dir.Get(ctx, name) })
}

func (d sharedDir) ReadAt(ctx context.Context, name string, buf []byte, position int64) (int, error) {
	own := make([]byte, len(buf))
	n, err := abandonable(ctx, d, func() (int, error) { return d.Dir.ReadAt(ctx, name, own, position) })
	return copy(buf, own[:n]), err
}

func (d sharedDir) Dirs(ctx context.Context, dir string) ([]string, error) {
	return abandonable(ctx, d, func() ([]string, error) { return d.Dir.Dirs(ctx, dir) })
}

func (d sharedDir) Delete(ctx context.Context, names ...string) error {
	_, err := abandonable(ctx, d, func() (struct{}, error) { return struct{}{}, d.Dir.Delete(ctx, names...) })
	return err
}

func (d sharedDir) Walk(ctx context.Context, dir string, visit func(name string)) error {
	var mu sync.Mutex // held during a visit, so that none outlasts this call
	_, err := abandonable(ctx, d, func() (struct{}, error) {
		return struct{}{}, d.Dir.Walk(ctx, dir, func(name string) {
			mu.Lock()
			defer mu.Unlock()
			if ctx.Err() == nil {
				visit(name)
			}
		})
	})
	mu.Lock()
	defer mu.Unlock()
	return cmp.Or(err, ctx.Err())
}
