package app

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weirstream/weir/streams/internal/runtime"
)

// stalledAdmin shows two partitions of the topic "in" once it is released.
type stalledAdmin struct {
	runtime.Admin
	release chan struct{}
}

func (s stalledAdmin) Topics(context.Context, []string) (map[string]runtime.Topic, error) {
	<-s.release
	return map[string]runtime.Topic{"in": {Name: "in", Partitions: 2}}, nil
}

func TestUnresponsiveBrokerDelaysOneCommit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var c growthCheck
		admin, setup := stalledAdmin{release: make(chan struct{})}, &runtime.Setup{Partitions: map[string]int32{"in": 1}}
		grown := func() bool { return c.grown(t.Context(), admin, setup, []string{"in"}) }
		start := time.Now()
		if first, second := grown(), grown(); first || second || time.Since(start) != growthCheckTimeout {
			t.Errorf("got %t and %t after %v, want false twice after %v", first, second, time.Since(start), growthCheckTimeout)
		}
		close(admin.release)
		synctest.Wait()
		if !grown() {
			t.Error("the growth is not noticed once the broker responds")
		}
	})
}
