// Package access gives each user of the console a session with Kafka. With logins, a session's clients use the user's own
// credential, so Kafka enforces the ACLs, and nothing that one user has read is shown to another.
package access

import (
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/httpapi/login"
	"github.com/weirstream/weir/internal/httpapi/rest"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/streamsmeta/appreport"
)

const (
	// IdleTimeout is how long a session without requests stays open.
	IdleTimeout = 2 * time.Minute
	// maxSessions bounds the connections and the memory of all users.
	maxSessions = 64
	// retryTimeout bounds the retries of one Kafka request, since somebody is waiting for the page.
	retryTimeout = 3 * time.Second
)

// Session is one user's access to Kafka. It is safe for concurrent use.
type Session struct {
	// Client is shared by the user's requests. Do not close it, and do not consume with it.
	Client *kgo.Client
	// Cluster creates more clients for this user.
	Cluster kafka.Cluster

	ctx  context.Context //nolint:containedctx // the lifetime of the session
	stop context.CancelFunc

	mu    sync.Mutex
	views map[any]any
	work  sync.WaitGroup

	follow  sync.Once
	reports *appreport.Reader

	requests int // in progress; guarded by Sessions.mu, like used
	used     time.Time
}

// View returns the session's value of type T, which create makes on first use. create must not block.
func View[T any](s *Session, create func() *T) *T {
	s.mu.Lock()
	defer s.mu.Unlock()
	key := (*T)(nil)
	view, ok := s.views[key].(*T)
	if !ok {
		view = create()
		s.views[key] = view
	}
	return view
}

// Go runs work that outlives a request. Its context is done when the session closes, which waits for it to return.
func (s *Session) Go(work func(context.Context)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ctx.Err() != nil {
		go work(s.ctx) // too late to be waited for; it returns at once
		return
	}
	s.work.Go(func() { work(s.ctx) })
}

// Reports returns the reader of the streams applications' reports, which starts on first use. Do not close it.
func (s *Session) Reports() *appreport.Reader {
	s.follow.Do(func() {
		s.reports = appreport.Follow(s.ctx, s.Cluster)
		s.Go(func(ctx context.Context) {
			<-ctx.Done()
			s.reports.Close()
		})
	})
	return s.reports
}

func (s *Session) close() {
	s.mu.Lock()
	s.stop()
	s.mu.Unlock()
	s.work.Wait()
	s.Client.Close()
}

// Sessions holds the open sessions.
type Sessions struct {
	// Limit is the number of sessions that may be open. Change it only before the first request.
	Limit int

	cluster kafka.Cluster
	clock   env.Clock

	mu  sync.Mutex
	all map[string]*Session // by credential; nil once Run has returned
}

// New returns the sessions of a cluster. Its credential is used only for requests without a login.
func New(cluster kafka.Cluster, clock env.Clock) *Sessions {
	return &Sessions{Limit: maxSessions, cluster: cluster, clock: clock, all: map[string]*Session{}}
}

// For returns the session of a request's user. It stays open at least until the request ends. For does no I/O.
func (ss *Sessions) For(r *http.Request) (*Session, error) {
	cluster, id := ss.cluster, ""
	if caller := login.From(r.Context()); caller != nil {
		var err error
		if cluster, id, err = caller.Cluster(); err != nil {
			return nil, err
		}
		cluster.ClientID, cluster.Logger = ss.cluster.ClientID, ss.cluster.Logger
	}
	ss.mu.Lock()
	defer ss.mu.Unlock()
	s := ss.all[id]
	if s == nil {
		var err error
		if s, err = ss.open(cluster); err != nil { //nolint:contextcheck // a session outlives the request
			return nil, err
		}
		ss.all[id] = s
	}
	s.requests++
	context.AfterFunc(r.Context(), func() {
		ss.mu.Lock()
		defer ss.mu.Unlock()
		s.requests--
		s.used = ss.clock.Now()
	})
	return s, nil
}

func (ss *Sessions) open(cluster kafka.Cluster) (*Session, error) {
	switch {
	case ss.all == nil:
		return nil, rest.Errorf(http.StatusServiceUnavailable, "the console has stopped")
	case len(ss.all) >= ss.Limit:
		return nil, rest.Errorf(http.StatusServiceUnavailable, "the console is serving %d users, which is its limit; retry later", ss.Limit)
	}
	ctx, stop := context.WithCancel(context.Background()) //nolint:forbidigo // a session must not keep the values of its first request
	client, err := cluster.Client(ctx, kgo.RetryTimeout(retryTimeout), kgo.DisableClientMetrics(), kgo.MetadataMinAge(100*time.Millisecond))
	if err != nil {
		stop()
		return nil, err
	}
	return &Session{Client: client, Cluster: cluster, ctx: ctx, stop: stop, views: map[any]any{}}, nil
}

// Run closes idle sessions until ctx is done, and then all.
func (ss *Sessions) Run(ctx context.Context) {
	for env.Sleep(ctx, ss.clock, IdleTimeout/4) {
		for _, s := range ss.removeIdle() {
			s.close()
		}
	}
	ss.mu.Lock()
	all := ss.all
	ss.all = nil
	ss.mu.Unlock()
	for _, s := range all {
		s.close()
	}
}

func (ss *Sessions) removeIdle() (idle []*Session) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	for id, s := range ss.all {
		if s.requests == 0 && ss.clock.Now().Sub(s.used) >= IdleTimeout {
			idle = append(idle, s)
			delete(ss.all, id)
		}
	}
	return idle
}
