package sink

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/changeevent"
	"github.com/weirstream/weir/connect/connectors/sql/internal/codes"
	"github.com/weirstream/weir/connect/connectors/sql/internal/dbtable"
	"github.com/weirstream/weir/connect/connectors/sql/internal/roworder"
	"github.com/weirstream/weir/connect/connectors/sql/internal/sinkkeys"
	"github.com/weirstream/weir/connect/plugin"
)

// The worker passes on the changes of a table in the order in which the source sent them, across partitions and topics. What is left for
// the sink is to know whose rows a table has: a truncation or a sweep must spare those of other source tables. So in a table with several
// sources it stores the source of each row (positions.go).

// sourcesKey is followed by a table. The value is [tableSources] as JSON.
const sourcesKey = "sources of "

// tableSources says where the rows of a table come from.
type tableSources struct {
	Partitions map[string]int32 `json:"partitions"` // their number, by topic

	// The tables are known only with truncate.enabled. Rows without a stored position are from the first, unless Mixed is set: then
	// the target had rows before.
	Tables []string `json:"tables,omitempty"`
	Mixed  bool     `json:"mixed,omitempty"`
}

// tableOrder is what a task knows of a table's sources. A batch works on a copy, which replaces it at the commit.
type tableOrder struct {
	name database.Table
	tableSources
	unsaved bool
	known   []string // the topics that earlier runs have written into the table

	latest roworder.Position // of the last record
	joined roworder.Position // likewise, when another topic first led to the table
	ahead  roworder.Position // see ahead.go; zero once the records have passed it

	opened    bool                   // the positions table has been read
	truncated map[string]rowPosition // by source table
	emptied   map[string]bool        // the source tables whose last event was a truncation
	unpruned  int                    // positions that were stored since the last pruning

	rows []placedRow // of the batch
}

func (s *setup) overwrites() bool {
	return s.truncates || s.mode != dbtable.Insert && s.keys.mode != sinkkeys.KafkaKey
}

// ledger knows whose rows a table has, and stores that in [positionsTable].
type ledger struct {
	*setup
	namer *namer

	assigned       roworder.Assignment
	orders         map[database.Table]*tableOrder
	ahead          map[database.Table]roworder.Position // see ahead.go
	positions      *dbtable.Statement                   // stores a position; nil until a table needs that
	lacksPositions bool                                 // the user may not store them
	waiting        map[database.Table]waitingRows
}

// partitionsOf returns how many partitions a record's topic is known to have.
func (le *ledger) partitionsOf(from *plugin.Record) int32 {
	return max(le.assigned.Get()[from.Origin.SourceTopic], from.Partition+1)
}

// orderOf returns the batch's copy of a table's order.
func (le *ledger) orderOf(ctx context.Context, b *batch, name database.Table, from *plugin.Record) (*tableOrder, error) {
	if o := b.orders[name]; o != nil {
		return o, nil
	}
	committed := le.orders[name]
	if committed == nil {
		committed = &tableOrder{
			name: name, tableSources: tableSources{Partitions: map[string]int32{}}, ahead: le.ahead[name],
			truncated: map[string]rowPosition{}, emptied: map[string]bool{},
		}
		if err := le.loadSources(ctx, committed, from); err != nil {
			return nil, err
		}
	}
	o := new(*committed)
	o.Tables, o.Partitions, o.truncated, o.emptied = slices.Clone(o.Tables), maps.Clone(o.Partitions), maps.Clone(o.truncated), maps.Clone(o.emptied)
	if b.orders == nil {
		b.orders = map[database.Table]*tableOrder{}
	}
	b.orders[name] = o
	return o, nil
}

// loadSources finds the topics of a table: those of earlier runs, and those that the configuration merges into it.
func (le *ledger) loadSources(ctx context.Context, o *tableOrder, from *plugin.Record) error {
	var stored tableSources
	hasRows := !le.catalog.LacksRows(ctx, o.name) // this comes first, since another task stores its sources before it writes
	if err := le.loadState(ctx, sourcesKey+database.QuotedName(o.name), &stored); err != nil {
		return err
	}
	o.Mixed = stored.Mixed || hasRows && len(stored.Partitions) == 0 && !le.ownsRows
	for topic, n := range stored.Partitions {
		if o.known = append(o.known, topic); le.namer.claims.Subscribed == nil || le.namer.claims.Subscribed.MatchString(topic) {
			o.addTopic(topic, n)
		}
	}
	if o.unsaved = !le.truncates && len(stored.Tables) > 0; le.truncates {
		o.Tables = stored.Tables
	}
	le.addMergedTopics(o, from)
	return nil
}

// addMergedTopics adds the assigned topics that the configuration writes into a table.
func (le *ledger) addMergedTopics(o *tableOrder, from *plugin.Record) {
	mayMerge := len(le.names.Mapped) > 0 || !strings.Contains(le.names.Format, "${topic}")
	if !mayMerge || len(le.names.SourceFields) > 0 || from.Topic != from.Origin.SourceTopic {
		return
	}
	for topic, n := range le.assigned.Get() {
		if t, _ := le.names.Table(topic, &changeevent.Event{}); t == o.name && topic != le.retryTopic {
			o.addTopic(topic, n)
		}
	}
}

func (o *tableOrder) addTopic(topic string, partitions int32) {
	if o.Partitions[topic] < partitions {
		o.Partitions[topic], o.unsaved = partitions, true
	}
}

// isMerged reports whether several source tables are written into the table.
func (o *tableOrder) isMerged() bool { return len(o.Tables) > 1 || len(o.Partitions) > 1 }

// needsPositions reports whether a change must be stored: to say whose row it is, or to replace a stored change of its row.
func (le *ledger) needsPositions(o *tableOrder) bool {
	return le.truncates && o.isMerged() || o.isBehind() || le.waiting[o.name].count > 0
}

// placement is the place of a record among the changes of its table.
type placement struct {
	order    *tableOrder // nil if the order does not matter
	input    string      // its topic and partition, while the table is behind; see ahead.go
	topic    string      // as it was read
	rerouted bool        // by a transform
	source   string      // the source table; only with truncate.enabled
	at       roworder.Position
	store    bool
}

// place sets r.placed. It reports whether the record is older than a truncation that has been applied.
func (le *ledger) place(
	ctx context.Context, b *batch, name database.Table, from *plugin.Record, e *changeevent.Event, r *record,
) (truncated bool, err error) {
	if !r.captured && le.events == nil || from.Origin.Replay || from.Time.IsZero() || !le.overwrites() {
		return false, nil
	}
	o, err := le.orderOf(ctx, b, name, from)
	if err != nil {
		return false, err
	}
	p := &r.placed
	p.order, p.topic, p.rerouted, p.at.Sent = o, from.Origin.SourceTopic, from.Topic != from.Origin.SourceTopic, from.Time.UnixMilli()
	p.at.Created, p.at.Log = e.Created()
	if le.meetTopic(o, p, r.kind == dbtable.Remove); o.isBehind() {
		p.input = p.topic + ":" + strconv.Itoa(int(max(from.Partition, 0)))
	}
	if le.truncates {
		p.source = le.sourceOf(ctx, o, p.topic, e)
		delete(o.emptied, p.source)
	}
	if b.waits || le.needsPositions(o) {
		err = le.openPositions(ctx, o)
		p.store = le.positions != nil
	}
	mark := o.truncated[p.source]
	return le.truncates && e.Envelope && mark.isAheadOf(p.input, p.at), err
}

// meetTopic notes the topic of a record, and raises a condition if that has come too late for the worker to merge it with the others.
func (le *ledger) meetTopic(o *tableOrder, p *placement, deletes bool) {
	if o.latest == (roworder.Position{}) || o.Partitions[p.topic] == 0 {
		le.reportSuccessor(o, p.topic)
	}
	if o.Partitions[p.topic] == 0 {
		o.joined = o.latest
		o.addTopic(p.topic, 1)
	}
	if o.latest = p.at; deletes && p.at.Before(o.joined) { // a row that moves between tables is deleted from one
		le.report.Raise(codes.RowsUncertain, o.name, "", "may lack rows that have moved between its source tables, because the sink met "+p.topic+" after newer changes")
	}
}

// reportSuccessor raises a condition if a new topic differs from an earlier one of the table only in its prefix. Its source connector is
// another one, whose snapshot lacks the deletions since the first has stopped.
func (le *ledger) reportSuccessor(o *tableOrder, topic string) {
	if i := slices.IndexFunc(o.known, func(old string) bool { return roworder.NameOneTable(old, topic) }); i >= 0 && !slices.Contains(o.known, topic) {
		le.report.Raise(codes.RowsUncertain, o.name, "", "has rows from "+o.known[i]+", and now gets those of "+topic+", which has no deletes from in between")
	}
}

// sourceOf returns the source table of an event, or "" if it does not name one. A topic that is named after the table stands for it, since
// the topic outlasts a move to a database with another name.
func (le *ledger) sourceOf(ctx context.Context, o *tableOrder, topic string, e *changeevent.Event) string {
	if !e.Envelope {
		return ""
	}
	if le.route = e.AppendTable(le.route[:0]); roworder.IsNamedAfter(topic, le.route) {
		le.route = append(le.route[:0], topic...)
	}
	for _, known := range o.Tables {
		if known == string(le.route) {
			return known
		}
	}
	if len(o.Tables) == 0 {
		o.Mixed = !le.ownsRows && !le.catalog.LacksRows(ctx, o.name)
	}
	o.Tables, o.unsaved = append(o.Tables, string(le.route)), true
	return string(le.route)
}

// saveSources stores the sources that a batch has added. It is called before the batch is written.
func (le *ledger) saveSources(ctx context.Context, b *batch) error {
	for _, o := range b.orders {
		if o.unsaved {
			if err := le.saveState(ctx, sourcesKey+database.QuotedName(o.name), o.tableSources); err != nil {
				return err
			}
			o.unsaved = false
		}
	}
	return nil
}

// forgetOldRows notes that a new table has no rows of unknown sources. o is the batch's copy of its order, or nil.
func (le *ledger) forgetOldRows(name database.Table, o *tableOrder) {
	for _, o := range []*tableOrder{o, le.orders[name]} {
		if o != nil && o.Mixed {
			o.Mixed, o.unsaved = false, true
		}
	}
}

// commitOrders makes the orders of a written batch the current ones.
func (le *ledger) commitOrders(b *batch) {
	if len(le.orders) >= maxCached {
		clear(le.orders)
	}
	for name, o := range b.orders {
		if !o.isBehind() {
			delete(le.ahead, name)
		}
		if o.rows, le.orders[name] = nil, o; b.unmixed[o] {
			o.Mixed, o.unsaved = false, true
		}
	}
}
