package app

import (
	"context"
	"slices"

	"github.com/weirstream/weir/streams/internal/client"
	"github.com/weirstream/weir/streams/internal/recomputation"
	"github.com/weirstream/weir/streams/internal/runtime"
)

// openRecomputation takes up the last reset. It must precede the workers.
func (a *App) openRecomputation(ctx context.Context, admin *client.Admin, h *stateDir, setup *runtime.Setup) (err error) {
	c := &a.config
	o := recomputation.Options{
		App: a.guard.App(), Flow: a.flow, Setup: setup, Offsets: admin, Replication: c.Replication, Logger: a.log,
		Bounded: c.StopAtEnd, IsTrial: a.replay != nil, Transactional: !c.DisableTransactions, TempDB: h.openTempDB,
		Leads: func() bool {
			tasks, _ := a.status()
			return len(setup.Tasks) > 0 && slices.ContainsFunc(tasks, func(t runtime.TaskStatus) bool { return t.ID == setup.Tasks[0].ID && !t.Standby })
		},
	}
	a.recomputation, err = recomputation.Open(ctx, o)
	a.losses.startsOver = a.recomputation.StartsOver()
	return err
}
