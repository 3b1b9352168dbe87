package sqldb

import (
	"context"
	"errors"
	"regexp"

	"github.com/go-sql-driver/mysql"
)

// ownedGTID matches the number of a transaction, and its thread.
var ownedGTID = regexp.MustCompile(`\d+#\d+`)

const runningWriters = `SELECT concat('transaction ', trx_id) FROM information_schema.innodb_trx
	LEFT JOIN information_schema.processlist p ON p.id = trx_mysql_thread_id WHERE trx_rows_modified > 0 AND NOT p.command <=> 'Sleep'`

// Commits names the transactions that may be in MySQL's binlog, but not visible yet. Each is visible once a call no longer names it.
//
// Those without a GTID are only counted, and a busy server always has some. They are among the writers that are running a statement.
func (db *DB) Commits(ctx context.Context) ([]string, error) {
	owned, err := db.Value(ctx, "SELECT @@global.gtid_owned")
	if err != nil {
		return nil, err
	}
	names := ownedGTID.FindAllString(owned, -1)
	anonymous, err := db.Rows(ctx, "SHOW GLOBAL STATUS WHERE variable_name = 'Ongoing_anonymous_transaction_count' AND value <> '0'")
	if len(anonymous) == 0 {
		return names, err
	}
	const accessDenied = 1227
	rows, err := db.Rows(ctx, runningWriters)
	if e, ok := errors.AsType[*mysql.MySQLError](err); ok && e.Number == accessDenied {
		return append(names, "any that is committing; if the server is never idle, give its user the privilege PROCESS, and start the copy again"), nil
	}
	for _, row := range rows {
		names = append(names, row[0])
	}
	return names, err
}
