// Package catalog reads the tables, types and publications of a database, and creates the publication.
package catalog

import (
	"context"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weirstream/weir/connect/connectors/postgres/change"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/client"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/config"
)

// Catalog knows the tables and types of a database.
type Catalog struct {
	*config.Settings
	DB    *pgx.Conn
	Types Types

	announced map[uint32]announced // by the stream
}

// New returns the catalog as a connection sees it.
func New(s *config.Settings, db *pgx.Conn) *Catalog {
	return &Catalog{Settings: s, DB: db, Types: Types{}}
}

// On returns the catalog as another connection sees it, which may be in a snapshot.
func (c *Catalog) On(db *pgx.Conn) *Catalog {
	return &Catalog{Settings: c.Settings, DB: db, Types: c.Types}
}

// Describe returns a table with the columns that the publication sends.
func (c *Catalog) Describe(ctx context.Context, p *Published) (*change.Table, error) {
	known, err := c.columns(ctx, p.OID)
	if err != nil {
		return nil, fmt.Errorf("columns of %s: %w", p, err)
	}
	known = slices.DeleteFunc(known, func(f facts) bool { return !f.sent })
	return c.table(ctx, p.Schema, p.Name, known)
}

// facts are what the catalog of the server says of a column.
type facts struct {
	name              string
	kind              uint32
	modifier          int32
	required          bool
	standard, comment string
	primary, unique   int      // place in the primary key, or in a unique index of columns without null; 0 for none
	sent              bool     // by the publication
	partial           bool     // a column of its table's key is not sent
	ancestors         []string // of its table
}

// neverNull is the condition that no row has a null in an attribute. Since PostgreSQL 18, NOT NULL can be NOT VALID.
func neverNull(attribute string) string {
	return fmt.Sprintf(`(%[1]s.attnotnull AND NOT EXISTS (SELECT FROM pg_constraint
		WHERE conrelid = %[1]s.attrelid AND contype = 'n' AND NOT convalidated AND %[1]s.attnum = ANY (conkey)))`, attribute)
}

// columns returns the columns that a table has now. A publication that the connector has yet to create sends generated
// columns where it can and must.
func (c *Catalog) columns(ctx context.Context, oid uint32) ([]facts, error) {
	rows, err := c.DB.Query(ctx, `
		WITH RECURSIVE other AS (
			SELECT `+keyOf("i")+` AS keys FROM pg_index i JOIN pg_class x ON x.oid = i.indexrelid
			WHERE i.indrelid = $1 AND i.indisunique AND NOT i.indisprimary AND i.indisvalid AND i.indpred IS NULL AND i.indexprs IS NULL
			AND NOT EXISTS (SELECT FROM pg_attribute n WHERE n.attrelid = $1 AND n.attnum = ANY (`+keyOf("i")+`)
				AND NOT `+neverNull("n")+`)
			ORDER BY x.relname LIMIT 1),
		up(oid) AS (SELECT inhparent FROM pg_inherits WHERE inhrelid = $1 UNION SELECT inhparent FROM pg_inherits JOIN up ON inhrelid = oid)
		SELECT a.attname, a.atttypid, a.atttypmod, `+neverNull("a")+` OR t.typtype = 'd' AND t.typnotnull,
			CASE a.attgenerated WHEN '' THEN coalesce(pg_get_expr(d.adbin, d.adrelid), '') ELSE '' END,
			coalesce(col_description(a.attrelid, a.attnum), ''),
			coalesce(array_position(`+keyOf("p")+`, a.attnum), 0), coalesce(array_position((SELECT keys FROM other), a.attnum), 0),
			coalesce(`+listed+`, a.attgenerated = '' OR a.attgenerated = 's' AND current_setting('server_version_num')::int >= $3
				AND coalesce(to_jsonb(pub)->>'pubgencols', 's') = 's'),
			ARRAY(SELECT n.nspname || '.' || x.relname FROM up JOIN pg_class x USING (oid) JOIN pg_namespace n ON n.oid = x.relnamespace)
		FROM pg_attribute a JOIN pg_type t ON t.oid = a.atttypid
		LEFT JOIN pg_attrdef d ON d.adrelid = a.attrelid AND d.adnum = a.attnum
		LEFT JOIN pg_index p ON p.indrelid = a.attrelid AND p.indisprimary
		LEFT JOIN pg_publication pub ON pub.pubname = $2
		LEFT JOIN pg_publication_rel r ON r.prpubid = pub.oid AND r.prrelid = a.attrelid
		WHERE a.attrelid = $1 AND a.attnum > 0 AND NOT a.attisdropped ORDER BY a.attnum`, oid, c.Publication, generatedSince)
	if err != nil {
		return nil, err
	}
	all, err := pgx.CollectRows(rows, func(r pgx.CollectableRow) (f facts, err error) {
		return f, r.Scan(&f.name, &f.kind, &f.modifier, &f.required, &f.standard, &f.comment, &f.primary, &f.unique, &f.sent, &f.ancestors)
	})
	primary := slices.ContainsFunc(all, func(f facts) bool { return f.primary > 0 })
	inKey := func(f facts) bool { return f.primary > 0 || !primary && f.unique > 0 }
	if slices.ContainsFunc(all, func(f facts) bool { return inKey(f) && !f.sent }) {
		for i := range all {
			all[i].partial = true
		}
	}
	return all, err
}

// table makes a table of its columns.
func (c *Catalog) table(ctx context.Context, schema, name string, columns []facts) (*change.Table, error) {
	t := &change.Table{Schema: schema, Name: name, Unique: unique(columns)}
	t.Key = t.Unique
	for i := range columns {
		f := &columns[i]
		kind, err := c.kind(ctx, f.kind)
		if err != nil {
			return nil, fmt.Errorf("type of %s.%s: %w", t, f.name, err)
		}
		column := change.Column{Name: f.name, Type: kind, Modifier: f.modifier, Required: f.required, Default: f.standard}
		if c.Flag("include.schema.comments") {
			column.Comment = f.comment
		}
		t.Columns = append(t.Columns, column)
	}
	for i := range columns {
		if columns[i].ancestors != nil {
			c.SetAncestors(t.String(), columns[i].ancestors)
			break
		}
	}
	return t, c.SetKey(t)
}

// unique returns the columns that tell rows apart: the primary key, or a unique index. A part of a key does not.
func unique(columns []facts) []string {
	for _, place := range []func(*facts) int{func(f *facts) int { return f.primary }, func(f *facts) int { return f.unique }} {
		var key []*facts
		for i := range columns {
			if place(&columns[i]) > 0 {
				key = append(key, &columns[i])
			}
		}
		if len(key) == 0 {
			continue
		}
		if slices.ContainsFunc(key, func(f *facts) bool { return f.partial }) {
			return nil
		}
		slices.SortFunc(key, func(a, b *facts) int { return place(a) - place(b) })
		names := make([]string, len(key))
		for i, f := range key {
			names[i] = f.name
		}
		return names
	}
	return nil
}

// Subquery returns a user's statement as an item of FROM. It may end with a comment.
func Subquery(statement string) string { return "(" + statement + "\n) AS q" }

// Selection returns an expression for each column of a table, to read it from a user's statement, or from the table if that
// is "". Columns that the statement leaves out are null.
func (c *Catalog) Selection(ctx context.Context, t *change.Table, statement string) ([]string, error) {
	all := make([]string, len(t.Columns))
	for i := range t.Columns {
		all[i] = client.Quote(t.Columns[i].Name)
	}
	if statement == "" {
		return all, nil
	}
	result, err := c.DB.PgConn().Prepare(ctx, "", "SELECT * FROM "+Subquery(statement), nil)
	if err != nil {
		return nil, err
	}
	for i := range t.Columns {
		name := t.Columns[i].Name
		if slices.ContainsFunc(result.Fields, func(f pgconn.FieldDescription) bool { return f.Name == name }) {
			continue
		}
		if slices.Contains(t.Key, name) {
			return nil, fmt.Errorf("it lacks the column %s, which is part of the key: select that too", name)
		}
		all[i] = "NULL"
	}
	return all, nil
}
