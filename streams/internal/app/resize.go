package app

import (
	"context"
	"fmt"

	"github.com/weirstream/weir/streams/internal/resize"
)

// Resize implements streams.App.Resize.
func (a *App) Resize(ctx context.Context, o resize.Options) ([]resize.Change, error) {
	c := &a.config
	guard, err := a.newGuard(ctx, "")
	if err != nil {
		return nil, err
	}
	defer guard.Close()
	changes, err := resize.Run(ctx, resize.App{
		Pending: guard.Pending,
		ID:      c.ApplicationID, Graph: a.topology.Graph(), Cluster: a.cluster("resize"),
		Replication: c.Replication, SessionTimeout: c.SessionTimeout, DeadLetters: c.DeadLetterTopic,
	}, o)
	if err != nil {
		err = fmt.Errorf("resize streams app %s: %w", c.ApplicationID, err)
	}
	return changes, err
}
