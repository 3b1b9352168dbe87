package debezium

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/internal/sourcestate"
	"github.com/weirstream/weir/connect/plugin"
)

// Captured describes a table for a [Repairer].
type Captured struct {
	Topic string
	Keyed bool // its records have a key
	// Obstacle is a clause that says why the source forbids a repair, or "".
	Obstacle string
}

// Repairer turns the gaps of a queue into requests, and runs those with the worker. A source reads their chunks as for a signal:
//
//	changed, err := r.Schedule(now)        // between transactions
//	step, err := r.Next(now, describe)     // if a request is running, and no chunk is waiting for the stream
//	n, finished := r.Advance(records, end) // when the stream has reached the chunk that the step asked for
type Repairer struct {
	config    plugin.Config
	log       *slog.Logger
	status    plugin.Conditions
	queue     *Queue
	find      func(table string) (Captured, bool)
	snapshots Filter
	overrides Overrides
	outboxes  sourcestate.Outboxes
	mode      string

	worker  sourcestate.Repairs // nil until UseRepairs
	handle  sourcestate.Repair  // nil unless a repair has begun
	serves  *Gap                // the handle's
	key     *plugin.Schema      // likewise
	again   bool                // it has read the last chunk once
	waitEnd time.Time

	examined    []Gap // the queue's gaps after the last Schedule
	examineTime time.Time
}

// NewRepairer returns the repairer of a task. find describes a table, unless it is no longer captured.
func NewRepairer(t *plugin.Task, q *Queue, find func(table string) (Captured, bool)) *Repairer {
	r := &Repairer{config: t.Config, log: t.Log, status: t.Conditions, queue: q, find: find, outboxes: sourcestate.NewOutboxes(t.Config)}
	if r.mode = t.Config.String(sourcestate.ModeKey); r.mode == "" && slices.Contains([]string{"when_needed", ExternalRows}, t.Config.String("snapshot.mode")) {
		r.mode = sourcestate.WhenNeeded
	}
	r.snapshots, _ = NewIncludeFilter(t.Config.String(SnapshotListKey)) // the task has accepted both
	r.overrides, _ = NewOverrides(t.Config)
	return r
}

// UseRepairs implements [sourcestate.TableSource].
func (r *Repairer) UseRepairs(worker sourcestate.Repairs) { r.worker = worker }

// KeepsRows helps to implement [sourcestate.TableSource]. It reports whether a table's topic may be compacted if its rows are whole.
func (r *Repairer) KeepsRows(t Captured) bool {
	return t.Keyed && slices.Contains(r.config.List("skipped.operations"), string(Truncate)) && !r.outboxes.Has(t.Topic)
}

// Allows reports whether the configuration lets the connector send the rows of a table unasked.
func (r *Repairer) Allows(table string) bool {
	t, ok := r.find(table)
	return ok && r.obstacle(Gap{Table: table}, t) == ""
}

// Resends helps to implement [sourcestate.TableSource]. It reports whether a repair would follow a migration of a table. A gap that is
// not repaired rules that out, since the next one merges with it.
func (r *Repairer) Resends(table string, t Captured) bool {
	isBlocked := func(g Gap) bool { return g.Table == table && g.Kind != abandoned && r.obstacle(g, t) != "" }
	return table != "" && (t.Keyed || slices.Contains(r.config.List("skipped.operations"), "none")) &&
		!isBlocked(Gap{Table: table}) && !slices.ContainsFunc(r.queue.Gaps, isBlocked)
}

// Recovers reports whether a repair follows the lost changes of a table, so that a snapshot need not read it.
func (r *Repairer) Recovers(table string) bool {
	t, ok := r.find(table)
	isPurged := slices.ContainsFunc(r.queue.Gaps, func(g Gap) bool { return g.Table == table && g.Purged })
	return ok && r.queue.has(table, Lost) && r.obstacle(Gap{Table: table, Kind: Lost, Purged: isPurged}, t) == ""
}

// obstacle returns why a gap must not be repaired, or "".
func (r *Repairer) obstacle(g Gap, t Captured) string {
	skipped := r.config.List("skipped.operations")
	mode := r.config.String("snapshot.mode")
	switch {
	case t.Obstacle != "":
		return t.Obstacle
	case r.outboxes.Has(t.Topic):
		return sourcestate.OutboxObstacle
	case slices.Contains([]string{"no_data", "never", "schema_only", "recovery", "schema_only_recovery"}, mode):
		return "snapshot.mode is " + mode
	case r.config.Has("skipped.operations") && len(skipped) > 0 && !slices.Contains(skipped, "none"):
		return "skipped.operations is set"
	case !r.snapshots.Includes(g.Table):
		return SnapshotListKey + " omits it"
	case r.overrides.ForTable(g.Table) != "":
		return OverridesKey + " chooses its rows"
	}
	return r.modeObstacle(g, t, skipped)
}

// modeObstacle returns why repair.mode forbids the repair of a gap, or "".
func (r *Repairer) modeObstacle(g Gap, t Captured, skipped []string) string {
	switch {
	case g.Kind == Lost && r.mode == "":
		return "the server may be another or an older one, and snapshot.mode is not when_needed"
	case g.Kind == Lost && r.mode != sourcestate.WhenNeeded:
		return "the server may be another or an older one, and " + sourcestate.ModeKey + " is not when_needed"
	case r.mode == sourcestate.Archive && g.Kind == Minor:
		return "an archive that appends would get each row twice"
	case r.mode == sourcestate.Archive && !t.Keyed:
		return "it has no key, and " + sourcestate.ModeKey + " is " + r.mode
	case r.mode == sourcestate.Archive && g.Purged && !slices.Contains(skipped, "none"): // a connector that sends truncations feeds no archive
		return sourcestate.ArchiveObstacle
	}
	return ""
}

// examineInterval is how often gaps that have not changed are examined again, for the repairs that are to be retried.
const examineInterval = time.Second

// Schedule makes a gap the running request if there is none, and notes why others cannot be repaired. It reports whether the offset or
// the status has changed. It is cheap if the gaps have not.
func (r *Repairer) Schedule(now time.Time) (changed bool, err error) {
	q := r.queue
	if r.handle != nil && (len(q.Requests) == 0 || q.Requests[0].Repair != r.serves) {
		r.handle.Close()
		r.handle, r.examineTime = nil, time.Time{}
	}
	if len(q.Gaps) == 0 || len(q.Gaps) == len(r.examined) && &q.Gaps[0] == &r.examined[0] && now.Before(r.examineTime) {
		return false, nil
	}
	kept := make([]Gap, 0, len(q.Gaps))
	for _, g := range q.Gaps {
		t, captured := r.find(g.Table)
		forget, err := r.examine(&g, t, now)
		switch {
		case !captured || forget:
		case err != nil:
			return false, err
		case g.obstacle == "" && g.Kind != abandoned && len(q.Requests) == 0:
			q.Requests = []Request{{Table: g.Table, Repair: &g, Blocking: !t.Keyed}}
		default:
			kept = append(kept, g)
		}
	}
	changed = !slices.Equal(kept, q.Gaps)
	q.Gaps, r.examined, r.examineTime = kept, kept, now.Add(examineInterval)
	return changed, nil
}

// examine sets the obstacle of a gap. It fails if a table without a key needs a repair that no record can express.
func (r *Repairer) examine(g *Gap, t Captured, now time.Time) (forget bool, err error) {
	if g.Kind == abandoned || now.Before(g.retryAt) {
		return false, nil
	}
	if g.obstacle, g.retryAt = r.obstacle(*g, t), (time.Time{}); g.obstacle == "" && r.worker == nil {
		g.obstacle = "the task runs without a worker"
	}
	inexpressible := !t.Keyed && g.Kind != Unread && !slices.Contains(r.config.List("skipped.operations"), "none")
	switch {
	case g.Kind == Minor && (g.obstacle != "" || !t.Keyed):
		return true, nil
	case g.obstacle != "":
		g.Scope = nil // it would only grow
	case inexpressible && g.Kind == Suspected:
		g.obstacle = "it has no key, and skipped.operations is not none"
	case inexpressible:
		return false, &plugin.TaskError{
			Code: "keyless_table_changed", Table: g.Table, Repair: plugin.Configure,
			Cause: fmt.Errorf("%s has changed without records (%s), and without a key no record can replace or delete its rows", g.Table, g.Cause),
			Remedy: "set skipped.operations=none to send a truncation and all its rows, or leave it out of " + SnapshotListKey +
				" to continue with copies that differ",
		}
	case r.queue.Paused:
		g.obstacle = "the signal pause-snapshot is in effect"
	}
	return false, nil
}

// Step is what a source does next for the running request.
type Step struct {
	Records  []*plugin.Record // to be returned by Read as they are
	Read     *Request         // its next chunk is to be read; nil to wait until [Repairer.WaitEnd]
	Keys     []plugin.Value   // of rows that it reads besides those of its scope
	Finished bool             // the request has left the queue
	Compared bool             // and its repair has passed every key that is gone to Delete
}

// Next returns the next step of the running request. describe is called when a repair begins, and its error is returned as it is.
func (r *Repairer) Next(now time.Time, describe func(Request) (sourcestate.Table, error)) (Step, error) {
	q := r.queue
	want := q.Requests[0]
	begun := r.handle != nil && r.serves == want.Repair
	switch {
	case want.Repair != nil && !begun && !r.mayBegin(want): // the configuration or the table has changed since it was scheduled
		q.postpone()
		return Step{Finished: true}, nil
	case want.Repair == nil && want.Key == nil:
		return r.admit(want), nil
	case want.Repair == nil || want.Blocking:
		return Step{Read: &want}, nil
	case !begun:
		q.ResumeAfter(nil, nil)
		want = q.Requests[0]
		table, err := describe(want)
		if err != nil {
			return Step{}, err
		}
		r.begin(want.Repair, table)
	}
	return r.proceed(now, want)
}

// admit returns the first step of a signal's request.
//
// No record can replace a row without a key, so a copy would keep each row that it gets again. Such a table is therefore sent again as it is
// repaired: whole, in one view, and after a truncation. If there can be no truncation, its rows are sent only where the user is in charge
// of the copies: the signal says so, or the connector does not keep the topic complete, or has asked for a rebuild.
func (r *Repairer) admit(want Request) Step {
	q := r.queue
	t, captured := r.find(want.Table)
	keyless, allowed := captured && !t.Keyed, r.obstacle(Gap{Table: want.Table}, t) == ""
	skipped := plugin.TaskCondition{Code: signalSkipped, Table: want.Table}
	want.Replaces = keyless && !want.Appends && want.Condition == "" && r.mayTruncate(t)
	switch {
	case !keyless:
	case allowed && q.IsUnread(want.Table): // the repair that sends its first rows serves the signal
		q.Requests = q.Requests[1:]
		return Step{Finished: true}
	case want.Appends:
		r.status.Clear(skipped)
	case want.Replaces:
		want.SurrogateKey = ""
		r.status.Clear(skipped)
	case allowed && !q.SnapshotSkipped && r.config.String("snapshot.mode") != ExternalRows && !slices.ContainsFunc(q.Gaps, want.rebuilds):
		skipped.Text = "A signal for " + want.Table + " was skipped. The table has no key, so a copy that has its rows would have them twice."
		r.status.Raise(skipped)
		q.Requests = q.Requests[1:]
		return Step{Finished: true}
	}
	q.Requests = slices.Concat([]Request{want}, q.Requests[1:])
	return Step{Read: &want}
}

// mayTruncate reports whether truncations are sent, and the copies of a table are not meant to keep the rows that it has lost.
func (r *Repairer) mayTruncate(t Captured) bool {
	return slices.Contains(r.config.List("skipped.operations"), "none") && t.Obstacle == "" && !r.outboxes.Has(t.Topic) && r.mode != sourcestate.Archive
}

// proceed takes the next step of a repair that has begun.
func (r *Repairer) proceed(now time.Time, want Request) (Step, error) {
	if now.Before(r.waitEnd) {
		return Step{}, nil
	}
	next, err := r.handle.Next()
	if err != nil {
		return Step{}, err
	}
	step := Step{Records: next.Records}
	switch next.Action {
	case sourcestate.Wait:
		r.waitEnd = now.Add(next.Delay)
	case sourcestate.ReadChunk:
		after, _ := next.After.(ChunkEnd)
		want.Key, want.Columns, want.Again = after.Last, after.Columns, r.again
		r.queue.Requests = slices.Concat([]Request{want}, r.queue.Requests[1:])
		if step.Read, step.Keys = &want, next.Keys; next.Whole {
			want.Repair = &Gap{Table: want.Table, Cause: want.Repair.Cause, Kind: want.Repair.Kind}
		}
	case sourcestate.Done:
		if next.Repeat {
			r.queue.postpone()
		} else {
			r.queue.Finish(r.log, nil)
		}
		r.handle, r.examineTime, step.Finished, step.Compared = nil, time.Time{}, true, next.Compared
	}
	return step, nil
}

func (r *Repairer) begin(g *Gap, table sourcestate.Table) {
	table.MayLeaveRows, table.LostNoRows = r.mode == sourcestate.Archive, (g.Kind == Minor || g.Kind == Unread) && !g.Purged
	table.Since = time.UnixMilli(g.Since)
	r.handle, r.serves, r.key, r.again, r.waitEnd = r.worker.Begin(table), g, table.Key, false, time.Time{}
}

func (r *Repairer) mayBegin(want Request) bool {
	t, captured := r.find(want.Table)
	return r.worker != nil && captured && t.Keyed != want.Blocking && r.obstacle(*want.Repair, t) == ""
}

// continues reports whether a chunk has the key with which the repair began. Otherwise rows may have passed the cursor.
func (r *Repairer) continues(want Request, records []*plugin.Record, end ChunkEnd) bool {
	return want.Repair == r.serves && (want.Key == nil || slices.Equal(want.Columns, end.Columns)) &&
		(len(records) == 0 || records[0].Key.Schema == nil || records[0].Key.Schema.Equal(r.key))
}

// WaitEnd returns when [Repairer.Next] has more to do after a step without a chunk.
func (r *Repairer) WaitEnd() time.Time { return r.waitEnd }

// Advance moves the running request past a chunk, given the records of its rows. It returns the number of records that
// are to be emitted, and whether the request has ended.
//
// Unless errors.tolerance is all, a failed record abandons the request. If it were emitted it would fail the task, and do so on every
// restart, because the request is stored in the offset.
func (r *Repairer) Advance(records []*plugin.Record, end ChunkEnd) (n int, finished bool) {
	q := r.queue
	want := q.Requests[0]
	failed := slices.IndexFunc(records, func(r *plugin.Record) bool { return r.Failed != nil })
	switch {
	case failed >= 0 && !strings.EqualFold(r.config.String("errors.tolerance"), "all"):
		if q.Finish(r.log, records[failed].Failed); want.Repair != nil {
			return 0, true
		}
		return failed, true
	case want.Repair == nil && end.Final:
		q.Finish(r.log, nil)
		return len(records), true
	case want.Repair == nil:
		q.ResumeAfter(end.Last, end.Columns)
	case !r.continues(want, records, end):
		q.ResumeAfter(nil, nil)
		return 0, false
	case end.Final:
		r.handle.Rows(records, nil)
		r.again = true
	default:
		r.handle.Rows(records, end)
	}
	return len(records), false
}
