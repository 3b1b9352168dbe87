package access

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/httpapi/rest"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/testing/testcluster"
)

// fastClock runs a hundred thousand times as fast as the real one.
type fastClock struct{ start time.Time }

func (c fastClock) Now() time.Time { return c.start.Add(time.Since(c.start) * 1e5) }

func (fastClock) AfterFunc(d time.Duration, f func()) env.Timer { return time.AfterFunc(d/1e5, f) }

func TestSessionClosesWhenIdle(t *testing.T) {
	t.Parallel()
	ss := New(kafka.Cluster{Brokers: testcluster.Start(t)}, fastClock{time.Now()})
	running, stop := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		ss.Run(running)
	}()
	request, end := context.WithCancel(t.Context())
	open := func(ctx context.Context) (*Session, error) {
		return ss.For(httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil))
	}
	first, err := open(request)
	if err != nil {
		t.Fatal(err)
	}
	closed := make(chan struct{})
	first.Go(func(ctx context.Context) {
		<-ctx.Done()
		close(closed)
	})
	view := View(first, func() *int { return new(1) })
	env.Sleep(t.Context(), ss.clock, 3*idleTimeout)
	if again, _ := open(request); again != first || View(again, func() *int { return new(2) }) != view {
		t.Error("the session was closed during a request")
	}
	end()
	<-closed
	if second, err := open(t.Context()); err != nil || second == first {
		t.Errorf("got the closed session, or %v", err)
	}
	stop()
	<-done
	if _, err := open(t.Context()); err == nil {
		t.Error("a session was opened after the stop")
	}
}

func TestSessionsAreBounded(t *testing.T) {
	t.Parallel()
	ss := New(kafka.Cluster{}, env.RealClock())
	for i := range maxSessions {
		ss.all[fmt.Sprint(i)] = nil
	}
	if _, err := ss.For(httptest.NewRequest(http.MethodGet, "/", nil)); statusOf(err) != http.StatusServiceUnavailable {
		t.Errorf("got %v", err)
	}
}

func statusOf(err error) int {
	if known, ok := errors.AsType[*rest.Error](err); ok {
		return known.Status
	}
	return 0
}

func TestStatus(t *testing.T) {
	t.Parallel()
	for err, want := range map[error]int{
		kerr.UnknownTopicOrPartition: 404, kerr.GroupAuthorizationFailed: 403, kerr.TopicAlreadyExists: 409, kerr.InvalidConfig: 400,
		kerr.NotLeaderForPartition: 503, kerr.SaslAuthenticationFailed: 503, context.Canceled: 503, rest.Errorf(413, "large"): 413,
	} {
		if got := statusOf(Status(fmt.Errorf("wrapped: %w", err))); got != want {
			t.Errorf("%v: got %d, want %d", err, got, want)
		}
	}
}
