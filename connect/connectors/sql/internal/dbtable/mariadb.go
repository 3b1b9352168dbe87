package dbtable

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/go-sql-driver/mysql"

	"github.com/weirstream/weir/connect/connectors/internal/database"
)

// WhereTable selects a table in information_schema. Its parameters are the table's name, and its schema twice.
const WhereTable = " WHERE table_name = ? AND table_schema = CASE WHEN ? = '' THEN database() ELSE ? END"

// mariadb is the dialect for MariaDB and MySQL.
type mariadb struct{ database.Dialect }

// MaxMySQLName is the longest name of a table or a column, in characters.
const MaxMySQLName = 64

// Larger statements are not faster.
const (
	maxInserts = 1024
	maxDeletes = 64
	maxBytes   = 1 << 20 // of the texts and bytes of several rows
)

func (mariadb) describe(ctx context.Context, db *database.DB, t *Table) (err error) {
	if t.Engine, err = QueryText(ctx, db, "SELECT t.engine FROM information_schema.tables t JOIN information_schema.engines e "+
		"ON e.engine = t.engine AND e.transactions = 'NO'"+WhereTable, t.Name, t.Schema, t.Schema); err != nil {
		return err
	}
	t.HidesKeys = !strings.HasPrefix(t.version, "CREATE TABLE")
	return db.QueryRowContext(ctx, "SELECT @@max_allowed_packet").Scan(&t.MaxValue)
}

// ColumnDefinition returns what follows the quoted name of a column in its table's definition, or "".
func ColumnDefinition(t *Table, quoted string) string {
	_, rest, _ := strings.Cut(t.version, "\n  "+quoted+" ")
	line, _, _ := strings.Cut(rest, "\n")
	return strings.TrimSuffix(line, ",")
}

// version returns the table definition, which is much faster to query than the columns.
func (m mariadb) version(ctx context.Context, q database.Querier, t database.Table) (string, error) {
	rows, err := q.QueryContext(ctx, "SHOW CREATE TABLE "+database.Quoted(m, t))
	found, err := database.Collect(rows, err, func(r *sql.Rows, text *string) error { return r.Scan(new(string), text) })
	if err != nil || len(found) != 1 { // a view, privileges on columns only, or no table
		described, err := database.Describe(ctx, m, q, t)
		return fmt.Sprint(described), err
	}
	definition := found[0]
	if i := strings.LastIndex(definition, "\n)"); i >= 0 { // the table options include the next AUTO_INCREMENT value
		before, after, _ := strings.Cut(definition[i:], " AUTO_INCREMENT=")
		definition = definition[:i] + before + strings.TrimLeft(after, "0123456789")
	}
	return definition, nil
}

// overflowExponent is an exponent that overflows a double. See upsert.
const overflowExponent = 710

// upsert guards against a trait of ON DUPLICATE KEY UPDATE: if a new key collides with a row in another
// unique key, it overwrites that row. PostgreSQL and SQLite report a duplicate then. An expression cannot
// signal an error here, so the guard causes an overflow, which execRows translates.
func (m mariadb) upsert(t *Table, key, others []string) string {
	var sets []string
	if i := slices.IndexFunc(t.Columns, func(c database.Column) bool { return !c.Generated }); i >= 0 {
		first := m.Quote(t.Columns[i].Name)
		sets = append(sets, first+" = "+first)
		generated := slices.ContainsFunc(key, func(name string) bool { return database.Find(t.Columns, name).Generated })
		if hasOtherKey := len(t.uniqueKeys) > 1 || len(t.uniqueKeys) == 1 && !t.IsUnique(key); hasOtherKey && !generated {
			same := make([]string, len(key))
			for i, name := range key {
				same[i] = m.Quote(name) + " <=> VALUES(" + m.Quote(name) + ")"
			}
			k := m.Quote(key[0])
			sets[0] = fmt.Sprintf("%s = IF(EXP(%d * (NOT (%s))) > 0, %s, %s)", k, overflowExponent, strings.Join(same, " AND "), k, k)
		} else if len(others) > 0 {
			sets = nil
		}
	}
	for _, name := range others {
		sets = append(sets, m.Quote(name)+" = VALUES("+m.Quote(name)+")")
	}
	return " ON DUPLICATE KEY UPDATE " + strings.Join(sets, ", ")
}

// Run uses multi-row statements. In MySQL they are equivalent to one statement per row: the server processes the rows
// in order, and checks constraints and runs triggers for each row before the next.
func (m mariadb) Run(ctx context.Context, tx *Transaction, changes []*Change) (*Change, error) {
	for _, c := range changes {
		maxRows := 1
		switch width := max(len(c.Params), 1); c.Kind {
		case Insert, Upsert, Stage:
			maxRows = min(maxInserts, m.MaxParams()/width)
		case Remove:
			maxRows = maxDeletes
		}
		for row := 0; row < c.Rows; {
			n := c.rowsThatFit(row, min(maxRows, c.Rows-row))
			if err := execRows(ctx, tx, c, row, n); err != nil {
				return c, err
			}
			row += n
		}
	}
	return nil, nil
}

// rowsThatFit returns how many of n rows share a statement: at least one. MariaDB logs a statement with its values, which escapes may
// double, and cannot search a binlog that has an event above max_allowed_packet.
func (c *Change) rowsThatFit(from, n int) int {
	size := 0
	for i := range n {
		for _, v := range c.ValuesOf(from+i, 1) {
			size += SizeOf(v)
		}
		if i > 0 && size > maxBytes {
			return i
		}
	}
	return n
}

// SizeOf returns the length of a parameter that is text or bytes, or 0.
func SizeOf(param any) int {
	switch x := param.(type) {
	case string:
		return len(x)
	case []byte:
		return len(x)
	case Expression:
		return len(x.Value) + len(x.After)
	}
	return 0
}

// Expression is a parameter with SQL around its placeholder. Only MariaDB and MySQL take it.
type Expression struct {
	Before, Value, After string
	Plain                string // the ordinary parameter, which it refines
}

func isExpression(param any) bool {
	_, is := param.(Expression)
	return is
}

// execExpanded runs a statement whose parameters may be expressions.
func execExpanded(ctx context.Context, tx *Transaction, statement string, params []any) error {
	if slices.ContainsFunc(params, isExpression) {
		statement, params = expand(statement, params)
	}
	_, err := tx.ExecContext(ctx, statement, params...)
	return err
}

func expand(statement string, params []any) (string, []any) {
	var text strings.Builder
	plain, inName := make([]any, 0, len(params)), false // the statement has no strings
	for _, c := range []byte(statement) {
		if inName = inName != (c == '`'); inName || c != '?' {
			text.WriteByte(c)
		} else if e, ok := params[len(plain)].(Expression); ok {
			text.WriteString(e.Before + "?" + e.After)
			plain = append(plain, e.Value)
		} else {
			text.WriteByte(c)
			plain = append(plain, params[len(plain)])
		}
	}
	return text.String(), plain
}

// execRows writes n rows of a change in one statement.
func execRows(ctx context.Context, tx *Transaction, c *Change, from, n int) (err error) {
	values := c.ValuesOf(from, n)
	switch {
	case n == 1 && slices.ContainsFunc(values, isExpression):
		err = execExpanded(ctx, tx, c.Text, values)
	case n == 1:
		err = tx.exec(ctx, c.Text, values)
	case c.Kind == Remove:
		err = deleteRows(ctx, tx, c.Statement, values, n)
	default:
		err = execExpanded(ctx, tx, c.head+c.row+strings.Repeat(", "+c.row, n-1)+c.tail, values)
	}
	e := (*mysql.MySQLError)(nil)
	switch {
	case !errors.As(err, &e):
	case e.Number == 1690 && strings.Contains(e.Message, strconv.Itoa(overflowExponent)+" *"):
		return &mysql.MySQLError{Number: 1062, SQLState: [5]byte([]byte("23000")), Message: "Duplicate entry: " +
			"a row with another key has the same value in a unique key, and the upsert would overwrite it"}
	case e.Number == 1032 && c.Kind == Remove && n > 1: // a cascade removed a later row; the statement was undone
		err = nil
		for row := from; row < from+n && err == nil; row++ {
			err = execRows(ctx, tx, c, row, 1)
		}
	}
	return err
}

// deleteRows deletes n rows in the order of their records, which matters to foreign keys and triggers.
// MySQL ends such a statement without an error at a row that a cascade has removed, so it is repeated
// until nothing is left.
func deleteRows(ctx context.Context, tx *Transaction, st *Statement, keys []any, n int) error {
	var text strings.Builder
	text.WriteString(st.head + st.row + strings.Repeat(" OR "+st.row, n-1) + " ORDER BY CASE")
	for i := range n {
		fmt.Fprintf(&text, " WHEN %s THEN %d", st.row, i)
	}
	text.WriteString(" END")
	for left := int64(n); left > 0; {
		result, err := tx.ExecContext(ctx, text.String(), slices.Concat(keys, keys)...)
		if err != nil {
			return err
		}
		deleted, err := result.RowsAffected()
		if err != nil || deleted == 0 {
			return err
		}
		left -= deleted
	}
	return nil
}
