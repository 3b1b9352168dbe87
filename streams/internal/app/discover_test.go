package app

import (
	"context"
	"regexp"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/runtime"
)

// failingAdmin is an admin whose topic listing always fails.
type failingAdmin struct {
	runtime.Admin
	calls chan time.Time
}

func (d *failingAdmin) AllTopics(context.Context) (map[string]runtime.Topic, error) {
	d.calls <- time.Now()
	return nil, runtime.ErrRetry
}

// Another instance reports a change only once, so a failed topic listing must be retried.
func TestFailedTopicListingIsRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := graph.NewBuilder()
		if err := b.AddPattern("source", graph.NewPattern(regexp.MustCompile("in.*"))); err != nil {
			t.Fatal(err)
		}
		a, err := New(&program{b.Build()}, Config{ApplicationID: "app", Brokers: []string{"127.0.0.1:1"}, StateDir: t.TempDir(), MetadataMaxAge: time.Hour})
		if err != nil {
			t.Fatal(err)
		}
		a.setup = &runtime.Setup{}
		ctx, stop := context.WithCancel(t.Context())
		d, done := &failingAdmin{calls: make(chan time.Time)}, make(chan error)
		go func() { done <- a.discover(ctx, d, nil) }()
		a.topicsChanged <- struct{}{}
		first := <-d.calls
		if wait := (<-d.calls).Sub(first); wait > time.Minute {
			t.Errorf("retried after %v", wait)
		}
		stop()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}
