package snapshot

import (
	"cmp"
	"context"
	"crypto/sha256"
	"database/sql"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstream/weir/connect/connectors/mysql/internal/catalog"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/config"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/table"
)

// ErrNoKey means that rows cannot be paged, or matched with streamed changes.
var ErrNoKey = errors.New("the rows have no primary key or unique index of NOT NULL columns")

// scan reads a table with one query, in key order if it has a key.
type scan struct {
	table     *table.Table
	name      string   // quoted
	statement string   // the user's SELECT statement, or ""
	omitted   []string // the columns that it lacks, quoted
	key       []string // the key columns; nil if the scan cannot be resumed
	after     []string // the key after which it starts, as literals; nil for the first row

	rows    *sql.Rows
	cancel  context.CancelFunc
	values  []sql.RawBytes
	targets []any
}

func quote(name catalog.Name) string { return config.Quote(name.Database, name.Table) }

// newScan takes a table's metadata lock, which blocks DDL until the transaction releases it, and reads its definition.
func (s *Server) newScan(ctx context.Context, c *session, name catalog.Name, statement string) (x *scan, err error) {
	x = &scan{name: quote(name), statement: statement}
	if err := c.run(ctx, catalog.Select+"1 FROM "+x.name+" LIMIT 0"); err != nil {
		return nil, err
	}
	if x.table, err = s.Catalog.Table(ctx, c, name.Database, name.Table); err != nil {
		return nil, err
	}
	x.key = x.table.Unique
	if statement == "" {
		return x, nil
	}
	return x, x.findOmitted(ctx, c)
}

// findOmitted finds the columns that the user's statement does not select.
func (x *scan) findOmitted(ctx context.Context, c *session) error {
	rows, err := c.QueryContext(ctx, catalog.Select+"* FROM "+x.source()+" LIMIT 0")
	if err != nil {
		return err
	}
	selected, err := rows.Columns()
	for i := range x.table.Columns {
		column := x.table.Columns[i].Name
		if slices.ContainsFunc(selected, func(name string) bool { return strings.EqualFold(name, column) }) {
			continue
		}
		x.omitted = append(x.omitted, config.Quote(column))
		if slices.Contains(x.key, column) {
			err = cmp.Or(err, fmt.Errorf("the statement must select the key column %s (* omits invisible columns)", column))
		}
	}
	return errors.Join(err, rows.Close())
}

// warnOmitted logs the omitted columns at the start of a table.
func (x *scan) warnOmitted(log *slog.Logger) {
	if len(x.omitted) > 0 && x.after == nil {
		log.Warn("the snapshot's statement does not select some columns, so they are null; * omits invisible columns",
			slog.String("table", x.name), slog.Any("columns", x.omitted))
	}
}

// keepOrder reads the rows in the order of the user's statement. The servers sort a derived table only if it has a limit.
func (x *scan) keepOrder() {
	x.key = nil
	if !regexp.MustCompile(`(?i)\blimit\s+\d`).MatchString(x.statement) {
		x.appendClause("LIMIT 9223372036854775807")
	}
}

// appendClause appends a clause to the user's statement, if there is one.
func (x *scan) appendClause(clause string) {
	if x.statement != "" {
		x.statement += "\n" + clause
	}
}

// source returns the FROM clause. Line breaks end any comment in the user's statement.
func (x *scan) source() string {
	if x.statement == "" {
		return x.name
	}
	derived := "(" + x.statement + "\n) AS selected"
	if len(x.omitted) > 0 {
		derived += " CROSS JOIN (SELECT NULL AS " + strings.Join(x.omitted, ", NULL AS ") + ") AS omitted"
	}
	return derived
}

// signature identifies the order of the keys. A saved key is valid only with the same signature.
func (x *scan) signature() string {
	sum := sha256.Sum256([]byte(x.table.Signature(x.key)))
	return hex.EncodeToString(sum[:8])
}

// resumeAfter makes the scan start after a key from an offset, and reports whether that key is still valid.
func (x *scan) resumeAfter(key []string, signature string) bool {
	invalid := func(text string) bool { return !table.IsLiteral(text) }
	if len(key) == 0 || len(key) != len(x.key) || signature != x.signature() || slices.ContainsFunc(key, invalid) {
		return false
	}
	x.after = key
	return true
}

// query returns the statement that selects the remaining rows that meet a condition, which may be empty.
func (x *scan) query(condition string) string {
	var columns, operands, conditions []string
	for _, name := range x.key {
		columns, operands = append(columns, config.Quote(name)), append(operands, x.table.Operand(name))
	}
	if condition != "" {
		conditions = append(conditions, "("+condition+"\n)")
	}
	if x.after != nil {
		conditions = append(conditions, greater(operands, x.after))
	}
	query := catalog.Select + x.table.SelectList()
	if x.statement == "" { // which may select any text in the place of a document
		query += x.table.TypeListings()
	}
	query += " FROM " + x.source()
	if len(conditions) > 0 {
		query += " WHERE " + strings.Join(conditions, " AND ")
	}
	if len(columns) > 0 {
		query += " ORDER BY " + strings.Join(columns, ", ")
	}
	return query
}

// greater returns the condition that one key sorts after another. The servers use no index range for (a, b) > (1, 2).
func greater(left, right []string) string {
	if len(left) == 1 {
		return left[0] + " > " + right[0]
	}
	return fmt.Sprintf("(%[1]s > %[2]s OR %[1]s = %[2]s AND %[3]s)", left[0], right[0], greater(left[1:], right[1:]))
}

// sortsAfter compares two keys. The server compares all but integers, because the order depends on types and collations.
func sortsAfter(ctx context.Context, c *session, key, other []string) (after bool, err error) {
	for i := range key {
		if key[i] == other[i] {
			continue
		}
		a, errA := strconv.ParseInt(key[i], 10, 64)
		b, errB := strconv.ParseInt(other[i], 10, 64)
		if errA == nil && errB == nil && a != b {
			return a > b, nil
		}
		var result sql.NullBool
		if err := c.QueryRowContext(ctx, "SELECT "+greater(key[i:], other[i:])).Scan(&result); err != nil {
			return false, err
		}
		if !result.Valid {
			return false, errIncomparable
		}
		return result.Bool, nil
	}
	return false, nil
}

// errIncomparable means that the order of two keys is unknown.
var errIncomparable = errors.New("the keys cannot be compared")

// start sends a query. ctx must last until the scan is closed.
func (x *scan) start(ctx context.Context, c *session, query string) (err error) {
	ctx, x.cancel = context.WithCancel(ctx)
	if x.rows, err = c.QueryContext(ctx, query); err != nil {
		return err
	}
	columns, err := x.rows.Columns()
	x.values, x.targets = make([]sql.RawBytes, len(columns)), make([]any, len(columns))
	for i := range x.values {
		x.targets[i] = &x.values[i]
	}
	return err
}

// next returns the next row, or nil after the last one.
func (x *scan) next() (table.Row, error) {
	if !x.rows.Next() {
		return nil, x.rows.Err()
	}
	if err := x.rows.Scan(x.targets...); err != nil {
		return nil, err
	}
	return x.table.ScanRow(x.values)
}

func (x *scan) keyOf(row table.Row) []string {
	key, _ := x.table.Literals(row, x.key) // a table has its own key columns
	return key
}

// close ends the query. If rows are left it breaks the connection, because the driver would otherwise read them all.
func (x *scan) close() {
	if x.cancel != nil {
		x.cancel()
	}
	if x.rows != nil {
		_ = x.rows.Close() // next has returned any error that matters
	}
}
