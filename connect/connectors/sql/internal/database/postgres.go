package database

import (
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

func (postgres) Holder(n int) string { return "$" + strconv.Itoa(n) }

func (postgres) Holders() int { return 65535 }

// declaredType is the type of the attribute a, through any depth of domains and arrays of domains.
const declaredType = `WITH RECURSIVE chain(id, modifier, brackets, depth) AS (
		SELECT a.atttypid, a.atttypmod, '', 0
		UNION ALL
		SELECT CASE WHEN t.typtype = 'd' THEN t.typbasetype ELSE t.typelem END, greatest(modifier, t.typtypmod),
			brackets || CASE WHEN t.typtype = 'd' THEN '' ELSE '[]' END, depth + 1
		FROM chain JOIN pg_type t ON t.oid = id WHERE t.typtype = 'd' OR t.typlen = -1 AND t.typelem <> 0 AND t.typstorage <> 'p')
	SELECT format_type(id, modifier) || brackets FROM chain ORDER BY depth DESC LIMIT 1`

func (postgres) Columns(ctx context.Context, db Querier, t Table) ([]Column, error) {
	rows, err := db.QueryContext(ctx, `SELECT a.attname, format_type(coalesce(nullif(y.typbasetype, 0), a.atttypid), NULL), NOT a.attnotnull, a.atthasdef OR a.attidentity <> '',
			a.attidentity <> '' OR coalesce(pg_get_expr(d.adbin, d.adrelid), '') LIKE 'nextval(%',
			coalesce(array_position(i.indkey::int2[], a.attnum), -1) + 1, CASE WHEN y.typbasetype = 0 THEN a.atttypmod ELSE y.typtypmod END,
			a.attgenerated <> '', a.attidentity = 'a', (`+declaredType+`)
		FROM pg_attribute a JOIN pg_type y ON y.oid = a.atttypid JOIN pg_class c ON c.oid = a.attrelid JOIN pg_namespace n ON n.oid = c.relnamespace
		LEFT JOIN pg_attrdef d ON d.adrelid = c.oid AND d.adnum = a.attnum
		LEFT JOIN pg_index i ON i.indrelid = c.oid AND i.indisprimary
		WHERE c.relname = $1 AND (n.nspname = $2 OR $2 = '' AND pg_table_is_visible(c.oid)) AND c.relkind IN ('r', 'p', 'v', 'm', 'f')
		AND a.attnum > 0 AND NOT a.attisdropped ORDER BY a.attnum`, t.Name, t.Schema)
	return Collect(rows, err, func(r *sql.Rows, c *Column) error {
		var modifier int
		if err := r.Scan(&c.Name, &c.Kind, &c.Nullable, &c.Defaulted, &c.Auto, &c.Key, &modifier, &c.Generated, &c.Identity, &c.Declared); err != nil {
			return err
		}
		postgres{}.Mark(c)
		switch {
		case c.Kind == "numeric" && modifier > 0:
			c.Precision, c.Scale = (modifier-4)>>16, int(int16((modifier-4)&0x7ff))
		case IsTimestamp(c.Kind):
			c.Tick = tick(modifier)
		}
		return nil
	})
}

func (postgres) Mark(c *Column) {
	c.Bits, c.Zoned = true, c.Kind == "timestamp with time zone" || c.Kind == "timestamptz"
}

func (p postgres) grant(err error, a account, rights string, t Table) string {
	e := (*pgconn.PgError)(nil)
	if !errors.As(err, &e) || e.Code != "42501" {
		return ""
	}
	schema := t.Schema
	if schema == "" {
		schema = "public"
	}
	switch {
	case rights == "ALTER":
		return "ALTER TABLE " + Quoted(p, t) + " OWNER TO " + p.Quote(a.user)
	case rights == "CREATE":
		return "GRANT USAGE, CREATE ON SCHEMA " + p.Quote(schema) + " TO " + p.Quote(a.user)
	case strings.Contains(e.Message, "row-level security"): // no grant helps
		return ""
	case strings.Contains(e.Message, "for sequence "): // of a serial column, which is in the schema of its table
		_, t.Name, _ = strings.Cut(e.Message, "for sequence ")
		return "GRANT USAGE ON SEQUENCE " + Quoted(p, t) + " TO " + p.Quote(a.user)
	case strings.Contains(e.Message, "for schema "):
		return "GRANT USAGE ON SCHEMA " + p.Quote(schema) + " TO " + p.Quote(a.user)
	}
	return "GRANT " + rights + " ON " + Quoted(p, t) + " TO " + p.Quote(a.user)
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
