// Package catalog reads the tables, types and publications of a database, and creates the publication.
package catalog

import (
	"context"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weirstream/weir/connect/connectors/postgres/internal/change"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/client"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/config"
	"github.com/weirstream/weir/internal/schema/sqlcatalog"
)

// Catalog looks up the tables and types of a database.
type Catalog struct {
	*config.Settings
	DB    *pgx.Conn
	Types Types
	// Keys has the numbers of each table's key columns so far, by OID. Of several unique indexes, the one with those stays the key.
	Keys map[uint32][]int

	streamTypes map[uint32]streamType // types from the stream's Type messages
}

// New returns a catalog that queries through the given connection.
func New(s *config.Settings, db *pgx.Conn) *Catalog {
	return &Catalog{Settings: s, DB: db, Types: Types{}}
}

// WithConn returns a catalog that queries through another connection, which may be in a snapshot.
func (c *Catalog) WithConn(db *pgx.Conn) *Catalog {
	return &Catalog{Settings: c.Settings, DB: db, Types: c.Types, Keys: c.Keys}
}

// localScope returns the statements that enclose a query and its SET LOCAL. They keep an open transaction, whose locks a reader of
// rows relies on.
func (c *Catalog) localScope() (begin, end string) {
	if c.DB.PgConn().TxStatus() != 'I' {
		return "SAVEPOINT scope", "ROLLBACK TO scope; RELEASE scope"
	}
	return "BEGIN READ ONLY", "ROLLBACK"
}

// Describe returns a table with the columns that its records can have.
func (c *Catalog) Describe(ctx context.Context, p *PublishedTable) (*change.Table, error) {
	known, err := c.columns(ctx, p.OID)
	if err != nil {
		return nil, fmt.Errorf("columns of %s: %w", p, err)
	}
	return c.table(ctx, p.Schema, p.Name, slices.DeleteFunc(slices.Clone(known), func(f attribute) bool { return !f.sent }), known)
}

// attribute is a column as the system catalogs describe it.
type attribute struct {
	name                 string
	number               int
	typeOID              uint32
	modifier             int32
	required             bool
	domainRequired       bool // its type is a domain with NOT NULL
	defaultExpr, comment string
	primary, unique      int      // position in the primary key, or in a unique index on NOT NULL columns; 0 for none
	sent                 bool     // the publication sends it
	generated            bool     // it is generated, and the publication has no column list that omits it
	nondeterministic     bool     // of its collation
	partial              bool     // a column of its table's key is not sent
	inputs               []string // the columns that it is generated from
	ancestors            []string // the tables that its table inherits from
}

// neverNull is the condition that no row has a null in an attribute. Since PostgreSQL 18, NOT NULL can be NOT VALID.
func neverNull(alias string) string {
	return fmt.Sprintf(`(%[1]s.attnotnull AND NOT EXISTS (SELECT FROM pg_constraint
		WHERE conrelid = %[1]s.attrelid AND contype = 'n' AND NOT convalidated AND %[1]s.attnum = ANY (conkey)))`, alias)
}

// identifiesRows is the condition that index i is unique, complete, and on columns without nulls.
func identifiesRows() string {
	return `i.indisunique AND i.indisvalid AND i.indpred IS NULL AND i.indexprs IS NULL AND NOT EXISTS (SELECT FROM pg_attribute nn
		WHERE nn.attrelid = i.indrelid AND nn.attnum = ANY (` + keyOf("i") + `) AND NOT ` + neverNull("nn") + `)`
}

// isSent is the condition that publication pub, with the entry r, sends column a. $3 is generatedSince.
const isSent = `coalesce(` + listed + `, a.attgenerated = '' OR a.attgenerated = 's' AND current_setting('server_version_num')::int >= $3
	AND coalesce(to_jsonb(pub)->>'pubgencols', 's') = 's')`

// publishedColumns is a query for whether table $1 exists, the numbers of its columns that publication $2 sends, whether that has a
// column list, the tables that the table inherits from, its [generatedInputs], and the columns with a nondeterministic collation.
const publishedColumns = `WITH RECURSIVE up(oid) AS (
		SELECT inhparent FROM pg_inherits WHERE inhrelid = $1 UNION SELECT inhparent FROM pg_inherits JOIN up ON inhrelid = oid)
	SELECT count(*) > 0, array_agg(a.attnum) FILTER (WHERE ` + isSent + `), bool_or((` + listed + `) IS NOT NULL) IS TRUE,
		ARRAY(SELECT n.nspname || '.' || x.relname FROM up JOIN pg_class x USING (oid) JOIN pg_namespace n ON n.oid = x.relnamespace),
		(SELECT ` + generatedInputs + ` FROM pg_class c WHERE c.oid = $1),
		array_agg(a.attnum) FILTER (WHERE a.attcollation IN (SELECT oid FROM pg_collation WHERE NOT collisdeterministic))
	FROM pg_attribute a LEFT JOIN pg_publication pub ON pub.pubname = $2
	LEFT JOIN pg_publication_rel r ON r.prpubid = pub.oid AND r.prrelid = a.attrelid WHERE a.attrelid = $1`

// describe reads a table from the catalog. It has no columns if it was dropped.
func (c *Catalog) describe(ctx context.Context, oid uint32) (sqlcatalog.Table, error) {
	return sqlcatalog.Reader(sqlcatalog.PostgreSQL).Table(ctx, c.queryText, sqlcatalog.Scope{OID: oid})
}

// queryText is the [sqlcatalog.Query] of the connection.
func (c *Catalog) queryText(ctx context.Context, query string, args ...any) ([][]string, error) {
	rows, err := c.DB.Query(ctx, query, append([]any{pgx.QueryResultFormats{pgx.TextFormatCode}}, args...)...)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, func(r pgx.CollectableRow) (row []string, _ error) {
		for _, value := range r.RawValues() {
			row = append(row, string(value))
		}
		return row, nil
	})
}

// otherKey returns the columns of the unique index that identifies rows in place of a primary key: the replica identity, or else the
// key so far, or else the first by name. [Catalog.layoutQuery] makes the same choice.
func (c *Catalog) otherKey(oid uint32, t *sqlcatalog.Table) (columns []string) {
	isNumber := func(name string, number int) bool { return t.Column(name).Number == number }
	for _, k := range t.RowKeys() {
		switch {
		case k.Primary:
		case k.Identity, slices.EqualFunc(k.Columns, c.Keys[oid], isNumber):
			return k.Columns
		case columns == nil:
			columns = k.Columns
		}
	}
	return columns
}

// columns returns a table's current columns. If the connector has yet to create the publication, stored generated
// columns count as sent on servers that can publish them.
func (c *Catalog) columns(ctx context.Context, oid uint32) (all []attribute, err error) {
	// In this order, the second query covers each column of the first, also one that is dropped in between.
	t, err := c.describe(ctx, oid)
	if err != nil {
		return nil, err
	}
	var sent, nondeterministic []int
	var exists, hasList bool
	var ancestors []string
	var inputs map[string][]string
	err = c.DB.QueryRow(ctx, publishedColumns, oid, c.Publication, generatedSince).Scan(&exists, &sent, &hasList, &ancestors, &inputs, &nondeterministic)
	if err != nil || !exists {
		return nil, err
	}
	other := c.otherKey(oid, &t)
	for _, f := range t.Columns {
		all = append(all, attribute{
			name: f.Name, number: f.Number, typeOID: f.TypeOID, modifier: f.Modifier, defaultExpr: f.Default, comment: f.Comment,
			required: f.NeverNull() || f.NotNullDomain == 1, domainRequired: f.NotNullDomain == 1, primary: f.Key, unique: 1 + slices.Index(other, f.Name),
			sent: slices.Contains(sent, f.Number), generated: f.Generated && !hasList, inputs: inputs[f.Name], ancestors: ancestors,
			nondeterministic: slices.Contains(nondeterministic, f.Number),
		})
	}
	primary := slices.ContainsFunc(all, func(f attribute) bool { return f.primary > 0 })
	inKey := func(f attribute) bool { return f.primary > 0 || !primary && f.unique > 0 }
	if slices.ContainsFunc(all, func(f attribute) bool { return inKey(f) && !f.sent }) {
		for i := range all {
			all[i].partial = true
		}
	}
	return all, nil
}

// table builds a table from the columns that the server sends. They are followed by those of the known columns that are generated, and
// can be read from the table.
func (c *Catalog) table(ctx context.Context, schema, name string, columns, known []attribute) (*change.Table, error) {
	t := &change.Table{Schema: schema, Name: name, Unique: uniqueColumns(columns)}
	t.Key = t.Unique
	for i := range columns {
		if err := c.addColumn(ctx, t, &columns[i], false); err != nil {
			return nil, err
		}
	}
	for i := range columns {
		if columns[i].ancestors != nil {
			c.SetAncestors(t.String(), columns[i].ancestors)
			break
		}
	}
	if err := SetKey(c.Settings, t); err != nil || t.Unique == nil {
		return t, err
	}
	for i := range known {
		f := &known[i]
		isSent := f.sent || slices.ContainsFunc(columns, func(sent attribute) bool { return sent.name == f.name })
		if !f.generated || isSent || !c.ReadsGenerated(t.String(), f.inputs) {
			continue
		}
		if err := c.addColumn(ctx, t, f, true); err != nil {
			return nil, err
		}
	}
	return t, nil
}

func (c *Catalog) addColumn(ctx context.Context, t *change.Table, f *attribute, unsent bool) error {
	kind, err := c.typeOf(ctx, f.typeOID)
	if err != nil {
		return fmt.Errorf("type of %s.%s: %w", t, f.name, err)
	}
	column := change.Column{
		Name: f.name, Type: kind, Modifier: f.modifier, Required: f.required && !unsent, Default: f.defaultExpr, Unsent: unsent,
		Nondeterministic: f.nondeterministic,
	}
	if c.Flag("include.schema.comments") {
		column.Comment = f.comment
	}
	t.Columns = append(t.Columns, column)
	return nil
}

// uniqueColumns returns the columns that identify a row: the primary key or a unique index. It returns nil for a partial key.
func uniqueColumns(columns []attribute) []string {
	for _, ordinal := range []func(*attribute) int{func(f *attribute) int { return f.primary }, func(f *attribute) int { return f.unique }} {
		var key []*attribute
		for i := range columns {
			if ordinal(&columns[i]) > 0 {
				key = append(key, &columns[i])
			}
		}
		if len(key) == 0 {
			continue
		}
		if slices.ContainsFunc(key, func(f *attribute) bool { return f.partial }) {
			return nil
		}
		slices.SortFunc(key, func(a, b *attribute) int { return ordinal(a) - ordinal(b) })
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

// Selection returns the select list that reads a table's columns from a user's statement, or from the table if the
// statement is "". Columns that the statement omits are null.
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
