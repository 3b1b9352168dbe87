package debezium

import (
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"time"
)

// Request is an incremental snapshot of one table, which a signal has requested or a gap needs.
type Request struct {
	Table     string
	Key       []string // key of the last row read, or nil
	Columns   []string // describes the key's columns; Key is void if they change
	Condition string   // a row condition, or a whole SELECT statement
	Outdated  bool     // a [Gap] arose while the table was being read

	SurrogateKey string // a column to read the table by, in place of its primary key
	Blocking     bool   // it is a blocking snapshot, which needs no key
	Appends      bool   // the user wants the rows of a table without a key as they are, and sees to the copies
	Replaces     bool   // a signal's rows replace those of a table without a key; [Repairer.Next] decides it

	Repair *Gap // the gap that it repairs; nil if a signal has requested it
	Again  bool // the repair has read the table, and reads some of its rows again
}

// BeginsTable reports whether the next chunk is the first of all rows.
func (r Request) BeginsTable() bool { return r.Key == nil && r.Condition == "" && !r.Again }

// SuspendsStream reports whether the table must be read in one view, even if it has columns by which chunks could be read.
func (r Request) SuspendsStream() bool { return r.Replaces || r.Repair != nil && r.Blocking }

// Truncates reports whether a truncation must precede the rows. That is how a table without a key is sent again.
func (r Request) Truncates() bool { return r.Replaces || r.SuspendsStream() && r.Repair.Kind != Unread }

// rebuilds reports whether a signal's request is the remedy for a gap: the user rebuilds the copies that no repair may touch. Other gaps
// still need their deletes.
func (r Request) rebuilds(g Gap) bool {
	return g.Table == r.Table && r.Condition == "" && g.needsUser() && g.retryAt.IsZero()
}

// Selection returns the request's row condition or, as in blocking snapshots, its whole statement.
func (r Request) Selection() (condition, statement string) {
	if r.Condition != "" && regexp.MustCompile(`(?i)^(select|with)\b`).MatchString(r.Condition) {
		return "", r.Condition
	}
	return r.Condition, ""
}

// Queue holds the pending incremental snapshots, of which the first is running, and the gaps that wait for one. Its methods do not
// affect copies of it.
type Queue struct {
	Requests []Request
	Gaps     []Gap
	Paused   bool
	// CheckedAt is for a source that learns of gaps late. It is a time in milliseconds before every change whose gap is yet to be added.
	CheckedAt int64

	SnapshotSkipped bool   // the connector has started without a snapshot, and has taken none since
	SnapshotList    string // the values of snapshot.include.collection.list so far, or "" if one has included all tables
}

// Running reports whether there is a request, and snapshots are not paused.
func (q *Queue) Running() bool { return len(q.Requests) > 0 && !q.Paused }

// SignalTarget is the part of a task that signals need.
type SignalTarget struct {
	Log       *slog.Logger
	Overrides Overrides
	Position  slog.Attr                // shown by log signals
	Tables    func() ([]string, error) // lists the captured tables
	MustEnd   bool                     // the running request cannot be stopped: changes were dropped because its rows will have them
	DropChunk func()                   // discards the rows that were read but not emitted
}

// Execute executes a signal. An invalid one is logged and skipped, because it would be redelivered on every restart.
func (q *Queue) Execute(signal Signal, target SignalTarget) error {
	log := target.Log.With(slog.String("id", signal.ID), slog.String("type", signal.Type))
	c, err := signal.Command()
	if err != nil {
		log.Warn("skipping signal", slog.Any("error", err))
		return nil
	}
	log.Info("received signal")
	switch signal.Type {
	case "execute-snapshot":
		return q.add(&c, target)
	case "stop-snapshot":
		q.stop(log, target.MustEnd, func(r Request) bool { return r.Repair == nil && (len(c.Tables) == 0 || c.AppliesTo(r.Table)) })
		target.DropChunk()
	case "pause-snapshot":
		q.Paused = true
	case "resume-snapshot":
		q.Paused = false
	case "log":
		log.Info("log signal", slog.String("message", c.Message), target.Position)
	default:
		log.Warn("skipping signal: the supported types are execute-snapshot, stop-snapshot, pause-snapshot, resume-snapshot and log")
	}
	return nil
}

// stop removes requests. One that has begun leaves a gap: the copy may have been emptied for it, and its changed values were forgotten.
func (q *Queue) stop(log *slog.Logger, keepsFirst bool, stopped func(Request) bool) {
	if keepsFirst {
		q.Requests = slices.Concat(q.Requests[:1], slices.DeleteFunc(slices.Clone(q.Requests[1:]), stopped))
		return
	}
	if len(q.Requests) > 0 && (q.Requests[0].Key != nil || q.Requests[0].Replaces) && q.Requests[0].Condition == "" && stopped(q.Requests[0]) {
		q.AddGap(log, Gap{Table: q.Requests[0].Table, Cause: "its snapshot was stopped", Kind: abandoned})
	}
	q.Requests = slices.DeleteFunc(slices.Clone(q.Requests), stopped)
}

// add queues a request for each table that a command names.
func (q *Queue) add(c *Command, target SignalTarget) error {
	tables, err := target.Tables()
	if err != nil {
		return err
	}
	q.Requests = slices.Clone(q.Requests)
	for _, name := range tables {
		if c.AppliesTo(name) {
			r := Request{Table: name, Condition: c.Filter(name), SurrogateKey: c.SurrogateKey, Blocking: c.Blocking(), Appends: c.Append}
			if c.Blocking() && r.Condition == "" {
				r.Condition = target.Overrides.ForTable(name)
			}
			q.Requests = append(q.Requests, r)
		}
	}
	unknown := slices.DeleteFunc(slices.Clone(c.Tables), func(item string) bool {
		return slices.ContainsFunc(tables, func(name string) bool { return Matches(item, name) })
	})
	if len(unknown) > 0 || len(c.Tables) == 0 {
		target.Log.Warn("signal names tables that are not captured; data-collections takes schema.table names", slog.Any("tables", unknown))
	}
	return nil
}

// ChunkEnd is where a chunk of the running request ends.
type ChunkEnd struct {
	Last    []string // key of the last row
	Columns []string // describes the key's columns, as in a Request
	Final   bool     // the table has no more rows
}

// ResumeAfter sets the key after which the running request continues. A nil key restarts it.
func (q *Queue) ResumeAfter(key, columns []string) {
	q.Requests = slices.Clone(q.Requests)
	r := &q.Requests[0]
	if r.Key, r.Columns = key, columns; key == nil && r.Repair != nil {
		r.Repair = new(*r.Repair) // the Repairer begins again for another pointer
	}
}

// A failed repair is tried again after retryDelay, which doubles up to maxDoublings times. Each attempt may send the first rows again.
const (
	retryDelay   = 10 * time.Second
	maxDoublings = 6
)

// Finish removes the running request. failure is nil if it was completed.
func (q *Queue) Finish(log *slog.Logger, failure error) {
	r := q.Requests[0]
	q.Requests = q.Requests[1:]
	table := slog.String("table", r.Table)
	switch {
	case failure != nil && r.Repair != nil:
		log.Warn("the repair of a table has failed, and will be retried", table, slog.Any("error", failure))
		gap := *r.Repair
		gap.obstacle = fmt.Sprint("the last attempt has failed: ", failure)
		gap.retryAt, gap.failures = time.Now().Add(retryDelay<<min(gap.failures, maxDoublings)), gap.failures+1
		q.merge(gap)
	case failure != nil:
		log.Warn("incremental snapshot abandoned; fix the cause and send the signal again", table, slog.Any("error", failure))
		q.Gaps = slices.DeleteFunc(slices.Clone(q.Gaps), func(g Gap) bool { return g.Table == r.Table && g.Kind == abandoned })
		q.merge(Gap{Table: r.Table, Cause: fmt.Sprint("its snapshot was abandoned: ", failure), Kind: abandoned})
	case r.Repair != nil:
		log.Debug("the repair of a table is complete", table)
	default:
		q.Gaps = slices.DeleteFunc(slices.Clone(q.Gaps), func(g Gap) bool { return r.rebuilds(g) && !r.Outdated })
		log.Info("incremental snapshot of table completed", table)
	}
}
