package database

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
)

type postgres struct{}

func (postgres) Quote(name string) string {
	return `"` + strings.ReplaceAll(strings.ReplaceAll(name, "\x00", ""), `"`, `""`) + `"`
}

func (postgres) Placeholder(n int) string { return "$" + strconv.Itoa(n) }

func (postgres) MaxParams() int { return 65535 }

// declaredType is the type of the attribute a, through any depth of domains and arrays of domains.
const declaredType = `WITH RECURSIVE chain(id, modifier, brackets, depth) AS (
		SELECT a.atttypid, a.atttypmod, '', 0
		UNION ALL
		SELECT CASE WHEN t.typtype = 'd' THEN t.typbasetype ELSE t.typelem END, greatest(modifier, t.typtypmod),
			brackets || CASE WHEN t.typtype = 'd' THEN '' ELSE '[]' END, depth + 1
		FROM chain JOIN pg_type t ON t.oid = id WHERE t.typtype = 'd' OR t.typlen = -1 AND t.typelem <> 0 AND t.typstorage <> 'p')
	SELECT format_type(id, modifier) || brackets FROM chain ORDER BY depth DESC LIMIT 1`

// baseType is the type of the attribute a and its modifier, through any depth of domains.
const baseType = `WITH RECURSIVE chain(id, modifier, depth) AS (
		SELECT a.atttypid, a.atttypmod, 0
		UNION ALL
		SELECT t.typbasetype, greatest(modifier, t.typtypmod), depth + 1 FROM chain JOIN pg_type t ON t.oid = id WHERE t.typtype = 'd')
	SELECT id, modifier FROM chain ORDER BY depth DESC LIMIT 1`

// defaultIsNextval reports whether the default d of a column of the type y is the next number of a sequence: a call of
// nextval (OID 1574) with nothing around it but implicit casts (format 2). pg_get_expr would lock the table: a source that has an open
// statement on it would then queue up behind an ALTER TABLE that waits for that statement, and the server cannot see that deadlock.
const defaultIsNextval = `coalesce(y.typcategory = 'N' AND d.adbin::text ~
	'^([{](FUNCEXPR [^{]*:funcformat 2 |COERCETODOMAIN |RELABELTYPE )[^{]*)*[{]FUNCEXPR :funcid 1574 ', false)`

// notValidated reports whether NOT NULL on the attribute a is NOT VALID, as PostgreSQL 18 allows: old rows may have nulls.
const notValidated = `EXISTS (SELECT FROM pg_constraint
	WHERE conrelid = a.attrelid AND contype = 'n' AND NOT convalidated AND a.attnum = ANY (conkey))`

// PlainTypeNames is a condition for a query that calls format_type. With quote_all_identifiers, that function would return "text"
// in quotes. The server evaluates the subquery before the first row, and the setting ends with the transaction.
const PlainTypeNames = `(SELECT set_config('quote_all_identifiers', 'off', true)) = 'off'`

// Columns counts only the first indnkeyatts columns of the primary index as its key: the others are those of INCLUDE.
func (postgres) Columns(ctx context.Context, db Querier, t Table) ([]Column, error) {
	rows, err := db.QueryContext(ctx, `SELECT a.attname, format_type(base.id, NULL), NOT a.attnotnull, `+notValidated+`,
			a.atthasdef OR a.attidentity <> '' OR y.typdefaultbin IS NOT NULL,
			a.attidentity <> '' OR `+defaultIsNextval+`,
			coalesce(array_position((i.indkey::int2[])[0:i.indnkeyatts - 1], a.attnum), 0), base.modifier,
			a.attgenerated <> '', a.attidentity = 'a', (`+declaredType+`), a.attnum
		FROM pg_attribute a JOIN pg_type y ON y.oid = a.atttypid JOIN pg_class c ON c.oid = a.attrelid
		JOIN pg_namespace n ON n.oid = c.relnamespace
		CROSS JOIN LATERAL (`+baseType+`) base
		LEFT JOIN pg_attrdef d ON d.adrelid = c.oid AND d.adnum = a.attnum
		LEFT JOIN pg_index i ON i.indrelid = c.oid AND i.indisprimary
		WHERE c.relname = $1 AND (n.nspname = $2 OR $2 = '' AND pg_table_is_visible(c.oid)) AND c.relkind IN ('r', 'p', 'v', 'm', 'f')
		AND a.attnum > 0 AND NOT a.attisdropped AND `+PlainTypeNames+` ORDER BY a.attnum`, t.Name, t.Schema)
	return Collect(rows, err, func(r *sql.Rows, c *Column) error {
		var modifier int
		err := r.Scan(&c.Name, &c.Kind, &c.Nullable, &c.UnvalidatedNotNull, &c.HasDefault, &c.AutoIncrement, &c.Key, &modifier,
			&c.Generated, &c.Identity, &c.Declared, &c.Number)
		if err != nil {
			return err
		}
		postgres{}.Annotate(c)
		switch {
		case c.Kind == "numeric" && modifier > 0:
			c.Precision, c.Scale = (modifier-4)>>16, ((modifier-4)&0x7ff^0x400)-0x400 // the scale has 11 bits and a sign
		case IsTimestamp(c.Kind):
			c.Tick = tick(modifier)
		}
		return nil
	})
}

func (postgres) Annotate(c *Column) {
	c.Bits, c.Zoned = true, c.Kind == "timestamp with time zone" || c.Kind == "timestamptz"
}

func (p postgres) grant(err error, a account, privileges string, t Table) string {
	e := (*pgconn.PgError)(nil)
	// The server skips the schemas of the search path that the user may not use, and then finds none to create a table in.
	if !errors.As(err, &e) || e.Code != "42501" && (e.Code != "3F000" || t.Schema != "") {
		return ""
	}
	t.Schema = cmp.Or(t.Schema, a.schema) // the administrator who runs the statement has a different search path
	schema := cmp.Or(t.Schema, "public")
	switch {
	case privileges == "ALTER":
		return "ALTER TABLE " + Quoted(p, t) + " OWNER TO " + p.Quote(a.user)
	case privileges == "CREATE":
		return "GRANT USAGE, CREATE ON SCHEMA " + p.Quote(schema) + " TO " + p.Quote(a.user)
	case strings.Contains(e.Message, "row-level security"): // no grant helps
		return ""
	case strings.Contains(e.Message, "for sequence "): // of a serial column, which is in the schema of its table
		_, t.Name, _ = strings.Cut(e.Message, "for sequence ")
		return "GRANT USAGE ON SEQUENCE " + Quoted(p, t) + " TO " + p.Quote(a.user)
	case strings.Contains(e.Message, "for schema "):
		return "GRANT USAGE ON SCHEMA " + p.Quote(schema) + " TO " + p.Quote(a.user)
	}
	return "GRANT " + privileges + " ON " + Quoted(p, t) + " TO " + p.Quote(a.user)
}

func (postgres) Advise(err error) error {
	e := (*pgconn.PgError)(nil)
	if !errors.As(err, &e) {
		return err
	}
	switch e.Code {
	case "42P10":
		return fmt.Errorf("%w; upsert needs a primary key or a unique index on exactly the columns of pk.fields", err)
	}
	return err
}
