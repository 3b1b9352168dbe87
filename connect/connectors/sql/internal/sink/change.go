package sink

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/connectors/sql/internal/database"
	"github.com/weirstream/weir/connect/plugin"
)

// change is one statement, or some of one form, on a table: rows of one kind with the same
// columns.
type change struct {
	table database.Table
	kind  string
	names []string
	key   []string
	rows  []*record
	index map[string]int // place of a key in rows, of upserts and deletions
}

// takes says that a row can be a part of the change.
func (c *change) takes(r *record) bool {
	return c.kind == r.kind && slices.Equal(c.names, r.names) && slices.Equal(c.key, r.key)
}

// add adds a row. Of upserts with one key the last counts: a statement may not change a row
// twice.
func (c *change) add(r *record) {
	if c.kind == upsert || c.kind == "delete" {
		if c.index == nil {
			c.index = map[string]int{}
		}
		id := r.id()
		if i, twice := c.index[id]; twice {
			c.rows[i] = r
			return
		}
		c.index[id] = len(c.rows)
	}
	c.rows = append(c.rows, r)
}

// id is the key of a row as text. Numbers of different kinds, and text with one, can be the same row.
func (r *record) id() string {
	id := make([]byte, 0, 32)
	for _, name := range r.key {
		switch value := r.values[slices.Index(r.names, name)].(type) {
		case int64:
			id = append(strconv.AppendInt(append(id, '"'), value, 10), '"')
		case string:
			id = strconv.AppendQuote(id, value)
		default:
			id = strconv.AppendQuote(id, fmt.Sprint(value))
		}
		id = append(id, ',')
	}
	return string(id)
}

// run carries the change out.
func (c *change) run(ctx context.Context, db *conn, tx *sql.Tx) error {
	if c.kind == update {
		return c.updates(ctx, db, tx)
	}
	columns := c.names
	if c.kind == "delete" {
		columns = c.key
	}
	most := max(db.Holders()/max(len(columns), 1), 1)
	for part := range slices.Chunk(c.rows, min(most, rowsAtOnce)) {
		query, args := c.statement(db, columns, part)
		if _, err := tx.ExecContext(ctx, query, args...); err != nil {
			return fmt.Errorf("%s %s: %w", c.kind, c.table, err)
		}
	}
	return nil
}

// rowsAtOnce bounds a statement: more rows make it no faster.
const rowsAtOnce = 1000

func (c *change) statement(db *conn, columns []string, rows []*record) (string, []any) {
	var text strings.Builder
	args := make([]any, 0, len(columns)*len(rows))
	if c.kind == "delete" {
		text.WriteString("DELETE FROM " + database.Quoted(db, c.table) + " WHERE (" + database.QuotedList(db, columns) + ") IN (")
		if len(columns) == 1 {
			text.Reset()
			text.WriteString("DELETE FROM " + database.Quoted(db, c.table) + " WHERE " + db.Quote(columns[0]) + " IN (")
		}
	} else {
		text.WriteString("INSERT INTO " + database.Quoted(db, c.table) + " (" + database.QuotedList(db, columns) + ") VALUES ")
	}
	for i, r := range rows {
		if i > 0 {
			text.WriteString(", ")
		}
		bracket := c.kind != "delete" || len(columns) > 1
		if bracket {
			text.WriteByte('(')
		}
		for j, name := range columns {
			if j > 0 {
				text.WriteString(", ")
			}
			args = append(args, r.argument(db, slices.Index(r.names, name)))
			text.WriteString(db.Holder(len(args)))
		}
		if bracket {
			text.WriteByte(')')
		}
	}
	switch c.kind {
	case "delete":
		text.WriteByte(')')
	case upsert:
		text.WriteString(db.upsert(c.key, without(c.names, c.key)))
	}
	return text.String(), args
}

// argument turns a value of the row into a parameter.
func (r *record) argument(db *conn, i int) any {
	if t, ok := r.values[i].(time.Time); ok && (r.schemas[i] == nil || r.schemas[i].Name == plugin.TimestampName) {
		zone := db.Zone
		if r.columns[i].Zoned {
			zone = time.UTC
		}
		return db.value(r.schemas[i], t.In(zone))
	}
	return db.value(r.schemas[i], r.values[i])
}

func without(names, others []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return slices.Contains(others, name) })
}

// updates changes rows one by one.
func (c *change) updates(ctx context.Context, db *conn, tx *sql.Tx) error {
	others := without(c.names, c.key)
	if len(others) == 0 {
		return nil
	}
	n := 0
	terms := func(names []string, between string) string {
		all := make([]string, len(names))
		for i, name := range names {
			n++
			all[i] = db.Quote(name) + " = " + db.Holder(n)
		}
		return strings.Join(all, between)
	}
	query := "UPDATE " + database.Quoted(db, c.table) + " SET " + terms(others, ", ") + " WHERE " + terms(c.key, " AND ")
	prepared, err := tx.PrepareContext(ctx, query)
	if err != nil {
		return fmt.Errorf("update %s: %w", c.table, err)
	}
	defer func() { _ = prepared.Close() }()
	for _, r := range c.rows {
		args := make([]any, 0, n)
		for _, name := range slices.Concat(others, c.key) {
			args = append(args, r.argument(db, slices.Index(r.names, name)))
		}
		if _, err := prepared.ExecContext(ctx, args...); err != nil {
			return fmt.Errorf("update %s: %w", c.table, err)
		}
	}
	return nil
}
