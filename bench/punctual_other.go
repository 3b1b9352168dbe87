//go:build !linux

package bench

import (
	"context"
	"time"

	"github.com/weirstream/weir/internal/env"
)

// punctual calls run with a wait that is as late as Go's timers are.
func punctual(run func(wait func(context.Context, time.Time) error) error) error {
	return run(func(ctx context.Context, due time.Time) error {
		env.Sleep(ctx, env.RealClock(), time.Until(due))
		return ctx.Err()
	})
}
