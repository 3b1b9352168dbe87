package trial

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/logcopy"
	"github.com/weirstream/weir/internal/objectstore"
	"github.com/weirstream/weir/internal/schema/readable"
	"github.com/weirstream/weir/internal/streamsmeta/recompute"
	"github.com/weirstream/weir/internal/tools/backup"
	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/placement"
	"github.com/weirstream/weir/streams/internal/watermark"
	"github.com/weirstream/weir/streams/internal/wiring"
	"github.com/weirstream/weir/streams/trial/internal/history"
	"github.com/weirstream/weir/streams/trial/internal/production"
	"github.com/weirstream/weir/streams/trial/internal/sandbox"
)

// trial is one attempt at a trial.
type trial struct {
	Options
	topology *wiring.Topology
	cfg      streams.Config
	fs       env.FS
	dir      string // temporary
	closers  []func() error
	isSayDue func() bool
	telling  sync.Mutex
	reader   *readable.Reader
	hashes   env.File
	catalog  *backup.Catalog // nil for a cluster

	graph            *graph.Topology // with the topics that its patterns match at the end
	flow             recompute.Flow
	sources, globals []string

	from, end *state // from is nil if it starts from nothing
	isWorking bool   // production may have yet to write results of the input that it has consumed
	isAhead   bool   // production's time is ahead of the input that it has committed
	// lacksReturns is set if a record that had failed before the start has returned since.
	lacksReturns bool
	outputs      map[string]*output
	main         *replay
	// rest starts from the state at the end, without new input. Its results are those that production was still working on.
	// It is nil if there were none.
	rest *replay
	// sample is nil until [trial.hasMovingKeys] needs it.
	sample *replay
}

func (t *trial) close() (err error) {
	for _, f := range slices.Backward(t.closers) {
		err = errors.Join(err, f())
	}
	return err
}

// say reports progress, at most once a second.
func (t *trial) say(what string, done, total int64) {
	if t.Progress != nil && t.isSayDue() {
		if total > 0 {
			what = fmt.Sprintf("%s: %d%%", what, 100*done/total)
		}
		t.tell(what)
	}
}

// tell reports progress from any goroutine.
func (t *trial) tell(text string) {
	if t.Progress != nil {
		t.telling.Lock()
		defer t.telling.Unlock()
		t.Progress(text)
	}
}

func (t *trial) createFile(name string) (env.File, error) {
	f, err := t.fs.OpenFile(filepath.Join(t.dir, name), os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err == nil {
		t.closers = append(t.closers, f.Close)
	}
	return f, err
}

func (t *trial) run(ctx context.Context) (*Report, error) {
	t.outputs, t.isSayDue, t.reader = map[string]*output{}, env.Rarely(env.RealClock(), time.Second), newReader(t.topology.Graph())
	if err := t.copyProduction(ctx); err != nil {
		return nil, err
	}
	t.describeFlow()
	if err := t.findLosses(ctx); err != nil {
		return nil, err
	}
	canTell := func(o *output) bool { return o.gone.until != never && !o.isLetters }
	if t.from != nil || t.Keep != "" || len(t.Explain) > 0 || slices.ContainsFunc(slices.Collect(maps.Values(t.outputs)), canTell) {
		if err := t.runBoth(ctx); err != nil {
			return nil, err
		}
	}
	r, err := t.report(ctx)
	if err == nil && t.from == nil && !r.Differs() && slices.ContainsFunc(r.Outputs, func(o Output) bool { return o.CannotTell != "" && o.hasLimit }) {
		r.later, err = t.laterStart(ctx)
	}
	return r, err
}

func (t *trial) runBoth(ctx context.Context) error {
	for _, table := range t.graph.Globals() {
		if err := t.main.readGlobal(ctx, table); err != nil {
			return err
		}
	}
	if err := t.findEarlyFailures(ctx); err != nil {
		return err
	}
	if len(t.Explain) > 0 {
		file, err := t.createFile("history")
		if err != nil {
			return err
		}
		t.main.journal = history.NewJournal(t.cfg.ApplicationID, t.topology.Graph(), file)
	}
	if err := t.main.run(ctx, "running"); t.from == nil && errors.Is(err, placement.ErrMisplaced) { // as after a resize
		for _, o := range t.outputs {
			o.gone.raise(never, "the input cannot be read from its start: "+err.Error())
		}
		return nil
	} else if err != nil {
		return err
	}
	if err := t.catchUp(ctx); err != nil {
		return err
	}
	if t.rest != nil {
		t.rest.err = t.rest.run(ctx, "finishing production's last records")
	}
	debug.FreeOSMemory() // the comparison does not need the heap that the runs have grown
	if len(t.main.sessions.ends) > 0 {
		return t.findLosses(ctx)
	}
	return nil
}

// laterStart returns the options for a trial from a state of production that is past all limits, or nil if there is none.
func (t *trial) laterStart(ctx context.Context) (later *Options, _ error) {
	o := t.Options
	if o.Keep, o.Explain = "", nil; o.Backup == "" {
		if o.Follow = cmp.Or(o.defaultFollow, defaultFollow); t.end.isRunning {
			later = &o
		}
		return later, nil
	}
	for _, p := range slices.Backward(t.catalog.Points) {
		if !p.Time.Before(t.end.Time) {
			continue
		}
		point, err := production.InBackup(ctx, t.catalog, backup.Choice{Number: p.Number})
		if err != nil {
			return nil, err
		}
		// The state cannot be read at a point before production's first run.
		s, err := readState(ctx, point, t.cfg.ApplicationID)
		if err != nil || !s.leadsTo(t.end, t.sources) || later != nil && t.hasStaleLookups(s) {
			break
		}
		o.From, later = Point{Number: p.Number}, &o
	}
	return later, nil
}

// hasStaleLookups reports whether a global table has changed for a record that production had yet to process in a state.
func (t *trial) hasStaleLookups(s *state) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(t.main.globals)), func(g *globalTable) bool { return g.staleUntil > s.reached()+1 })
}

// points returns a function that reads the point at the start, if that is a state, and then the one at the end.
func (t *trial) points(ctx context.Context) (func(isEnd bool) (*production.Point, error), error) {
	if t.Backup != "" {
		catalog, err := backup.ReadCatalog(ctx, objectstore.Dir{FS: t.fs, Path: t.Backup})
		t.catalog = catalog
		return func(isEnd bool) (*production.Point, error) {
			if isEnd {
				return production.InBackup(ctx, catalog, backup.Choice(t.To))
			}
			return production.InBackup(ctx, catalog, backup.Choice(t.From))
		}, err
	}
	cluster, err := kafka.FromProperties(t.cfg.ClientProperties, func(name string) ([]byte, error) { return env.ReadFile(t.fs, name) })
	if err != nil {
		return nil, fmt.Errorf("%w: ClientProperties: %w", streams.ErrConfig, err)
	}
	cluster.Brokers, cluster.ClientID, cluster.Options = t.cfg.Brokers, t.cfg.ApplicationID+"-trial", append(cluster.Options, t.cfg.ClientOptions...)
	c := &production.Cluster{App: t.cfg.ApplicationID, Uses: t.uses, Dial: func(ctx context.Context) (*kgo.Client, error) {
		client, err := logcopy.NewClient(ctx, cluster)
		if err == nil {
			t.closers = append(t.closers, func() error { client.Close(); return nil })
		}
		return client, err
	}}
	return func(isEnd bool) (*production.Point, error) {
		for isEnd && t.from != nil && ctx.Err() == nil && time.Since(t.from.Time) < t.Follow {
			t.say("following production", int64(time.Since(t.from.Time)/time.Millisecond), t.Follow.Milliseconds())
			env.Sleep(ctx, env.RealClock(), min(time.Second, t.Follow-time.Since(t.from.Time)))
		}
		return c.Now(ctx)
	}, nil
}

// copyProduction reads all that the trial needs from production, each part as soon as its point is known.
func (t *trial) copyProduction(ctx context.Context) error {
	point, err := t.points(ctx)
	if err != nil {
		return err
	}
	read := func(isEnd bool) (*state, error) {
		p, err := point(isEnd)
		if err != nil {
			return nil, err
		}
		return readState(ctx, p, t.cfg.ApplicationID)
	}
	if t.main, err = t.newReplay(ctx, "main", t.Keep); err != nil {
		return err
	}
	if t.From != (Point{}) || t.Follow > 0 {
		if t.from, err = read(false); err != nil {
			return err
		}
		if err := t.copyStart(ctx); err != nil {
			return err
		}
	}
	if t.end, err = read(true); err != nil {
		return err
	}
	return t.copyEnd(ctx)
}

func (t *trial) copyStart(ctx context.Context) error {
	if lacks := t.from.lacks(t.cfg.ApplicationID); len(lacks) > 0 {
		return fmt.Errorf("the state is incomplete: %s does not have %s, or this user may not describe that", t.from.Name, strings.Join(lacks, ", "))
	}
	if err := t.checkHasOutputs(t.from); err != nil {
		return err
	}
	t.addOutputs(t.from)
	return t.main.load(ctx, t.from, "copying the state", slices.Concat(t.stateCopies(t.from), t.outputCopies(t.from, true)))
}

func (t *trial) checkHasOutputs(s *state) error {
	for _, topic := range t.topology.Graph().Sinks() {
		if s.writer != nil && s.writer.Bit(topic) != 0 && s.Topics[topic] == nil {
			return fmt.Errorf("%s does not have the output %s, or this user may not describe it", s.Name, topic)
		}
	}
	return nil
}

func (t *trial) copyEnd(ctx context.Context) error {
	if t.from != nil && t.from.Time.After(t.end.Time) {
		return fmt.Errorf("%s comes after %s", t.from.Name, t.end.Name)
	}
	if err := t.checkHasOutputs(t.end); err != nil {
		return err
	}
	t.addOutputs(t.end)
	if err := t.bind(); err != nil {
		return err
	}
	if err := t.prepareRest(ctx); err != nil {
		return err
	}
	return t.main.prepare(ctx, t.from, t.baselines(t.end))
}

// closesAll reports whether production may have closed windows without a record, or holds back changes for a time. Nothing tells which, so
// both runs close all. Those that were open in production are then among the results of the second.
func (t *trial) closesAll() bool {
	return t.isAhead || t.cfg.IdleTime > 0 || t.end.hasEnded() || len(calls(t.topology.Graph(), isTimeLimit)) > 0
}

func isTimeLimit(n *graph.Node) bool { return n.Role == graph.Suppression }

func (t *trial) prepareRest(ctx context.Context) (err error) {
	internal := t.internalTopics(t.end)
	isRepartition := func(topic string) bool { configs, isOwn := internal[topic]; return isOwn && configs == nil }
	t.isWorking = t.closesAll() || !t.end.isSettled(watermark.NewPlan(t.cfg.ApplicationID, t.topology.Graph()), isRepartition)
	if !t.isWorking || len(t.end.lacks(t.cfg.ApplicationID)) > 0 {
		return nil
	}
	if t.rest, err = t.newReplay(ctx, "rest", ""); err != nil {
		return err
	}
	if err := t.rest.load(ctx, t.end, "copying production's last state", t.stateCopies(t.end)); err != nil {
		return err
	}
	return t.rest.prepare(ctx, t.end, nil)
}

// newReplay starts a broker. dir may be empty.
func (t *trial) newReplay(ctx context.Context, name, dir string) (*replay, error) {
	dir = cmp.Or(dir, filepath.Join(t.dir, name+"-broker"))
	if err := t.fs.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	b, err := sandbox.Start(ctx, dir)
	if err != nil {
		return nil, err
	}
	t.closers = append(t.closers, b.Close)
	return &replay{t: t, broker: b, stateDir: filepath.Join(t.dir, name+"-state"), topics: map[string]bool{}, globals: map[string]*globalTable{}}, nil
}
