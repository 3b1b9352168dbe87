package sqldb

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
)

const connectTimeout = 15 * time.Second

// DB is one connection, which is opened again if it breaks. It is not safe for concurrent use.
//
// Its session is in UTC and prints values in fixed formats. Each statement is a transaction of its own.
type DB struct {
	Endpoint
	access  Access
	session session

	// These are for [DB.ListTables].
	known     map[string]bool
	hasListed bool
}

// session runs statements. The rows of a query are text as the server prints it, with nil for NULL, and are valid only during the call.
type session interface {
	each(ctx context.Context, query string, visit func(row [][]byte) error) error
	exec(ctx context.Context, statement string) error
	close(ctx context.Context) error
}

// Access is what a connection is for.
type Access int8

// The kinds of access.
const (
	Read  Access = iota
	Write        // a missing file of SQLite is created
)

// New returns a database that is connected to by its first statement. Its endpoint has the user and the password that PostgreSQL's variables
// and files have supplied.
func New(ctx context.Context, e Endpoint, access Access) (_ *DB, err error) {
	db := &DB{Endpoint: e, access: access, known: map[string]bool{}}
	switch e.Kind {
	case PostgreSQL:
		db.session, err = newPostgresSession(&db.Endpoint)
	case MySQL:
		db.session, err = newMySQLSession(e)
	default:
		db.session, err = newSQLiteSession(ctx, e, access)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", e, err)
	}
	return db, nil
}

// Ping returns an error unless the database can be connected to.
func (db *DB) Ping(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, db.timeout())
	defer cancel()
	if _, err := db.Rows(ctx, "SELECT 1"); err != nil {
		return fmt.Errorf("connect to %s: %w", db.Endpoint, err)
	}
	return nil
}

// Open is [New] and [DB.Ping].
func Open(ctx context.Context, e Endpoint, access Access) (*DB, error) {
	db, err := New(ctx, e, access)
	if err != nil {
		return nil, err
	}
	if err := db.Ping(ctx); err != nil {
		db.Close(ctx)
		return nil, err
	}
	return db, nil
}

// Clone opens another connection to the same database. It may be called from any goroutine.
func (db *DB) Clone(ctx context.Context) (*DB, error) { return Open(ctx, db.Endpoint, db.access) }

// Close closes the connection.
func (db *DB) Close(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	_ = db.session.close(ctx) // all statements have been committed
}

// Each runs a query, and calls visit for each row. The values are nil for NULL, and valid only during the call.
func (db *DB) Each(ctx context.Context, query string, visit func(row [][]byte) error) error {
	return db.session.each(ctx, query, visit)
}

// Rows returns all rows of a query, with "" for NULL.
func (db *DB) Rows(ctx context.Context, query string) (rows [][]string, err error) {
	err = db.Each(ctx, query, func(row [][]byte) error {
		texts := make([]string, len(row))
		for i, value := range row {
			texts[i] = string(value)
		}
		rows = append(rows, texts)
		return nil
	})
	return rows, err
}

// Value returns the first value of a query, or "" if it has no row.
func (db *DB) Value(ctx context.Context, query string) (string, error) {
	rows, err := db.Rows(ctx, query)
	if len(rows) == 0 {
		return "", err
	}
	return rows[0][0], err
}

// Exec runs statements, and stops at the first that fails.
func (db *DB) Exec(ctx context.Context, statements ...string) error {
	for _, statement := range statements {
		if err := db.session.exec(ctx, statement); err != nil {
			return fmt.Errorf("%.300s: %w", statement, err)
		}
	}
	return nil
}

// Delete deletes the rows of a table that meet a condition, without checking foreign keys or running their cascades. PostgreSQL runs
// no triggers either.
func (db *DB) Delete(ctx context.Context, t *Table, condition string) error {
	setting, err := db.AsReplica(ctx, t)
	if err != nil {
		return err
	}
	deletion, err := db.Deletion(ctx, t, condition)
	if err != nil {
		return err
	}
	return db.Exec(ctx, setting+deletion)
}

// Deletion returns what deletes the rows of a table that meet a condition. It spares foreign partitions, whose rows are those of another
// server, and the source's too.
func (db *DB) Deletion(ctx context.Context, t *Table, condition string) (string, error) {
	if !t.PartlyRemote {
		return "DELETE FROM " + db.Kind.From(t) + " WHERE " + condition, nil
	}
	leaves, err := db.Rows(ctx, "SELECT relnamespace::regnamespace, quote_ident(relname) FROM pg_partition_tree("+db.Kind.Text(db.Kind.Qualified(t.Name))+
		") JOIN pg_class ON oid = relid WHERE relkind = 'r'")
	var statements strings.Builder
	for _, leaf := range leaves {
		statements.WriteString("DELETE FROM " + leaf[0] + "." + leaf[1] + " WHERE " + condition + "; ")
	}
	return statements.String(), err
}

// HasRows reports whether a table has a row that meets a condition.
func (db *DB) HasRows(ctx context.Context, t *Table, condition string) (bool, error) {
	one, err := db.Value(ctx, "SELECT 1 FROM "+db.Kind.From(t)+" WHERE "+condition+" LIMIT 1")
	if err != nil {
		return false, fmt.Errorf("read table %s of %s: %w", t.Name, db.Endpoint, err)
	}
	return one != "", nil
}

// driverSession is a session of database/sql.
type driverSession struct{ db *sql.DB }

func newDriverSession(db *sql.DB) driverSession {
	db.SetMaxOpenConns(1)
	return driverSession{db}
}

func (s driverSession) each(ctx context.Context, query string, visit func(row [][]byte) error) (err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	rows, err := s.db.QueryContext(ctx, query)
	if err != nil {
		return err
	}
	defer func() { _ = rows.Close() }() // Err has its error
	names, err := rows.Columns()
	if err != nil {
		return err
	}
	row, cells, targets := make([][]byte, len(names)), make([]cell, len(names)), make([]any, len(names))
	for i := range cells {
		cells[i] = cell{text: &row[i], buffer: []byte{}}
		targets[i] = &cells[i]
	}
	for rows.Next() {
		if err = rows.Scan(targets...); err == nil {
			err = visit(row)
		}
		if err != nil {
			cancel() // or Close would read the remaining rows
			return err
		}
	}
	return rows.Err()
}

func (s driverSession) exec(ctx context.Context, statement string) error {
	_, err := s.db.ExecContext(ctx, statement)
	return err
}

func (s driverSession) close(context.Context) error { return s.db.Close() }

// cell receives a value as text. sql.RawBytes does not tell an empty value from NULL with every driver.
type cell struct {
	text   *[]byte
	buffer []byte
}

// Scan implements sql.Scanner.
func (c *cell) Scan(value any) error {
	switch v := value.(type) {
	case nil:
		*c.text = nil
		return nil
	case []byte:
		c.buffer = append(c.buffer[:0], v...)
	case string:
		c.buffer = append(c.buffer[:0], v...)
	case int64:
		c.buffer = strconv.AppendInt(c.buffer[:0], v, 10)
	case uint64:
		c.buffer = strconv.AppendUint(c.buffer[:0], v, 10)
	case float64:
		c.buffer = strconv.AppendFloat(c.buffer[:0], v, 'g', -1, 64)
	default:
		return errors.ErrUnsupported // see [Kind.Selected]
	}
	*c.text = c.buffer
	return nil
}
