package source

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/big"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/weirstream/weir/connect/connectors/internal/database"
)

// roleInterval is how long a MySQL server's role is cached, because the query for it lists all connections.
const roleInterval = 5 * time.Second

// mariadb is the dialect for MariaDB and MySQL.
type mariadb struct {
	server    server
	checkedAt time.Time
}

func (*mariadb) relations(ctx context.Context, db *database.DB, wanted func(string) bool) (all []relation, err error) {
	rows, err := db.QueryContext(ctx, "SELECT schema_name FROM information_schema.schemata ORDER BY 1")
	schemas, err := database.Collect(rows, err, func(r *sql.Rows, name *string) error { return r.Scan(name) })
	if err != nil {
		return nil, err
	}
	for _, schema := range schemas {
		if !wanted(schema) {
			continue
		}
		rows, err := db.QueryContext(ctx, `SELECT table_name, CASE table_type WHEN 'VIEW' THEN 'VIEW' ELSE 'TABLE' END
			FROM information_schema.tables WHERE table_schema = ? AND table_type IN ('BASE TABLE', 'SYSTEM VERSIONED', 'VIEW') ORDER BY 1`, schema)
		some, err := database.Collect(rows, err, func(r *sql.Rows, t *relation) error {
			t.Schema = schema
			return r.Scan(&t.Name, &t.kind)
		})
		if err != nil {
			return nil, err
		}
		all = append(all, some...)
	}
	return all, nil
}

// keyColumn compares every numerically ordered type as an exact number. With a plain parameter, an enum would be compared
// by its name, a large integer as a float, and a zero date not at all.
func (*mariadb) keyColumn(db *database.DB, c database.Column) keyColumn {
	name := db.Quote(c.Name)
	k := keyColumn{Column: c, order: name, read: name, compare: operand{expr: name}}
	switch c.Kind {
	case "tinyint", "smallint", "mediumint", "int", "bigint", "decimal":
		k.compare = decimalOperand(name, c.Scale, nil)
	case "enum", "set", "bit":
		k.read = "CAST(" + name + " AS UNSIGNED)"
		k.compare = decimalOperand(k.read, 0, nil)
	case "date", "datetime", "timestamp", "time", "year":
		k.read = "CAST(" + name + " AS DECIMAL(65, 6))"
		k.compare = decimalOperand(k.read, 6, nil)
	case "float", "double":
		k.read = name + " + 0e0"
		k.compare.expr = k.read
	case "binary", "varbinary":
		k.read, k.compare.before, k.compare.after = "HEX("+name+")", "UNHEX(", ")"
	}
	return k
}

func decimalOperand(expr string, scale int, value any) operand {
	return operand{expr: expr, before: "CAST(", after: fmt.Sprintf(" AS DECIMAL(65, %d))", scale), value: value}
}

// selectKeyword makes the server sort strings by all their bytes instead of the first 1,024.
func (*mariadb) selectKeyword(db *database.DB, key []keyColumn) string {
	switch {
	case !slices.ContainsFunc(key, func(c keyColumn) bool { return c.Kind == "varchar" || c.Kind == "varbinary" }):
		return "SELECT"
	case db.Kind == database.MariaDB:
		return "SET STATEMENT max_sort_length = 16384 FOR SELECT"
	}
	return "SELECT /*+ SET_VAR(max_sort_length = 16384) */"
}

func (*mariadb) number(expr string, n *big.Int) operand {
	if n.IsInt64() {
		return operand{expr: expr, value: n.Int64()}
	}
	return decimalOperand(expr, 0, n.String())
}

func (*mariadb) isNumber(c column) string { return c.expr + " IS NOT NULL" }

// counter reads the definition of the table, since MySQL's information_schema has a copy that may be a day old.
func (m *mariadb) counter(ctx context.Context, db *database.DB, t database.Table, _ string) (*big.Int, error) {
	var name, definition string
	err := db.QueryRowContext(ctx, "SHOW CREATE TABLE "+database.Quoted(db, t)).Scan(&name, &definition)
	if m.errorCode(err) == "1142" { // the user has privileges on columns only
		return nil, nil
	}
	options := regexp.MustCompile(`(?m)^\) ENGINE=\w+(?: AUTO_INCREMENT=(\d+))?`).FindStringSubmatch(definition)
	switch {
	case options == nil:
		return nil, err
	case options[1] == "":
		return new(big.Int), nil
	}
	next := parseInteger(options[1])
	return next.Sub(next, big.NewInt(1)), nil
}

// file needs the privilege PROCESS, as the fence does. It knows InnoDB's tables, unless their names have characters that a file name escapes.
func (m *mariadb) file(ctx context.Context, db *database.DB, t database.Table) (id string, err error) {
	dictionary := "innodb_tables"
	if db.Kind == database.MariaDB {
		dictionary = "innodb_sys_tables"
	}
	err = db.QueryRowContext(ctx, "SELECT coalesce(sum(table_id), '') FROM information_schema."+dictionary+
		" WHERE substring_index(name, '#', 1) = concat(coalesce(nullif(?, ''), database()), '/', ?)", t.Schema, t.Name).Scan(&id)
	if m.errorCode(err) != "" {
		return "", nil
	}
	return id, err
}

// isUTC asks for the global zone, because the source's own sessions are in UTC.
func (*mariadb) isUTC(ctx context.Context, db *database.DB) (utc bool, err error) {
	err = db.QueryRowContext(ctx, `SELECT convert_tz(now(), '+00:00', @@global.time_zone) <=> now()
		AND convert_tz(now() + INTERVAL 6 MONTH, '+00:00', @@global.time_zone) <=> now() + INTERVAL 6 MONTH`).Scan(&utc)
	return utc, err
}

func (*mariadb) now(ctx context.Context, db *database.DB) (time.Time, error) {
	return queryTime(ctx, db, "SELECT now(6)")
}

func (*mariadb) timeExpr(expr string) string { return expr }

// timeText compares the digits of a date, since MySQL rejects a parameter such as 0000-00-00.
func (*mariadb) timeText(expr, text string, temporal bool) operand {
	if !temporal {
		return operand{expr: expr, value: text}
	}
	return decimalOperand("CAST("+expr+" AS DECIMAL(65, 6))", 6, strings.NewReplacer("-", "", ":", "", " ", "").Replace(text))
}

func (*mariadb) zoned(_ context.Context, _ *database.DB, _ string, c column) (zoned, known bool, err error) {
	return c.Zoned, true, nil
}

// toInstant needs the server's time zone tables, without which CONVERT_TZ returns null.
func (*mariadb) toInstant(ctx context.Context, db *database.DB) (format string, err error) {
	var converts bool
	err = db.QueryRowContext(ctx, "SELECT CONVERT_TZ('2020-01-01', ?, '+00:00') IS NOT NULL", db.Zone.String()).Scan(&converts)
	if converts {
		format = "CONVERT_TZ(%s, %s, '+00:00')"
	}
	return format, err
}

// origin follows the names in a query and in the definitions of views. Sequences need no check: all sessions share their cache.
func (*mariadb) origin(ctx context.Context, s *scan) (origin, error) {
	type entry struct {
		database.Table
		engine, definition string
	}
	schemas, names := []any{cmp.Or(s.table.Schema, s.db.defaultDB)}, []any{s.table.Name}
	follow := func(text string) {
		all := s.db.tokens(text)
		for i, t := range all {
			if name := t.name(); i+1 < len(all) && all[i+1].is(".") && !slices.Contains(schemas, any(name)) {
				schemas = append(schemas, name)
			} else if name != "" && !slices.Contains(names, any(name)) {
				names = append(names, name)
			}
		}
	}
	follow(s.query)
	for known := 0; known < len(schemas)+len(names); {
		known = len(schemas) + len(names)
		where := " WHERE table_schema IN (?" + strings.Repeat(", ?", len(schemas)-1) + ") AND table_name IN (?" +
			strings.Repeat(", ?", len(names)-1) + ")"
		rows, err := s.db.QueryContext(ctx, "SELECT table_schema, table_name, coalesce(upper(engine), ''), '' FROM information_schema.tables"+
			where+" UNION ALL SELECT table_schema, table_name, '', coalesce(view_definition, '') FROM information_schema.views"+where,
			slices.Concat(schemas, names, schemas, names)...)
		found, err := database.Collect(rows, err, func(r *sql.Rows, e *entry) error {
			return r.Scan(&e.Schema, &e.Name, &e.engine, &e.definition)
		})
		if err != nil {
			return origin{}, err
		}
		for _, e := range found {
			if slices.Contains([]string{"FEDERATED", "SPIDER", "CONNECT", "NDBCLUSTER"}, e.engine) {
				return origin{remote: e.String()}, nil
			}
			follow(e.definition)
		}
	}
	return origin{}, nil
}

// role looks for applier threads, which the members of a Galera cluster or a replication group have too. The fence already needs the
// privilege to see them, whereas SHOW REPLICA STATUS would need an additional one.
func (m *mariadb) role(ctx context.Context, db *database.DB) (server, error) {
	if time.Since(m.checkedAt) < roleInterval {
		return m.server, nil
	}
	err := db.QueryRowContext(ctx, `SELECT @@global.read_only NOT IN ('0', 'OFF')
		OR EXISTS (SELECT 1 FROM information_schema.processlist WHERE user = 'system user' AND command <> 'Daemon')`).Scan(&m.server.replica)
	if err == nil {
		m.checkedAt = time.Now()
	}
	return m.server, err
}

func (*mariadb) errorCode(err error) string {
	if e, ok := errors.AsType[*mysql.MySQLError](err); ok {
		return strconv.Itoa(int(e.Number))
	}
	return ""
}

// openTransactions reads the InnoDB status. The innodb_trx table has the same information but can be stale: it is
// refreshed only after it has not been read for a while.
func (*mariadb) openTransactions(ctx context.Context, db *database.DB, _ bool) ([]string, error) {
	var engine, name, status string
	err := db.QueryRowContext(ctx, "SHOW ENGINE INNODB STATUS").Scan(&engine, &name, &status)
	if e := (*mysql.MySQLError)(nil); errors.As(err, &e) && e.Number == 1227 {
		to := "its user"
		var user string
		if db.QueryRowContext(ctx, "SELECT current_user()").Scan(&user) == nil {
			at := strings.LastIndexByte(user, '@')
			to = "'" + strings.ReplaceAll(user[:at], "'", "''") + "'@'" + user[at+1:] + "'"
		}
		return nil, fmt.Errorf("%w; the source lists open transactions so that rows that commit late are not lost; "+
			"ask a database administrator to run: GRANT PROCESS ON *.* TO %s; or set transaction.fence=false", err, to)
	}
	if err != nil {
		return nil, err
	}
	return parseWriters(status)
}

// parseWriters returns the transactions that write. A transaction gets an ID with its first row; before that, it is
// recognized by the tables that its statement has locked.
func parseWriters(status string) ([]string, error) {
	if strings.Contains(status, "\n... truncated...") {
		return nil, errors.New("SHOW ENGINE INNODB STATUS does not show all transactions, because there are too many connections; " +
			"transaction.fence=false skips this check, but loses rows that commit late")
	}
	var open []string
	lines := strings.Split(status, "\n")
	for i, line := range lines {
		rest, ok := strings.CutPrefix(line, "---TRANSACTION ")
		if !ok {
			continue
		}
		id, state, _ := strings.Cut(rest, ", ")
		number, err := strconv.ParseUint(id, 10, 64)
		if err == nil && number < 1<<48 && !strings.HasPrefix(state, "not started") { // MySQL gives larger IDs to read-only transactions
			open = append(open, stableNamePrefix+id)
			continue
		}
		if _, locked, _ := strings.Cut(lines[min(i+1, len(lines)-1)], ", locked "); locked != "" && locked != "0" {
			open = append(open, "statement of "+id)
		}
	}
	return open, nil
}

func (*mariadb) time(t time.Time) any { return t.Format(timeLayout) }
