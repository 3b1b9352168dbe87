package app

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/streamsmeta/recompute"
	"github.com/weirstream/weir/streams/internal/assign"
	"github.com/weirstream/weir/streams/internal/client"
	"github.com/weirstream/weir/streams/internal/placement"
	"github.com/weirstream/weir/streams/internal/recomputation"
	"github.com/weirstream/weir/streams/internal/runtime"
	"github.com/weirstream/weir/streams/internal/runtime/commit"
	"github.com/weirstream/weir/streams/internal/runtime/global"
	"github.com/weirstream/weir/streams/internal/runtime/task"
	"github.com/weirstream/weir/streams/internal/upgrade"
	"github.com/weirstream/weir/streams/internal/watermark"
)

// State is the lifecycle state of an app.
type State int

// Package streams documents the states.
const (
	Created State = iota
	Rebalancing
	Running
	Stopping
	Stopped
	Failed
)

// Waiting is the state of an app whose source topics are missing. Like all states before Stopping, it has a lower value.
const Waiting State = -1

// String returns the name of the state.
func (s State) String() string {
	switch s {
	case Waiting:
		return "waiting"
	case Created:
		return "created"
	case Rebalancing:
		return "rebalancing"
	case Running:
		return "running"
	case Stopping:
		return "stopping"
	case Stopped:
		return "stopped"
	case Failed:
		return "failed"
	default:
		return "state(" + strconv.Itoa(int(s)) + ")"
	}
}

// ErrNotRunning is streams.ErrNotRunning.
var ErrNotRunning = errors.New("the app is not running")

// App implements streams.App, which documents the exported methods.
type App struct {
	topology      task.Program
	config        Config
	log           *slog.Logger
	ready         chan struct{}
	changed       chan struct{}  // capacity 1: a worker's status changed
	topicsChanged chan struct{}  // capacity 1: the source topics may have changed
	guard         *upgrade.Guard // set before the workers are created
	started       atomic.Bool    // Run was called

	transitionMu sync.Mutex // serializes state transitions and OnState calls
	mu           sync.Mutex
	state        State
	runningSince time.Time // when the app last entered Running
	setup        *runtime.Setup
	admin        *client.Admin
	workers      []*runtime.Worker
	time         *runtime.Timekeeper // set with setup
	keys         *placement.Checker  // set before the workers are created
	retries      *retries            // set before the workers are created; nil for none
	retryTopic   *runtime.Topic      // likewise; see [App.unreadRetryTopic]
	logs         *runtime.LogWatch   // set before the workers are created
	membership   membership          // likewise
	fetchBytes   int                 // likewise

	plan *watermark.Plan
	id   uint32 // see runtime.TimeOptions.Run

	replay *runtime.Replay // nil unless it is a trial

	outputs        []runtime.Topic  // created if they are missing
	missingSources latest[[]string] // while the state is Waiting

	metrics metrics
	queries queries

	warnings *warnings
	losses   *lossWatcher  // set before the workers are created
	results  *resultKeeper // likewise

	flow          recompute.Flow
	recomputation *recomputation.Run // set before the workers are created
}

// New implements streams.NewApp.
func New(topology task.Program, cfg Config) (*App, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	if cfg.StopAtEnd {
		if err := checkBounded(topology.Graph()); err != nil {
			return nil, err
		}
	}
	a := &App{
		plan: watermark.NewPlan(cfg.ApplicationID, topology.Graph()), id: max(1, rand.Uint32()), //nolint:gosec // it only tells runs apart
		topology: topology, config: cfg, log: cfg.Logger.With(slog.String("application", cfg.ApplicationID)),
		ready: make(chan struct{}), changed: make(chan struct{}, 1), topicsChanged: make(chan struct{}, 1),
	}
	if a.outputs, err = cfg.outputsToCreate(topology.Graph()); err != nil {
		return nil, err
	}
	a.warnings, a.flow = newWarnings(a.log, cfg.AcceptChanges), recomputation.Describe(topology.Graph())
	a.queries.router = a.newRouter()
	return a, nil
}

// Run implements streams.App.Run.
func (a *App) Run(ctx context.Context) error {
	if err := a.begin(); err != nil {
		return err
	}
	err := a.runAndServe(ctx)
	if ctx.Err() != nil && errors.Is(err, ctx.Err()) {
		err = nil
	}
	if err != nil {
		a.setState(Failed)
		return fmt.Errorf("streams app %s: %w", a.config.ApplicationID, err)
	}
	a.setState(Stopped)
	return nil
}

func (a *App) begin() error {
	if a.started.Swap(true) {
		return errors.New("the app has already been run: create a new one")
	}
	a.topology.Graph().LogWarnings(a.log)
	a.setState(Rebalancing)
	return nil
}

func (a *App) run(ctx context.Context) (err error) {
	h, err := a.openStateDir()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, h.Close()) }()
	stopReports := a.startReports(ctx, h)
	defer func() { stopReports(err) }()
	admin, err := client.NewAdmin(ctx, a.cluster("admin"), a.config.ApplicationID)
	if err != nil {
		return err
	}
	defer admin.Close()
	if a.guard, err = a.newGuard(ctx, h.process); err != nil {
		return err
	}
	defer a.guard.Close()
	setup, err := a.admit(ctx, admin, h)
	if err != nil {
		return err
	}
	defer a.retries.close()
	a.logs = runtime.NewLogWatch(ctx, admin, a.config.ApplicationID, a.topology.Graph(), a.log, func(topic string) error {
		return a.losses.onSlowLoad(ctx, topic)
	})
	holdings, err := a.loadLocalState(h, setup)
	if err != nil {
		return err
	}
	defer a.startCleaner(ctx, h, holdings)()
	globals, db, err := a.openGlobals(ctx, h)
	if err != nil {
		return err
	}
	if db != nil {
		defer func() { err = errors.Join(err, db.Close()) }()
	}
	closeKeys, err := a.openKeyChecker(ctx, h)
	if err != nil {
		return err
	}
	defer closeKeys()
	a.time, err = runtime.NewTimekeeper(ctx, runtime.TimeOptions{
		Plan: a.plan, Observer: admin.Observer(h.process), IdleTime: a.config.IdleTime, Run: a.id, Logger: a.log,
		KeepOpen: a.config.KeepWindowsOpen, SessionTimeout: a.config.patience, Filling: a.guard.FillingTopics, Keys: a.keys,
		Group: a.config.ApplicationID, App: commit.Describe(a.config.ApplicationID, a.topology.Graph(), time.Now().UnixMilli()), Replay: a.replay,
		Returning: a.retries.isBusy,
	}, setup, a.config.StopAtEnd)
	if err != nil {
		return err
	}
	a.membership, a.fetchBytes = a.newMembership(ctx), a.config.shares.PerFetch(a.config.Workers, admin.Brokers())
	workers := make([]*runtime.Worker, a.config.Workers)
	for i := range workers {
		workers[i] = a.worker(ctx, i, h, holdings, setup, globals)
	}
	a.mu.Lock()
	a.setup, a.admin, a.workers = setup, admin, workers
	a.mu.Unlock()
	save := a.saveAtStop(ctx)
	err = a.runWorkers(ctx, workers, admin, globals, setup)
	if save(err); ctx.Err() != nil && errors.Is(err, context.Canceled) {
		return errors.Join(err, ctx.Err()) // which may be a deadline
	}
	return err
}

// admit checks that this instance may run on the application's data, creates the topics, saves the rules, and reads the retry log.
func (a *App) admit(ctx context.Context, admin *client.Admin, h *stateDir) (*runtime.Setup, error) {
	if err := a.guard.Check(ctx); err != nil {
		return nil, err
	}
	setup, err := a.prepare(ctx, admin)
	if err != nil {
		return nil, err
	}
	if err := a.guard.CheckOffsets(ctx, setup); err != nil {
		return nil, err
	}
	a.losses = newLossWatcher(a.config.ApplicationID, a.warnings, admin, a.guard)
	a.losses.isTrial, a.results = a.replay != nil, newResultKeeper(a.losses, admin, a.outputs)
	if err := a.warnings.load(ctx, a.guard); err != nil {
		a.log.Debug("cannot read the warnings yet", slog.Any("error", err))
	}
	if err := a.checkTransactions(ctx, admin, h.process); err != nil {
		return nil, err
	}
	if err := a.guard.SaveRules(ctx); err != nil {
		return nil, err
	}
	if err := a.openRecomputation(ctx, admin, h, setup); err != nil {
		return nil, err
	}
	a.retryTopic = a.unreadRetryTopic(ctx, admin, setup)
	if err := checkRetryTopic(ctx, admin, a.retryTopic); err != nil {
		return nil, err
	}
	if a.retries, err = a.openRetries(ctx, admin, setup); err != nil {
		return nil, err
	}
	if err = a.checkRetries(ctx, admin); err != nil {
		a.retries.close()
	}
	return setup, err
}

// saveTimeout limits how long a stop waits to save the warnings and the position.
const saveTimeout = 5 * time.Second

// saveAtStop returns a function that saves the warnings and the position, to be called once the workers have stopped. It ends
// StopTimeout after ctx at the latest.
func (a *App) saveAtStop(ctx context.Context) (save func(result error)) {
	allowed, expire := context.WithCancel(context.WithoutCancel(ctx))
	forget := context.AfterFunc(ctx, func() {
		env.Sleep(allowed, env.RealClock(), a.config.StopTimeout)
		expire()
	})
	return func(result error) {
		defer expire()
		defer forget()
		limited, cancel := context.WithTimeout(allowed, saveTimeout)
		defer cancel()
		if err := a.losses.check(limited); err != nil {
			a.log.Warn("cannot save the warnings of the app", slog.Any("error", err))
		}
		if errors.Is(result, client.ErrFenced) { // another process runs under this one's ID
			return
		}
		a.recomputation.SaveProducers(limited)
		a.saveRetryPlace(limited, a.admin)
		if err := a.guard.Stop(limited); err != nil {
			a.log.Warn("cannot save the position, so the app will refuse to start once its offsets have expired", slog.Any("error", err))
		}
	}
}

// runWorkers runs the workers and the background goroutines.
func (a *App) runWorkers(ctx context.Context, workers []*runtime.Worker, admin *client.Admin, globals *global.Tables, setup *runtime.Setup) error {
	a.checkOutputs(ctx, admin, setup)
	outer := ctx
	ctx, end := context.WithCancel(ctx)
	defer end()
	g, gctx := errgroup.WithContext(ctx)
	if a.config.StopAtEnd {
		g.Go(func() error {
			err := a.awaitEnd(gctx)
			if err == nil {
				err = a.recomputation.Finish(gctx)
			}
			if err == nil {
				end()
			}
			return err
		})
	}
	var working sync.WaitGroup
	reading, stopReading := context.WithCancel(context.WithoutCancel(gctx)) // the last commit may have to confirm a miss
	defer stopReading()
	globalsLoaded := a.readGlobals(reading, g, admin, globals, setup)
	g.Go(func() error { return a.discover(gctx, admin, workers) })
	g.Go(func() error { return a.releaseReturns(gctx, a.retries, admin) })
	g.Go(func() error { return watchRetryTopic(gctx, admin, a.retryTopic) })
	backgroundCtx, stop := context.WithCancel(gctx)
	defer stop()
	var background sync.WaitGroup
	background.Go(func() { a.watch(backgroundCtx) })
	background.Go(func() { a.extendChangelogRetention(backgroundCtx, admin, setup) })
	background.Go(func() { a.purge(backgroundCtx, admin, workers) })
	background.Go(func() { a.logs.Run(backgroundCtx) })
	background.Go(func() { a.keys.Run(backgroundCtx) })
	background.Go(func() { a.time.Run(backgroundCtx) })
	background.Go(func() { a.guard.AwaitDeployed(backgroundCtx) })
	background.Go(func() { a.guard.TrackOffsets(backgroundCtx, a.currentSetup) })
	background.Go(func() { a.losses.run(backgroundCtx) })
	background.Go(func() { a.recomputation.Follow(backgroundCtx) })
	background.Go(func() { a.followRetryPlace(backgroundCtx, admin) })
	for _, w := range workers {
		working.Add(1)
		g.Go(func() error {
			defer working.Done()
			select {
			case <-globalsLoaded:
				return w.Run(gctx)
			case <-gctx.Done():
				return gctx.Err()
			}
		})
	}
	stopping := context.AfterFunc(gctx, func() { a.setState(Stopping) })
	working.Wait()
	stopReading()
	err := g.Wait()
	stopping()
	stop()
	background.Wait()
	if !a.config.StopAtEnd || err != nil && (ctx.Err() == nil || !errors.Is(err, ctx.Err())) {
		return upgrade.MarkRefusal(err)
	}
	a.purgeOnce(outer, admin, workers, map[TopicPartition]int64{}) // the run may have been shorter than the interval
	return nil
}

func (a *App) newGuard(ctx context.Context, process string) (*upgrade.Guard, error) {
	c := &a.config
	return upgrade.NewGuard(ctx, a.topology.Graph(), upgrade.Options{
		ApplicationID: c.ApplicationID, Cluster: a.cluster("topology"), Process: process,
		Accept: c.AcceptChanges, ResetToEnd: c.ResetToEnd, Replication: c.Replication, SessionTimeout: c.patience,
		Transactions: !c.DisableTransactions, Flow: a.flow,
	})
}

// cluster returns the connection settings for one of the app's clients.
func (a *App) cluster(client string) kafka.Cluster {
	c := &a.config
	return kafka.Cluster{Brokers: c.Brokers, ClientID: c.ApplicationID + "-" + client, Logger: a.log, Options: c.ClientOptions}
}

func (a *App) worker(ctx context.Context, i int, h *stateDir, holdings *runtime.OffsetSums, setup *runtime.Setup, globals *global.Tables) *runtime.Worker {
	c := &a.config
	commitInterval, backlogInterval := c.intervals()
	instance := h.process + "-" + strconv.Itoa(i)
	transactions, timeout := "", time.Duration(0)
	if !c.DisableTransactions {
		transactions, timeout = client.TransactionalID(c.ApplicationID, instance), c.TransactionTimeout
	}
	ranAtLeastOnce := a.guard.RanAtLeastOnce
	if a.replay != nil { // the copy of a changelog has no transactions, so only the commits can tell
		ranAtLeastOnce = nil
	}
	return runtime.NewWorker(runtime.WorkerOptions{
		Index: i, ApplicationID: c.ApplicationID, Setup: setup, Databases: h, Globals: globals, Time: a.time, OffsetSums: holdings,
		Program: identified{a.topology, identify(a.topology.Graph()), c.ResetToEnd, a.recomputation.WasReset()},
		FirstGap: func(ctx context.Context, tp TopicPartition, from, to int64) (int64, error) {
			return a.admin.FirstGap(ctx, tp, from, to)
		},
		BeforeOpen: a.guard.BeforeOpen, Plan: a.guard.Plan, SaveRecord: a.guard.SaveRecord, BeforeCommit: a.newCommitCheck(),
		RanAtLeastOnce: ranAtLeastOnce, OnCut: a.losses.onCut, OnGap: a.losses.onGap,
		OnMerged: func(topic string) error { return a.losses.onMerged(ctx, topic) }, Logs: a.logs, Keys: a.keys, KeyGate: a.keys, Keeps: a.recomputation.Keeps(),
		Dial: func(ctx context.Context, r runtime.Rebalancer, topics []string) (runtime.Log, error) {
			return client.Dial(ctx, client.Options{
				Cluster: a.cluster(strconv.Itoa(i)), Group: c.ApplicationID,
				Version: a.guard.Version(), Run: a.id, URL: a.queries.advertised,
				Instance: instance, Process: h.process, Layout: setup.Layout, Topics: topics, OnTopicsChanged: func() { env.Notify(a.topicsChanged) },
				Assign: assign.Options{Standbys: c.Standbys, AcceptableLag: c.AcceptableLag, Warmups: c.Warmups}, Changelogs: setup.Changelogs, ResetToEnd: c.ResetToEnd,
				SessionTimeout: a.membership.session, Repartitions: setup.Repartitions, RaiseLimit: a.raiseLimit, FetchBytes: a.fetchBytes,
				TransactionalID: transactions, TransactionTimeout: c.TransactionTimeout, CheckResult: a.results.check,
				OnProducer: func(id int64) { a.recomputation.NoteProducer(i, id) },
			}, r)
		},
		CommitInterval: commitInterval, BacklogInterval: backlogInterval, CommitsEarly: backlogInterval > 0,
		CacheBytes: max(1, c.CacheBytes/c.Workers), FirstFlushBytes: firstFlushBytes / c.Workers, RestoreBytes: c.RestoreBytes / c.Workers,
		Buffered: c.Buffered, PollRecords: pollRecords, StopTimeout: c.StopTimeout, TransactionTimeout: timeout,
		ResetToEnd: c.ResetToEnd, Leaves: a.membership.leaves,
		AcceptableLag: c.AcceptableLag, ProbingInterval: c.ProbingInterval,
		Counters: a.metrics.counter, Flows: a.newFlows(), Trace: c.traceFunc(), TempFile: h.createTemp, //nolint:contextcheck // spans start from the headers of records
		Book: a.retries.bookOrNil(), RefreshBook: a.retries.refresh,
		ErrorPolicy: a.errorPolicy(), OnRestore: c.OnRestore, OnStandby: c.OnStandby, OnChange: func() { env.Notify(a.changed) }, Logger: a.log,
	})
}

// errorPolicy returns the policy for failed records.
func (a *App) errorPolicy() task.ErrorPolicy {
	c := &a.config
	if c.OnError == nil && !a.topology.Graph().HasDeadLetters() && a.retries == nil {
		return task.ErrorPolicy{}
	}
	return task.ErrorPolicy{OnError: c.OnError, Retries: c.Retries, Backoff: c.RetryBackoff, DeadLetters: c.DeadLetterTopic, Delay: c.ErrorDelay}
}

// firstFlushBytes limits the first flush of a task, whose duration is not known yet.
const firstFlushBytes = 10 << 20

// pollRecords is the maximum number of records per poll. It is large enough to amortize the cost of polling.
const pollRecords = 8192

// watch derives the app's state from the status of its workers.
func (a *App) watch(ctx context.Context) {
	const none = -1
	logged := none // task count in the last log line
	for {
		select {
		case <-ctx.Done():
			return
		case <-a.changed:
		}
		a.queries.router.Refresh()
		tasks, all := a.status()
		if !all {
			logged = none
			a.setState(Rebalancing)
			continue
		}
		if len(tasks) != logged {
			logged = len(tasks)
			a.log.Info("app runs", slog.Int("tasks", logged))
		}
		a.setState(Running)
	}
}

func (a *App) status() (tasks []runtime.TaskStatus, ready bool) {
	a.mu.Lock()
	workers := a.workers
	a.mu.Unlock()
	ready = len(workers) > 0
	for _, w := range workers {
		t, ok := w.Status()
		tasks = append(tasks, t...)
		ready = ready && ok
	}
	a.metrics.tasks.set(slices.Clone(tasks))
	return tasks, ready
}

// setState changes the state. Once an app is stopping, it cannot return to an earlier state.
func (a *App) setState(now State) {
	a.transitionMu.Lock()
	defer a.transitionMu.Unlock()
	a.mu.Lock()
	old := a.state
	same := old == now || old >= Stopping && now < old
	if !same {
		a.state = now
		if now == Running {
			a.runningSince = time.Now()
		}
	}
	a.mu.Unlock()
	if same {
		return
	}
	a.log.Info("state changed", slog.String("from", old.String()), slog.String("to", now.String()))
	if now == Running {
		select {
		case <-a.ready:
		default:
			close(a.ready)
		}
	}
	if a.config.OnState != nil {
		a.config.OnState(old, now)
	}
}

// State implements streams.App.State.
func (a *App) State() State {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.state
}

// Ready implements streams.App.Ready.
func (a *App) Ready() <-chan struct{} { return a.ready }

// Tasks implements streams.App.Tasks.
func (a *App) Tasks() []runtime.TaskStatus {
	tasks, _ := a.status()
	return tasks
}

func (a *App) currentSetup() *runtime.Setup {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.setup
}

func (a *App) setupAndAdmin() (*runtime.Setup, *client.Admin, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.setup == nil || a.state >= Stopping {
		return nil, nil, ErrNotRunning
	}
	return a.setup, a.admin, nil
}

// Drained implements streams.App.Drained.
func (a *App) Drained(ctx context.Context) (bool, error) {
	setup, admin, err := a.setupAndAdmin()
	if errors.Is(err, ErrNotRunning) && a.State() < Stopping {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	done, err := a.guard.Deployed(ctx)
	if done {
		before := a.retries.idle(ctx)
		done, err = drained(ctx, a.time.Capped(admin), setup.Tasks, a.time.Settled)
		done = done && before >= 0 && a.retries.idle(ctx) == before
	}
	if errors.Is(err, runtime.ErrRetry) {
		a.log.Debug("cannot check whether the app is drained", slog.Any("error", err))
		return false, nil
	}
	return done, err
}

// TopicPartition identifies a partition.
type TopicPartition = runtime.TopicPartition

// Lag implements streams.App.Lag.
func (a *App) Lag(ctx context.Context) (map[TopicPartition]int64, error) {
	setup, admin, err := a.setupAndAdmin()
	if err != nil {
		return nil, err
	}
	return lag(ctx, admin, setup.Tasks)
}
