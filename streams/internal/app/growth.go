package app

import (
	"context"
	"slices"
	"time"

	"github.com/weirstream/weir/streams/internal/runtime"
)

// growthWait is how long a commit waits for the partition counts. The broker that was asked may be away while those
// that the commit needs are not.
const growthWait = 500 * time.Millisecond

// growthCheck keeps one worker from committing what tasks with state have computed since a source grew: producers send
// keys to other partitions from then on, where they no longer meet their rows. It asks after the records were processed,
// so the answer covers all of them.
type growthCheck struct {
	app    *App
	answer chan map[string]runtime.Topic // of the last request that was late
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
	poke(a.noticed)
	_, err := setup.Renew(ctx, admin, a.config.ApplicationID, a.topology.Graph(), a.setupOptions())
	return err
}

// grown reports whether a broker shows more partitions of one of the topics than the setup has. It reports false if
// the answer is late, or an earlier one still is.
func (c *growthCheck) grown(ctx context.Context, admin runtime.Admin, setup *runtime.Setup, topics []string) bool {
	if len(topics) == 0 || c.answer != nil && len(c.answer) == 0 {
		return false
	}
	answer := make(chan map[string]runtime.Topic, 1)
	go func() {
		// Canceling would close a connection that others use too. The request ends with the client at the latest.
		now, _ := admin.Topics(context.WithoutCancel(ctx), topics) // discover reports what is wrong with the brokers
		answer <- now
	}()
	select {
	case now := <-answer:
		c.answer = nil
		return slices.ContainsFunc(topics, func(name string) bool { return now[name].Partitions > setup.Partitions[name] })
	case <-time.After(growthWait):
		c.answer = answer
		return false
	}
}
