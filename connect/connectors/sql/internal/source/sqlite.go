package source

import (
	"context"
	"database/sql"
	"errors"
	"math/big"
	"strconv"
	"strings"
	"time"

	driver "modernc.org/sqlite"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/decode"
)

type sqlite struct{}

func (sqlite) relations(ctx context.Context, db *database.DB, _ func(string) bool) ([]relation, error) {
	rows, err := db.QueryContext(ctx, `SELECT name, upper(type) FROM sqlite_master
		WHERE name NOT LIKE 'sqlite\_%' ESCAPE '\' AND type IN ('table', 'view') ORDER BY 1`)
	return database.Collect(rows, err, func(r *sql.Rows, t *relation) error { return r.Scan(&t.Name, &t.kind) })
}

// keyColumn orders by bytes, which differ whenever any collation distinguishes two values. The unary plus hides the
// declared type, which would make the driver parse times.
func (sqlite) keyColumn(db *database.DB, c database.Column) keyColumn {
	name := db.Quote(c.Name)
	return keyColumn{Column: c, order: name + " COLLATE BINARY", read: "+" + name, compare: operand{expr: name + " COLLATE BINARY"}}
}

func (sqlite) selectKeyword(*database.DB, []keyColumn) string { return "SELECT" }

func (sqlite) number(expr string, n *big.Int) operand {
	if n.IsInt64() {
		return operand{expr: expr, value: n.Int64()}
	}
	return operand{expr: expr, before: "CAST(", after: " AS REAL)", value: n.String()}
}

// isNumber leaves out the text that a column for numbers may hold, which sorts after all of them.
func (sqlite) isNumber(c column) string {
	if decode.IsInteger(c.Column) {
		return c.expr + " <= 9223372036854775807"
	}
	return c.expr + " IS NOT NULL"
}

// counter reads the AUTOINCREMENT counter. A plain rowid has none: it moves back whenever the last row is deleted.
func (sqlite) counter(ctx context.Context, db *database.DB, t database.Table, _ string) (*big.Int, error) {
	exists, err := queryNumber(ctx, db, "SELECT 1 FROM sqlite_master WHERE name = 'sqlite_sequence'")
	if exists == nil {
		return nil, err
	}
	return queryNumber(ctx, db, "SELECT seq FROM sqlite_sequence WHERE name = ?", t.Name)
}

// file returns the version of the whole schema, since a table that is created again can get the pages of the former one.
func (sqlite) file(ctx context.Context, db *database.DB, _ database.Table) (id string, err error) {
	err = db.QueryRowContext(ctx, "PRAGMA schema_version").Scan(&id)
	return id, err
}

func (sqlite) isUTC(context.Context, *database.DB) (bool, error) { return true, nil }

func (sqlite) now(ctx context.Context, db *database.DB) (time.Time, error) {
	return queryTime(ctx, db, "SELECT strftime('%Y-%m-%d %H:%M:%f', 'now')")
}

// zoneOfText extracts the part of a time string after the seconds; {t} is replaced by that string.
const zoneOfText = "ltrim(substr({t}, 20), '.0123456789')"

// timeExpr counts microseconds since 1970, and is null for other values. SQLite has no type for times: one column
// may hold text in several forms and numbers in several units, which it would compare as they are. Its own functions round
// to milliseconds, so they get the whole seconds only. Numbers are read as package decode reads them.
func (sqlite) timeExpr(expr string) string {
	const template = `CASE WHEN {t} GLOB '[0-9][0-9][0-9][0-9]-*' THEN 1000000 * unixepoch(substr({t}, 1, 19)
			|| CASE WHEN ltrim({z}) GLOB '[+-][0-9][0-9][0-9][0-9]*' THEN substr(ltrim({z}), 1, 3) || ':' || substr(ltrim({z}), 4, 2)
				WHEN {z} GLOB '[+-][0-9][0-9]' THEN {z} || ':00' ELSE {z} END)
			+ CAST(substr(substr({t}, 21, max(0, length({t}) - 20 - length({z}))) || '000000', 1, 6) AS INTEGER)
		WHEN typeof({t}) IN ('integer', 'real') OR typeof({t}) = 'text' AND {t} GLOB '[0-9]*' AND {t} NOT GLOB '*[^0-9.]*' THEN CAST(
			CASE WHEN {t} + 0 BETWEEN 1721059 AND 5373485 THEN round(({t} - 2440587.5) * 86400000) * 1000
				WHEN abs({t} + 0.0) < 1e11 THEN round({t} * 1000000) WHEN abs({t} + 0.0) < 1e14 THEN {t} * 1000
				WHEN abs({t} + 0.0) < 1e17 THEN {t} ELSE {t} / 1000 END AS INTEGER) END`
	return strings.ReplaceAll(strings.ReplaceAll(template, "{z}", zoneOfText), "{t}", expr)
}

func (sqlite) time(t time.Time) any { return decode.InZone(t, time.UTC).UnixMicro() }

func (s sqlite) timeText(expr, text string, _ bool) operand {
	t, _ := decode.ParseTime(text) // the source formatted it from a time; if it is invalid, all rows are sent again
	return operand{expr: expr, value: s.time(t)}
}

// zoned samples one row: numbers and text with a zone are instants.
func (sqlite) zoned(ctx context.Context, db *database.DB, from string, c column) (zoned, known bool, err error) {
	if db.Zone == time.UTC {
		return true, true, nil
	}
	test := strings.ReplaceAll("{t} NOT GLOB '[0-9][0-9][0-9][0-9]-*' OR "+zoneOfText+" <> ''", "{t}", c.expr)
	sample, err := queryNumber(ctx, db, "SELECT "+test+" FROM "+from+" WHERE "+c.expr+" IS NOT NULL LIMIT 1")
	return sample != nil && sample.Sign() != 0, sample != nil, err
}

func (sqlite) toInstant(context.Context, *database.DB) (string, error) { return "", nil }

func (sqlite) origin(context.Context, *scan) (origin, error) { return origin{}, nil }

func (sqlite) constantDefaults(ctx context.Context, db *database.DB, t database.Table) (all []columnDefault, err error) {
	found, err := database.Describe(ctx, db, db, t)
	for _, c := range found.Columns {
		if literal.MatchString(c.Default) {
			all = append(all, columnDefault{column: c.Name, expr: c.Default})
		}
	}
	return all, err
}

func (sqlite) role(context.Context, *database.DB) (server, error) { return server{}, nil }

func (sqlite) errorCode(err error) string {
	if e, ok := errors.AsType[*driver.Error](err); ok {
		return strconv.Itoa(e.Code())
	}
	return ""
}

// openTransactions detects an active writer by trying to take the write lock.
func (sqlite) openTransactions(ctx context.Context, db *database.DB, _ bool) ([]string, error) {
	tx, err := db.BeginTx(ctx, nil) // an immediate one
	if err == nil {
		return nil, tx.Rollback()
	}
	if e := (*driver.Error)(nil); errors.As(err, &e) {
		switch e.Code() & 0xff {
		case 5, 6: // busy, locked
			return []string{stableNamePrefix + "of another program"}, nil
		case 8: // read-only
			return nil, nil
		}
	}
	return nil, err
}
