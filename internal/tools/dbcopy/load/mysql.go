package load

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/go-sql-driver/mysql"
	"golang.org/x/sync/errgroup"

	"github.com/weirstream/weir/internal/schema/mysqljson"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// The rows are sent as INSERT statements. LOAD DATA LOCAL is off by default, and a client that allows it lets the server ask for files.

const (
	mysqlSource = "SET wait_timeout = 86400 /*!80000 , max_execution_time = 0 */ /*M!100300 , max_statement_time = 0 */"
	// As for mysqldump, the mode is not strict, since the source may have values that only such a mode accepts. The types are the same, so
	// nothing is cut. A key of 0 stays 0.
	mysqlTarget = mysqlSource + ", sql_mode = 'NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES'"

	// statementBytes is well below the smallest default of max_allowed_packet.
	statementBytes = 512 << 10
	// lockedBytes is the size of a range whose reader blocks the table's writers. Such a range is read to its end before it is
	// written, so that they do not wait for the target, unless it has more than heldBytes.
	lockedBytes = 4 << 20
	heldBytes   = 4 * lockedBytes
)

type mysqlPipe struct {
	ends

	from, to *sql.Conn
}

func (p *mysqlPipe) open(ctx context.Context) (err error) {
	if p.from, err = p.source.MySQL(ctx); err != nil {
		return err
	}
	if p.to, err = p.target.MySQL(ctx); err != nil {
		return err
	}
	if _, err = p.from.ExecContext(ctx, mysqlSource); err == nil { // a serializable read would lock, and an uncommitted one be wrong
		_, err = p.from.ExecContext(ctx, "SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED")
	}
	return errors.Join(err, p.exec(ctx, mysqlTarget))
}

func (p *mysqlPipe) close(ctx context.Context) {
	for _, conn := range []*sql.Conn{p.from, p.to} {
		if conn != nil {
			_ = conn.Close() // the end of its session rolls back
		}
	}
	p.ends.close(ctx)
}

func (p *mysqlPipe) begin(ctx context.Context, _ Table) error { return p.exec(ctx, "BEGIN") }

func (p *mysqlPipe) exec(ctx context.Context, statements ...string) error {
	for _, statement := range statements {
		if _, err := p.to.ExecContext(ctx, statement); err != nil {
			return err
		}
	}
	return nil
}

// each calls visit for the rows of a query, whose texts are in a character set. The values are valid only during the call.
func (p *mysqlPipe) each(ctx context.Context, charset, query string, visit func([]driver.Value) error) error {
	if _, err := p.from.ExecContext(ctx, "SET character_set_results = "+charset); err != nil {
		return err
	}
	return p.from.Raw(func(conn any) error { // Scan would copy each value
		rows, err := conn.(driver.QueryerContext).QueryContext(ctx, query, nil) //nolint:errcheck // the driver is known
		if err != nil {
			return err
		}
		row := make([]driver.Value, len(rows.Columns()))
		for err == nil {
			if err = rows.Next(row); err == nil {
				err = visit(row)
			}
		}
		if errors.Is(err, io.EOF) {
			return rows.Close()
		}
		return errors.Join(err, driver.ErrBadConn) // which closes the connection without reading the remaining rows
	})
}

func (p *mysqlPipe) copy(ctx context.Context, t Table, where string, passed func()) (int64, error) {
	if p.keepsHistory(ctx, t) { // such a table is only copied whole
		return p.copyVersions(ctx, t)
	}
	return p.copyFrom(ctx, t, sqldb.MySQL.From(t.From)+" WHERE "+where, passed)
}

func (p *mysqlPipe) copyFrom(ctx context.Context, t Table, from string, passed func()) (rows int64, _ error) {
	columns := t.written()
	selected, formats := make([]string, len(columns)), make([]format, len(columns))
	for i, c := range columns {
		selected[i], formats[i] = readingOf(c)
	}
	query := "SELECT " + strings.Join(slices.Concat(selected, []string{"0"}), ", ") + " FROM " + from // there may be no column
	insert := "INSERT INTO " + sqldb.MySQL.Qualified(t.To.Name) + " (" + t.targetColumns(sqldb.MySQL) + ") VALUES "

	group, running := errgroup.WithContext(ctx)
	statements := make(chan string, 1)
	group.Go(func() error {
		for statement := range statements {
			if err := p.exec(running, statement); err != nil {
				return fmt.Errorf("write the target: %w", err)
			}
		}
		return nil
	})
	group.Go(func() error {
		defer close(statements)
		b := batcher{text: []byte(insert), head: len(insert), formats: formats, out: statements}
		if t.From.ReadsLock {
			b.room = heldBytes
		}
		err := p.each(running, "binary", query, func(row []driver.Value) error {
			if rows++; rows%rowsPerReport == 0 {
				passed()
			}
			return b.add(running, row)
		})
		if err != nil {
			return fmt.Errorf("read the source: %w", err)
		}
		b.room = 0
		return b.send(running, len(b.text))
	})
	err := group.Wait()
	return rows, err
}

// batcher joins rows into statements.
type batcher struct {
	text    []byte // the head of a statement, and its rows, each followed by a comma
	head    int
	formats []format
	out     chan<- string
	held    []string // the statements that have not been sent
	room    int      // how many more bytes are held back
}

// add sends the earlier rows first if the statement gets too long, so that a large row has all of a packet.
func (b *batcher) add(ctx context.Context, row []driver.Value) error {
	end := len(b.text)
	b.text = append(b.text, '(')
	for i, f := range b.formats {
		if i > 0 {
			b.text = append(b.text, ',')
		}
		if f == asDocument {
			b.text, row = appendDocument(b.text, row[0], row[1]), row[2:]
		} else {
			b.text, row = f.append(b.text, row[0]), row[1:]
		}
	}
	if b.text = append(b.text, "),"...); len(b.text) < statementBytes {
		return nil
	}
	return b.send(ctx, end)
}

// send makes a statement of the rows before a position, if there are any, and sends what there is no room for.
func (b *batcher) send(ctx context.Context, end int) error {
	if end > b.head {
		b.held, b.room = append(b.held, string(b.text[:end-1])), b.room-end
		b.text = slices.Delete(b.text, b.head, end)
	}
	for b.room <= 0 && len(b.held) > 0 {
		select {
		case b.out <- b.held[0]:
			b.held = slices.Delete(b.held, 0, 1)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// format is how the text of a column is written as SQL.
type format int8

const (
	asNumber format = iota
	asBytes         // in the character set of the column, so that no conversion can merge two characters
	asText
	asDocument // it takes two values of a row
)

// readingOf returns the expression that selects a column's exact value.
func readingOf(c *sqldb.Column) (expression string, f format) {
	name := sqldb.MySQL.Quote(c.Name)
	switch {
	case c.Class == sqldb.Float32: // it is printed with six digits
		return name + " * 1e0", asNumber
	case c.Type == "enum", c.Type == "set": // a label may be a number, or empty like an invalid value
		return "CAST(" + name + " AS UNSIGNED)", asNumber
	case c.Class == sqldb.Number, c.Class == sqldb.Float64:
		return name, asNumber
	case c.Collation != "", c.Class == sqldb.Bytes, c.Class == sqldb.Bits, c.Class == sqldb.Geometry:
		return name, asBytes
	case c.Class == sqldb.JSON:
		return name + ", " + mysqljson.Listing(name), asDocument
	}
	return name, asText
}

func (f format) append(out []byte, value driver.Value) []byte {
	switch v := value.(type) {
	case int64:
		return strconv.AppendInt(out, v, 10)
	case uint64:
		return strconv.AppendUint(out, v, 10)
	case float64:
		return strconv.AppendFloat(out, v, 'e', -1, 64)
	case []byte:
		switch f {
		case asNumber:
			return append(out, v...)
		case asBytes:
			return appendQuoted(append(out, "_binary"...), v)
		default:
			return appendQuoted(out, v)
		}
	}
	return append(out, "NULL"...)
}

func appendDocument(out []byte, document, listing driver.Value) []byte {
	text, isSet := document.([]byte)
	if !isSet {
		return append(out, "NULL"...)
	}
	listed, _ := listing.([]byte)
	if replacements := mysqljson.Replacements(text, mysqljson.Locate(text, listed)); replacements != "" {
		return append(append(appendQuoted(append(out, "JSON_REPLACE("...), text), replacements...), ')')
	}
	return appendQuoted(out, text)
}

// appendQuoted appends a string literal. In UTF-8, which is the session's character set, no character contains the byte of a quote.
func appendQuoted(out, text []byte) []byte {
	out = append(out, '\'')
	from := 0
	for i, c := range text {
		if c == '\'' || c == '\\' {
			out, from = append(append(out, text[from:i]...), '\\'), i
		}
	}
	return append(append(out, text[from:]...), '\'')
}

// split walks along the key. The rows are stored in its order, so each range is read in sequence.
func (p *mysqlPipe) split(ctx context.Context, t Table, key []*sqldb.Column, bytes int64) (bounds []bound, _ error) {
	const narrowRow = 128 // also stands for a width that the server has not measured yet
	width, err := p.first(ctx, "SELECT avg_row_length FROM information_schema.tables WHERE table_schema = database() AND table_name = "+
		sqldb.MySQL.Text(t.From.Name.Table))
	if width == nil {
		return nil, err
	}
	if t.From.ReadsLock {
		bytes = min(bytes, lockedBytes)
	}
	rows, names := max(1, bytes/max(int64(parseFloat(width[0])), narrowRow)), sqldb.MySQL.QuoteAll(t.From.Key())
	for last := bound(nil); ; bounds = append(bounds, last) {
		last, err = p.first(ctx, fmt.Sprintf("SELECT %s FROM %s WHERE %s ORDER BY %[1]s LIMIT 1 OFFSET %[4]d",
			names, sqldb.MySQL.From(t.From), between(sqldb.MySQL, key, last, nil), rows))
		if last == nil || len(bounds) > 0 && slices.EqualFunc(last, bounds[len(bounds)-1], slices.Equal) {
			return bounds, err
		}
	}
}

// first returns the only row of a query as text, or nil.
func (p *mysqlPipe) first(ctx context.Context, query string) (found bound, _ error) {
	err := p.each(ctx, "utf8mb4", query, func(row []driver.Value) error {
		for _, value := range row {
			found = append(found, asNumber.append([]byte{}, value))
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return found, nil
}

func classifyMySQL(err error) failure {
	const duplicateEntry = 1062
	// The server is full, busy, read-only or stopping, a lock was not granted, or the table was altered under the query.
	passing := []uint16{1021, 1040, 1041, 1045, 1053, 1114, 1158, 1159, 1160, 1161, 1203, 1205, 1213, 1226, 1290, 1317, 1412, 1836, 1927}
	switch e, ok := errors.AsType[*mysql.MySQLError](err); {
	case errors.Is(err, mysql.ErrPktTooLarge):
		return rejected
	case !ok, slices.Contains(passing, e.Number):
		return transient
	case e.Number == duplicateEntry:
		return conflict
	}
	return rejected
}
