package apporacle

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/testing/apporacle/network"
	"github.com/weirstream/weir/streams"
)

// app is an application id with its instances.
type app struct {
	id        string
	input     string
	declare   func(p *program)
	instances []*instance
	mode      func(c *streams.Config) // the settings that the current step is about; may be nil

	// The refusals that the steps so far predict.
	hasTwins  bool // two directories have the same process id
	mayRefuse bool // its offsets expired after a kill

	isMisplaced bool  // its input has keys that another partitioner has placed
	refusal     error // with which it has stopped for that reason

	lostOffsets kadm.Offsets // those offsets, until they are set again

	pace   atomic.Int64 // the time for one record, in nanoseconds
	worked atomic.Int64 // the records so far
	limit  atomic.Int64 // if positive, the processes hang once worked is above it
}

// instance is a machine that runs an app.
type instance struct {
	*app
	name    string
	dir     string
	oldDir  string   // an earlier copy of dir, or ""
	process *process // nil while it is stopped
}

// process is one run of an instance.
type process struct {
	app     *streams.App
	link    *network.Link
	bounded bool
	cancel  func()
	killed  chan struct{}
	ended   chan struct{}
	err     error
}

func (r *run) addApp(name, input string, declare func(p *program)) *app {
	a := &app{id: r.topic(name), input: input, declare: declare}
	for n := range 1 + r.rng.IntN(2) {
		a.instances = append(a.instances, &instance{app: a, name: fmt.Sprint(name, "/", n), dir: r.newDir()})
	}
	a.pace.Store(int64(r.upTo(4 * time.Millisecond)))
	r.apps = append(r.apps, a)
	return a
}

func (r *run) newDir() string {
	r.dirs++
	dir := filepath.Join(r.world.Dir, r.topic(fmt.Sprint(r.dirs)))
	r.must(env.RealFS().MkdirAll(dir, 0o700))
	return dir
}

// copyOf copies a state directory as it is at one moment, although a process may be writing it.
func (r *run) copyOf(from string) string {
	list := func() string {
		var files strings.Builder
		err := fs.WalkDir(os.DirFS(from), ".", func(name string, entry fs.DirEntry, err error) error {
			if err == nil && !entry.IsDir() {
				files.WriteString(name + "\n")
			}
			return err
		})
		return fmt.Sprint(files.String(), err)
	}
	for attempt := 1; ; attempt++ {
		to, before := r.newDir(), list()
		err := os.CopyFS(to, os.DirFS(from))
		if err == nil && before == list() {
			return to
		}
		if attempt == 100 {
			r.fail("%s cannot be copied: %v", from, err)
		}
	}
}

// work takes the time of one record.
func (a *app) work(p *process) {
	if n, limit := a.worked.Add(1), a.limit.Load(); limit > 0 && n > limit {
		<-p.killed
	}
	pause(time.Duration(a.pace.Load()))
}

// start starts an instance, unless it is running.
func (r *run) start(i *instance) {
	if i.process != nil {
		return
	}
	p := &process{link: network.NewLink(r.link.Dial), killed: make(chan struct{}), ended: make(chan struct{})}
	b := streams.NewBuilder()
	i.declare(&program{b: b, topic: r.topic, input: i.input, work: func() { i.work(p) }, tables: map[string]*streams.Table[string, row]{}})
	topology, err := b.Build()
	r.must(err)
	config := streams.Config{
		ApplicationID: i.id, Brokers: r.world.Brokers,
		StateDir: i.dir, ClientOptions: []kgo.Opt{kgo.Dialer(p.link.Dial)}, Logger: slog.New(untilKilled{r.log.With(slog.String("instance", i.name)).Handler(), p}),
	}
	if r.options.ExactlyOnce {
		config.Guarantee = streams.ExactlyOnceV2
	}
	if i.mode != nil {
		i.mode(&config)
	}
	p.app, err = streams.NewApp(topology, config)
	r.must(err)
	ctx, cancel := context.WithCancel(r.t.Context())
	i.process, p.cancel, p.bounded = p, cancel, config.StopAtEnd
	r.note("%s starts in %s", i.name, filepath.Base(i.dir))
	r.processes.Go(func() {
		defer close(p.ended)
		defer cancel()
		p.err = p.app.Run(ctx)
	})
}

// untilKilled logs nothing once its process has been killed.
type untilKilled struct {
	slog.Handler
	process *process
}

// Enabled implements slog.Handler.
func (h untilKilled) Enabled(ctx context.Context, level slog.Level) bool {
	return !isClosed(h.process.killed) && h.Handler.Enabled(ctx, level)
}

// WithAttrs implements slog.Handler.
func (h untilKilled) WithAttrs(attrs []slog.Attr) slog.Handler {
	return untilKilled{h.Handler.WithAttrs(attrs), h.process}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// stop stops instances gracefully, at the same time.
func (r *run) stop(instances ...*instance) {
	r.watch()
	for _, i := range instances {
		if i.process != nil {
			r.note("%s stops", i.name)
			i.process.cancel()
		}
	}
	for _, i := range instances {
		if p := i.process; p != nil {
			select {
			case <-p.ended:
			case <-time.After(patience):
				r.fail("hung: %s does not stop", i.name)
			}
			if i.process = nil; p.err != nil && !r.isPredicted(i, p.err) {
				r.fail("app-failed: %s has stopped with: %v", i.name, p.err)
			}
		}
	}
}

// kill ends instances at once. A process cannot be removed, so it loses its network, and the instance goes on with a copy of its
// state directory. Nothing that the process does while it ends has an effect.
func (r *run) kill(instances ...*instance) {
	for _, i := range instances {
		if p := i.process; p != nil {
			r.note("%s is killed", i.name)
			p.link.SetCut(true)
			i.dir, i.process = r.copyOf(i.dir), nil
			close(p.killed)
			p.cancel()
		}
	}
}

func (r *run) startApps(apps ...*app) {
	for _, a := range apps {
		for _, i := range a.instances {
			r.start(i)
		}
	}
}

func (r *run) instances() (all []*instance) {
	for _, a := range r.apps {
		all = append(all, a.instances...)
	}
	return all
}

// watch fails the run if an instance has ended, unless its bounded run is complete or the steps predict the error.
func (r *run) watch() {
	for _, i := range r.instances() {
		p := i.process
		if p == nil || !isClosed(p.ended) {
			continue
		}
		i.process = nil
		r.note("%s has ended with: %v", i.name, p.err)
		switch {
		case p.err == nil && p.bounded:
		case r.isPredicted(i, p.err):
			if i.refusal == nil {
				r.start(i)
			}
		default:
			r.fail("app-failed: %s has ended with: %v", i.name, p.err)
		}
	}
}

// isPredicted reports whether the steps predict an error. If so, it does what the error says.
func (r *run) isPredicted(i *instance, err error) bool {
	if i.hasTwins && errors.Is(err, kerr.FencedInstanceID) {
		r.world.Count("refused: a copied process id", 1)
		r.must(env.RealFS().Remove(filepath.Join(i.dir, i.id, "process-id")))
		return true
	}
	if r.aged && !r.keepsAll && isRefusal(err, "results_expire") { // windows that close after a week away are older than the retention
		r.keepResults()
		return true
	}
	if i.mayRefuse && errors.Is(err, streams.ErrIncompatibleTopology) && strings.Contains(err.Error(), "weir group reset") {
		r.resetOffsets(i.app)
		return true
	}
	if i.isMisplaced && err != nil && strings.Contains(err.Error(), "@key-partitions") {
		i.refusal = err
		return true
	}
	return false
}

// awaitEnd waits until all instances of a bounded run have returned.
func (r *run) awaitEnd(a *app) {
	r.await(func() string {
		for _, i := range a.instances {
			if i.process != nil {
				return "hung: the bounded run of " + i.name + " does not end"
			}
		}
		return ""
	})
}

// awaitRunning waits until all instances of an app that were started have opened their tasks.
func (r *run) awaitRunning(a *app) {
	r.await(func() string {
		for _, i := range a.instances {
			if i.process != nil && i.process.app.State() != streams.Running {
				return fmt.Sprintf("hung: %s is %s", i.name, i.process.app.State())
			}
		}
		return ""
	})
}

// awaitWork waits until an app has begun to process more than n records in total.
func (r *run) awaitWork(a *app, n int64) {
	r.await(func() string {
		if worked := a.worked.Load(); worked <= n {
			return fmt.Sprintf("hung: %s has processed %d records, want more than %d", a.id, worked, n)
		}
		return ""
	})
}
