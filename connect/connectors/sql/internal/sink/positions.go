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
	"github.com/weirstream/weir/connect/connectors/sql/internal/coerce"
	"github.com/weirstream/weir/connect/connectors/sql/internal/dberror"
	"github.com/weirstream/weir/connect/connectors/sql/internal/roworder"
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

func positionsStatement(db *conn) string {
	text, long, end := "", "", ""
	if db.Kind.IsMySQL() {
		text, long, end = exactText, "LONG", " ENGINE=InnoDB"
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
func (s *sink) openPositions(ctx context.Context, o *tableOrder) error {
	if o.opened || s.lacksPositions {
		return nil
	}
	if s.positions == nil {
		switch err := s.createPositions(ctx); {
		case dberror.IsRefusal(err):
			s.lacksPositions = true
			s.log.Warn("the sink cannot use the table "+positionsTable+", so it cannot tell the rows of several source tables apart, or let rows wait",
				slog.String("definition", positionsStatement(s.db)), slog.Any("error", err))
			return nil
		case err != nil:
			return fmt.Errorf("create %s: %w", positionsTable, err)
		}
	}
	marks, err := s.readPositions(ctx, o, "row_key = "+s.db.Placeholder(3), truncationMark)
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
func (s *sink) createPositions(ctx context.Context) error {
	name := database.Table{Name: positionsTable}
	t, err := s.describe(ctx, name)
	if t == nil && err == nil {
		_, createErr := s.db.ExecContext(ctx, positionsStatement(s.db))
		if t, err = s.describe(ctx, name); t == nil { // another sink may have created it
			err = cmp.Or(createErr, err, errAltered)
		}
	}
	for _, probe := range []string{
		"INSERT INTO %[1]s SELECT * FROM %[1]s WHERE 1 = 0", "UPDATE %s SET sent = 0 WHERE 1 = 0", "DELETE FROM %s WHERE 1 = 0",
	} {
		if err == nil {
			_, err = s.db.ExecContext(ctx, fmt.Sprintf(probe, positionsTable))
		}
	}
	if err != nil {
		return err
	}
	st := &statement{table: t, kind: upsert, names: strings.Split("connector, target, "+positionColumns, ", ")}
	st.key = st.names[:3]
	all := make([]field, len(st.names))
	for i, column := range st.names {
		if all[i] = (field{i, s.column(t, column)}); all[i].Column == nil {
			return fmt.Errorf("it has no column %s; drop it", column)
		}
	}
	s.compose(st, all, all[:3], nil)
	s.positions = st
	return nil
}

func (o *tableOrder) target() string { return database.QuotedName(o.name) }

// fromTarget selects the positions of a target. Its parameters are the connector and the target.
func (s *sink) fromTarget() string {
	return " FROM " + positionsTable + " WHERE connector = " + s.db.Placeholder(1) + " AND target = " + s.db.Placeholder(2)
}

// readPositions returns the positions of a target that meet a condition, whose first parameter has the number 3.
func (s *sink) readPositions(ctx context.Context, o *tableOrder, condition string, params ...any) ([]rowPosition, error) {
	rows, err := s.db.QueryContext(ctx, "SELECT "+positionColumns+s.fromTarget()+" AND "+condition,
		append([]any{s.connector, o.target()}, params...)...)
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
func (s *sink) addPosition(b *batch, c *change, r *record) {
	p := &r.placed
	row := placedRow{rowPosition{input: p.input, source: p.source, at: p.at, shape: r.shape}, b.index, r.kind == remove}
	var key map[string]string
	if s.truncates && r.kind != remove {
		key = map[string]string{}
	}
	s.route = s.route[:0]
	for _, name := range r.key {
		i := slices.IndexFunc(c.params, func(p param) bool { return c.names[p.field] == name })
		if i < 0 { // the database computes the column
			continue
		}
		value := c.valuesOf(c.rows-1, 1)[i]
		if s.route = roworder.AppendKeyPart(s.route, c.params[i].column, value); key != nil {
			key[c.params[i].column.Name] = roworder.EncodeParam(value)
		}
	}
	if row.id, row.key = roworder.RowID(s.route), roworder.EncodeKey(key); len(s.route) == 0 {
		row.id, row.key = roworder.RowID([]byte(keylessMark+p.source)), keylessMark
	}
	if r.partial {
		row.partial = 1
	}
	p.order.rows = append(p.order.rows, row)
}

// addEarlyDeletion is addPosition for the deletion from a table that does not exist yet, and will get the columns of a new one.
func (s *sink) addEarlyDeletion(b *batch, r *record) {
	c := &change{statement: &statement{names: r.names}, rows: 1}
	for i, data := range r.values {
		column, err := s.newColumn(r, i)
		if err == nil && s.isLogical(r.schemas[i]) {
			kind, _, _ := strings.Cut(column.Declared, "(")
			data, err = s.types.Convert(r.schemas[i], data, kind)
		}
		if err == nil {
			data, _, err = column.Convert(r.schemas[i], data)
		}
		if err != nil {
			return // no row can have this key
		}
		c.params, c.values = append(c.params, param{field: i, column: column}), append(c.values, data)
	}
	s.addPosition(b, c, r)
}

// orderRows plans the positions that a batch stores. If newer changes have overtaken some of its records, it adds those to b.overtaken
// and returns errAltered, so that the batch is planned again.
func (s *sink) orderRows(ctx context.Context, b *batch) error {
	known := len(b.overtaken)
	for _, o := range b.orders {
		latest, err := s.storedPositions(ctx, o)
		if err != nil {
			return err
		}
		changed := map[string]bool{}
		for _, row := range o.rows {
			if last := latest[row.id]; !s.isOvertaken(b, o, &row, &last) {
				row.input = ""
				latest[row.id], changed[row.id] = row.rowPosition, true
			}
		}
		s.storePositions(b, o, latest, changed)
		s.endAhead(b, o)
		s.prune(b, o)
	}
	if len(b.overtaken) > known {
		return errAltered
	}
	return nil
}

func (s *sink) storePositions(b *batch, o *tableOrder, latest map[string]rowPosition, ids map[string]bool) {
	if len(ids) == 0 {
		return
	}
	c := &change{statement: s.positions, rows: len(ids)}
	connector, target := any(s.connector), any(o.target())
	for id := range ids {
		p := latest[id]
		c.values = append(c.values, connector, target, id, p.input, p.source, p.at.Sent, p.at.Created, p.at.Log, p.partial, p.shape, p.key)
	}
	b.positions, o.unpruned = append(b.positions, c), o.unpruned+c.rows
}

// prune plans to delete the positions that have replaced others, and say nothing by themselves.
func (s *sink) prune(b *batch, o *tableOrder) {
	if o.unpruned == 0 || o.isBehind() || o.unpruned < pruneInterval && s.needsPositions(o) {
		return
	}
	o.unpruned = 0
	text := "DELETE" + s.fromTarget() + " AND row_key <> '" + truncationMark + "' AND NOT " + isWaiting
	if s.truncates && o.isMerged() {
		text += " AND row_key = ''"
	}
	b.positions = append(b.positions, single(s.positions.table, remove, text, s.connector, o.target()))
}

// single returns a change that runs one statement.
func single(t *table, kind, text string, values ...any) *change {
	params := make([]param, len(values))
	for i := range params {
		params[i].column = &coerce.Column{}
	}
	return &change{statement: &statement{table: t, kind: kind, text: text, params: params}, rows: 1, values: values}
}

// deletePositions deletes the positions of a connector whose offsets are reset.
func deletePositions(ctx context.Context, db *conn, connector string) error {
	columns, err := db.Columns(ctx, db, database.Table{Name: positionsTable})
	if err == nil && len(columns) > 0 {
		_, err = db.ExecContext(ctx, "DELETE FROM "+positionsTable+" WHERE connector = "+db.Placeholder(1), connector)
	}
	if dberror.IsRefusal(err) { // then the connector has stored none
		return nil
	}
	return err
}
