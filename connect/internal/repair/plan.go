package repair

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/internal/marks"
	"github.com/weirstream/weir/connect/internal/repair/keyindex"
	"github.com/weirstream/weir/connect/internal/sourcestate"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/marktopic"
)

// plan is what the topic has said: either the keys to compare with, or an open mark.
type plan struct {
	topic   Topic
	widened bool // the table's scope cannot be used

	mark     *marktopic.Mark
	unmarked string // why there is no mark although copies need one, or ""

	index     *topicIndex
	latest    *keyindex.Set // last records whose key has sent no record during the repair; nil if the topic cannot answer
	doomed    *keyindex.Set // those of them that are to be deleted, unless a chunk has their key
	owed      *keyindex.Set // those that differ from a row which waits for the second pass
	sinceGap  *keyindex.Set // last records that are exposed
	undoesAll bool          // a delete of this repair exposes all records
	exposure  exposure
	exposed   exposedKeys
}

// topicIndex is the index of a topic up to some offsets.
type topicIndex struct {
	*keyindex.Index

	log        string
	ends       []int64
	readAt     time.Time
	absences   absences
	flaggedAt  int64          // the time of the last record with the undoesAllHeader
	key, scope *plugin.Schema // for which the entries were made
}

// unanswerableError says why a topic cannot be compared with its table.
type unanswerableError string

func (e unanswerableError) Error() string { return string(e) }

const (
	errRekeyed   unanswerableError = "transforms change its keys"
	errShared    unanswerableError = "other tables or programs write to it"
	errNotWhole  unanswerableError = "it is not known to hold every row"
	errKeyless   unanswerableError = "it has truncations or other records without a key"
	errOtherKeys unanswerableError = "it has keys that key.converter cannot read"
	errDenied    unanswerableError = "the connector's user lacks the ACL Read on it"
)

// see notes that a key exists, and whether it is getting a record. It returns the key's last entry, unless a record has followed that.
func (p *plan) see(key keyindex.Hash, sent bool) (last keyindex.Entry, err error) {
	entries, err := p.index.Find(key)
	if len(entries) > 0 && p.latest.Has(entries[0].Ordinal) {
		last = lastOf(entries)
	}
	for _, e := range entries {
		p.owed.Remove(e.Ordinal)
		if p.doomed.Remove(e.Ordinal); sent {
			p.latest.Remove(e.Ordinal)
		}
	}
	return last, err
}

// owe notes that the row of a key is held back.
func (p *plan) owe(key keyindex.Hash) error {
	entries, err := p.index.Find(key)
	for _, e := range entries {
		if !e.Deleted && p.latest.Has(e.Ordinal) {
			p.owed.Add(e.Ordinal)
		}
	}
	return err
}

// makePlan reads the topic. If that cannot answer, it writes an open mark.
func (r *run) makePlan() error {
	p := &r.plan
	p.widened = r.table.Scope != nil && !r.route.keepsFields
	state, err := r.engine.config.Cluster.Inspect(r.ctx, p.topic)
	if err != nil {
		return err
	}
	switch {
	case r.route.shared || state.Shared:
		err = errShared
	case !r.route.keepsKeys:
		err = errRekeyed
	case !state.Whole:
		err = errNotWhole
	default:
		err = r.readTopic(state)
	}
	reason, unanswerable := errors.AsType[unanswerableError](err)
	if !unanswerable {
		return err
	}
	r.log.Info("the repair sends all rows, since it cannot compare with the topic", slog.String("topic", p.topic.Name), slog.Any("reason", reason))
	p.widened = p.widened || r.table.Scope != nil && r.table.Scope.Fold != nil // a sink compares by its own collation
	if len(state.Ends) == 0 {                                                  // no copy has a row of the table
		return nil
	}
	return r.openMark(state, reason == errShared)
}

// openMark writes the mark that precedes the rows, if one can remove rows from copies.
func (r *run) openMark(state TopicState, shared bool) error {
	p := &r.plan
	if !r.route.removes {
		if r.route.deletes {
			p.unmarked = "its transforms turn deletes into rows, which only a comparison with the topic can send"
		}
		return nil
	}
	p.mark = &marktopic.Mark{
		Topic: p.topic.Name, Log: state.Log, Connector: r.engine.config.Task.Connector, Table: r.table.Name,
		Shared: shared, Start: state.Ends,
	}
	if scope := r.table.Scope; scope != nil && !p.widened {
		p.mark.Scope = &marktopic.Scope{Fields: scope.Fields, Values: scope.Values}
	}
	err := r.writeMark(p.mark)
	if marks.Refused(err) && !r.mustDelete() {
		p.mark, p.unmarked, err = nil, "it may not write to the topic "+marktopic.Topic, nil
	}
	return err
}

// readTopic brings the index up to a state of the topic, and selects its keys.
func (r *run) readTopic(state TopicState) error {
	c, p := &r.engine.config, &r.plan
	pipeline, err := r.engine.jobPipeline()
	if err != nil {
		return err
	}
	from := &reader{pipeline: pipeline, table: &r.table, route: &r.route, scope: &plugin.Schema{Kind: plugin.Object}}
	if r.table.Scope != nil {
		from.scope.Fields = r.table.Scope.Fields
	}
	if x := p.index; x != nil && (x.log != state.Log || !x.key.Equal(r.table.Key) || !x.scope.Equal(from.scope)) {
		x.Close()
		p.index = nil
	}
	if p.index == nil {
		p.index = &topicIndex{Index: c.Space.NewIndex(), log: state.Log, key: r.table.Key, scope: from.scope}
	}
	if err := r.extendIndex(from, state.Ends); marks.Denied(err) {
		return errDenied
	} else if err != nil {
		return err
	}
	switch after, err := c.Cluster.Inspect(r.ctx, p.topic); {
	case err != nil:
		return err
	case len(state.Ends) > 0 && (!after.Whole || after.Log != state.Log): // records may have gone before they were read
		return errNotWhole
	}
	return r.selectKeys()
}

func (r *run) extendIndex(from *reader, ends []int64) error {
	c, x := &r.engine.config, r.plan.index
	starts := append(slices.Clone(x.ends), make([]int64, max(len(ends)-len(x.ends), 0))...)
	var done, total int64
	for i, end := range ends {
		total += end - starts[i]
	}
	x.readAt = time.Now()
	for i, end := range ends {
		err := c.Cluster.Scan(r.ctx, r.route.topic, int32(i), starts[i], end, func(record *kgo.Record, transactional bool) error {
			if x.Len()%4096 == 0 {
				c.Task.Progress(r.title()+": its topic", done+record.Offset-starts[i], total+1)
			}
			return r.addRecord(from, record, transactional)
		})
		if err != nil {
			return err
		}
		done += end - starts[i]
	}
	x.ends = ends
	return nil
}

// addRecord adds a record of the topic to the index.
func (r *run) addRecord(from *reader, record *kgo.Record, transactional bool) error {
	switch {
	case !transactional && record.Value != nil: // a source always uses transactions
		return errShared
	case r.table.Ignores != nil && from.isIgnored(r.ctx, record):
		return nil
	case record.Key == nil:
		return errKeyless
	}
	key, err := from.key(r.ctx, record)
	if err != nil {
		return cmp.Or[error](outage(err), errOtherKeys)
	}
	again, err := from.pipeline.EncodeKey(r.ctx, record.Topic, key)
	if err != nil {
		cause := fmt.Errorf("key.converter: %w", err)
		if _, hasCode := errors.AsType[*plugin.TaskError](err); hasCode || outage(err) != nil {
			return cause
		}
		return &plugin.TaskError{Code: "record_failed", Table: r.table.Name, Topic: r.table.Topic, Cause: cause} // as a row with this key would
	}
	row, err := from.row(r.ctx, record)
	if err != nil {
		return err
	}
	r.plan.index.absences.note(row.fields.Schema, record.Timestamp.UnixMilli())
	if undoesAll(record) {
		r.plan.index.flaggedAt = max(r.plan.index.flaggedAt, record.Timestamp.UnixMilli())
	}
	entry := keyindex.Entry{
		Partition: record.Partition, Time: record.Timestamp.UnixMilli(), Row: row.digest, Scope: row.scope, Deleted: row.deleted,
		Stale: !bytes.Equal(again, record.Key),
	}
	return r.plan.index.Add(record.Key, from.noteOf(record).String(), entry)
}

// selectKeys fills the plan's sets.
func (r *run) selectKeys() error {
	p, x := &r.plan, r.plan.index
	wanted := scopeDigests(r.table.Scope, x.scope)
	latest, live, inScope, exposed := x.NewSet(), x.NewSet(), x.NewSet(), x.NewSet()
	unsure := false // of the scope
	p.exposure = newExposure(r.table.Key, r.table.Since.UnixMilli())
	p.exposure.noteDelete(x.flaggedAt, true)
	err := x.Merge(r.ctx, func(entries []keyindex.Entry) {
		last := lastOf(entries)
		// All rows must follow the delete of a stale key, even if the repair that sent it was killed.
		unsure = unsure || last.Stale || !last.Deleted && last.Scope == 0
		for _, e := range entries {
			if latest.Add(e.Ordinal); e.Deleted {
				p.exposure.noteDelete(e.Time, e.Stale)
				continue
			}
			if live.Add(e.Ordinal); wanted[last.Scope] {
				inScope.Add(e.Ordinal)
			}
			if p.undoesAll = p.undoesAll || e.Stale; e.Time >= p.exposure.from {
				exposed.Add(e.Ordinal)
			}
		}
	})
	if err != nil {
		return err
	}
	p.widened = r.table.Scope != nil && (p.widened || unsure)
	if p.latest, p.doomed, p.owed = latest, live, x.NewSet(); r.table.Scope != nil && !p.widened {
		p.doomed = inScope
	}
	return r.findExposed(exposed)
}

func scopeDigests(scope *sourcestate.Scope, schema *plugin.Schema) map[uint64]bool {
	digests := map[uint64]bool{}
	if scope != nil {
		for _, values := range scope.Values {
			digests[digestOf(schema, values)] = true
		}
	}
	return digests
}
