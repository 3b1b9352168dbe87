package postgres

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weirstream/weir/connect/connectors/postgres/change"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/catalog"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/client"
)

// scan reads a table in the order of its key, a part at a time. One without a key is read as a
// whole.
type scan struct {
	db      *pgx.Conn
	query   query
	table   *catalog.Published
	shape   *change.Shape
	columns []string // for a statement
	key     []int    // the places of the columns of its key
	part    int      // rows in a part

	condition string   // of users, for the rows that they want
	after     []string // the key behind which it begins, nil for none
	last      []change.Cell
	results   *pgconn.ResultReader
	got       int // rows of the part
}

// look begins to read a table. part is how many rows a query reads.
func (s *source) look(ctx context.Context, db *pgx.Conn, p *catalog.Published, part int) (*scan, error) {
	table, err := s.catalog.On(db).Describe(ctx, p)
	if err != nil {
		return nil, err
	}
	x := &scan{db: db, query: s.query, table: p, part: part}
	if x.shape, err = s.maker.Shape(table); err != nil {
		return nil, err
	}
	for _, f := range table.Columns {
		x.columns = append(x.columns, client.Quote(f.Name))
	}
	for _, name := range table.Unique {
		x.key = append(x.key, slices.IndexFunc(table.Columns, func(c change.Column) bool { return c.Name == name }))
	}
	return x, nil
}

// ask begins the next part.
func (x *scan) ask() {
	if x.last != nil {
		x.after = x.keyOf(x.last)
	}
	var order []string
	for _, at := range x.key {
		order = append(order, x.columns[at])
	}
	conditions, args := []string{}, [][]byte{}
	for _, condition := range []string{x.table.Filter, x.condition} {
		if condition != "" {
			conditions = append(conditions, "("+condition+")")
		}
	}
	if len(x.after) > 0 && len(x.after) == len(x.key) {
		holders := make([]string, len(x.after))
		for i, text := range x.after {
			holders[i] = fmt.Sprintf("$%d", i+1)
			args = append(args, []byte(text))
		}
		conditions = append(conditions, "("+strings.Join(order, ", ")+") > ("+strings.Join(holders, ", ")+")")
	}
	statement := "SELECT " + strings.Join(x.columns, ", ") + " FROM " + x.table.From()
	if len(conditions) > 0 {
		statement += " WHERE " + strings.Join(conditions, " AND ")
	}
	if len(order) > 0 {
		statement += fmt.Sprintf(" ORDER BY %s LIMIT %d", strings.Join(order, ", "), x.part)
	}
	x.results, x.got = x.query(x.db, statement, args), 0
}

// next returns the next row, nil behind the last one.
func (x *scan) next() ([]change.Cell, error) {
	for {
		if x.results == nil {
			x.ask()
		}
		if x.results.NextRow() {
			break
		}
		if err := x.close(); err != nil {
			return nil, err
		}
		if len(x.key) == 0 || x.got < x.part {
			return nil, nil
		}
	}
	x.got++
	values := x.results.Values()
	row := make([]change.Cell, len(values))
	for i, v := range values {
		if row[i].Kind = change.Null; v != nil {
			row[i] = change.Cell{Kind: change.Text, Text: string(v)}
		}
	}
	x.last = row
	return row, nil
}

func (x *scan) keyOf(row []change.Cell) []string {
	key := make([]string, len(x.key))
	for i, at := range x.key {
		key[i] = row[at].Text
	}
	return key
}

// close ends the part.
func (x *scan) close() error {
	if x.results == nil {
		return nil
	}
	_, err := x.results.Close()
	x.results = nil
	return err
}

// before says whether a row stands before a key, or at it, in the order of the table's key. The
// server compares: it knows the order of each type and language.
func (s *source) before(ctx context.Context, p *catalog.Published, t *change.Table, row []change.Cell, key []string) (bool, error) {
	if len(t.Unique) != len(key) {
		return false, fmt.Errorf("the key of %s has changed while its rows were read; weir connect offsets %s --reset lets the snapshot begin anew", p, s.Connector)
	}
	left, right := map[string]string{}, map[string]string{}
	a, b := make([]string, len(key)), make([]string, len(key))
	for i, name := range t.Unique {
		at := slices.IndexFunc(t.Columns, func(c change.Column) bool { return c.Name == name })
		if at < 0 {
			return false, nil // a row of a time before the column was there
		}
		left[name], right[name] = row[at].Text, key[i]
		a[i], b[i] = "a."+client.Quote(name), "b."+client.Quote(name)
	}
	of := "jsonb_populate_record(NULL::" + client.Quote(p.Schema, p.Name) + ", "
	return client.Ask(ctx, func(ctx context.Context) (answer bool, err error) {
		err = s.db.QueryRow(ctx, "SELECT ("+strings.Join(a, ", ")+") <= ("+strings.Join(b, ", ")+") FROM "+of+"$1) a, "+of+"$2) b", left, right).Scan(&answer)
		return answer, err
	})
}
