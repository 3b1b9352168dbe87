package load

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

const (
	// With this search path, a value that names a table or a function has its schema.
	postgresSource = `SET search_path = pg_catalog; SET max_parallel_workers_per_gather = 0; ` + postgresBoth
	postgresTarget = `SET xmloption = content; SET array_nulls = on; ` + postgresBoth
	postgresBoth   = `SET intervalstyle = postgres; SET default_transaction_isolation = 'read committed';
		SELECT set_config(name, '0', false) FROM pg_settings WHERE name IN ('idle_in_transaction_session_timeout', 'idle_session_timeout', 'transaction_timeout')`

	// binaryTypes have a binary form that is the same in all versions, and that holds no OID.
	binaryTypes = "bool int2 int4 int8 float4 float8 numeric money text varchar bpchar bytea date time timetz timestamp timestamptz interval " +
		"uuid json jsonb inet cidr macaddr bit varbit"
)

type postgresPipe struct {
	ends

	from, to  *pgconn.PgConn
	asReplica bool
	buffer    *bufio.Writer
}

func (p *postgresPipe) open(ctx context.Context) (err error) {
	if p.from, err = p.source.Postgres(ctx); err != nil {
		return err
	}
	if p.to, err = p.target.Postgres(ctx); err != nil {
		return err
	}
	p.buffer = bufio.NewWriterSize(nil, 256<<10)
	p.asReplica = p.exec(ctx, "SET session_replication_role = replica") == nil // only some tables need this privilege
	return errors.Join(p.from.Exec(ctx, postgresSource).Close(), p.exec(ctx, postgresTarget))
}

func (p *postgresPipe) exec(ctx context.Context, statements ...string) error {
	return p.to.Exec(ctx, strings.Join(statements, "; ")).Close()
}

func (p *postgresPipe) begin(ctx context.Context, t Table) error {
	if p.asReplica {
		return p.exec(ctx, "BEGIN")
	}
	// The internal trigger of a deferrable key refers to no other table, and is harmless.
	results, err := p.to.Exec(ctx, "BEGIN; SELECT 1 FROM pg_trigger WHERE tgenabled = 'O' AND (NOT tgisinternal OR tgconstrrelid <> 0) AND tgrelid IN "+
		withPartitions(t.To)).ReadAll()
	if err == nil && len(results[1].Rows) > 0 {
		return errTriggers
	}
	return err
}

// withPartitions returns a subquery for the OIDs of a table and its partitions.
func withPartitions(t *sqldb.Table) string {
	return fmt.Sprintf("(SELECT %s::regclass UNION SELECT relid FROM pg_partition_tree(%[1]s))", sqldb.PostgreSQL.Text(sqldb.PostgreSQL.Qualified(t.Name)))
}

func (p *postgresPipe) copy(ctx context.Context, t Table, where string, passed func()) (int64, error) {
	const kind = sqldb.PostgreSQL
	var names []string
	for _, c := range t.written() {
		names = append(names, c.Name)
	}
	columns, format := "", p.format(t)
	if len(names) > 0 {
		columns = " (" + t.targetColumns(kind) + ")"
	}
	// COPY takes its snapshot before its lock, and to such a snapshot a table that was rewritten meanwhile is empty.
	read := fmt.Sprintf("BEGIN; LOCK %s IN ACCESS SHARE MODE; COPY (SELECT %s FROM %[1]s WHERE %[3]s) TO STDOUT (%s); COMMIT",
		kind.From(t.From), kind.QuoteAll(names), where, format)

	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	out, in := io.Pipe()
	done := make(chan struct{})
	go func() {
		defer close(done)
		p.buffer.Reset(in)
		_, err := p.from.CopyTo(ctx, &rowCounter{Writer: p.buffer, passed: passed}, read)
		if err == nil {
			err = p.buffer.Flush()
		}
		if err != nil {
			cancel(fmt.Errorf("read the source: %w", err))
		}
		in.CloseWithError(err)
	}()
	tag, err := p.to.CopyFrom(ctx, out, "COPY "+kind.Qualified(t.To.Name)+columns+" FROM STDIN ("+format+")")
	if err != nil {
		cancel(fmt.Errorf("write the target: %w", err))
		_ = out.CloseWithError(err) // it never fails
	}
	<-done
	return tag.RowsAffected(), context.Cause(ctx) // the first failure; the other side's follows from it
}

// rowCounter counts the messages of COPY, which has one for each row.
type rowCounter struct {
	io.Writer

	rows   int64
	passed func()
}

func (c *rowCounter) Write(row []byte) (int, error) {
	if c.rows++; c.rows%rowsPerReport == 0 {
		c.passed()
	}
	return c.Writer.Write(row)
}

// format returns the options of COPY. Text stays in the source's encoding, in which it may not be valid UTF-8.
func (p *postgresPipe) format(t Table) string {
	encoding := p.from.ParameterStatus("server_encoding")
	needsText := func(c *sqldb.Column) bool {
		return c.Dimensions > 0 || c.TypeName != sqldb.Name{} || !slices.Contains(strings.Fields(binaryTypes), c.Type)
	}
	if encoding != "UTF8" || slices.ContainsFunc(t.written(), needsText) {
		return "ENCODING " + sqldb.PostgreSQL.Text(encoding)
	}
	return "FORMAT binary"
}

// split takes the bounds from a sample of the table's pages, which needs no statistics.
func (p *postgresPipe) split(ctx context.Context, t Table, key []*sqldb.Column, bytes int64) ([]bound, error) {
	// The operators of such a type are not in the search path, so a comparison might cast it, and disagree with ORDER BY.
	if slices.ContainsFunc(key, func(c *sqldb.Column) bool { return c.TypeName != sqldb.Name{} && c.Labels == nil }) {
		return nil, nil
	}
	sizes, err := p.query(ctx, "SELECT sum(pg_table_size(id)), sum(pg_relation_size(id)) FROM "+withPartitions(t.From)+" AS tree(id)")
	if err != nil {
		return nil, err
	}
	const pageBytes, pagesPerRange, maxPages = 8192, 30, 30_000
	ranges := math.Ceil(parseFloat(sizes[0][0]) / float64(bytes))
	if ranges < 2 {
		return nil, nil
	}
	percent := min(100, 100*min(ranges*pagesPerRange, maxPages)*pageBytes/max(parseFloat(sizes[0][1]), 1))
	// A range of a random key has rows on most pages, so each costs a scan of the table. Then there is only one for each connection.
	rows, err := p.query(ctx, fmt.Sprintf(`WITH sample AS (
			SELECT %s, tableoid AS leaf, (ctid::text::point)[0] AS page, row_number() OVER (ORDER BY %s) AS place FROM %s t TABLESAMPLE SYSTEM (%f)),
		cut AS (SELECT ceil(sum(size) / CASE WHEN sum(size * order_) > sum(size) / 2 THEN %[5]f ELSE least(%[5]f, %d) END)::bigint AS step
			FROM (SELECT count(*) AS size, coalesce(abs(corr(page, place)), 1) AS order_ FROM sample GROUP BY leaf) leaves)
		SELECT %s FROM sample, cut WHERE place > 1 AND (place - 1) %% step = 0 ORDER BY place`,
		keyList(key, "t.%[1]s AS k%[2]d"), keyList(key, "t.%[1]s"), sqldb.PostgreSQL.From(t.From), percent, ranges, connections, keyList(key, "k%[2]d")))
	return rows, err
}

// keyList formats the quoted name and the index of each column.
func keyList(key []*sqldb.Column, format string) string {
	items := make([]string, len(key))
	for i, c := range key {
		items[i] = fmt.Sprintf(format, sqldb.PostgreSQL.Quote(c.Name), i)
	}
	return strings.Join(items, ", ")
}

func (p *postgresPipe) query(ctx context.Context, query string) (rows []bound, _ error) {
	result := p.from.ExecParams(ctx, query, nil, nil, nil, nil).Read()
	for _, row := range result.Rows {
		rows = append(rows, row)
	}
	return rows, result.Err
}

func parseFloat(text []byte) float64 {
	n, _ := strconv.ParseFloat(string(text), 64) // NULL is 0
	return n
}

func classifyPostgres(err error) failure {
	const uniqueViolation, exclusionViolation = "23505", "23P01"
	switch e, ok := errors.AsType[*pgconn.PgError](err); {
	case !ok, slices.Contains([]string{"08", "25", "28", "40", "53", "55", "57", "58"}, e.Code[:min(len(e.Code), 2)]):
		return transient
	case e.Code == uniqueViolation, e.Code == exclusionViolation:
		return conflict
	}
	return rejected
}
