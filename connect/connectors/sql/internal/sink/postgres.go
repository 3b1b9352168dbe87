package sink

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weirstream/weir/connect/connectors/sql/internal/database"
	"github.com/weirstream/weir/connect/plugin"
)

type postgres struct{ database.Dialect }

func (p postgres) upsert(key, others []string) string {
	return conflictClause(p, key, others)
}

// conflictClause is that of PostgreSQL and SQLite.
func conflictClause(d database.Dialect, key, others []string) string {
	if len(others) == 0 {
		return " ON CONFLICT (" + database.QuotedList(d, key) + ") DO NOTHING"
	}
	sets := make([]string, len(others))
	for i, name := range others {
		sets[i] = d.Quote(name) + " = excluded." + d.Quote(name)
	}
	return " ON CONFLICT (" + database.QuotedList(d, key) + ") DO UPDATE SET " + strings.Join(sets, ", ")
}

func (p postgres) typeOf(s *plugin.Schema, _ bool) (string, error) {
	if s.Kind == plugin.List {
		elem, err := p.typeOf(s.Elem, false)
		return elem + "[]", err
	}
	return types{
		named: map[string]string{plugin.DecimalName: "DECIMAL", plugin.DateName: "DATE", plugin.TimeName: "TIME", plugin.TimestampName: "TIMESTAMP"},
		kinds: map[plugin.Kind]string{
			plugin.Int8: "SMALLINT", plugin.Int16: "SMALLINT", plugin.Int32: "INT", plugin.Int64: "BIGINT", plugin.Float32: "REAL",
			plugin.Float64: "DOUBLE PRECISION", plugin.Bool: "BOOLEAN", plugin.String: "TEXT", plugin.Bytes: "BYTEA",
		},
	}.of(s)
}

func (p postgres) value(s *plugin.Schema, data any) any {
	switch x := data.(type) {
	case plugin.Decimal:
		return x.String()
	case time.Time:
		return p.moment(s, x)
	case []any:
		return p.array(s, x)
	}
	return data
}

// moment writes a time with its zone, which columns without one pass over.
func (postgres) moment(s *plugin.Schema, t time.Time) string {
	text, year := momentText(s, t), t.Year()
	if s == nil || s.Name != plugin.DateName && s.Name != plugin.TimeName {
		text += t.Format("Z07:00")
	}
	if year > 0 || s != nil && s.Name == plugin.TimeName {
		return text
	}
	_, rest, _ := strings.Cut(strings.TrimPrefix(text, "-"), "-")
	return fmt.Sprintf("%04d-%s BC", 1-year, rest)
}

// array writes a list as PostgreSQL writes it: {1,"a b",NULL}.
func (p postgres) array(s *plugin.Schema, list []any) string {
	var elem *plugin.Schema
	if s != nil {
		elem = s.Elem
	}
	items := make([]string, len(list))
	for i, item := range list {
		if item == nil {
			items[i] = "NULL"
			continue
		}
		text := fmt.Sprint(p.value(elem, item))
		items[i] = `"` + strings.ReplaceAll(strings.ReplaceAll(text, `\`, `\\`), `"`, `\"`) + `"`
	}
	return "{" + strings.Join(items, ",") + "}"
}

// refuse knows that a real becomes infinite when a number is too large for it.
func (postgres) refuse(c *database.Column, f float64) bool {
	return c.Kind == "real" && !math.IsInf(f, 0) && math.IsInf(float64(float32(f)), 0)
}

func (postgres) blames(err error) bool {
	e := (*pgconn.PgError)(nil)
	if errors.As(err, &e) {
		class := e.Code[:min(2, len(e.Code))]
		return class == "22" || class == "23" || class == "21" || e.Code == "42804" || e.Code == "54000"
	}
	// The client refuses a value that does not fit its column before it is sent.
	return err != nil && (strings.Contains(err.Error(), "unable to encode") || strings.Contains(err.Error(), "failed to encode args"))
}

func (postgres) duplicate(err error) bool {
	e := (*pgconn.PgError)(nil)
	return errors.As(err, &e) && e.Code == "23505"
}
