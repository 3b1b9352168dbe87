package trial

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/internal/app"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/host"
	"github.com/weirstream/weir/streams/internal/runtime"
	"github.com/weirstream/weir/streams/processor"
	"github.com/weirstream/weir/streams/trial/internal/history"
	"github.com/weirstream/weir/streams/trial/internal/sandbox"
)

// replay is a bounded run of the topology, on a broker of its own.
type replay struct {
	t        *trial
	broker   *sandbox.Broker
	stateDir string
	topics   map[string]bool // those that were copied
	stops    map[runtime.TopicPartition]int64
	input    int64            // offsets to read
	journal  *history.Journal // nil unless rows are explained

	err           error
	warnings      []streams.Warning
	usesWallClock atomic.Bool // a processor has scheduled a function by it
}

// load copies those topics that the broker does not have yet.
func (r *replay) load(ctx context.Context, s *state, what string, copies []*sandbox.Copy) error {
	copies = slices.DeleteFunc(slices.Clone(copies), func(c *sandbox.Copy) bool { return r.topics[c.Name] })
	for _, c := range copies {
		r.topics[c.Name] = true
	}
	return r.broker.Load(ctx, s.Point, copies, func(done, total int64) { r.t.say(what, done, total) })
}

// prepare copies the input and some other topics from the end, and commits the offsets to start at. from may be nil.
func (r *replay) prepare(ctx context.Context, from *state, others []*sandbox.Copy) error {
	t := r.t
	inputs, err := t.inputCopies(from, t.end)
	if err != nil {
		return err
	}
	if err := r.load(ctx, t.end, "copying the input and the output", slices.Concat(inputs, others, t.outputCopies(t.end, false))); err != nil {
		return err
	}
	offsets := t.startOffsets(from, t.end, inputs)
	r.stops = map[runtime.TopicPartition]int64{}
	for _, c := range inputs {
		for _, s := range c.Spans {
			r.stops[runtime.TopicPartition{Topic: s.Topic, Partition: s.Index}] = s.To
			r.input += s.To - s.From
		}
	}
	return r.broker.Commit(ctx, t.cfg.ApplicationID, offsets)
}

// sandboxed returns production's configuration without all that could reach production, or that only a cluster can fulfill.
func sandboxed(cfg streams.Config, broker, stateDir string) streams.Config {
	cfg.Brokers, cfg.ClientProperties, cfg.ClientOptions, cfg.StateDir = []string{broker}, nil, nil, stateDir
	cfg.QueryListen, cfg.QueryAdvertise, cfg.DisableReports, cfg.Tracer = "", "", true, nil
	cfg.OnState, cfg.OnRestore, cfg.OnStandby, cfg.Standbys = nil, nil, nil, 0
	cfg.StopAtEnd, cfg.IdleTime, cfg.WaitForSources, cfg.CreateOutputs, cfg.Replication = true, 0, false, true, 1
	local := func(configs map[string]string) map[string]string {
		configs = maps.Clone(configs)
		maps.DeleteFunc(configs, func(key, _ string) bool {
			return key == "min.insync.replicas" || key == "weir.durability" || strings.HasPrefix(key, "remote.") || strings.HasPrefix(key, "local.")
		})
		return configs
	}
	cfg.ChangelogConfig, cfg.RepartitionConfig, cfg.OutputTopics = local(cfg.ChangelogConfig), local(cfg.RepartitionConfig), maps.Clone(cfg.OutputTopics)
	for name, topic := range cfg.OutputTopics {
		cfg.OutputTopics[name] = streams.OutputTopic{Partitions: topic.Partitions, Config: local(topic.Config)}
	}
	cfg.Logger = slog.New(slog.DiscardHandler) // its lines would pass for production's, and the report has the warnings
	return cfg
}

func (r *replay) run(ctx context.Context, what string) error {
	cfg := sandboxed(r.t.cfg, r.broker.Addr, r.stateDir)
	cfg.KeepWindowsOpen = !r.t.closesAll()
	a, err := streams.NewApp(r.t.topology, cfg)
	if err != nil {
		return err
	}
	app.SetTrial((*app.App)(a), r, &runtime.Replay{Stops: r.stops, Writers: writers{r.t.end.Point}})
	done := make(chan error, 1)
	go func() { done <- a.Run(ctx) }()
	ticks, stop := env.Every(env.RealClock(), time.Second+50*time.Millisecond)
	defer stop()
	for {
		select {
		case err := <-done:
			r.warnings = a.Warnings()
			return err
		case <-ticks:
			r.showProgress(ctx, a, what)
		}
	}
}

func (r *replay) showProgress(ctx context.Context, a *streams.App, what string) {
	lag, err := a.Lag(ctx)
	if err != nil || a.State() != streams.Running {
		r.t.say("restoring the state", 0, 0)
		return
	}
	done := r.input
	for tp, n := range lag {
		if _, isInput := r.stops[runtime.TopicPartition(tp)]; isInput {
			done -= n
		}
	}
	r.t.say(what, max(done, 0), r.input)
}

// Graph implements task.Program.
func (r *replay) Graph() *graph.Topology { return r.t.topology.Graph() }

// NewTask implements task.Program.
func (r *replay) NewTask(sub int, h processor.Host) (processor.Task, error) {
	own, _ := h.(host.Task) // the runtime has no other
	nodes := r.Graph().Subtopologies[sub].Nodes
	if slices.ContainsFunc(nodes, func(n graph.Node) bool { return n.Custom }) && !slices.ContainsFunc(nodes, func(n graph.Node) bool { return n.Combines }) {
		own = clockWatch{own, &r.usesWallClock}
	}
	open := func(h host.Task) (host.Operators, error) {
		created, err := r.t.topology.NewTask(sub, h)
		operators, _ := created.(host.Operators)
		return operators, err
	}
	if r.journal == nil {
		return open(own)
	}
	return r.journal.Open(own, open)
}

// clockWatch notes whether the operators of a task use the wall clock.
type clockWatch struct {
	host.Task
	used *atomic.Bool
}

// Schedule implements processor.Host.
func (w clockWatch) Schedule(every time.Duration, clock processor.PunctuationType, f func(now int64) error) (cancel func()) {
	if clock == processor.WallClock {
		w.used.Store(true)
	}
	return w.Task.Schedule(every, clock, f)
}
