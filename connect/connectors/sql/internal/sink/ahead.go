package sink

import (
	"context"
	"database/sql"
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/codes"
	"github.com/weirstream/weir/connect/connectors/sql/internal/dbtable"
	"github.com/weirstream/weir/connect/connectors/sql/internal/roworder"
)

// A stored position with an input is from a release that read partitions in any order, so its row may be ahead of the offsets of other
// partitions. Merging cannot undo that. Until the records have passed the newest such position, the sink skips those that a row has
// overtaken. Then it removes the inputs.

// aheadMargin allows for records whose timestamps are not quite in the order of their events.
const aheadMargin = time.Minute

// findAhead reads the newest position with an input of each table.
func (le *ledger) findAhead(ctx context.Context) error {
	type newest struct {
		target string
		at     roworder.Position
	}
	rows, err := le.db.QueryContext(ctx, "SELECT target, max(sent), max(created) FROM "+positionsTable+" WHERE connector = "+le.db.Placeholder(1)+
		" AND input <> '' GROUP BY target", le.connector)
	all, err := database.Collect(rows, err, func(r *sql.Rows, n *newest) error { return r.Scan(&n.target, &n.at.Sent, &n.at.Created) })
	le.ahead = map[database.Table]roworder.Position{}
	for _, n := range all {
		le.ahead[database.ParseTable(n.target)] = n.at
	}
	return err
}

// isBehind reports whether some rows of the table may be newer than its next records.
func (o *tableOrder) isBehind() bool { return o.ahead != roworder.Position{} }

// isAheadOf reports whether p is newer than a change from an input. Within a partition, an older change is a redelivery, and the newer one
// follows it again.
func (p *rowPosition) isAheadOf(input string, at roworder.Position) bool {
	return p.input != "" && input != "" && p.input != input && at.Before(p.at)
}

// overtakes reports whether p makes a change of the same row obsolete. The two halves of a change of key have one position, and are one
// row if only the spelling has changed.
func (p *rowPosition) overtakes(change *placedRow) bool {
	respelled := change.deletes && change.at.Created != 0 && p.at == change.at && p.input != "" && p.input != change.input
	return (p.isAheadOf(change.input, change.at) || respelled) && change.key != truncationMark
}

// isOvertaken reports whether a change is not to be stored, given the last one of its row. It adds an obsolete one to b.overtaken.
func (le *ledger) isOvertaken(b *batch, o *tableOrder, row *placedRow, last *rowPosition) bool {
	if le.mode == dbtable.Insert || !last.overtakes(row) {
		return false
	}
	if last.complements(&row.rowPosition, le.wholeShape(o.name)) {
		return true
	}
	if b.overtaken[row.index] = true; last.partial != 0 {
		le.report.Raise(codes.RowsUncertain, o.name, "", "may have outdated rows, because a change that omits a long value has overtaken an older one")
	}
	return true
}

// endAhead plans to remove the inputs of a table's positions, once the batch has passed them.
func (le *ledger) endAhead(b *batch, o *tableOrder) {
	if o.isBehind() && le.positions != nil && o.latest.Sent > o.ahead.Sent+aheadMargin.Milliseconds() {
		text := "UPDATE " + positionsTable + " SET input = ''" + strings.TrimPrefix(le.fromTarget(), " FROM "+positionsTable) + " AND input <> ''"
		b.positions = append(b.positions, dbtable.Single(le.positions.Table, dbtable.Update, text, le.connector, o.target()))
		o.ahead, o.unpruned = roworder.Position{}, pruneInterval
	}
}

// complements reports whether two changes are from topics that write different columns of a row, so that neither replaces the other.
// whole is the shape of a change that has all columns, as after one was added.
func (p *rowPosition) complements(change *rowPosition, whole int64) bool {
	topicOf := func(input string) string { return input[:strings.LastIndexByte(input, ':')+1] }
	return p.shape != 0 && p.shape != whole && change.shape != 0 && p.shape != change.shape && topicOf(p.input) != topicOf(change.input)
}

func (le *ledger) wholeShape(name database.Table) (hash int64) {
	if t := le.catalog.Tables[name]; t != nil {
		for i := range t.Columns {
			hash += roworder.ShapeOf([]string{t.Columns[i].Name})
		}
	}
	return hash
}

// hasPassedKey reports whether the other half of a change of key, or a later change of that key, may have been applied.
func (le *ledger) hasPassedKey(ctx context.Context, t *dbtable.Table, r *record, key []any) (bool, error) {
	p := &r.placed
	if !p.store || !p.order.isBehind() {
		return false, nil
	}
	var text []byte
	for i, value := range key {
		text = roworder.AppendKeyPart(text, t.Types[le.catalog.Column(t, r.key[i]).Name], value)
	}
	known, err := le.readPositions(ctx, p.order, "row_id = "+le.db.Placeholder(3), roworder.RowID(text))
	return slices.ContainsFunc(known, func(row rowPosition) bool { return row.input != "" && !row.at.Before(p.at) }), err
}

// storedPositions returns by ID the stored positions that may be newer than the rows of a batch.
func (le *ledger) storedPositions(ctx context.Context, o *tableOrder) (map[string]rowPosition, error) {
	const maxIDs = 500 // in one query
	var ids []any
	for _, row := range o.rows {
		if o.isBehind() && le.mode != dbtable.Insert && (row.at.Sent <= o.ahead.Sent || row.at.Created != 0 && row.at.Created <= o.ahead.Created) {
			ids = append(ids, row.id)
		}
	}
	stored := map[string]rowPosition{}
	for chunk := range slices.Chunk(ids, maxIDs) {
		placeholders := make([]string, len(chunk))
		for i := range chunk {
			placeholders[i] = le.db.Placeholder(3 + i)
		}
		found, err := le.readPositions(ctx, o, "row_id IN ("+strings.Join(placeholders, ", ")+")", chunk...)
		if err != nil {
			return nil, err
		}
		for _, p := range found {
			stored[p.id] = p
		}
	}
	return stored, nil
}
