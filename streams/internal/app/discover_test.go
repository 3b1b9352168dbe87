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

// deaf is an admin that gets no answer to which topics there are.
type deaf struct {
	runtime.Admin
	asked chan time.Time
}

func (d *deaf) AllTopics(context.Context) (map[string]runtime.Topic, error) {
	d.asked <- time.Now()
	return nil, runtime.ErrRetry
}

// What another instance noticed is told once, so a look that fails is not the last one.
func TestTopicsAreLookedForAgain(t *testing.T) {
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
		d, done := &deaf{asked: make(chan time.Time)}, make(chan error)
		go func() { done <- a.discover(ctx, d, nil) }()
		a.topicsChanged <- struct{}{}
		first := <-d.asked
		if wait := (<-d.asked).Sub(first); wait > time.Minute {
			t.Errorf("looked again after %v", wait)
		}
		stop()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}
