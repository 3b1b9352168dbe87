package database

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weirstream/weir/internal/schema/sqlcatalog"
)

type postgres struct{}

func (postgres) Quote(name string) string {
	return `"` + strings.ReplaceAll(strings.ReplaceAll(name, "\x00", ""), `"`, `""`) + `"`
}

func (postgres) Placeholder(n int) string { return "$" + strconv.Itoa(n) }

func (postgres) MaxParams() int { return 65535 }

func (postgres) reader() sqlcatalog.Reader { return sqlcatalog.PostgreSQL }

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
