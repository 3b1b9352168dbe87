package sink

import (
	"context"
	"fmt"
	"strings"

	"github.com/weirstream/weir/connect/connectors/sql/internal/codes"
	"github.com/weirstream/weir/connect/connectors/sql/internal/dbtable"
	"github.com/weirstream/weir/connect/connectors/sql/internal/report"
	"github.com/weirstream/weir/connect/connectors/sql/internal/roworder"
)

// A truncation removes the rows that its source table had then. Other source tables may share the target. The stored positions say
// which rows are theirs; see order.go.

// truncater plans truncations.
type truncater struct {
	*setup
	ledger *ledger
	binder *binder
}

// addTruncation adds the truncation r to a batch.
func (tc *truncater) addTruncation(ctx context.Context, b *batch, t *dbtable.Table, r *record) error {
	p := &r.placed
	o := p.order
	if o == nil {
		return tc.deleteAll(ctx, b, t, r)
	}
	mark := rowPosition{id: roworder.RowID([]byte(truncationMark + p.source)), source: p.source, at: p.at, key: truncationMark}
	if o.truncated[p.source], o.emptied[p.source] = mark, true; p.store {
		o.rows = append(o.rows, placedRow{rowPosition: mark, index: b.index})
		h := tc.db.Placeholder
		b.positions = append(b.positions, dbtable.Single(tc.ledger.positions.Table, dbtable.Remove, "DELETE"+tc.ledger.fromTarget()+" AND "+isWaiting+" AND source = "+h(3)+
			" AND (input = '' OR created <= "+h(4)+")", tc.connector, o.target(), p.source, p.at.Created))
	}
	if t == nil { // older records must not create it
		return nil
	}
	return tc.deleteOlder(ctx, b, t, r)
}

// deleteOlder plans to delete the rows that the placed truncation r removes.
func (tc *truncater) deleteOlder(ctx context.Context, b *batch, t *dbtable.Table, r *record) error {
	p, o := &r.placed, r.placed.order
	all := o.ownsUnstoredRows(p.source)
	keys, exact, err := tc.truncationKeys(ctx, p, all)
	switch {
	case err != nil:
		return err
	case o.isMerged() && (!exact || !p.store): // better to leave rows than to delete those of another table
		if exact = o.isEmptied(); exact {
			all, err = true, tc.deleteAll(ctx, b, t, r)
		}
	case len(keys) > 0:
		err = tc.deleteByKeys(b, t, keys, all)
	case all:
		err = tc.deleteAll(ctx, b, t, r)
	}
	if all && o.Mixed && exact {
		b.unmixed[o] = true
		tc.report.Resolve(codes.TruncationInexact, t.Table, "")
		tc.reportOtherSources(t, p)
	}
	tc.reportTruncation(t, p, exact && (all || !o.Mixed))
	return err
}

// reportOtherSources raises a condition if the rows from before the sink knew their sources may be from tables that have been quiet since.
// The names have to tell: most transforms only shorten those of topics.
func (tc *truncater) reportOtherSources(t *dbtable.Table, p *placement) {
	last := strings.ToLower(p.topic[strings.LastIndexByte(p.topic, '.')+1:])
	shared := p.source != p.topic && len(p.order.Partitions) == 1
	for other := range tc.ledger.assigned.Get() {
		if p.rerouted && p.order.Partitions[other] == 0 && other != tc.retryTopic {
			shared = shared || strings.HasSuffix(strings.ToLower(other), "."+last) || !strings.Contains(strings.ToLower(t.Name), last)
		}
	}
	if shared {
		tc.report.Raise(codes.RowsUncertain, t.Table, "", "has lost all its older rows to the truncation of "+p.source+", also if they were from other source tables")
	}
}

// isEmptied reports whether the last event of each source table was a truncation.
func (o *tableOrder) isEmptied() bool { return len(o.emptied) >= max(len(o.Partitions), len(o.Tables)) }

func (tc *truncater) reportTruncation(t *dbtable.Table, p *placement, exact bool) {
	switch {
	case !exact && p.order.isMerged():
		tc.report.Raise(codes.TruncationInexact, t.Table, "", "keeps rows after the truncation of "+p.source+", because it also has those of other "+
			"source tables, and the sink cannot tell them apart")
	case !exact:
		tc.report.Raise(codes.TruncationInexact, t.Table, "", "has lost rows to a truncation that is older than they are, because they have no key")
	}
}

func (tc *truncater) deleteAll(ctx context.Context, b *batch, t *dbtable.Table, r *record) error {
	if t == nil {
		return nil
	}
	for _, c := range tc.report.Conditions.All() {
		if c.Table == report.TableName(t.Table) && codes.IsAboutRows(c.Code) {
			b.resolved = append(b.resolved, c)
		}
	}
	if err := tc.catalog.ResolveRows(ctx, t.Table); err != nil {
		return err
	}
	return tc.binder.appendRow(ctx, b, t, r, 1)
}

// ownsUnstoredRows reports whether the truncation of a source table removes the rows that have no stored position. If their source is not
// known, that must wait until all sources have been truncated.
func (o *tableOrder) ownsUnstoredRows(source string) bool {
	if !o.Mixed {
		return source == o.Tables[0]
	}
	return len(o.truncated) >= max(len(o.Tables), len(o.Partitions))
}

// truncationKeys returns the stored keys that a truncation spares, or else those that it removes. exact is false if some of those rows
// have no key.
func (tc *truncater) truncationKeys(ctx context.Context, p *placement, spared bool) (keys []string, exact bool, err error) {
	if !p.store {
		return nil, true, nil
	}
	// The query may return too many rows, but then each has been replaced by the batch or fails the test below.
	h := tc.db.Placeholder
	condition, params := "source = "+h(3), []any{p.source}
	if spared {
		condition = "(source <> " + h(3) + " OR input <> '')"
	}
	stored, err := tc.ledger.readPositions(ctx, p.order, "row_key <> '' AND "+condition, params...)
	latest := make(map[string]rowPosition, len(stored))
	for _, row := range stored {
		latest[row.id] = row
	}
	for _, row := range p.order.rows {
		row.input = "" // it precedes the truncation
		latest[row.id] = row.rowPosition
	}
	exact = true
	for _, row := range latest {
		switch removed := row.source == p.source && !row.isAheadOf(p.input, p.at); {
		case removed == spared, row.key == "", row.key == truncationMark, row.waits():
		case row.key == keylessMark:
			exact = false
		default:
			keys = append(keys, row.key)
		}
	}
	return keys, exact, err
}

// deleteByKeys plans to delete the rows that have some keys, or all others if those are spared.
func (tc *truncater) deleteByKeys(b *batch, t *dbtable.Table, keys []string, spared bool) error {
	columns, values, err := roworder.DecodeKeys(keys)
	if err != nil {
		return fmt.Errorf("read %s: %w", positionsTable, err)
	}
	listed := tc.composer.NewKeyTable(t, "weir_keys", columns)
	test := listed.HasRow()
	if spared {
		test = "NOT " + test
	}
	b.changes = append(append(b.changes, listed.Create()...), listed.Insert(values), dbtable.Single(t, dbtable.Truncate, "DELETE FROM "+tc.catalog.OwnRows(t)+" WHERE "+test), listed.Drop())
	return nil
}
