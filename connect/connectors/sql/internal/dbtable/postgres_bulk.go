package dbtable

import (
	"cmp"
	"context"
	"database/sql"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/maphash"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/coerce"
)

const (
	minBulkRows   = 100      // fewer rows do not pay for the query of the catalog
	minFoldedRows = 8        // fewer rows do not pay for a round trip
	chunkBytes    = 64 << 10 // the server works on one chunk while the next is encoded
	bulkPause     = 32       // batches that are written row by row before a table gets another try
)

// ErrBulk means that a transaction has to be repeated row by row, which decides whether and why it fails.
var ErrBulk = errors.New("bulk write")

// bulkState is what is known about bulk writes to a table.
type bulkState struct {
	casts map[string]string // by column, the expression that expands an array; nil until the table has qualified
	pause int
}

// obstaclesQuery tells whether anything can see the difference between one statement and a statement for each row, in some tables:
// a view, a foreign table, a rule, row security, a trigger that fires, or a default or check that may read the table. Foreign keys and
// deferrable constraints are triggers too. Only the immediate check of a key into another table is harmless. Other
// constraints are checked row by row in any case. Above READ COMMITTED the query could miss a recent change.
// Without array_nulls, a null in an array parameter would be stored as the string NULL.
const obstaclesQuery = `WITH RECURSIVE tree(id) AS (
		SELECT to_regclass(name)::oid FROM unnest($1::text[]) name UNION ALL SELECT inhrelid FROM pg_inherits, tree WHERE inhparent = id)
	SELECT current_setting('transaction_isolation') <> 'read committed' OR current_setting('array_nulls') = 'off'
	OR EXISTS (SELECT FROM tree WHERE
		(SELECT relkind NOT IN ('r', 'p') OR relhasrules OR relrowsecurity FROM pg_class WHERE oid = id) IS NOT FALSE
		OR (SELECT bool_or(tgdeferrable OR tgfoid NOT IN ('"RI_FKey_check_ins"'::regproc, '"RI_FKey_check_upd"'::regproc))
			FROM pg_trigger WHERE tgrelid = id
			AND tgenabled::text IN ('A', CASE current_setting('session_replication_role') WHEN 'replica' THEN 'R' ELSE 'O' END))
		OR (SELECT bool_or(m[1] IS NULL OR m[1]::oid >= 16384 OR m[1]::oid::regproc::text ~ '_to_xml|^(pg_catalog.)?ts_')
			FROM (SELECT adbin::text FROM pg_attrdef WHERE adrelid = id
				UNION ALL SELECT conbin::text FROM pg_constraint WHERE conrelid = id) e(nodes),
			regexp_matches(nodes, 'funcid ([0-9]+)|COERCETODOMAIN', 'g') m))`

// castsQuery returns for each column how to expand the array parameter $0, or "" if the column rules out bulk writes: the
// checks of a domain, also inside another type, may read the table, COPY parses an interval by the column's fields, and
// a collation that is not deterministic hides which keys are equal.
// The types have no modifiers, since a cast would truncate a value that an assignment rejects.
const castsQuery = `SELECT attname, CASE
		WHEN e.typtype NOT IN ('b', 'e') AND e.oid >= 16384 OR e.typtype = 'd' OR e.oid = 'interval'::regtype AND atttypmod >= 0 THEN ''
		WHEN NOT (SELECT collisdeterministic FROM pg_collation WHERE oid = attcollation) THEN ''
		WHEN y.typarray <> 0 AND y.typdelim = ',' THEN 'unnest($0::' || format_type(y.oid, -1) || '[])'
		ELSE 'unnest($0::text[])::' || format_type(y.oid, -1) END
	FROM pg_attribute JOIN pg_type y ON y.oid = atttypid
	JOIN pg_type e ON e.oid = CASE WHEN y.typelem <> 0 AND y.typlen = -1 THEN y.typelem ELSE y.oid END
	WHERE attrelid = to_regclass($1) AND attnum > 0 AND NOT attisdropped`

func (p postgres) hasObstacles(ctx context.Context, tx *Transaction, tables ...*Table) (bool, error) {
	names := []byte{'{'}
	for _, t := range tables {
		names = append(coerce.AppendItem(names, database.Quoted(p, t.Table)), ',')
	}
	found, err := QueryText(ctx, tx, obstaclesQuery, string(names[:len(names)-1])+"}")
	return found != "false", err
}

// plainTables returns the tables of a batch that have had no obstacles, if the batch is large enough for that to matter.
func (p postgres) plainTables(ctx context.Context, tx *Transaction, changes []*Change) (plain []*Table, err error) {
	var tables []*Table
	rows := 0
	for _, c := range changes {
		if !c.mayBulk() || c.Rows < minBulkRows && !c.Captured {
			continue
		}
		if rows += c.Rows; !slices.Contains(tables, c.Table) {
			tables = append(tables, c.Table)
		}
	}
	for i := 0; i < len(tables) && tx.bulk && rows >= minBulkRows && err == nil; i++ {
		state := &tables[i].bulk
		switch {
		case state.pause > 0:
			state.pause--
		case state.casts == nil:
			if state.casts, err = p.readCasts(ctx, tx, tables[i]); state.casts == nil {
				state.pause = bulkPause
			}
		}
		if state.casts != nil {
			plain = append(plain, tables[i])
		}
	}
	return plain, err
}

// mayBulk reports whether a statement has a form for many rows.
func (st *Statement) mayBulk() bool {
	return len(st.Params) > 0 && len(st.Names) > 0 && (st.Kind == Insert || st.Kind == Upsert || st.Kind == Remove)
}

// readCasts returns [bulkState.casts], or nil if a table is written row by row.
func (p postgres) readCasts(ctx context.Context, tx *Transaction, t *Table) (map[string]string, error) {
	if found, err := p.hasObstacles(ctx, tx, t); found {
		return nil, err
	}
	rows, err := tx.QueryContext(ctx, castsQuery, database.Quoted(p, t.Table))
	columns, err := database.Collect(rows, err, func(r *sql.Rows, c *[2]string) error { return r.Scan(&c[0], &c[1]) })
	if err != nil || slices.ContainsFunc(columns, func(c [2]string) bool { return c[1] == "" }) {
		return nil, err
	}
	casts := map[string]string{}
	for _, column := range columns {
		casts[column[0]] = column[1]
	}
	return casts, nil
}

// runPlain writes changes, some of whose tables are plain. It then looks for obstacles again, under the locks that the writes have taken.
func (p postgres) runPlain(ctx context.Context, tx *Transaction, changes []*Change, plain []*Table) error {
	isPlain := func(t *Table) bool { return slices.Contains(plain, t) }
	changes, done := fold(changes, isPlain), 0
	for i, c := range changes {
		if !c.mayBulk() || !isPlain(c.Table) || c.Rows < minBulkRows && !c.folded || c.Rows < minFoldedRows {
			continue
		}
		if _, err := runRows(ctx, tx, changes[done:i], true); err != nil {
			return err
		}
		if err := tx.withPostgres(func(conn *pgconn.PgConn) error { return p.runBulk(ctx, conn, c) }); err != nil {
			return err
		}
		done = i + 1
	}
	if _, err := runRows(ctx, tx, changes[done:], true); err != nil {
		return err
	}
	if found, err := p.hasObstacles(ctx, tx, plain...); found {
		return cmp.Or(err, ErrAltered)
	}
	return nil
}

func (p postgres) runBulk(ctx context.Context, conn *pgconn.PgConn, c *Change) error {
	names, arrays := make([]string, len(c.Params)), make([]string, len(c.Params))
	for i, param := range c.Params {
		names[i] = param.Column.Name
		arrays[i] = strings.Replace(c.Table.bulk.casts[names[i]], "$0", fmt.Sprint("$", i+1), 1)
	}
	list, selection := "("+database.QuotedList(p, names)+")", "SELECT "+strings.Join(arrays, ", ")
	switch c.Kind {
	case Upsert:
		return sendArrays(ctx, conn, c, strings.TrimSuffix(c.head, "VALUES ")+selection+c.tail)
	case Remove:
		return sendArrays(ctx, conn, c, c.head+list+" IN ("+selection+")")
	}
	rows := newCopyReader(c.ValuesOf(0, c.Rows), len(c.Params))
	defer rows.End()
	_, err := conn.CopyFrom(ctx, rows, "COPY "+database.Quoted(p, c.Table.Table)+" "+list+" FROM STDIN")
	return err
}

// sendArrays sends the rows of a change as an array for each column. A statement cannot update a row twice, so a key
// that repeats starts the next one. Keys that are equal only to the server, such as 1.0 and 1.00, make it fail.
func sendArrays(ctx context.Context, conn *pgconn.PgConn, c *Change, statement string) error {
	pipeline := conn.StartPipeline(ctx)
	pipeline.SendPrepare("", statement, nil)
	e := newArrayEncoder(c)
	responses, unsent := 1, 0
	var err error
	for e.next < c.Rows && err == nil {
		size := e.encode()
		unsent += size
		conn.Frontend().Send(reserve(size))
		pipeline.SendQueryPrepared("", e.arrays, nil, nil)
		if responses++; unsent >= chunkBytes {
			unsent, err = 0, pipeline.Flush()
		}
	}
	if err == nil {
		err = pipeline.Sync()
	}
	if err == nil {
		err = receive(pipeline, responses)
	}
	return errors.Join(err, pipeline.Close())
}

// reserve is a message without bytes that makes room for arrays of its size. pgx starts each flush with a small buffer, and would
// otherwise copy that again for most columns.
type reserve int

// Encode implements pgproto3.Message.
func (n reserve) Encode(dst []byte) ([]byte, error) { return slices.Grow(dst, int(n)+int(n)/16), nil }

// Decode implements pgproto3.Message.
func (reserve) Decode([]byte) error { return errors.ErrUnsupported }

// Frontend implements pgproto3.FrontendMessage.
func (reserve) Frontend() {}

// arrayEncoder turns the rows of a change into array literals.
type arrayEncoder struct {
	*Change
	next   int
	arrays [][]byte

	keyParams []int
	keyText   []byte
	seed      maphash.Seed
	lastRow   map[uint64]int // by the hash of a key; a collision only ends a statement early
}

func newArrayEncoder(c *Change) *arrayEncoder {
	e := &arrayEncoder{Change: c, arrays: make([][]byte, len(c.Params)), seed: maphash.MakeSeed(), lastRow: map[uint64]int{}}
	for i, p := range c.Params {
		if slices.Contains(c.Key, c.Names[p.Field]) {
			e.keyParams = append(e.keyParams, i)
		}
	}
	return e
}

// encode fills the arrays with the rows of the next statement, and returns their size.
func (e *arrayEncoder) encode() (size int) {
	for i := range e.arrays {
		e.arrays[i] = append(e.arrays[i][:0], '{')
	}
	if len(e.lastRow) >= minBulkRows { // a small map stays in the processor's cache
		clear(e.lastRow)
	}
	for first := e.next; e.next < e.Rows && size < chunkBytes && (e.folded || e.Kind == Remove || !e.repeats(first)); e.next++ {
		size = 0
		for i, v := range e.ValuesOf(e.next, 1) {
			array := append(coerce.AppendItem(e.arrays[i], v), ',')
			e.arrays[i], size = array, size+len(array)
		}
	}
	for _, array := range e.arrays {
		array[len(array)-1] = '}'
	}
	return size
}

// repeats reports whether the key of the next row has occurred since the row first. If not, it notes the key.
func (e *arrayEncoder) repeats(first int) bool {
	values := e.ValuesOf(e.next, 1)
	e.keyText = e.keyText[:0]
	for _, i := range e.keyParams {
		if n, ok := values[i].(int64); ok {
			e.keyText = binary.LittleEndian.AppendUint64(e.keyText, uint64(n))
		} else {
			e.keyText = append(coerce.AppendText(e.keyText, values[i]), 0)
		}
	}
	hash := maphash.Bytes(e.seed, e.keyText)
	if row, seen := e.lastRow[hash]; seen && row >= first {
		return true
	}
	e.lastRow[hash] = e.next
	return false
}
