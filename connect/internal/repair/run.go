package repair

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/internal/conditions"
	"github.com/weirstream/weir/connect/internal/repair/keyindex"
	"github.com/weirstream/weir/connect/internal/sourcestate"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/exact"
	"github.com/weirstream/weir/internal/schema/marktopic"
)

type step = sourcestate.Step

const (
	// pollInterval is how often a source asks whether a commit or a job has ended.
	pollInterval = 20 * time.Millisecond
	// A step holds up the stream, so it looks at no more keys than this, and deletes no more.
	maxStepKeys    = 20_000
	maxStepDeletes = 1024
)

// run is one repair. Its phases are these, and each waits for the commit of the records before it:
//
//	start       all records from before the gap reach the topic
//	prepare     a job reads the topic, or writes an open mark
//	readRows    the source reads the table; rows are held back while a key may be gone
//	deleteGone  the keys that were not seen go, or a job writes the mark
//	readAgain   the source reads the chunks with rows that are owed
//	finish
type run struct {
	engine *Engine
	table  sourcestate.Table
	log    *slog.Logger
	ctx    context.Context //nolint:containedctx // it ends with the repair
	cancel context.CancelFunc
	jobs   sync.WaitGroup

	phase     func() (step, error)
	notBefore time.Time // keeps the rate
	marker    int64     // how many Kafka records precede the last marker; -1 until the task has seen it
	watching  bool      // the task has seen the first marker

	spans      spans
	unpassed   int            // rows that the source has announced, and the task has yet to pass
	rereadsAll bool           // a delete may have undone a row whose chunk is not known
	moreKeys   []plugin.Value // that the second pass reads besides the scope

	route    route
	reader   *reader
	plan     plan        // written by the job of prepare
	compared *comparison // nil if all rows are sent

	doubt            string // why keys that were not seen may still exist, or ""
	rejectionsBefore int64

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
func (r *run) Rows(records []*plugin.Record, end sourcestate.Cursor) {
	if r.engine.current != r {
		return
	}
	row := &role{run: r, kind: asRow, span: r.spans.addChunk(len(records), end)}
	for _, record := range records {
		r.engine.roles[record] = row
	}
	r.read += int64(len(records))
	r.unpassed += len(records)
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
	if r.compared != nil {
		r.compared.backlog.Close()
	}
	if x := r.plan.index; x != nil && r.table.Scope != nil && r.plan.latest != nil {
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
		if r.plan.latest != nil {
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
	return r.phase()
}

func (r *run) readRows() (step, error) {
	switch {
	case r.spans.again && r.unpassed > 0: // they tell where the chunk has ended
		return step{Delay: time.Millisecond}, nil
	case r.spans.seek():
		return step{Action: sourcestate.ReadChunk, After: r.spans.cursor, Whole: r.plan.widened, Keys: r.moreKeys}, nil
	case r.spans.again && r.plan.owed.Len() > 0: // the task may have yet to pass a streamed change of such a key
		return r.afterCommit(r.finish)
	case r.spans.again:
		return r.finish()
	}
	return r.afterCommit(r.deleteGone)
}

// mayDelete reports whether deletes may follow. Once it is false, it stays so.
func (r *run) mayDelete() bool {
	return r.route.deletes && r.doubt == "" && !r.spans.again && r.plan.doomed.Len() > 0
}

func (r *run) readAgain() (step, error) {
	r.notBefore, r.phase = time.Now().Add(2*time.Millisecond), r.readRows // the rows get later timestamps than the deletes
	return step{}, r.rewind()
}

func (r *run) deleteGone() (step, error) {
	if r.plan.mark != nil {
		if r.engine.rejections.Load() != r.rejectionsBefore {
			r.distrust("the broker has rejected a record")
		}
		trusted := r.doubt == ""
		return r.afterJob(func() error { return r.closeMark(trusted) }, r.finish)
	}
	switch {
	case r.compared == nil:
		return r.finish()
	case r.mayDelete():
		return r.deleteDoomed()
	}
	return r.readAgain()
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

func (r *run) writeMark(mark *marktopic.Mark) error {
	records, err := mark.Records()
	if err != nil {
		return err
	}
	return r.engine.config.Cluster.WriteMarks(r.ctx, records...)
}

// deleteDoomed deletes the keys in portions.
func (r *run) deleteDoomed() (step, error) {
	keys := r.plan.index.Keys()
	r.phase = func() (s step, err error) {
		r.engine.config.Task.Progress(r.title()+": deletes", keys.Ordinal+1, r.plan.index.Len()+1)
		deletes := 0
		for n := 0; n < 10*maxStepKeys && deletes < maxStepDeletes; n++ {
			if ok, err := keys.Next(); err != nil {
				return s, err
			} else if !ok {
				r.phase = func() (step, error) { return r.afterCommit(r.readAgain) }
				break
			}
			if !r.plan.doomed.Has(keys.Ordinal) {
				continue
			}
			if s.Records, err = r.appendDelete(s.Records, keys); err != nil {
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

func (r *run) appendDelete(to []*plugin.Record, at *keyindex.Cursor) ([]*plugin.Record, error) {
	role := &role{run: r, kind: asDelete, ordinal: at.Ordinal, key: bytes.Clone(at.Key), note: parseNote(at.Note), partition: at.Partition}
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
	if result != nil {
		result.Topic, result.Key, result.Partition = r.route.topic, role.key, role.partition
		role.note.nameSchema(result)
		r.noteDelete(role.ordinal, result)
	}
	return true
}

// observe notes a record of the table, and reports whether it is to be sent. chunk is nil if it is from the stream.
func (r *run) observe(original *plugin.Record, result *kgo.Record, chunk *role, failed bool) (send bool, err error) {
	isRow := chunk != nil
	if isRow {
		r.unpassed--
	}
	switch {
	case result != nil && result.Topic != r.route.topic:
		send, err = true, r.cannotDelete(manyTopics)
	case r.compared != nil:
		send, err = r.compare(original, result, chunk, failed)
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

// compare notes that a key exists, even if its record is not sent, and reports whether that record is to be sent now.
func (r *run) compare(original *plugin.Record, result *kgo.Record, chunk *role, failed bool) (bool, error) {
	if original.Key.IsNull() {
		if failed || chunk != nil {
			r.distrust("a row has failed, and its key is not known")
		} else { // a truncation, after which copies have none of the topic's rows
			r.compared.void = true
			r.compared.forgetRecent()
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
	hash := keyindex.HashOf(key)
	if chunk != nil {
		return r.compareRow(hash, found, chunk.span, result == nil)
	}
	if result != nil && !found.deleted && !hasOneSpelling(r.table.Key) {
		r.compared.exposed.add(r.route.topic, key, r.reader.noteOf(result))
	}
	return true, r.compared.noteChange(&r.plan, hash, found)
}

// compareRow is compare for a row of a chunk. dropped says that it has no record.
func (r *run) compareRow(key keyindex.Hash, found row, span int, dropped bool) (bool, error) {
	known, err := r.compared.has(&r.plan, key, found)
	held := !known && !dropped && (r.mayDelete() || r.spans.owes()) // one that is sent now might be read again
	switch r.spans.addRow(span, rowID{key[0], found.digest}, held); {
	case known || err != nil:
		return false, err
	case held:
		return false, r.plan.owe(key)
	}
	return true, r.compared.noteRow(&r.plan, key)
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
	if r.doubt == "" && !r.spans.again {
		r.doubt = reason
	}
}

// finish ends the repair. If the second pass has not met an owed row, the topic keeps a record that is known to be wrong. The cascade that
// has removed the row is no help, since its scope has the row's last parent, and not that of the record. So the gap stays open.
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
	r.Close()
	compared := r.compared != nil && r.route.deletes && r.doubt == ""
	return step{Action: sourcestate.Done, Compared: compared, Repeat: compared && r.plan.owed.Len() > 0}, nil
}
