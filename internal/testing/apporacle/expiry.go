package apporacle

import (
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/kafka"
)

// pass lets time pass while all apps are stopped. The input is live afterwards.
func (r *run) pass(d time.Duration) {
	r.note("%v pass", d)
	r.aged = true
	r.disconnect()
	r.processes.Wait()
	if r.live = true; r.world.Pass != nil {
		r.world.Pass(d)
	} else {
		pause(d)
	}
	pause(r.world.CleanupDelay)
	r.connect()
}

// deleteState deletes the stores of a stopped instance. It keeps the process id, and so its tasks.
func (r *run) deleteState(i *instance) {
	files, dir := env.RealFS(), filepath.Join(i.dir, i.id)
	entries, err := files.ReadDir(dir)
	r.must(err)
	for _, entry := range entries {
		if entry.IsDir() {
			r.must(files.RemoveAll(filepath.Join(dir, entry.Name())))
		}
	}
}

// setDormant creates or deletes the rows of the dormant user.
func (r *run) setDormant(exists bool) {
	c, amount := change{key: dormant}, int64(-1)
	if exists {
		c.row, amount = &row{Ref: r.anyPage(), Value: 100}, 100
	}
	r.check()
	r.changeFlags(c)
	r.sendInOrder(r.addChange(accounts, c))
	r.touchDormant(amount)
}

func (r *run) touchDormant(amount int64) {
	r.sendInOrder(r.addEvent(event{User: dormant, To: dormant, Page: r.anyPage(), Amount: amount}))
	r.check()
}

// expireTombstones brings back state directories with rows whose tombstones compaction has removed since.
func (r *run) expireTombstones() {
	r.setDormant(true)
	r.stop(r.main.instances...)
	var old []string
	for _, i := range r.main.instances {
		old = append(old, r.copyOf(i.dir))
	}
	r.startApps(r.main)
	r.setDormant(false)
	r.stop(r.instances()...)

	r.pass(r.world.Roll)
	r.compact() // the retention of a tombstone begins with its first compaction
	r.pass(r.world.TombstoneRetention + r.world.TombstoneRetention/10)
	r.compact()
	r.countRemovedTombstones()

	for n, i := range r.main.instances {
		i.dir = old[n]
	}
	r.startApps(r.apps...)
	r.touchDormant(7)
}

// compact updates the rows of all other users, which rolls the segments, so that the brokers compact them. The apps are stopped
// before and after it.
func (r *run) compact() {
	var changes []change
	for user := range users - 1 {
		changes = append(changes, change{key: fmt.Sprint(user), row: &row{Ref: r.anyPage(), Value: 1 + r.data.Int64N(999)}})
	}
	r.changeFlags(changes...)
	r.startApps(r.apps...)
	for _, c := range changes {
		r.sendInOrder(r.addChange(accounts, c))
		r.sendInOrder(r.addEvent(event{User: c.key, To: c.key, Page: r.anyPage(), Amount: 1}))
	}
	r.check()
	r.stop(r.instances()...)
	r.sleep(r.world.CleanupDelay)
}

// countRemovedTombstones counts the compacted topics in which nothing is left of the dormant user.
func (r *run) countRemovedTombstones() {
	ctx, cluster := r.t.Context(), kafka.Cluster{Brokers: r.world.Brokers, Dial: r.link.Dial}
	topics, err := r.admin.ListTopics(ctx)
	r.must(err)
	for _, topic := range []string{r.topic(flags), r.main.id + "-balances-changelog", r.main.id + "-accounts-changelog"} {
		if !topics.Has(topic) {
			continue
		}
		ends, err := kafka.Check(r.admin.ListEndOffsets(ctx, topic))
		r.must(err)
		isLeft := false
		for p := range r.partitions {
			r.must(kafka.ReadPartition(ctx, cluster, topic, p, 0, ends[topic][p].Offset, func(record *kgo.Record) {
				isLeft = isLeft || string(record.Key) == dormant
			}))
		}
		if !isLeft {
			r.note("%s has lost its tombstone", topic)
			r.world.Count("expired: tombstones", 1)
		}
	}
}

// expireOffsets keeps all apps away for longer than their groups keep offsets.
func (r *run) expireOffsets(kill bool) {
	r.traffic()
	r.check()
	if r.keepsAll { // otherwise retention could delete unread records
		r.load(10)
		r.sleep(r.upTo(250 * time.Millisecond))
	}
	if kill {
		r.kill(r.instances()...)
	} else {
		r.stop(r.instances()...)
	}
	r.sleep(longAbsence + 5*time.Second) // the retention begins when the group is empty
	for _, a := range r.apps {
		r.noteOffsets(a, kill)
	}
	r.pass(r.world.OffsetRetention + r.world.OffsetRetention/10)
	for _, a := range r.apps {
		r.await(func() string {
			if offsets, err := r.admin.FetchOffsets(r.t.Context(), a.id); len(offsets) > 0 {
				return fmt.Sprintf("never-expires: %s still has offsets (error: %v)", a.id, err)
			}
			return ""
		})
		r.world.Count("expired: group offsets", 1)
	}
	r.load(10)
	for _, i := range r.instances() {
		r.restart(i)
	}
	r.check()
	for _, a := range r.apps {
		r.awaitRunning(a)
		a.mayRefuse = false
	}
}

// expireUpstreamOffsets takes the offsets of a relay that is behind, while the other apps run. A deleted group looks like an expired one.
func (r *run) expireUpstreamOffsets(kill bool) {
	a := r.anyRelay()
	if r.check(); kill {
		r.sleep(2 * time.Second) // an app notes once a second that it has offsets
		r.kill(a.instances...)
		r.sleep(longAbsence + 5*time.Second)
	}
	r.stop(a.instances...)
	r.noteOffsets(a, kill)
	r.loadEvents(60)
	r.await(func() string {
		if _, err := r.admin.DeleteGroup(r.t.Context(), a.id); err != nil {
			return fmt.Sprintf("never-expires: the group of %s cannot be deleted: %v", a.id, err)
		}
		return ""
	})
	if r.rng.IntN(2) == 0 {
		r.stop(r.main.instances...)
		r.startApps(r.main)
	}
	r.traffic()
	r.sleep(10 * time.Second)
	defer r.slowDown(a)()
	for _, i := range a.instances {
		r.restart(i)
	}
	r.check()
	r.awaitRunning(a)
	a.mayRefuse = false
}

// noteOffsets keeps the offsets of a stopped app, which are about to expire.
func (r *run) noteOffsets(a *app, killed bool) {
	offsets, err := kafka.Check(r.admin.FetchOffsets(kadm.RequireStable(r.t.Context()), a.id))
	r.must(err)
	a.mayRefuse, a.lostOffsets = killed, offsets.Offsets()
}

// resetOffsets sets the offsets of an app to where it stopped. Like weir group reset, it commits no metadata, unless the run has
// results that must come once: the refusal says that some may be written again.
func (r *run) resetOffsets(a *app) {
	if a.lostOffsets == nil { // another instance was refused at the same time
		return
	}
	offsets := kadm.Offsets{}
	a.lostOffsets.Each(func(o kadm.Offset) { offsets.AddOffset(o.Topic, o.Partition, o.At, -1) })
	if slices.ContainsFunc(r.queries, func(q query) bool { return q.kind != updates }) {
		offsets = a.lostOffsets
	}
	if _, err := kafka.Check(r.admin.CommitOffsets(r.t.Context(), a.id, offsets)); err != nil {
		r.note("the offsets of %s cannot be set yet: %v", a.id, err)
		return
	}
	r.note("the offsets of %s are set", a.id)
	r.world.Count("refused: expired offsets", 1)
	a.lostOffsets = nil
}
