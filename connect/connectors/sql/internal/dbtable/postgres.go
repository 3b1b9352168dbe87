package dbtable

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/coerce"
	"github.com/weirstream/weir/internal/schema/sqlcatalog"
)

type postgres struct{ database.Dialect }

// fullNameComment is the prefix of the comment on a table whose name was truncated.
const fullNameComment = "Created by Weir for "

// RecordFullName returns the statement that records a new table's full name in its comment.
func RecordFullName(d database.Dialect, t database.Table) string {
	comment := strings.NewReplacer(`\`, `\\`, `'`, `''`).Replace(fullNameComment + t.Name)
	return "COMMENT ON TABLE " + database.Quoted(d, t) + " IS E'" + comment + "'"
}

// describe also prevents two long names that are truncated to the same prefix from sharing a table.
func (p postgres) describe(ctx context.Context, db *database.DB, t *Table) error {
	var comment string
	err := db.QueryRowContext(ctx, `SELECT coalesce(obj_description(id, 'pg_class'), ''), coalesce(row_security_active(id::oid), false),
		NOT EXISTS (SELECT FROM pg_class WHERE oid = id AND relkind IN ('r', 'p')),
		EXISTS (SELECT FROM pg_trigger WHERE tgrelid = id AND NOT tgisinternal AND tgenabled <> 'D') OR EXISTS (SELECT FROM pg_rewrite WHERE ev_class = id)
		FROM to_regclass($1) id`, database.Quoted(p, t.Table)).Scan(&comment, &t.rowSecurity, &t.HidesKeys, &t.mayRoute)
	if other, ok := strings.CutPrefix(comment, fullNameComment); ok && other != t.Name && truncateName(t.Name) != t.Name {
		return fmt.Errorf("PostgreSQL truncates the names %s and %s to the same 63 bytes; choose shorter ones with table.name.format "+
			"or the transform RegexRouter", other, t.Name)
	}
	if err != nil {
		return err
	}
	return p.resolveTypes(ctx, db, t)
}

// resolveTypes finds the parts of the composite types, ranges and multiranges in a table, at any depth.
// to_jsonb reads a column that PostgreSQL 13 does not have.
func (p postgres) resolveTypes(ctx context.Context, db *database.DB, t *Table) error {
	type part struct{ whole, kind, declared string }
	rows, err := db.QueryContext(ctx, `WITH RECURSIVE part(whole, kind, n, id, modifier) AS (
			SELECT 0::oid, 'b'::"char", 0, atttypid, atttypmod FROM pg_attribute WHERE attrelid = to_regclass($1) AND attnum > 0
			UNION SELECT y.oid, y.typtype, p.* FROM part JOIN pg_type y ON y.oid = part.id, LATERAL (
				SELECT attnum::int, atttypid, atttypmod FROM pg_attribute WHERE attrelid = y.typrelid AND attnum > 0 AND NOT attisdropped
				UNION ALL SELECT 0, rngsubtype, -1 FROM pg_range WHERE rngtypid = y.oid
				UNION ALL SELECT 0, rngtypid, -1 FROM pg_range r WHERE y.typtype = 'm' AND to_jsonb(r) ->> 'rngmultitypid' = y.oid::text
				UNION ALL SELECT 0, y.typbasetype, y.typtypmod WHERE y.typtype = 'd'
				UNION ALL SELECT 0, y.typelem, -1 WHERE y.typtype = 'b' AND y.typelem <> 0) p)
		SELECT format_type(whole, NULL), kind::text, format_type(id, modifier) FROM part
		WHERE kind <> 'b' AND `+sqlcatalog.PlainTypeNames+` ORDER BY whole, n`, database.Quoted(p, t.Table))
	parts, err := database.Collect(rows, err, func(r *sql.Rows, p *part) error { return r.Scan(&p.whole, &p.kind, &p.declared) })
	compounds := map[string]coerce.Compound{}
	for _, p := range parts {
		compounds[p.whole] = coerce.Compound{Kind: p.kind, Parts: append(compounds[p.whole].Parts, p.declared)}
	}
	for _, c := range t.Types {
		c.Resolve(compounds)
	}
	return err
}

// version relies on xmin, which changes with each new version of a row of the catalog.
func (p postgres) version(ctx context.Context, q database.Querier, t database.Table) (string, error) {
	return QueryText(ctx, q, `SELECT string_agg(attrelid::text || '.' || xmin::text, ' ' ORDER BY attnum) ||
		(SELECT relkind = 'r' AND relhassubclass FROM pg_class WHERE oid = to_regclass($1))::text ||
		ARRAY(SELECT indexrelid FROM pg_index WHERE indrelid = to_regclass($1) AND indisunique AND indisvalid ORDER BY 1)::text ||
		ARRAY(SELECT oid::text || tgenabled::text FROM pg_trigger WHERE tgrelid = to_regclass($1) ORDER BY 1)::text FROM pg_attribute
		WHERE attrelid = to_regclass($1) AND attnum > 0`, database.Quoted(p, t))
}

func (p postgres) upsert(_ *Table, key, others []string) string {
	return conflictClause(p, key, others)
}

// Run folds changes and writes them in bulk if that is known to have the same effect, and otherwise row by row.
func (p postgres) Run(ctx context.Context, tx *Transaction, changes []*Change) (*Change, error) {
	// A later row must not satisfy the deferred constraint of an earlier one. A single record keeps
	// the check at the commit, and it is that attempt which decides whether a record fails.
	immediate := len(changes) > 1 || len(changes) == 1 && changes[0].Rows > 1
	plain, err := p.plainTables(ctx, tx, changes)
	if len(plain) == 0 && err == nil {
		return runRows(ctx, tx, changes, immediate)
	}
	if err == nil {
		err = p.runPlain(ctx, tx, changes, plain)
	}
	if err == nil {
		return nil, nil
	}
	for _, t := range plain {
		t.bulk = bulkState{pause: bulkPause} // also spares the halves of a batch with a bad record the attempt
	}
	return nil, fmt.Errorf("%w: %w", ErrBulk, err)
}

// withPostgres calls f with the connection of a transaction in PostgreSQL.
func (tx *Transaction) withPostgres(f func(*pgconn.PgConn) error) error {
	return tx.conn.Raw(func(driverConn any) error {
		conn, ok := driverConn.(interface{ Conn() *pgx.Conn })
		if !ok {
			return fmt.Errorf("a %T is not a pgx connection", driverConn)
		}
		return f(conn.Conn().PgConn())
	})
}

// runRows sends a statement for each row, all in one round trip. A statement for many rows is not always the
// same: it checks foreign keys and runs AFTER triggers only at its end, and cannot update a row twice.
// The statements are unnamed, so that nothing stays on the server and poolers do not matter.
func runRows(ctx context.Context, tx *Transaction, changes []*Change, immediate bool) (failed *Change, err error) {
	if len(changes) == 0 {
		return nil, nil
	}
	settings := []string{"SET LOCAL array_nulls = on"} // or a null element would be stored as the string NULL
	if immediate {
		settings = append(settings, "SET CONSTRAINTS ALL IMMEDIATE")
	}
	err = tx.withPostgres(func(conn *pgconn.PgConn) error {
		pipeline := conn.StartPipeline(ctx)
		for _, setting := range settings {
			pipeline.SendQueryParams(setting, nil, nil, nil, nil)
		}
		var e encoder
		for _, c := range changes {
			pipeline.SendPrepare("", c.Text, nil)
			for row := range c.Rows {
				e.encode(c.ValuesOf(row, 1))
				pipeline.SendQueryPrepared("", e.values, e.formats, nil)
			}
		}
		err := pipeline.Sync()
		if err == nil {
			err = receive(pipeline, len(settings))
		}
		for i := 0; i < len(changes) && err == nil; i++ {
			if err = receive(pipeline, 1+changes[i].Rows); err != nil {
				failed = changes[i]
			}
		}
		return cmp.Or(err, pipeline.Close())
	})
	return failed, withHint(err)
}

// withHint adds advice to an error.
func withHint(err error) error {
	e := (*pgconn.PgError)(nil)
	switch {
	case !errors.As(err, &e):
	case e.Code == "55000" && e.Routine == "ExecCheckIndexConstraints":
		return fmt.Errorf("%w; upsert needs a key that is NOT DEFERRABLE: create the constraint again without DEFERRABLE", err)
	case e.Hint != "":
		return fmt.Errorf("%w (%s)", err, e.Hint)
	}
	return err
}

// receive reads n responses.
func receive(pipeline *pgconn.Pipeline, n int) error {
	for range n {
		result, err := pipeline.GetResults()
		if reader, ok := result.(*pgconn.ResultReader); ok && err == nil {
			_, err = reader.Close()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// encoder holds the parameters of one row as they are sent. The server infers their types from the columns.
type encoder struct {
	values  [][]byte
	formats []int16
	buffer  []byte
}

func (e *encoder) encode(params []any) {
	if e.buffer == nil {
		e.buffer = make([]byte, 0, 1024) // a nil slice would turn an empty string into null
	}
	e.values, e.formats, e.buffer = e.values[:0], e.formats[:0], e.buffer[:0]
	for _, param := range params {
		value, isBytes := param.([]byte)
		format := int16(pgx.TextFormatCode)
		if isBytes {
			format = pgx.BinaryFormatCode
		} else if param != nil {
			start := len(e.buffer)
			e.buffer = coerce.AppendText(e.buffer, param)
			value = e.buffer[start:]
		}
		e.values, e.formats = append(e.values, value), append(e.formats, format)
	}
}
