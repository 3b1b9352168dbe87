package source

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/big"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/decode"
	"github.com/weirstream/weir/connect/plugin"
)

// scan reads one table or query, in one pass after another. A pass is one statement, which returns the rows after the
// position in the order of their time, number and key. Rows with the same time and number are a group.
type scan struct {
	db           *conn
	config       plugin.Config
	log          *slog.Logger
	status       *status
	name         string         // table name or "query", for messages
	table        database.Table // empty for a query
	from         string         // the table, or the query as a subquery; "" if the query is used as written
	query        string
	suffix       string
	mode         string
	topic        string
	pollInterval time.Duration
	delay        time.Duration
	fenced       bool
	decoder      decode.Decoder

	layout
	origin      origin
	defaults    defaults
	history     history
	witness     witness
	describedAt time.Time // zero if the layout has to be read again

	partition map[string]any
	pos       position          // after the last batch
	saved     map[string]any    // the offset that the worker has
	unsaved   []plugin.Position // to be returned before any row
	due       time.Time
	next      *plan // of the next pass, while it waits for its fence
	pass      *pass // nil between passes
	failed    error // ends the task
	schema    *plugin.Schema
	keySchema *plugin.Schema // nil without key.mode
	end       tableEnd
	progress  progress
}

// layout describes how the rows of a scan are selected and ordered.
type layout struct {
	columns  []database.Column
	number   *column // nil for none
	times    []column
	timeExpr string
	tick     time.Duration  // resolution of the time columns
	local    *time.Location // zone that converts the database's times to position times
	clock    *time.Location // in which the database's times are written
	temporal bool           // the times have a type for dates or times
	mixed    bool           // some time columns hold instants, and timeExpr converts the others
	key      []keyColumn    // orders the rows of a group; nil for none
}

// column is an incrementing or timestamp column.
type column struct {
	database.Column
	expr string // in WHERE and ORDER BY
}

func newScan(db *conn, c plugin.Config, t database.Table, log *slog.Logger, status *status) *scan {
	s := &scan{
		db: db, config: c, log: log, status: status, table: t, mode: c.String("mode"), suffix: strings.TrimSpace(c.String("query.suffix")),
		pollInterval: c.Duration("poll.interval.ms"), delay: c.Duration(delayKey), fenced: c.Flag("transaction.fence"),
		decoder: decode.New(db.DB, c),
	}
	if s.mode == bulk || s.mode == incrementing && db.Kind == database.SQLite { // SQLite serializes its writers
		s.fenced = false
	}
	if !hasQuery(c) {
		s.name, s.from, s.topic = t.String(), database.Quoted(db, t), c.String("topic.prefix")+t.Name
		s.partition = map[string]any{"protocol": "1", "table": t.String()}
		return s
	}
	s.name, s.query, s.topic, s.partition = "query", db.nativeQuery(queryOf(c)), c.String("topic.prefix"), map[string]any{"query": "query"}
	var columns []string
	if s.timed() {
		columns = slices.Clone(c.List("timestamp.column.name"))
	}
	if s.numbered() {
		columns = append(columns, c.String("incrementing.column.name"))
	}
	if s.mode != bulk && (s.computesTime() || !isPlain(db.tokens(s.query), columns)) {
		s.from = subquery(s.query)
	}
	return s
}

func subquery(query string) string { return "(" + query + "\n) AS weir_query" }

func (s *scan) timed() bool    { return s.mode == timestamp || s.mode == both }
func (s *scan) numbered() bool { return s.mode == incrementing || s.mode == both }

// describe reads the layout from the database, and raises a condition for anything that may hide rows from the scan.
func (s *scan) describe(ctx context.Context) (err error) {
	l := layout{local: time.UTC, clock: s.db.Zone}
	if l.columns, err = s.readColumns(ctx); err != nil {
		return err
	}
	if s.timed() {
		err = s.blameColumn(s.chooseTimes(ctx, &l), "timestamp.column.name", "timestamp.columns.mapping")
	}
	if err == nil && s.numbered() {
		err = s.blameColumn(s.chooseNumber(ctx, &l), "incrementing.column.name", "incrementing.column.mapping")
	}
	// In bulk mode a suffix may have WHERE or ORDER BY, so the source can add neither.
	if err == nil && s.query == "" && (s.mode == timestamp || s.mode == bulk && s.suffix == "") {
		l.key, err = uniqueKey(ctx, s.db, s.table, l.columns)
	}
	if err != nil {
		return err
	}
	s.layout = l
	for _, check := range []func(context.Context) error{s.checkZone, s.checkRowSecurity, s.checkOrder} {
		if err := check(ctx); err != nil {
			return err
		}
	}
	if _, err := s.server(ctx); err != nil {
		return err
	}
	s.describedAt = time.Now()
	return nil
}

// blameColumn attributes an error to the key that names the scan's column: the mapping if that has the table, or else key.
func (s *scan) blameColumn(err error, key, mapping string) error {
	switch {
	case err == nil:
		return nil
	case s.query == "" && mapped(s.config, mapping, s.table, s.db.location) != nil:
		return keyError{err, mapping}
	}
	return keyError{err, key}
}

func (s *scan) readColumns(ctx context.Context) ([]database.Column, error) {
	if s.query != "" {
		return s.queryColumns(ctx)
	}
	columns, err := s.db.columns(ctx, s.table)
	if err != nil || len(columns) > 0 {
		return columns, err
	}
	if err := s.db.CheckPrivileges(ctx, "SELECT", s.table); err != nil {
		return nil, err
	}
	return nil, fmt.Errorf("table %s is gone; the connector continues without it after table.poll.interval.ms, or a restart", s.table)
}

func (s *scan) queryColumns(ctx context.Context) ([]database.Column, error) {
	if s.mode == bulk {
		return nil, nil
	}
	if limitsRows(outermost(s.db.tokens(s.query))) {
		return nil, errors.New("the query limits its rows, so the source would never see the others; move the limit to query.suffix")
	}
	rows, err := s.db.QueryContext(ctx, s.selectAll()+"\nWHERE 1 = 0")
	if err != nil {
		return nil, fmt.Errorf("%w; the source adds WHERE and ORDER BY to the query, which must be one SELECT without parameters, "+
			"with a different name for each column", s.mask(err))
	}
	defer func() { _ = rows.Close() }()
	types, err := rows.ColumnTypes()
	return resultColumns(s.db, types, nil), errors.Join(err, rows.Err())
}

func (s *scan) checkRowSecurity(ctx context.Context) error {
	if s.db.Kind != database.PostgreSQL {
		return nil
	}
	hidden, err := hidesRows(ctx, s.db.DB, s.selectAll())
	if err != nil {
		return err
	}
	s.update(rowSecurity, hidden, "For %s, row security applies: rows that its policies hide from the connector's user are not sent, "+
		"not even if they become visible after the offset has passed them.", s.name)
	return nil
}

func (s *scan) chooseNumber(ctx context.Context, l *layout) error {
	name := s.config.String("incrementing.column.name")
	if names := mapped(s.config, "incrementing.column.mapping", s.table, s.db.location); s.query == "" && names != nil {
		name = names[0]
	}
	if name == "" {
		i := slices.IndexFunc(l.columns, func(c database.Column) bool { return c.AutoIncrement })
		if i < 0 {
			return fmt.Errorf("table %s has no auto-increment column; name a column in incrementing.column.name or "+
				"incrementing.column.mapping, or use another mode", s.name)
		}
		name = l.columns[i].Name
	}
	c, err := s.resolve(l.columns, name, "incrementing.column.name or incrementing.column.mapping")
	if err != nil {
		return err
	}
	if l.number = &c; c.expr != s.db.Quote(c.Name) {
		return s.checkQualified(ctx, c)
	}
	return s.checkNulls(c)
}

// checkQualified rejects a join that is ordered by o.id but returns another table's id, whose values would become the
// position. No driver reports a column's table, so it filters by a value that the query returned and compares the result.
func (s *scan) checkQualified(ctx context.Context, c column) error {
	f := &filter{db: s.db, conditions: []string{s.db.isNumber(c)}}
	last, err := s.largest(ctx, f, c.expr, []column{c})
	n := parseInteger(last)
	if err != nil || n == nil {
		return err
	}
	f.add(s.db.number(c.expr, n), "=")
	requeried, err := s.largest(ctx, f, c.expr, []column{c})
	if m := parseInteger(requeried); err == nil && (m == nil || m.Cmp(n) != 0) {
		return wrongColumnError(c)
	}
	return err
}

func wrongColumnError(c column) error {
	return fmt.Errorf("the column %s that the query returns is not %s; select that one under its own name", c.Name, c.expr)
}

// resolve finds the column that a config key names. The name may be qualified, as in o.id.
func (s *scan) resolve(columns []database.Column, name, key string) (column, error) {
	c, table := database.Find(columns, name), ""
	if c == nil {
		parts := database.ParseTable(name)
		c, table = database.Find(columns, parts.Name), parts.Schema
	}
	if c == nil {
		return column{}, fmt.Errorf("%s has no column %s; name one that it returns in %s", s.name, name, key)
	}
	if n := len(slices.DeleteFunc(slices.Clone(columns), func(o database.Column) bool { return o.Name != c.Name })); n > 1 {
		return column{}, fmt.Errorf("the query returns %d columns called %s; give the others another name with AS", n, c.Name)
	}
	expr := s.db.Quote(c.Name)
	if table == "" || s.from != "" {
		return column{*c, expr}, nil
	}
	// Quotes make a name case-sensitive, so the table is written as the query has it.
	if quoted := s.db.Quote(table); strings.Contains(s.query, quoted) || !regexp.MustCompile(`^[\pL_][\pL\d_]*$`).MatchString(table) {
		table = quoted
	}
	return column{*c, table + "." + expr}, nil
}

// checkNulls rejects columns that can all be null at the same time. For a query, nullability is unknown.
func (s *scan) checkNulls(columns ...column) error {
	if s.query != "" || !s.config.Flag("validate.non.null") || slices.ContainsFunc(columns, func(c column) bool { return !c.Nullable }) {
		return nil
	}
	names := make([]string, len(columns))
	for i, c := range columns {
		names[i] = c.Name
	}
	return fmt.Errorf("column %s of %s allows null, and such rows would be lost; make it NOT NULL, "+
		"with a constraint that is valid for all rows, or set validate.non.null=false", strings.Join(names, ", "), s.name)
}

func (s *scan) initialNumber() *big.Int { return big.NewInt(s.config.Int("incrementing.initial")) }

// explain adds advice to an error.
func (s *scan) explain(err error) error {
	if s.query != "" { // its tables are not known
		return s.db.Advise(s.mask(err))
	}
	return s.db.Explain(err, "SELECT", s.table)
}

// mask removes the server's message from an error of a masked query, because it may quote the statement.
func (s *scan) mask(err error) error {
	if code := s.db.errorCode(err); code != "" && s.config.Has("query.masked") {
		return fmt.Errorf("the database refused query.masked with error %s; to see its message, set it as query", code)
	}
	return err
}
