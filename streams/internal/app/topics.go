package app

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/runtime"
)

// OutputTopic is streams.OutputTopic.
type OutputTopic struct {
	Partitions int32
	Config     map[string]string
}

// outputsToCreate returns the output topics that the app creates if they are missing.
func (c Config) outputsToCreate(g *graph.Topology) ([]runtime.Topic, error) {
	sinks := g.Sinks()
	for _, name := range slices.Sorted(maps.Keys(c.OutputTopics)) {
		if !slices.Contains(sinks, name) {
			return nil, fmt.Errorf("%w: OutputTopics has %q, but the topology writes only %q", ErrConfig, name, sinks)
		}
		if c.OutputTopics[name].Partitions < 0 {
			return nil, fmt.Errorf("%w: OutputTopics gives %q a negative number of partitions", ErrConfig, name)
		}
	}
	var outputs []runtime.Topic
	for _, name := range sinks {
		if t, listed := c.OutputTopics[name]; listed || c.CreateOutputs {
			outputs = append(outputs, runtime.Topic{Name: name, Partitions: t.Partitions, Config: maps.Clone(t.Config)})
		}
	}
	return outputs, nil
}

// waitLogInterval is the time between log lines while the app waits for the same topics.
const waitLogInterval = time.Minute

// prepare returns the first setup. With WaitForSources, it waits for missing source topics, and for brokers that become
// unreachable meanwhile.
func (a *App) prepare(ctx context.Context, admin runtime.Admin) (*runtime.Setup, error) {
	o := a.setupOptions()
	if a.config.WaitForSources {
		o.OnMissing = a.newWaitReporter()
		defer a.missingSources.set(nil)
	}
	setup, err := runtime.Prepare(ctx, admin, a.config.ApplicationID, a.topology.Graph(), o)
	switch {
	case errors.Is(err, graph.ErrNoTopic) && ctx.Err() == nil:
		return nil, fmt.Errorf("%w; create it, or set Config.WaitForSources if a connector or producer will", err)
	case err != nil:
		return nil, err
	case a.State() == Waiting:
		a.setState(Rebalancing)
	}
	return setup, nil
}

// newWaitReporter returns a [runtime.SetupOptions.OnMissing] that publishes and logs what the app waits for.
func (a *App) newWaitReporter() func(topics []string) {
	var logged time.Time
	return func(topics []string) {
		if !slices.Equal(topics, a.missingSources.get()) || time.Since(logged) >= waitLogInterval {
			logged = time.Now()
			a.log.Warn("waiting for source topics to be created", slog.Any("topics", topics))
		}
		a.missingSources.set(topics)
		a.setState(Waiting)
	}
}
