package repair

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/internal/conditions"
	"github.com/weirstream/weir/connect/internal/marks"
	"github.com/weirstream/weir/connect/internal/repair/keyindex"
	"github.com/weirstream/weir/connect/internal/sourcestate"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/exact"
)

type step = sourcestate.Step

const (
	// pollInterval is how often a source asks whether a commit or a job has ended.
	pollInterval = 20 * time.Millisecond
	// A step holds up the stream, so it looks at no more keys than this, and deletes no more.
	maxStepKeys    = 20_000
	maxStepDeletes = 1024
)

// run is one repair. Its phases are these, and all but the last wait for the commit of their records:
//
//	start        all records from before the gap reach the topic
//	prepare      a job reads the topic, or writes an open mark
//	deleteStale  keys of an earlier form go
//	readRows     the source reads the table
//	deleteGone   the keys that were not seen go, or a job writes the mark
//	finish
type run struct {
	engine *Engine
	table  sourcestate.Table
	log    *slog.Logger
	ctx    context.Context //nolint:containedctx // it ends with the repair
	cancel context.CancelFunc
	jobs   sync.WaitGroup
	row    *role

	phase     func() (step, error)
	notBefore time.Time // keeps the rate
	marker    int64     // how many Kafka records precede the last marker; -1 until the task has seen it
	watching  bool      // the task has seen the first marker
	lastChunk bool      // the source has announced it

	route    route
	reader   *reader
	plan     plan        // written by the job of prepare
	compared *comparison // nil if all rows are sent

	doubt            string // why keys that were not seen may still exist, or ""
	rejectionsBefore int64
	again            bool // it has deleted a twin

	began               time.Time
	read, sent, deleted int64
}

// Next implements [sourcestate.Repair].
func (r *run) Next() (step, error) {
	if wait := time.Until(r.notBefore); wait > 0 {
		return step{Delay: wait}, nil
	}
	s, err := r.phase()
	if err != nil {
		err = fmt.Errorf("repair of %s: %w", r.table.Name, err)
		r.phase = func() (step, error) { return step{}, err }
	}
	return s, err
}

// Rows implements [sourcestate.Repair].
func (r *run) Rows(records []*plugin.Record, final bool) {
	if r.engine.current != r {
		return
	}
	for _, record := range records {
		r.engine.roles[record] = r.row
	}
	r.read, r.lastChunk = r.read+int64(len(records)), final
	r.pace(len(records))
	r.engine.config.Task.Progress(r.title(), r.read, max(r.table.Rows, r.read+1))
}

// Close implements [sourcestate.Repair].
func (r *run) Close() {
	e := r.engine
	if e.current != r {
		return
	}
	r.cancel()
	r.jobs.Wait()
	e.current = nil
	maps.DeleteFunc(e.roles, func(_ *plugin.Record, role *role) bool { return role == r.row })
	if r.compared != nil {
		r.compared.backlog.Close()
	}
	if x := r.plan.index; x != nil && r.table.Scope != nil && r.plan.unseen != nil {
		e.indexes[r.route.topic] = x
	} else if x != nil {
		x.Close()
	}
	r.phase = func() (step, error) { return step{Action: sourcestate.Done}, nil }
	r.notBefore = time.Time{}
	e.config.Task.Progress(r.title(), 1, 1)
}

func (r *run) title() string { return "repair of " + r.table.Name }

// pace delays the next step by the time that some rows may take. A pause earns at most a second of credit.
func (r *run) pace(rows int) {
	if earliest := time.Now().Add(-time.Second); r.notBefore.Before(earliest) {
		r.notBefore = earliest
	}
	r.notBefore = r.notBefore.Add(time.Duration(rows) * time.Second / time.Duration(r.engine.config.Rate))
}

// afterCommit continues with a phase once all records that the source has made so far are committed.
func (r *run) afterCommit(phase func() (step, error)) (step, error) {
	marker := &plugin.Record{Topic: r.table.Topic, Partition: plugin.AnyPartition}
	r.engine.roles[marker], r.marker = &role{run: r, kind: asMarker}, -1
	r.phase = func() (step, error) {
		if r.marker < 0 || r.engine.committed.Load() < r.marker {
			return step{Delay: pollInterval}, nil
		}
		r.phase = phase
		return phase()
	}
	return step{Records: []*plugin.Record{marker}}, nil
}

func (r *run) reachMarker(encoded int64) { r.marker, r.watching = encoded, true }

// afterJob runs a job in the background, and continues with a phase once it has succeeded.
func (r *run) afterJob(job func() error, phase func() (step, error)) (step, error) {
	done := make(chan error, 1)
	r.jobs.Go(func() {
		defer func() {
			if p := recover(); p != nil { // converters are plugins
				done <- fmt.Errorf("panic: %v", p)
			}
		}()
		done <- job()
	})
	r.phase = func() (step, error) {
		select {
		case err := <-done:
			if err != nil {
				return step{}, err
			}
			r.phase = phase
			return phase()
		default:
			return step{Delay: pollInterval}, nil
		}
	}
	return step{Delay: pollInterval}, nil
}

func (r *run) start() (step, error) {
	c := &r.engine.config
	pipeline, err := r.engine.streamPipeline()
	if err != nil {
		return step{}, err
	}
	r.route = probe(pipeline.Transforms(), c.Values, &r.table)
	if r.route.byContent {
		if err := r.cannotDelete(manyTopics); err != nil {
			return step{}, err
		}
	}
	r.reader = &reader{pipeline: pipeline, table: &r.table, route: &r.route}
	if r.route.keepsKeys && !r.route.shared {
		r.compared = &comparison{backlog: c.Space.NewSpool(), recent: map[keyindex.Hash]change{}}
	}
	r.log.Info("repair started")
	c.Task.Progress(r.title(), 0, max(r.table.Rows, 1))
	return r.afterCommit(r.prepare)
}

func (r *run) prepare() (step, error) {
	topic := Topic{Name: r.route.topic, From: r.table.Topic, KeepsRows: r.engine.source.KeepsRows(r.table.Topic), Resends: true}
	r.plan.topic, r.plan.index = topic, r.engine.indexes[topic.Name]
	delete(r.engine.indexes, topic.Name)
	return r.afterJob(r.makePlan, func() (step, error) {
		if r.plan.unseen != nil {
			r.phase = r.catchUp
			return r.catchUp()
		}
		if r.compared != nil {
			r.compared.backlog.Close()
		}
		if r.compared, r.phase = nil, r.readRows; r.plan.unmarked != "" {
			if err := r.cannotDelete(r.plan.unmarked); err != nil {
				return step{}, err
			}
		}
		return r.readRows()
	})
}

// catchUp applies the changes that were streamed while the topic was read.
func (r *run) catchUp() (step, error) {
	if done, err := r.compared.catchUp(&r.plan); !done {
		return step{}, err
	}
	r.phase = r.readRows
	if r.route.deletes && r.plan.stale.Len() > 0 {
		r.phase = r.deleteStale
	}
	return r.phase()
}

// deleteStale deletes the keys that the source would now write with other bytes, as after a change of the primary key or of its type.
//
// They go before the rows, because a sink may take an old key and a new one for the same row. For that reason too, no record from before
// such a delete proves that copies have its row; see [comparison.has].
func (r *run) deleteStale() (step, error) {
	return r.deleteAll(r.plan.stale, func() (step, error) {
		r.notBefore, r.phase = time.Now().Add(2*time.Millisecond), r.readRows // the rows get later timestamps
		return step{}, nil
	})
}

func (r *run) readRows() (step, error) {
	if !r.lastChunk {
		return step{Action: sourcestate.ReadChunk, Whole: r.plan.widened}, nil
	}
	return r.afterCommit(r.deleteGone)
}

func (r *run) deleteGone() (step, error) {
	if r.plan.mark != nil {
		if r.engine.rejections.Load() != r.rejectionsBefore {
			r.distrust("the broker has rejected a record")
		}
		trusted := r.doubt == ""
		return r.afterJob(func() error { return r.closeMark(trusted) }, r.finish)
	}
	if r.compared == nil || !r.route.deletes || r.doubt != "" {
		return r.finish()
	}
	return r.deleteAll(r.plan.doomed, r.finish)
}

// closeMark finishes or withdraws the open mark.
func (r *run) closeMark(trusted bool) error {
	cluster, mark := r.engine.config.Cluster, r.plan.mark
	if !trusted {
		return cluster.WriteMarks(r.ctx, mark.Withdrawal())
	}
	now, err := cluster.Inspect(r.ctx, r.plan.topic)
	if err != nil {
		return err
	}
	if now.Log != mark.Log {
		return fmt.Errorf("topic %s was deleted while the rows were sent; the repair begins again when the task restarts", mark.Topic)
	}
	mark.End, mark.Shared = now.Ends, mark.Shared || now.Shared
	return r.writeMark(mark)
}

func (r *run) writeMark(mark *marks.Mark) error {
	records, err := mark.Records()
	if err != nil {
		return err
	}
	return r.engine.config.Cluster.WriteMarks(r.ctx, records...)
}

// deleteAll deletes a set of keys in portions, and continues with a phase once that is committed.
func (r *run) deleteAll(set *keyindex.Set, phase func() (step, error)) (step, error) {
	if set.Len() == 0 {
		return phase()
	}
	keys := r.plan.index.Keys()
	r.phase = func() (s step, err error) {
		r.engine.config.Task.Progress(r.title()+": deletes", keys.Ordinal+1, r.plan.index.Len()+1)
		deletes := 0
		for n := 0; n < 10*maxStepKeys && deletes < maxStepDeletes; n++ {
			if ok, err := keys.Next(); err != nil {
				return s, err
			} else if !ok {
				r.phase = func() (step, error) { return r.afterCommit(phase) }
				break
			}
			if !set.Has(keys.Ordinal) {
				continue
			}
			if s.Records, err = r.appendDelete(s.Records, set, keys); err != nil {
				return s, err
			}
			deletes++
		}
		r.deleted += int64(deletes)
		r.pace(deletes)
		return s, nil
	}
	return r.phase()
}

func (r *run) appendDelete(to []*plugin.Record, set *keyindex.Set, at *keyindex.Cursor) ([]*plugin.Record, error) {
	role := &role{run: r, kind: asDelete, set: set, ordinal: at.Ordinal, key: bytes.Clone(at.Key), note: parseNote(at.Note), partition: at.Partition}
	stored := &kgo.Record{Topic: r.route.topic, Key: role.key}
	role.note.nameSchema(stored)
	key, err := r.reader.key(r.ctx, stored)
	if err != nil {
		return nil, err
	}
	for _, record := range r.table.Delete(key) {
		if role.note.exact != "" {
			record.SetExact(exact.Parse(role.note.exact), nil)
		}
		r.engine.roles[record], to = role, append(to, record)
	}
	return to, nil
}

// placeDelete gives a delete the bytes and the partition that its key has in the topic, and reports whether it is to be sent.
func (r *run) placeDelete(role *role, result *kgo.Record, failed bool) bool {
	if failed {
		r.distrust("a delete has failed")
	}
	if role.set == r.plan.stale {
		r.compared.forgetAll()
	} else if r.plan.index.twins.isTwinned(role.ordinal) {
		r.again = true
	}
	if result != nil {
		result.Topic, result.Key, result.Partition = r.route.topic, role.key, role.partition
		role.note.nameSchema(result)
	}
	return true
}

// observe notes a record of the table, and reports whether it is to be sent. isRow says that it is from a chunk.
func (r *run) observe(original *plugin.Record, result *kgo.Record, isRow, failed bool) (send bool, err error) {
	switch {
	case result != nil && result.Topic != r.route.topic:
		send, err = true, r.cannotDelete(manyTopics)
	case r.compared != nil:
		send, err = r.compare(original, result, isRow, failed)
	case failed, isRow && result == nil: // a sink would take the row for deleted
		r.distrust("a row has failed, or was dropped by a transform")
		send = true
	case isRow && result.Key == nil:
		send, err = true, r.cannotDelete("its transforms leave a row without a key")
	default:
		send = true
	}
	if err != nil {
		return false, fmt.Errorf("repair of %s: %w", r.table.Name, err)
	}
	if send && isRow && result != nil {
		r.sent++
	}
	return send, nil
}

// compare notes that a key exists, even if its record is not sent, and reports whether the topic lacks that record.
func (r *run) compare(original *plugin.Record, result *kgo.Record, isRow, failed bool) (bool, error) {
	if original.Key.IsNull() {
		if failed || isRow {
			r.distrust("a row has failed, and its key is not known")
		} else { // a truncation, after which copies have none of the topic's rows
			r.compared.forgetAll()
		}
		return true, nil
	}
	key, err := r.reader.pipeline.EncodeKey(r.ctx, r.route.topic, original.Key)
	if err != nil {
		r.distrust("a key cannot be converted")
		return true, outage(err)
	}
	if result != nil && !bytes.Equal(key, result.Key) {
		return true, r.cannotDelete("its transforms change some keys")
	}
	var found row
	if result != nil {
		if found, err = r.reader.row(r.ctx, result); err != nil {
			return false, err
		}
	}
	if !isRow {
		return true, r.compared.noteChange(&r.plan, r.idOf(key, original.Key), found)
	}
	known, err := r.compared.has(&r.plan, r.idOf(key, original.Key), found)
	return !known, err
}

const manyTopics = "its transforms choose a topic for each row"

// cannotDelete is distrust for a reason that lies in the configuration, and so holds for every repair.
func (r *run) cannotDelete(reason string) error {
	if r.distrust(reason); !r.mustDelete() {
		return nil
	}
	return &plugin.TaskError{
		Code: "deletes_impossible", Table: r.table.Name, Topic: r.table.Topic, Repair: plugin.Configure,
		Cause:  errors.New("the rows that are gone cannot be deleted from its copies: " + reason),
		Remedy: "set " + sourcestate.ModeKey + "=" + sourcestate.Archive + " to send its other rows, and delete those yourself",
	}
}

func (r *run) mustDelete() bool {
	return r.route.deletes && !r.table.MayLeaveRows && !r.table.LostNoRows
}

// distrust keeps the repair from deleting. It goes on, as errors.tolerance or a filter has asked.
func (r *run) distrust(reason string) {
	if r.doubt == "" {
		r.doubt = reason
	}
}

func (r *run) finish() (step, error) {
	left := plugin.TaskCondition{
		Code: conditions.RowsLeft, Table: r.table.Name,
		Text: "Copies of " + r.table.Name + " may have kept rows that are gone. Its repair could not delete them: " + r.doubt + ".",
	}
	if found := r.engine.config.Task.Conditions; r.route.deletes && r.doubt != "" && !r.table.LostNoRows {
		found.Raise(left)
	} else if r.route.deletes && r.doubt == "" && r.table.Scope == nil {
		found.Clear(left)
	}
	r.log.Info("repair finished", slog.Int64("rows_read", r.read), slog.Int64("rows_sent", r.sent), slog.Int64("keys_deleted", r.deleted),
		slog.Duration("took", time.Since(r.began)))
	if r.Close(); r.again {
		return step{Action: sourcestate.Again}, nil
	}
	return step{Action: sourcestate.Done, Compared: r.compared != nil && r.route.deletes && r.doubt == ""}, nil
}
