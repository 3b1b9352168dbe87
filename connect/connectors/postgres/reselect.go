package postgres

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weirstream/weir/connect/connectors/postgres/internal/change"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/client"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/config"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/env"
)

// completeRow adds the generated columns to the rows of a change, and reads the values that the server has omitted from the new one.
//
// A value may be newer than the change, or its row may be gone or have left the publication's row filter. In all those cases a later
// record follows, so the last record of each key is the whole row. If the values cannot be read for any other reason, the table has a gap.
func (s *source) completeRow(ctx context.Context, table *relation, old, cells []change.Cell) (_, _ []change.Cell, err error) {
	sent := len(table.msg.Columns)
	old, cells, missing := s.findOmitted(table, old, cells)
	if len(missing) > 0 && len(table.Table.Unique) > 0 {
		err = s.reselect(ctx, table, missing, old, cells)
	}
	for i := sent; i < len(cells); i++ {
		if cells[i].Kind == change.Same {
			cells[i].Kind = change.Null
		}
	}
	switch {
	case err == nil || s.db.IsClosed():
		return old, cells, err
	case errors.Is(err, errUnreadable), !s.reselects && slices.Max(missing) < sent:
		s.suspect(s.layouts.ByOID(table.msg.RelationID), "the long or generated values of a row could not be read")
		return old, cells, nil
	}
	return nil, nil, fmt.Errorf("read the long or generated values of %s: %w. Or set %s=false and %s=false, which sends placeholders for long "+
		"values, and omits generated columns", table.Table, s.Explain(err), config.LongKey, config.GeneratedKey)
}

// isSuperseded reports whether an update is left out because its long values could not be read: its row is gone, or its table has a gap.
//
// That is safe, since a later record replaces the row in both cases. It is necessary if another program has copied the rows: it may have
// come after the delete, and a sink cannot create a row from a part.
func (s *source) isSuperseded(table *relation, old, cells []change.Cell) bool {
	return s.external && s.reselects && cells != nil && len(table.Table.Unique) > 0 && table.Lacks(old, cells) != nil
}

// emitRemoval emits what no later record does of a superseded update: the delete of its former key.
func (s *source) emitRemoval(ctx context.Context, table *relation, old, cells []change.Cell) error {
	if old == nil || !table.changesKey(old, cells) {
		return nil
	}
	return s.emitChange(ctx, table, change.Delete, old, nil)
}

// findOmitted extends the rows of a change to all columns, and returns those that are to be read from the table.
func (s *source) findOmitted(table *relation, old, cells []change.Cell) (_, _ []change.Cell, missing []int) {
	old, cells = pad(old, len(table.Table.Columns), change.Null), pad(cells, len(table.Table.Columns), change.Same)
	if cells == nil {
		return old, nil, nil
	}
	missing = table.Lacks(old, cells)
	// A copy has no row with a new key that could keep its long values, so those are read in any case.
	if !s.reselects && (old == nil || !table.changesKey(old, cells)) {
		missing = slices.DeleteFunc(missing, func(at int) bool { return at < len(table.msg.Columns) })
	}
	return old, cells, missing
}

// pad extends a row, which may be nil, to a number of cells.
func pad(row []change.Cell, n int, kind byte) []change.Cell {
	for row != nil && len(row) < n {
		row = append(row, change.Cell{Kind: kind})
	}
	return row
}

// errUnreadable means that a table is not as it was at a change.
var errUnreadable = errors.New("the table does not show the row")

// reselect reads some columns of a row from the table. They stay as they are if the row is gone.
func (s *source) reselect(ctx context.Context, table *relation, missing []int, old, cells []change.Cell) error {
	result, err := s.readAfterCommit(ctx, table, missing, table.keyArgs(old, cells))
	code := client.Code(err)
	switch {
	case slices.Contains([]string{"42703", "42P01", "3F000", "42883"}, code), strings.HasPrefix(code, "22"):
		return errUnreadable // the column, table or schema was dropped, or the key's type has changed
	case err != nil:
		return err
	case string(result[0]) != "t":
		return errUnreadable
	case result[1] == nil: // deleted, filtered, or hidden by row security
		return s.checkVisible(ctx, table)
	}
	for i, value := range result[2:] {
		if cells[missing[i]] = (change.Cell{Kind: change.Null}); value != nil {
			cells[missing[i]] = change.Cell{Kind: change.Text, Text: string(value)}
			s.lookups.used += len(value)
		}
	}
	return nil
}

// commitTimeout is how long a query waits for the streamed transaction to become visible, as it does for a synchronous standby.
const commitTimeout = time.Second

// lookup identifies the query for some columns of a row.
type lookup struct {
	table        *change.Table
	columns, key string
}

func lookupOf(table *relation, columns []int, key [][]byte) lookup {
	return lookup{table.Table, fmt.Sprint(columns), string(bytes.Join(key, []byte{0}))} // no text has that byte
}

// readAfterCommit returns a result of selectRow whose MVCC snapshot includes the streamed transaction, without that first column.
func (s *source) readAfterCommit(ctx context.Context, table *relation, columns []int, key [][]byte) ([][]byte, error) {
	id := lookupOf(table, columns, key)
	for end, fresh := time.Now().Add(commitTimeout), false; ; fresh = true {
		row, keys := s.lookups.rows[id], [][][]byte{key}
		switch {
		case row == nil:
			keys = s.appendLaterKeys(keys, table, columns)
		case !missesAny(string(row[0]), uint32(s.tx.xid)):
			return row[1:], nil
		case fresh && (s.tx.invisible || time.Now().After(end)):
			s.tx.invisible = true
			return nil, errUnreadable
		case fresh:
			env.Sleep(context.WithoutCancel(ctx), env.RealClock(), commitTimeout/500)
		}
		if _, err := client.Detached(ctx, func(ctx context.Context) (any, error) { return nil, s.readRows(ctx, table, columns, keys) }); err != nil {
			return nil, err
		}
	}
}

// maxLookups bounds the rows that are read in one round trip.
const maxLookups = 128

// lookups has the rows that were read from the tables for the changes in the inbox. The WAL does not show their size, so the rows of a
// round trip grow from one, as long as they fit into a batch.
type lookups struct {
	rows  map[lookup][][]byte
	bytes int // of rows
	used  int // bytes that the current message has got
}

func (l *lookups) forget() {
	clear(l.rows)
	l.bytes = 0
}

// appendLaterKeys appends the keys of the received changes that lack the same columns of a table.
func (s *source) appendLaterKeys(keys [][][]byte, table *relation, columns []int) [][][]byte {
	var buffers rowBuffers
	oid := string(binary.BigEndian.AppendUint32(nil, table.msg.RelationID))
	for _, m := range s.inbox {
		if len(keys) >= table.lookupRows || strings.HasPrefix(m.Data, "R"+oid) { // later changes have other columns
			break
		}
		if len(m.Data) < 6 || m.Data[0] != 'I' && m.Data[0] != 'U' || m.Data[1:5] != oid {
			continue
		}
		old, cells, err := buffers.decodeRows(m.Data[5:])
		if err != nil { // it is reported in its turn
			break
		}
		if old, cells, missing := s.findOmitted(table, old, cells); slices.Equal(missing, columns) {
			keys = append(keys, table.keyArgs(old, cells))
		}
	}
	return keys
}

// readRows reads some columns of some rows into s.lookups, in one round trip.
func (s *source) readRows(ctx context.Context, table *relation, columns []int, keys [][][]byte) error {
	if table.filter == nil {
		filter, err := s.catalog.RowFilter(ctx, table.msg.RelationID)
		if err != nil {
			return err
		}
		table.filter = &filter
	}
	if s.lookups.bytes >= maxBatchBytes {
		s.lookups.forget()
	}
	var batch pgconn.Batch
	var ids []lookup
	for _, key := range keys {
		switch id := lookupOf(table, columns, key); {
		case ids == nil: // this prepares the statement without a name
			batch.ExecParams(table.selectRow(columns), key, nil, nil, nil)
			ids = append(ids, id)
		case s.lookups.rows[id] == nil && !slices.Contains(ids, id):
			batch.ExecPrepared("", key, nil, nil)
			ids = append(ids, id)
		}
	}
	results, err := s.db.PgConn().ExecBatch(ctx, &batch).ReadAll()
	if err != nil {
		return err
	}
	largest := 1
	for i, r := range results {
		size := 0
		for _, value := range r.Rows[0] {
			size += len(value)
		}
		s.lookups.rows[ids[i]], s.lookups.bytes, largest = r.Rows[0], s.lookups.bytes+size, max(largest, size)
	}
	table.lookupRows = min(max(table.lookupRows, 2*len(ids)), maxLookups, maxBatchBytes/largest)
	return nil
}

// keyArgs returns the arguments of selectRow for the row of a change.
func (r *relation) keyArgs(old, cells []change.Cell) [][]byte {
	args := [][]byte{[]byte(client.Quote(r.Table.Schema, r.Table.Name))}
	for at, c := range r.Table.Columns {
		if !slices.Contains(r.Table.Unique, c.Name) {
			continue
		}
		cell := cells[at]
		if cell.Kind == change.Same && old != nil {
			cell = old[at]
		}
		args = append(args, []byte(cell.Text))
	}
	return args
}

// selectRow returns the query for some columns of a row. Its only row has the MVCC snapshot, whether the table and the columns are
// still those of the stream, true if the row was found, and the values.
func (r *relation) selectRow(columns []int) string {
	t := r.Table
	from := client.Quote(t.Schema, t.Name)
	same := []string{fmt.Sprintf("to_regclass($1)::oid = '%d'", r.msg.RelationID)}
	var names, conditions []string
	for _, at := range columns {
		name := client.Quote(t.Columns[at].Name)
		if names = append(names, name); !t.Columns[at].Unsent {
			same = append(same, fmt.Sprintf("pg_typeof(r.%s)::oid = '%d'", name, r.msg.Columns[at].DataType))
		}
	}
	for _, c := range t.Columns {
		if slices.Contains(t.Unique, c.Name) {
			conditions = append(conditions, fmt.Sprintf("%s = $%d", client.Quote(c.Name), len(conditions)+2))
		}
	}
	if *r.filter != "" { // what was written after the row left the filter must not be sent
		conditions = append(conditions, "("+*r.filter+")")
	}
	// A table that inherits from this one can have a row with the same key.
	order := fmt.Sprintf(" ORDER BY tableoid <> '%d' LIMIT 1", r.msg.RelationID)
	row := "SELECT true, " + strings.Join(names, ", ") + " FROM " + from + " WHERE " + strings.Join(conditions, " AND ") + order
	return "SELECT pg_current_snapshot(), " + strings.Join(same, " AND ") + ", r.* FROM (SELECT) one LEFT JOIN (" + row + ") r ON true"
}

// visibilityTTL is how long the result of checkVisible is cached. The check scans any table that has policies.
const visibilityTTL = time.Minute

// checkVisible fails if row security may be why a query found no row.
func (s *source) checkVisible(ctx context.Context, table *relation) error {
	if time.Since(table.visible) < visibilityTTL {
		return nil
	}
	problem, err := client.Detached(ctx, func(ctx context.Context) (string, error) { return s.catalog.RowSecurity(ctx, table.msg.RelationID) })
	switch {
	case err != nil:
		return fmt.Errorf("%w; give the user BYPASSRLS", err)
	case problem != "":
		return errors.New(problem)
	}
	table.visible = time.Now()
	return nil
}

// notePlaceholders remembers the topic of a change that omits a value. If the value was to be read, the row is gone, and a delete follows.
func (s *source) notePlaceholders(table *relation, old, cells []change.Cell, records []*plugin.Record) {
	if s.reselects || cells == nil || len(records) == 0 {
		return
	}
	if topic := records[0].Topic; !s.toasted[topic] && table.Lacks(old, cells) != nil {
		s.toasted[topic] = true
	}
}

// DeltaAdvice implements sourcestate.DeltaSender.
func (s *source) DeltaAdvice(topic string) string {
	if !s.toasted[topic] {
		return ""
	}
	return "send unchanged TOAST values with ALTER TABLE ... REPLICA IDENTITY FULL or unavailable.value.read=true"
}
