package source

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/weirstream/weir/connect/connectors/sql/internal/database"
)

// mariadb is MySQL too.
type mariadb struct{}

func (mariadb) now() string { return "now(6)" }

func (mariadb) tables(ctx context.Context, db *database.DB, schema string, kinds []string, _ bool) ([]database.Table, error) {
	rows, err := db.QueryContext(ctx, `SELECT CASE WHEN table_schema = database() THEN '' ELSE table_schema END, table_name
		FROM information_schema.tables WHERE table_schema = CASE WHEN ? = '' THEN database() ELSE ? END
		AND (table_type = 'BASE TABLE' AND ? OR table_type = 'VIEW' AND ?) ORDER BY 1, 2`, schema, schema, has(kinds, "TABLE"), has(kinds, "VIEW"))
	return database.Collect(rows, err, func(r *sql.Rows, t *database.Table) error { return r.Scan(&t.Schema, &t.Name) })
}

// open reads the status of InnoDB. The table innodb_trx tells the same, but it can be old: it
// is renewed only after nobody has read it for a while.
func (mariadb) open(ctx context.Context, db *database.DB, _ bool) ([]string, error) {
	var engine, name, status string
	err := db.QueryRowContext(ctx, "SHOW ENGINE INNODB STATUS").Scan(&engine, &name, &status)
	if e := (*mysql.MySQLError)(nil); errors.As(err, &e) && e.Number == 1227 {
		to := "its user"
		var user string
		if db.QueryRowContext(ctx, "SELECT current_user()").Scan(&user) == nil {
			at := strings.LastIndexByte(user, '@')
			to = "'" + strings.ReplaceAll(user[:at], "'", "''") + "'@'" + user[at+1:] + "'"
		}
		return nil, fmt.Errorf("%w; the source looks at open transactions, because rows that commit late would be lost; let somebody who may do so run: GRANT PROCESS ON *.* TO %s; or set transaction.fence=false", err, to)
	}
	if err != nil {
		return nil, err
	}
	return writers(status)
}

// writers finds the transactions that write. One has a number from its first row on; before
// that, its statement has locked tables.
func writers(status string) ([]string, error) {
	if strings.Contains(status, "\n... truncated...") {
		return nil, errors.New("SHOW ENGINE INNODB STATUS does not show all transactions, because there are too many connections; transaction.fence=false does without it, and loses rows that commit late")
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
		if err == nil && number < 1<<48 && !strings.HasPrefix(state, "not started") { // MySQL gives larger ones to those that only read
			open = append(open, lastingName+id)
			continue
		}
		if _, locked, _ := strings.Cut(lines[min(i+1, len(lines)-1)], ", locked "); locked != "" && locked != "0" {
			open = append(open, "statement of "+id)
		}
	}
	return open, nil
}

func (mariadb) time(t time.Time) any { return t.Format(timeLayout) }
