package login

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/weirstream/weir/internal/httpapi/rest"
)

const (
	// MaxAge is how long Kafka's answers are used. A deleted user or a revoked ACL stops working after this time.
	MaxAge = 3 * time.Second
	// maxSessions bounds the cached credentials, and maxCachedTopics the topics that are cached for one of them.
	maxSessions, maxCachedTopics = 1024, 1024
)

// session holds what Kafka has said about one credential.
type session struct {
	busy chan struct{} // semaphore for the other fields; concurrent requests wait for one login

	accepted  bool // by the latest login, however old
	expires   time.Time
	mechanism string
	cluster   operations
	topics    map[string]operations
}

func (s *session) lock(ctx context.Context) error {
	select {
	case s.busy <- struct{}{}:
		return nil
	case <-ctx.Done():
		return errUnavailable()
	}
}

func (s *session) unlock() { <-s.busy }

// sessions holds the credentials that Kafka has accepted, and those that are being checked.
type sessions struct {
	mu  sync.Mutex
	all map[digest]*session
}

func (ss *sessions) get(key digest) *session {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	if ss.all == nil {
		ss.all = map[digest]*session{}
	}
	s := ss.all[key]
	if s == nil {
		for other := range ss.all { // in random order
			if len(ss.all) < maxSessions {
				break
			}
			delete(ss.all, other)
		}
		s = &session{busy: make(chan struct{}, 1)}
		ss.all[key] = s
	}
	return s
}

func (ss *sessions) forget(key digest) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	delete(ss.all, key)
}

// waitTimeout bounds how long a request waits for its turn to ask Kafka.
const waitTimeout = 10 * time.Second

// authenticate returns the caller of a request.
func (g *Gate) authenticate(r *http.Request) (*Caller, error) {
	cred, err := g.readCredential(r)
	if err != nil {
		return nil, err
	}
	key := g.digest(cred)
	c := &Caller{gate: g, credential: cred, address: r.RemoteAddr, session: g.sessions.get(key)}
	ctx, cancel := context.WithTimeout(r.Context(), waitTimeout)
	defer cancel()
	s := c.session
	if err := s.lock(ctx); err != nil {
		return nil, err
	}
	defer s.unlock()
	if now := g.clock.Now(); !s.accepted || !now.Before(s.expires) {
		a, err := c.ask(ctx, question{cluster: true})
		if err != nil {
			if !s.accepted {
				g.sessions.forget(key)
			}
			return nil, err
		}
		s.accepted, s.expires, s.mechanism, s.cluster, s.topics = true, now.Add(MaxAge), a.mechanism, a.cluster, map[string]operations{}
	}
	c.cluster, c.credential.mechanisms = s.cluster, []string{s.mechanism}
	return c, nil
}

// ask logs in to Kafka as the caller and asks a question. The session must be locked. A credential that was accepted last
// time is exempt from the limit on failures, so that a stranger cannot lock out the users who are at work.
func (c *Caller) ask(ctx context.Context, q question) (answer, error) {
	g, limited := c.gate, !c.session.accepted
	select {
	case g.slots <- struct{}{}:
		defer func() { <-g.slots }()
	case <-ctx.Done():
		return answer{}, errUnavailable()
	}
	if limited && !g.failures.reserve(c.address, g.clock.Now()) {
		return answer{}, &rest.Error{
			Status: http.StatusTooManyRequests, Text: "too many failed logins; retry in a second", Header: http.Header{"Retry-After": {"1"}},
		}
	}
	a, err := g.ask(context.WithoutCancel(ctx), c.credential, q) // a caller that disconnects must not escape the count
	if limited && (err == nil || errors.Is(err, errNotSent)) {
		g.failures.release(c.address)
	}
	if err == nil {
		return a, nil
	}
	attrs := []slog.Attr{slog.String("user", c.User()), slog.String("address", c.address), slog.Any("error", err)}
	if errors.Is(err, errLoginFailed) {
		c.session.accepted = false
		g.log.LogAttrs(ctx, slog.LevelWarn, "audit: HTTP login failed", attrs...)
		return a, errRejected()
	}
	g.log.LogAttrs(ctx, slog.LevelWarn, "cannot check an HTTP login with Kafka", attrs...)
	return a, errUnavailable()
}

func errUnavailable() error {
	return rest.Errorf(http.StatusServiceUnavailable, "the login cannot be checked, because Kafka is unreachable; retry later")
}
