package async

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/weirstream/weir/streams/internal/op"
)

// A context closes Done before it starts the functions of AfterFunc, so the call can return in between.
func TestResultAfterTheTimeoutIsDiscarded(t *testing.T) {
	p := newPool(1, time.Millisecond, nil)
	defer p.Close()
	for range 100 {
		c := &call{pool: p, f: func(ctx context.Context) (op.Value, error) {
			for range 500 { // the context cancels its children in any order, and these widen the gap
				context.AfterFunc(ctx, func() {})
			}
			<-ctx.Done()
			return op.Value{}, nil
		}}
		p.submit(c)
		if <-c.done; !errors.Is(c.err, context.DeadlineExceeded) {
			t.Fatalf("the result is %v, %v", c.value, c.err)
		}
	}
}
