package apporacle

import (
	"slices"
	"time"

	"github.com/weirstream/weir/streams"
)

// step is something that happens to the apps. In a chain, all instances run before and after it.
type step struct {
	name  string
	needs need
	run   func(r *run)
}

// need is a set of what a step requires of its run.
type need int

const (
	upstream      need = 1 << iota // an app before the main one
	windows                        // a query with windows
	deletions                      // a query that deletes rows
	secondVersion                  // a query to deploy
	oldInput                       // the input is not live yet
)

// sessionTimeout is the default of the apps.
const sessionTimeout = 8 * time.Second

// longAbsence outlasts the patience of a deploy too.
const longAbsence = 45 * time.Second

func chainSteps() []step {
	return []step{
		{"uneven-load", oldInput | windows, (*run).unevenLoad},
		{"kill", 0, (*run).killInstance},
		{"pause", 0, (*run).pauseInstance},
		{"kill-in-backlog", 0, (*run).killInBacklog},
		{"stop-instance", 0, (*run).stopInstance},
		{"backlog", 0, func(r *run) { r.catchUp(r.anyApp()) }},
		{"upstream-catches-up", upstream | windows, func(r *run) { r.catchUp(r.anyRelay()) }},
		{"upstream-stops", upstream | windows, (*run).stopUpstreamInstance},
		{"upstream-restores", upstream | windows, (*run).restoreUpstream},
		{"upstream-runs-nightly", upstream, (*run).runUpstreamTwice},
		{"upstream-offsets-expire", upstream | windows, func(r *run) { r.expireUpstreamOffsets(false) }},
		{"upstream-offsets-expire-after-kill", upstream | windows, func(r *run) { r.expireUpstreamOffsets(true) }},
		{"outage", 0, (*run).outageInTraffic},
		{"bounded", windows, (*run).boundedRun},
		{"bounded-killed", windows, (*run).killedBoundedRun},
		{"backfill", oldInput | windows, (*run).backfill},
		{"deploy", secondVersion, (*run).deploy},
		{"tombstones-expire", deletions, (*run).expireTombstones},
		{"offsets-expire", 0, func(r *run) { r.expireOffsets(false) }},
		{"offsets-expire-after-kill", 0, func(r *run) { r.expireOffsets(true) }},
	}
}

func (r *run) anyApp() *app { return r.apps[r.rng.IntN(len(r.apps))] }

func (r *run) relays() []*app { return r.apps[:slices.Index(r.apps, r.main)] }

func (r *run) anyRelay() *app { return r.relays()[r.rng.IntN(len(r.relays()))] }

func (r *run) anyInstance(a *app) *instance { return a.instances[r.rng.IntN(len(a.instances))] }

// slowDown makes each record of an app take so long that a backlog needs several commits.
func (r *run) slowDown(a *app) (undo func()) {
	before := a.pace.Swap(int64(40*time.Millisecond + r.upTo(40*time.Millisecond)))
	return func() { a.pace.Store(before) }
}

// restart starts a stopped instance with its own state directory or another one.
func (r *run) restart(i *instance) {
	kind, own := "own", i.dir
	switch n, other := r.rng.IntN(6), r.anyInstance(i.app); {
	case n == 0:
		kind, i.dir = "empty", r.newDir()
	case n <= 2 && other != i:
		kind, i.dir, i.hasTwins = "copied", r.copyOf(other.dir), true
	case n <= 4 && i.oldDir != "":
		kind, i.dir = "old", i.oldDir
	}
	i.oldDir = r.copyOf(own)
	r.note("%s gets the directory: %s", i.name, kind)
	r.world.Count("directory: "+kind, 1)
	r.start(i)
}

// keepOldCopy copies the state directory of an instance, as a snapshot of its volume would.
func (r *run) keepOldCopy(i *instance) {
	if i.oldDir == "" {
		i.oldDir = r.copyOf(i.dir)
	}
}

func (r *run) unevenLoad() {
	r.awaitRunning(r.main)
	r.loadUnevenly(120)
}

func (r *run) killInstance() {
	i := r.anyInstance(r.anyApp())
	r.keepOldCopy(i)
	if r.traffic(); r.rng.IntN(2) == 0 {
		r.killInTransaction(i, r.traffic)
	}
	r.sleep(r.upTo(250 * time.Millisecond))
	r.kill(i)
	r.traffic()
	r.restart(i)
}

func (r *run) pauseInstance() {
	r.traffic()
	r.pauseInTransaction(r.anyInstance(r.anyApp()), r.traffic)
	r.traffic()
}

// loadEvents writes a backlog that has at least n events.
func (r *run) loadEvents(n int) {
	for want := len(r.history.events) + n; len(r.history.events) < want; {
		if r.load(1); r.live {
			r.sleep(r.upTo(200 * time.Millisecond))
		}
	}
}

// stopForBacklog stops an app that has processed all its input, and gives it 60 more events.
func (r *run) stopForBacklog(a *app) {
	r.check()
	r.stop(a.instances...)
	r.loadEvents(60)
}

func (r *run) killInBacklog() {
	a := r.apps[r.rng.IntN(len(r.relays())+1)]
	r.stopForBacklog(a)
	defer r.slowDown(a)()
	before := a.worked.Load()
	r.startApps(a)
	r.awaitWork(a, before+10+r.rng.Int64N(40))
	r.kill(a.instances...)
	for _, i := range a.instances {
		r.restart(i)
	}
}

func (r *run) stopInstance() {
	i := r.anyInstance(r.anyApp())
	r.keepOldCopy(i)
	r.traffic()
	r.stop(i)
	r.traffic()
	if r.rng.IntN(2) == 0 {
		r.sleep(longAbsence)
		r.traffic()
	}
	r.restart(i)
}

// catchUp lets an app work through a backlog while the others run.
func (r *run) catchUp(a *app) {
	r.stop(a.instances...)
	r.loadEvents(80)
	defer r.slowDown(a)()
	r.startApps(a)
	r.traffic()
}

// splitRelay returns an instance of a relay that has only a part of its tasks.
func (r *run) splitRelay() *instance {
	a := r.anyRelay()
	if len(a.instances) == 1 {
		a.instances = append(a.instances, &instance{app: a, name: a.instances[0].name + "b", dir: r.newDir()})
		r.startApps(a)
		r.sleep(10 * time.Second)
	}
	r.traffic()
	r.check()
	return r.anyInstance(a)
}

func (r *run) stopUpstreamInstance() {
	i := r.splitRelay()
	r.stop(i)
	r.traffic()
	r.traffic()
	r.sleep(r.upTo(longAbsence + 10*time.Second))
	r.start(i)
}

// restoreUpstream restarts an instance of a relay without its state, behind a slow network.
func (r *run) restoreUpstream() {
	i := r.splitRelay()
	r.stop(i)
	r.deleteState(i)
	r.start(i)
	slow := i.process.link
	slow.Latency.Store(int64(500 * time.Millisecond))
	for range 3 {
		r.traffic()
	}
	slow.Latency.Store(0)
}

func (r *run) outage(d time.Duration) {
	r.note("the brokers are unavailable for %v", d)
	if r.world.Outage != nil {
		r.world.Outage(d)
		return
	}
	r.link.SetCut(true)
	pause(d)
	r.link.SetCut(false)
}

func (r *run) outageInTraffic() {
	r.awaitRunning(r.main)
	r.traffic()
	r.sleep(r.upTo(250 * time.Millisecond))
	r.outage(time.Second + r.upTo(longAbsence+15*time.Second))
	r.traffic()
}

func stopAtEnd(c *streams.Config) { c.StopAtEnd = true }

// runToEnd runs a stopped app in a bounded mode, once the apps before it have written all its input.
func (r *run) runToEnd(a *app, mode func(c *streams.Config)) {
	r.await(func() string { return r.undrained(r.apps[:slices.Index(r.apps, a)]...) })
	a.mode = mode
	r.startApps(a)
	r.awaitEnd(a)
	a.mode = nil
}

// leaveWindows waits until the wall clock has passed all windows that have records, and makes the input live. A bounded run can then
// close them, and no later record is late.
func (r *run) leaveWindows() {
	r.sleep(time.Until(time.UnixMilli(r.clock - r.clock%rollupSize + rollupSize + gracePeriod + 1)))
	r.live = true
}

// stopForBoundedRun stops the main app and some others, writes a backlog, and returns the stopped apps.
func (r *run) stopForBoundedRun() []*app {
	bounded := slices.DeleteFunc(slices.Clone(r.apps), func(a *app) bool { return a != r.main && r.rng.IntN(2) == 0 })
	for _, a := range bounded {
		r.stop(a.instances...)
	}
	r.loadEvents(40)
	return bounded
}

// boundedRun runs the main app to the end of a backlog. Each other app is bounded too, or stays live.
func (r *run) boundedRun() {
	bounded := r.stopForBoundedRun()
	r.leaveWindows()
	for _, a := range bounded {
		r.runToEnd(a, stopAtEnd)
	}
	r.closedAt = r.clock
	r.check()
	r.startApps(r.apps...)
}

func keepWindowsOpen(c *streams.Config) { c.StopAtEnd, c.KeepWindowsOpen = true, true }

// backfill is like boundedRun, but the live apps continue the last windows. A relay has none, so it may run to its end either way.
func (r *run) backfill() {
	bounded := r.stopForBoundedRun()
	for _, a := range bounded {
		if slices.Contains(r.relays(), a) && r.rng.IntN(2) == 0 {
			r.runToEnd(a, stopAtEnd)
		} else {
			r.runToEnd(a, keepWindowsOpen)
		}
	}
	r.check()
	r.startApps(r.apps...)
	r.traffic()
}

// runUpstreamTwice makes two bounded runs of a relay, whose input grows in between. The apps behind it stay live.
func (r *run) runUpstreamTwice() {
	a := r.anyRelay()
	r.stopForBacklog(a)
	r.runToEnd(a, stopAtEnd)
	r.loadEvents(40)
	r.sleep(r.upTo(time.Minute))
	defer r.slowDown(a)()
	r.runToEnd(a, stopAtEnd)
	r.check()
	r.startApps(a)
}

// killedBoundedRun checks that the next run reads the records that have come since.
func (r *run) killedBoundedRun() {
	a := r.main
	r.stopForBacklog(a)
	r.leaveWindows()
	r.await(func() string { return r.undrained(r.relays()...) })
	undo, limit := r.slowDown(a), a.worked.Load()+30+r.rng.Int64N(20)
	a.limit.Store(limit)
	a.mode = stopAtEnd
	r.startApps(a)
	r.awaitWork(a, limit)
	r.kill(a.instances...)
	a.limit.Store(0)
	undo()
	r.loadEvents(20)
	r.leaveWindows()
	r.runToEnd(a, stopAtEnd)
	r.closedAt = r.clock
	r.check()
	r.startApps(a)
}

// deploy starts the version that adds an aggregation to an existing table, at once or one instance at a time.
func (r *run) deploy() {
	r.load(30)
	for i := 0; i < 150 && r.isRead(orders); i++ {
		if r.sendInOrder(r.addOrder()); r.live {
			r.sleep(r.upTo(200 * time.Millisecond))
		}
	}
	r.check()
	defer r.slowDown(r.main)()
	if r.rng.IntN(2) == 0 {
		r.stop(r.main.instances...)
	}
	r.deployed = true
	for _, i := range r.main.instances {
		r.stop(i)
		r.start(i)
		r.traffic()
	}
	if i := r.anyInstance(r.main); r.rng.IntN(3) == 0 {
		r.kill(i)
		r.start(i)
	}
	r.check()
}
