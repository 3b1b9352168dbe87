package sink

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/dberror"
	"github.com/weirstream/weir/connect/connectors/sql/internal/dbtable"
	"github.com/weirstream/weir/connect/connectors/sql/internal/roworder"
	"github.com/weirstream/weir/internal/schema/sqltypes"
)

// positionsTable has the source of rows (order.go), and the rows that wait (waiting.go). It is written in the same transaction as they are.
const positionsTable = database.PositionsTable

const (
	positionColumns = "row_id, input, source, sent, created, log_position, is_partial, shape, row_key"

	// The values of row_key that are not keys. See also waitingMark.
	truncationMark = "truncation"
	keylessMark    = "keyless" // one entry stands for all rows from a source table

	pruneInterval = 50_000 // stored positions
)

func positionsStatement(db *dbtable.Conn) string {
	text, long, end := "", "", ""
	if db.Kind.IsMySQL() {
		text, long, end = sqltypes.ExactText, "LONG", " ENGINE=InnoDB"
	}
	return `CREATE TABLE IF NOT EXISTS ` + positionsTable + ` (connector VARCHAR(200)` + text + ` NOT NULL, target VARCHAR(200)` + text +
		` NOT NULL, row_id VARCHAR(32) NOT NULL, input VARCHAR(260) NOT NULL, source TEXT` + text + ` NOT NULL, sent BIGINT NOT NULL, ` +
		`created BIGINT NOT NULL, log_position BIGINT NOT NULL, is_partial INT NOT NULL, shape BIGINT NOT NULL, ` +
		`row_key ` + long + `TEXT` + text + ` NOT NULL, PRIMARY KEY (connector, target, row_id))` + end
}

// rowPosition is a row of [positionsTable].
type rowPosition struct {
	id, source string
	input      string // see ahead.go
	at         roworder.Position
	partial    int64  // 1 if the change lacks a long value that an older one may have
	shape      int64  // a hash of the names of its fields; 0 for a deletion, and unless several topics write the table
	key        string // see [roworder.EncodeKey]; "" for a deleted row, and without truncate.enabled
}

// placedRow is a change in a batch whose position matters.
type placedRow struct {
	rowPosition
	index   int // of its record
	deletes bool
}

// openPositions creates the table when the first target needs it, and reads what it has about a target. Without the privileges,
// s.positions stays nil and the task goes on, since its rows may never move.
func (le *ledger) openPositions(ctx context.Context, o *tableOrder) error {
	if o.opened || le.lacksPositions {
		return nil
	}
	if le.positions == nil {
		switch err := le.createPositions(ctx); {
		case dberror.IsRefusal(err):
			le.lacksPositions = true
			le.log.Warn("the sink cannot use the table "+positionsTable+", so it cannot tell the rows of several source tables apart, or let rows wait",
				slog.String("definition", positionsStatement(le.db)), slog.Any("error", err))
			return nil
		case err != nil:
			return fmt.Errorf("create %s: %w", positionsTable, err)
		}
	}
	marks, err := le.readPositions(ctx, o, "row_key = "+le.db.Placeholder(3), truncationMark)
	if err != nil {
		return err
	}
	for _, mark := range marks {
		o.truncated[mark.source] = mark
	}
	o.opened = true
	return nil
}

// createPositions sets s.positions to the statement that stores a position.
func (le *ledger) createPositions(ctx context.Context) error {
	name := database.Table{Name: positionsTable}
	t, err := le.catalog.Describe(ctx, name)
	if t == nil && err == nil {
		_, createErr := le.db.ExecContext(ctx, positionsStatement(le.db))
		if t, err = le.catalog.Describe(ctx, name); t == nil { // another sink may have created it
			err = cmp.Or(createErr, err, dbtable.ErrAltered)
		}
	}
	for _, probe := range []string{
		"INSERT INTO %[1]s SELECT * FROM %[1]s WHERE 1 = 0", "UPDATE %s SET sent = 0 WHERE 1 = 0", "DELETE FROM %s WHERE 1 = 0",
	} {
		if err == nil {
			_, err = le.db.ExecContext(ctx, fmt.Sprintf(probe, positionsTable))
		}
	}
	if err != nil {
		return err
	}
	st := &dbtable.Statement{Table: t, Kind: dbtable.Upsert, Names: strings.Split("connector, target, "+positionColumns, ", ")}
	st.Key = st.Names[:3]
	all := make([]dbtable.Field, len(st.Names))
	for i, column := range st.Names {
		if all[i] = (dbtable.Field{Index: i, Column: le.catalog.Column(t, column)}); all[i].Column == nil {
			return fmt.Errorf("it has no column %s; drop it", column)
		}
	}
	le.composer.Compose(st, all, all[:3], nil)
	le.positions = st
	return nil
}

func (o *tableOrder) target() string { return database.QuotedName(o.name) }

// fromTarget selects the positions of a target. Its parameters are the connector and the target.
func (le *ledger) fromTarget() string {
	return " FROM " + positionsTable + " WHERE connector = " + le.db.Placeholder(1) + " AND target = " + le.db.Placeholder(2)
}

// readPositions returns the positions of a target that meet a condition, whose first parameter has the number 3.
func (le *ledger) readPositions(ctx context.Context, o *tableOrder, condition string, params ...any) ([]rowPosition, error) {
	rows, err := le.db.QueryContext(ctx, "SELECT "+positionColumns+le.fromTarget()+" AND "+condition,
		append([]any{le.connector, o.target()}, params...)...)
	all, err := database.Collect(rows, err, func(r *sql.Rows, p *rowPosition) error {
		return r.Scan(&p.id, &p.input, &p.source, &p.at.Sent, &p.at.Created, &p.at.Log, &p.partial, &p.shape, &p.key)
	})
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", positionsTable, err)
	}
	return all, nil
}

// addPosition remembers the position of the row that was last added to a change. It identifies the row by the parameters of its key,
// which are the same whatever type the source's key had.
func (le *ledger) addPosition(b *batch, c *dbtable.Change, r *record) {
	p := &r.placed
	row := placedRow{rowPosition{input: p.input, source: p.source, at: p.at, shape: r.shape}, b.index, r.kind == dbtable.Remove}
	var key map[string]string
	if le.truncates && r.kind != dbtable.Remove {
		key = map[string]string{}
	}
	le.route = le.route[:0]
	for _, name := range r.key {
		i := slices.IndexFunc(c.Params, func(p dbtable.Param) bool { return c.Names[p.Field] == name })
		if i < 0 { // the database computes the column
			continue
		}
		value := c.ValuesOf(c.Rows-1, 1)[i]
		if le.route = roworder.AppendKeyPart(le.route, c.Params[i].Column, value); key != nil {
			key[c.Params[i].Column.Name] = roworder.EncodeParam(value)
		}
	}
	if row.id, row.key = roworder.RowID(le.route), roworder.EncodeKey(key); len(le.route) == 0 {
		row.id, row.key = roworder.RowID([]byte(keylessMark+p.source)), keylessMark
	}
	if r.partial {
		row.partial = 1
	}
	p.order.rows = append(p.order.rows, row)
}

// addEarlyDeletion is addPosition for the deletion from a table that does not exist yet, and will get the columns of a new one.
func (le *ledger) addEarlyDeletion(b *batch, r *record) {
	c := &dbtable.Change{Statement: &dbtable.Statement{Names: r.names}, Rows: 1}
	for i, data := range r.values {
		column, err := le.newColumn(r, i)
		if err == nil && le.isLogical(r.schemas[i]) {
			kind, _, _ := strings.Cut(column.Declared, "(")
			data, err = le.types.Convert(r.schemas[i], data, kind)
		}
		if err == nil {
			data, _, err = column.Convert(r.schemas[i], data)
		}
		if err != nil {
			return // no row can have this key
		}
		c.Params, c.Values = append(c.Params, dbtable.Param{Field: i, Column: column}), append(c.Values, data)
	}
	le.addPosition(b, c, r)
}

// orderRows plans the positions that a batch stores. If newer changes have overtaken some of its records, it adds those to b.overtaken
// and returns [dbtable.ErrAltered], so that the batch is planned again.
func (le *ledger) orderRows(ctx context.Context, b *batch) error {
	known := len(b.overtaken)
	for _, o := range b.orders {
		latest, err := le.storedPositions(ctx, o)
		if err != nil {
			return err
		}
		changed := map[string]bool{}
		for _, row := range o.rows {
			if last := latest[row.id]; !le.isOvertaken(b, o, &row, &last) {
				row.input = ""
				latest[row.id], changed[row.id] = row.rowPosition, true
			}
		}
		le.storePositions(b, o, latest, changed)
		le.endAhead(b, o)
		le.prune(b, o)
	}
	if len(b.overtaken) > known {
		return dbtable.ErrAltered
	}
	return nil
}

func (le *ledger) storePositions(b *batch, o *tableOrder, latest map[string]rowPosition, ids map[string]bool) {
	if len(ids) == 0 {
		return
	}
	c := &dbtable.Change{Statement: le.positions, Rows: len(ids)}
	connector, target := any(le.connector), any(o.target())
	for id := range ids {
		p := latest[id]
		c.Values = append(c.Values, connector, target, id, p.input, p.source, p.at.Sent, p.at.Created, p.at.Log, p.partial, p.shape, p.key)
	}
	b.positions, o.unpruned = append(b.positions, c), o.unpruned+c.Rows
}

// prune plans to delete the positions that have replaced others, and say nothing by themselves.
func (le *ledger) prune(b *batch, o *tableOrder) {
	if o.unpruned == 0 || o.isBehind() || o.unpruned < pruneInterval && le.needsPositions(o) {
		return
	}
	o.unpruned = 0
	text := "DELETE" + le.fromTarget() + " AND row_key <> '" + truncationMark + "' AND NOT " + isWaiting
	if le.truncates && o.isMerged() {
		text += " AND row_key = ''"
	}
	b.positions = append(b.positions, dbtable.Single(le.positions.Table, dbtable.Remove, text, le.connector, o.target()))
}

// deletePositions deletes the positions of a connector whose offsets are reset.
func deletePositions(ctx context.Context, db *dbtable.Conn, connector string) error {
	columns, err := db.Columns(ctx, db, database.Table{Name: positionsTable})
	if err == nil && len(columns) > 0 {
		_, err = db.ExecContext(ctx, "DELETE FROM "+positionsTable+" WHERE connector = "+db.Placeholder(1), connector)
	}
	if dberror.IsRefusal(err) { // then the connector has stored none
		return nil
	}
	return err
}
