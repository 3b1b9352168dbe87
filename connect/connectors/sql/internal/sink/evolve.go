package sink

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors/sql/internal/database"
	"github.com/weirstream/weir/connect/plugin"
)

// misfit is a record that its table has no place for.
type misfit struct {
	row  bool // the record is to blame, not the table
	text string
}

// Error returns the reason.
func (m *misfit) Error() string { return m.text }

// fit returns the columns of a table, and creates or widens it for a row if it may.
func (s *sink) fit(ctx context.Context, t database.Table, r *record) ([]database.Column, error) {
	columns, known := s.tables[t]
	if !known {
		var err error
		if columns, err = s.look(ctx, t); err != nil {
			return nil, err
		}
	}
	if len(columns) == 0 {
		return s.provide(ctx, t, r)
	}
	missing := slices.DeleteFunc(slices.Clone(r.names), func(name string) bool { return database.Find(columns, name) != nil })
	if len(missing) == 0 {
		return columns, nil
	}
	if !s.evolve {
		return nil, &misfit{false, fmt.Sprintf("table %s has no column %s; add it, set auto.evolve=true, or leave the field out with fields.whitelist or ReplaceField", t, strings.Join(missing, ", "))}
	}
	for _, name := range missing {
		if err := s.widen(ctx, t, r, name); err != nil {
			return nil, err
		}
	}
	return s.look(ctx, t)
}

// provide creates a table that is not there.
func (s *sink) provide(ctx context.Context, t database.Table, r *record) ([]database.Column, error) {
	if err := s.db.Denied(ctx, "SELECT, INSERT, UPDATE", t); err != nil {
		return nil, err
	}
	if r.kind == "delete" {
		return nil, &misfit{true, fmt.Sprintf("table %s is not there, so there is nothing to delete", t)}
	}
	if !s.create {
		return nil, &misfit{false, fmt.Sprintf("table %s is not there; create it, set auto.create=true, or name another in table.name.format", t)}
	}
	err := s.make(ctx, t, r)
	columns, again := s.look(ctx, t)
	if again == nil && len(columns) > 0 { // perhaps another task was first
		return columns, nil
	}
	return nil, errors.Join(err, again)
}

// widen adds a column for a field.
func (s *sink) widen(ctx context.Context, t database.Table, r *record, name string) error {
	i := slices.Index(r.names, name)
	kind, err := s.kind(r, i)
	if err != nil {
		return err
	}
	if r.schemas[i] != nil && !r.schemas[i].Optional && r.schemas[i].Default == nil {
		s.log.Info("a new column allows null: rows that are there have no value for it", slog.String("table", t.String()), slog.String("column", name))
	}
	err = s.define(ctx, "ALTER", t, "ALTER TABLE "+database.Quoted(s.db, t)+" ADD COLUMN "+s.db.Quote(name)+" "+kind)
	if err == nil {
		return nil
	}
	if columns, again := s.look(ctx, t); again == nil && database.Find(columns, name) != nil { // another task was first
		return nil
	}
	return err
}

func (s *sink) look(ctx context.Context, t database.Table) ([]database.Column, error) {
	columns, err := s.db.Columns(ctx, s.db, t)
	if err != nil {
		return nil, s.db.Advise(err)
	}
	if len(columns) == 0 {
		return nil, nil
	}
	if s.once {
		engine, err := withoutTransactions(ctx, s.db, t)
		if err != nil {
			return nil, err
		}
		if engine != "" {
			return nil, &misfit{false, fmt.Sprintf("table %s is kept by %s, which has no transactions, so rows could come twice; run ALTER TABLE %s ENGINE=InnoDB, or set exactly.once=false", t, engine, database.Quoted(s.db, t))}
		}
	}
	s.tables[t] = columns
	return columns, nil
}

// define changes a table.
func (s *sink) define(ctx context.Context, rights string, t database.Table, statement string) error {
	s.log.Info("table", slog.String("statement", statement))
	if _, err := s.db.ExecContext(ctx, statement); err != nil {
		return fmt.Errorf("%s: %w", statement, s.db.Explain(err, rights, t))
	}
	return nil
}

// kind is the type of a column for a value. A value without a schema shows it only if it is
// not null.
func (s *sink) kind(r *record, i int) (string, error) {
	schema := r.schemas[i]
	if schema == nil {
		kinds := map[string]plugin.Kind{"bool": plugin.Bool, "int64": plugin.Int64, "float64": plugin.Float64, "string": plugin.String, "[]uint8": plugin.Bytes}
		kind, ok := kinds[fmt.Sprintf("%T", r.values[i])]
		if !ok {
			return "", &misfit{true, fmt.Sprintf("nothing tells the type of the new column %s: the record has no schema, and its value is a %T", r.names[i], r.values[i])}
		}
		schema = &plugin.Schema{Kind: kind}
	}
	text, err := s.db.typeOf(schema, slices.Contains(r.key, r.names[i]))
	if err != nil {
		return "", &misfit{true, fmt.Sprintf("field %s: %v", r.names[i], err)}
	}
	return text, nil
}

// make creates a table for a row.
func (s *sink) make(ctx context.Context, t database.Table, r *record) error {
	lines := make([]string, 0, len(r.names)+1)
	for i, name := range r.names {
		kind, err := s.kind(r, i)
		if err != nil {
			return err
		}
		null := " NOT NULL"
		if schema := r.schemas[i]; schema == nil || schema.Optional {
			null = " NULL"
		}
		if slices.Contains(r.key, name) {
			null = " NOT NULL"
		}
		lines = append(lines, s.db.Quote(name)+" "+kind+null)
	}
	if len(r.key) > 0 {
		lines = append(lines, "PRIMARY KEY ("+database.QuotedList(s.db, r.key)+")")
	}
	return s.define(ctx, "CREATE", t, "CREATE TABLE "+database.Quoted(s.db, t)+" (\n\t"+strings.Join(lines, ",\n\t")+"\n)")
}

// match gives the fields of a row the names that their columns have, and refuses values that
// databases would change without a word.
func (r *record) match(d dialect, columns []database.Column) error {
	r.columns = make([]*database.Column, len(r.names))
	for i, name := range r.names {
		c := database.Find(columns, name)
		if c == nil { // of a deletion; the database tells
			c = &database.Column{Name: name}
		}
		r.columns[i] = c
		if c.Name != name {
			if at := slices.Index(r.key, name); at >= 0 {
				r.key = slices.Clone(r.key)
				r.key[at] = c.Name
			}
			r.names[i] = c.Name
		}
		if err := fits(d, c, r.values[i]); err != nil {
			return err
		}
	}
	return nil
}

// fits returns an error for data that a column would keep as something else.
func fits(d dialect, c *database.Column, data any) error {
	switch x := data.(type) {
	case plugin.Decimal:
		if _, exact := x.Rescale(c.Scale); !exact && c.Precision > 0 {
			return fmt.Errorf("column %s keeps %d digits behind the point, and %v has more", c.Name, c.Scale, x)
		}
	case float32:
		return fits(d, c, float64(x))
	case float64:
		if d.refuse(c, x) {
			return fmt.Errorf("column %s cannot hold %v", c.Name, x)
		}
	case map[string]any, []plugin.Entry, plugin.Struct:
		return fmt.Errorf("field %s has fields of its own, and a column has none; Flatten turns them into columns", c.Name)
	}
	return nil
}
