package backup

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/weirstream/weir/internal/backup/format"
	"github.com/weirstream/weir/internal/backup/store"
	"github.com/weirstream/weir/internal/env"
)

// ErrFenced ends a process after another has started on the same store.
var ErrFenced = errors.New("another process has taken over the backup")

// writer is the only process that adds to a backup, from its claim until a later process makes one.
//
// A fenced writer can do no harm, even if it has not noticed yet. Its packs and points have its own number in their names, and no
// head lists them. And it deletes only what its last head has no use for, which no later head can have either.
type writer struct {
	store  store.Store
	policy format.Policy
	log    *slog.Logger
	clock  env.Clock
	nonce  string
	// patience limits how long a write is retried. It is 0 for no limit.
	patience time.Duration

	mu      sync.Mutex
	head    format.Head // the last one that was committed
	failing map[string]error
	freed   time.Time
}

// claim makes this process the writer of the backup of a cluster, and creates the backup if there is none.
func (w *writer) claim(ctx context.Context, cluster string) error {
	w.nonce, w.failing = rand.Text(), map[string]error{}
	for {
		c, err := ReadCatalog(ctx, w.store)
		if err != nil && !errors.Is(err, ErrNoBackup) {
			return err
		}
		if c.Cluster != "" && c.Cluster != cluster {
			return fmt.Errorf("%s has the backup of the cluster %s, and this is %s; give each cluster a location of its own", w.store, c.Cluster, cluster)
		}
		w.setHead(c.Head) // so that a full store can be relieved of expired points
		h := c.Head
		if h.Format, h.Cluster, h.Writer = format.Version, cluster, h.Number+1; h.Backup == "" {
			h.Backup = rand.Text()[:16]
		}
		if err = w.commit(ctx, h); errors.Is(err, ErrFenced) {
			continue
		} else if err != nil {
			return err
		}
		if c.Warning != "" {
			w.log.Warn("the backup is copied anew", slog.String("reason", c.Warning))
			return nil
		}
		return w.sweep(ctx)
	}
}

func (w *writer) setHead(h format.Head) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.head = h
}

// current returns the last head, and an error of the store that is being retried. The head's slices must not be modified.
func (w *writer) current() (format.Head, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, err := range w.failing {
		return w.head, err
	}
	return w.head, nil
}

// commit writes the next head without the points that have expired, and then deletes those.
func (w *writer) commit(ctx context.Context, h format.Head) error {
	h, points, generations := h.Expire(w.policy, w.clock.Now())
	h.Number, h.Nonce = h.Number+1, w.nonce
	data, err := format.Encode(h)
	if err != nil {
		return err
	}
	var older []string
	err = w.retry(ctx, format.HeadName(h.Number), func() (err error) {
		older, err = w.create(ctx, h.Number, data)
		return err
	})
	if err != nil {
		return err
	}
	w.setHead(h)
	if err := w.delete(ctx, append(older, names(points, generations)...)); err != nil && ctx.Err() == nil {
		w.log.Warn("cannot delete what has expired; the next start of the backup will", slog.Any("error", err))
	}
	return nil
}

// create creates a head, and returns the names of the older ones.
func (w *writer) create(ctx context.Context, number int64, data []byte) (older []string, _ error) {
	name := format.HeadName(number)
	err := w.store.Create(ctx, name, data)
	if errors.Is(err, store.ErrExists) {
		var found format.Head
		if err = readObject(ctx, w.store, name, &found); isAboutObject(err) || err == nil && found.Nonce != w.nonce {
			return nil, ErrFenced
		}
	}
	if err != nil {
		return nil, err
	}
	heads, err := w.store.List(ctx, format.HeadsDir)
	for _, other := range heads {
		if n, ok := format.ParseHeadName(other); ok && n > number { // the number was free because a later writer has deleted its head
			return nil, ErrFenced
		} else if ok && n < number {
			older = append(older, other)
		}
	}
	return older, err
}

// names lists the points first, so that an interrupted deletion leaves no point without its packs.
func names(points []format.Summary, generations []format.Generation) (all []string) {
	for _, s := range points {
		all = append(all, s.Name())
	}
	for _, g := range generations {
		for id := range g.Packs() {
			all = append(all, id.Name())
		}
	}
	return all
}

func (w *writer) delete(ctx context.Context, names []string) error {
	for some := range slices.Chunk(names, 1000) {
		if err := w.store.Delete(ctx, some...); err != nil {
			return fmt.Errorf("delete from %s: %w", w.store, err)
		}
	}
	return nil
}

// sweep deletes the points and packs of earlier writers that the head does not list. It leaves all other objects alone.
func (w *writer) sweep(ctx context.Context) error {
	h, _ := w.current()
	listed := map[string]bool{}
	for _, name := range names(h.Points, h.Generations) {
		listed[name] = true
	}
	for _, dir := range []string{format.PointsDir, format.DataDir} {
		found, err := w.store.List(ctx, dir)
		if err == nil {
			err = w.delete(ctx, slices.DeleteFunc(found, func(name string) bool {
				writer, ok := format.WriterOf(name)
				return !ok || writer >= h.Writer || listed[name]
			}))
		}
		if err != nil && ctx.Err() == nil {
			w.log.Warn("cannot delete the leftovers of an earlier process", slog.Any("error", err))
		}
	}
	return ctx.Err()
}

// put writes an object, and retries until it succeeds.
func (w *writer) put(ctx context.Context, name string, parts ...[]byte) error {
	return w.retry(ctx, name, func() error { return w.store.Put(ctx, name, parts...) })
}

func (w *writer) retry(ctx context.Context, name string, write func() error) error {
	began := w.clock.Now()
	defer w.setFailing(name, nil)
	for attempt := 1; ; attempt++ {
		err := write()
		if err == nil || errors.Is(err, ErrFenced) || ctx.Err() != nil {
			return err
		}
		err = fmt.Errorf("cannot write %w", objectError(w.store, name, err))
		if w.patience > 0 && w.clock.Now().Sub(began) > w.patience {
			return err
		}
		w.setFailing(name, err)
		w.freeSpace(ctx)
		if !(env.Backoff{Min: 50 * time.Millisecond, Max: 5 * time.Second}).Wait(ctx, w.clock, attempt) {
			return ctx.Err()
		}
	}
}

func (w *writer) setFailing(name string, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	was := len(w.failing)
	if w.failing[name] = err; err == nil {
		delete(w.failing, name)
	} else if was == 0 {
		w.log.Warn("the store has failed, and is retried", slog.Any("error", err))
	}
}

// freeSpace deletes what has expired, without waiting for a head that a full store cannot take.
func (w *writer) freeSpace(ctx context.Context) {
	w.mu.Lock()
	h, now := w.head, w.clock.Now()
	due := now.Sub(w.freed) > 10*time.Second
	if due {
		w.freed = now
	}
	w.mu.Unlock()
	if _, points, generations := h.Expire(w.policy, now); due {
		_ = w.delete(ctx, names(points, generations)) // the store's failure is being reported
	}
}
