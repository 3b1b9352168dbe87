package trial

import (
	"context"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/internal/app"
	"github.com/weirstream/weir/streams/internal/fill"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/host"
	"github.com/weirstream/weir/streams/internal/runtime"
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
	input    int64                   // offsets to read
	journal  *history.Journal        // nil unless rows are explained
	globals  map[string]*globalTable // by store

	err         error
	sessions    sessionEnds
	warnings    []streams.Warning
	delayed     atomic.Int64 // records
	deletedFrom sync.Map     // the stores in which a migration has deleted rows
	punctuating sync.Map     // the sub-topologies that have scheduled something by the wall clock
	skipped     sync.Map     // each [failure] for which OnError has returned Continue
	droppedLate sync.Map     // the operators that have dropped a late record
	moving      sync.Map     // the outputs in which an echo has had another key than the change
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
	for _, c := range inputs {
		for i, s := range c.Spans {
			if r == t.sample && slices.Contains(t.sources, c.Name) {
				c.Spans[i].To = min(s.To, s.From+sampleOffsets)
			}
		}
	}
	if err := r.load(ctx, t.end, "copying the input and the output", slices.Concat(inputs, others, t.retryCopies(), t.outputCopies(t.end, false))); err != nil {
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
	cfg.Logger = slog.New(slog.DiscardHandler) // its lines would pass for production's
	return cfg
}

func (r *replay) run(ctx context.Context, what string) error {
	cfg := sandboxed(r.t.cfg, r.broker.Addr, r.stateDir)
	if cfg.KeepWindowsOpen, cfg.ClientOptions = !r.t.closesAll(), producerLimits(r.t.cfg.ClientOptions); r == r.t.main {
		cfg.Logger = slog.New(slog.NewTextHandler(progressWriter{r.t}, &slog.HandlerOptions{Level: slog.LevelWarn}))
	}
	if r.t.limitOutputs(&cfg); r == r.t.sample {
		cfg.CacheBytes = 1
	}
	if onError := cfg.OnError; onError != nil {
		cfg.OnError = func(e streams.ErrorEvent) streams.Decision {
			decision := onError(e)
			if decision == streams.Continue {
				r.noteSkipped(&e)
			}
			if decision == streams.Delay { // it would never return
				r.delayed.Add(1)
				return streams.Continue
			}
			return decision
		}
	}
	a, err := streams.NewApp((*streams.Topology)(r.t.topology), cfg)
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
			r.warnings = append(r.warnings, a.Warnings()...)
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
func (r *replay) NewTask(sub int, h host.Task) (host.Operators, error) {
	open := func(h host.Task) (host.Operators, error) { return r.t.topology.NewTask(sub, h) }
	if r != r.t.main {
		created, err := open(&echoingTask{Task: h, index: r.Graph().Index(), watched: map[string]bool{}, repeats: r == r.t.sample, moving: &r.moving})
		h.Router().Observe(func(store string, _ *fill.Row, deleted bool) {
			if deleted {
				r.deletedFrom.Store(store, nil)
			}
		})
		return created, err
	}
	watching := &watchingTask{Task: h, r: r, at: h.StreamTime()}
	created, err := r.journal.Open(watching, open)
	return timedOperators{created, watching}, err
}

// limitOutputs gives the outputs that production has their size limit there, so that the same results are too large.
func (t *trial) limitOutputs(cfg *streams.Config) {
	const key = "max.message.bytes"
	outputs := map[string]streams.OutputTopic{}
	maps.Copy(outputs, cfg.OutputTopics)
	for _, name := range t.topology.Graph().Sinks() {
		if known := t.end.Topics[name]; known != nil && known.Configs[key] != "" {
			config := map[string]string{}
			maps.Copy(config, outputs[name].Config)
			config[key] = known.Configs[key]
			outputs[name] = streams.OutputTopic{Partitions: outputs[name].Partitions, Config: config}
		}
	}
	cfg.OutputTopics = outputs
}

// producerLimits returns those of some client options that decide which results are too large.
func producerLimits(options []kgo.Opt) (limits []kgo.Opt) {
	plain, err := kgo.NewClient()
	if err != nil {
		return nil
	}
	defer plain.Close()
	own, err := kgo.NewClient(options...) // it connects only for a request
	if err != nil {
		return nil // production's client would not start either
	}
	defer own.Close()
	if n, ok := own.OptValue(kgo.ProducerBatchMaxBytes).(int32); ok && n != plain.OptValue(kgo.ProducerBatchMaxBytes) {
		limits = append(limits, kgo.ProducerBatchMaxBytes(n))
	}
	if codecs, ok := own.OptValue(kgo.ProducerBatchCompression).([]kgo.CompressionCodec); ok && !reflect.DeepEqual(codecs, plain.OptValue(kgo.ProducerBatchCompression)) {
		limits = append(limits, kgo.ProducerBatchCompression(codecs...))
	}
	return limits
}

// progressWriter passes the lines of a log on as progress.
type progressWriter struct{ t *trial }

// Write implements io.Writer.
func (w progressWriter) Write(line []byte) (int, error) {
	w.t.tell(strings.TrimSpace(string(line)))
	return len(line), nil
}
