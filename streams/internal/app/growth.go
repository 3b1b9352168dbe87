package app

import (
	"context"
	"slices"
	"time"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/streams/internal/runtime"
)

// growthCheckTimeout limits how long a commit waits for partition counts. The queried broker may be down while the
// brokers that the commit needs are up.
const growthCheckTimeout = 500 * time.Millisecond

// growthCheck prevents a worker from committing the results of stateful tasks after a source has gained partitions, since
// producers then send keys to partitions that do not have their state. It fetches the partition counts after the records
// were processed, so the response covers all of them.
type growthCheck struct {
	app      *App
	response chan map[string]runtime.Topic // response to the last request, if it timed out
}

// beforeCommit is [runtime.WorkerOptions.BeforeCommit].
func (c *growthCheck) beforeCommit(ctx context.Context, tasks []runtime.TaskID) error {
	a := c.app
	a.mu.Lock()
	setup, admin := a.setup, a.admin
	a.mu.Unlock()
	if !c.grown(ctx, admin, setup, setup.Stateful(tasks)) {
		return nil
	}
	// The topology may still fit. The new setup is left to discover, since adopting it waits for this worker.
	env.Notify(a.topicsChanged)
	_, err := setup.Renew(ctx, admin, a.config.ApplicationID, a.topology.Graph(), a.setupOptions())
	return err
}

// grown reports whether one of the topics has more partitions than in setup. It returns false if the request times out or
// an earlier one is still outstanding.
func (c *growthCheck) grown(ctx context.Context, admin runtime.Admin, setup *runtime.Setup, topics []string) bool {
	if len(topics) == 0 || c.response != nil && len(c.response) == 0 {
		return false
	}
	response := make(chan map[string]runtime.Topic, 1)
	go func() {
		// Canceling would close a shared connection. At the latest, the request ends when the client is closed.
		now, _ := admin.Topics(context.WithoutCancel(ctx), topics) // discover reports broker errors
		response <- now
	}()
	select {
	case now := <-response:
		c.response = nil
		return slices.ContainsFunc(topics, func(name string) bool { return now[name].Partitions > setup.Partitions[name] })
	case <-time.After(growthCheckTimeout):
		c.response = response
		return false
	}
}
