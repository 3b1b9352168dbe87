package appreport

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/kafka"
)

const (
	checkInterval  = 2 * time.Second  // between checks whether the topic has been created or deleted
	deniedInterval = 30 * time.Second // between attempts that are denied, since each is a line in the broker's audit log
	readTimeout    = 30 * time.Second
)

// Reader follows the topic. It waits for a missing topic, and starts over if the topic is re-created. Its methods may be
// called from any goroutine.
type Reader struct {
	cluster kafka.Cluster
	ready   chan struct{}
	stop    context.CancelFunc
	done    chan struct{}

	mu    sync.Mutex
	index *index
	err   error
}

// Follow starts a reader, which runs until Close or until ctx is done.
func Follow(ctx context.Context, c kafka.Cluster) *Reader { return FollowEvery(ctx, c, checkInterval) }

// FollowEvery is like [Follow], with another interval for checking whether the topic was created or deleted.
func FollowEvery(ctx context.Context, c kafka.Cluster, interval time.Duration) *Reader {
	ctx, stop := context.WithCancel(ctx)
	r := &Reader{cluster: c, ready: make(chan struct{}), stop: stop, done: make(chan struct{})}
	go func() {
		defer close(r.done)
		for {
			err := r.followTopic(ctx, interval)
			if r.set(nil, err); !env.Sleep(ctx, env.RealClock(), retryAfter(err, interval)) {
				return
			}
		}
	}()
	return r
}

// retryAfter returns how long to wait after an error.
func retryAfter(err error, interval time.Duration) time.Duration {
	if errors.Is(err, kerr.TopicAuthorizationFailed) || errors.Is(err, kerr.SaslAuthenticationFailed) {
		return deniedInterval
	}
	return interval
}

// Read returns the current apps, as [Reader.Apps] does.
func Read(ctx context.Context, c kafka.Cluster) ([]*App, error) {
	r := Follow(ctx, c)
	defer r.Close()
	return r.Apps(ctx)
}

// Apps returns the apps, sorted by ID. It waits only for the first attempt to read the topic. The error says why the topic
// cannot be read at present; it may be ErrNoTopic.
func (r *Reader) Apps(ctx context.Context) ([]*App, error) { return r.apps(ctx, "") }

// App is like Apps for one app. It returns nil if the app has no reports.
func (r *Reader) App(ctx context.Context, id string) (*App, error) {
	apps, err := r.apps(ctx, id)
	if len(apps) == 0 || id == "" {
		return nil, err
	}
	return apps[0], nil
}

func (r *Reader) apps(ctx context.Context, id string) ([]*App, error) {
	select {
	case <-r.ready:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.err != nil {
		return nil, r.err
	}
	return r.index.apps(id, time.Now()), nil
}

// Close stops the reader and waits for it.
func (r *Reader) Close() {
	r.stop()
	<-r.done
}

func (r *Reader) set(x *index, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.index == nil && r.err == nil {
		close(r.ready)
	}
	r.index, r.err = x, err
}

// followTopic follows one incarnation of the topic, and returns why it has stopped.
func (r *Reader) followTopic(ctx context.Context, interval time.Duration) error {
	quiet := r.cluster
	quiet.Logger = nil // Apps returns the errors, and each attempt would log them again
	cl, err := quiet.Client(ctx)
	if err != nil {
		return err
	}
	defer cl.Close()
	first, err := Locate(ctx, cl)
	for errors.Is(err, ErrNoTopic) {
		if r.set(nil, err); !env.Sleep(ctx, env.RealClock(), interval) {
			return ctx.Err()
		}
		first, err = Locate(ctx, cl)
	}
	if err != nil {
		return err
	}
	x := new(index)
	reading, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	table, err := kafka.OpenTable(reading, quiet, Topic, func(record *kgo.Record) { r.apply(x, record) })
	if err != nil {
		return err
	}
	defer table.Close()
	r.set(x, nil)
	for env.Sleep(ctx, env.RealClock(), interval) {
		at, err := Locate(ctx, cl)
		if err := errors.Join(err, table.Err()); err != nil {
			return err
		}
		if at.TopicID != first.TopicID {
			return errors.New("topic " + Topic + " was re-created; try again in a moment")
		}
		r.expire()
	}
	return ctx.Err()
}

func (r *Reader) apply(x *index, record *kgo.Record) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now, at := time.Now(), record.Timestamp
	if r.index == x || at.After(now) { // after the initial read, the time of arrival depends on no other clock
		at = now
	}
	x.apply(string(record.Key), record.Value, at, now)
}

func (r *Reader) expire() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.index.expire(time.Now())
}
