package source

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/connectors/sql/internal/database"
	"github.com/weirstream/weir/connect/plugin"
)

// relation is a table or a view in the catalog.
type relation struct {
	database.Table
	kind      string // as in table.types
	partition bool
}

// selection is what a configuration says about tables.
type selection struct {
	location
	scope     func(schema string) bool // where tables are looked for
	elsewhere bool                     // an item may name a schema outside the scope
	kinds     []string
	only      [][]pattern // a table has to match each list
	not       []pattern
}

func newSelection(db *conn, c plugin.Config) *selection {
	s := &selection{location: db.location, kinds: c.List("table.types"), not: patterns(c, "table.blacklist", "table.exclude.list")}
	for _, key := range []string{"table.whitelist", "table.include.list"} {
		if list := patterns(c, key); len(list) > 0 {
			s.only = append(s.only, list)
		}
	}
	schemas := c.String("schema.pattern")
	if db.Kind.IsMySQL() && strings.Trim(c.String("catalog.pattern"), "%") != "" {
		schemas = c.String("catalog.pattern")
	}
	system := []string{"information_schema", "mysql", "performance_schema", "sys"}
	switch {
	case db.Kind == database.SQLite:
		s.scope = func(string) bool { return true }
	case strings.Trim(schemas, "%") != "":
		s.scope = like(schemas)
	case db.home != "":
		s.scope, s.elsewhere = func(schema string) bool { return schema == db.home }, true
	default:
		s.scope = func(schema string) bool { return !db.Kind.IsMySQL() || !slices.Contains(system, schema) }
	}
	return s
}

// searches reports whether a schema has to be listed.
func (s *selection) searches(schema string) bool {
	return s.scope(schema) || s.elsewhere && slices.ContainsFunc(slices.Concat(s.only...), func(p pattern) bool { return p.names(schema) })
}

func (s *selection) includes(p pattern, r relation) bool {
	schema := cmp.Or(r.Schema, s.home)
	return (s.scope(schema) || p.names(schema)) && p.matches(r.Table, s.location)
}

func (s *selection) hasKind(r relation) bool {
	return slices.ContainsFunc(s.kinds, func(kind string) bool {
		return strings.EqualFold(kind, r.kind) || strings.EqualFold(kind, "TABLE") && r.kind == "PARTITIONED TABLE"
	})
}

// takes reports whether a table is read. Partitions have to be asked for, since their rows come with their parent's.
func (s *selection) takes(r relation) bool {
	if r.Name == database.OffsetsTable || !s.hasKind(r) || r.partition && len(s.only) == 0 {
		return false
	}
	for _, list := range s.only {
		if !slices.ContainsFunc(list, func(p pattern) bool { return s.includes(p, r) }) {
			return false
		}
	}
	return !slices.ContainsFunc(s.not, func(p pattern) bool { return p.matches(r.Table, s.location) })
}

// chosen lists the tables that a configuration is for, with warnings about what it asks for and is not there. A query
// is one table without a name.
func chosen(ctx context.Context, db *conn, c plugin.Config) (tables []database.Table, warnings []plugin.Problem, err error) {
	if hasQuery(c) {
		return []database.Table{{}}, nil, nil
	}
	s := newSelection(db, c)
	all, err := db.relations(ctx, db.DB, s.searches)
	if err != nil {
		return nil, nil, err
	}
	for i, r := range all {
		if r.Schema == db.home {
			all[i].Schema = ""
		}
		if s.takes(all[i]) {
			tables = append(tables, all[i].Table)
		}
	}
	for _, p := range slices.Concat(s.only...) {
		why := s.unmatched(p, all)
		if why == "" {
			continue
		}
		if p.isName() { // a table without privileges is in no list
			if err := db.Denied(ctx, "SELECT", p.name); err != nil {
				return nil, nil, err
			}
		}
		warnings = append(warnings, plugin.Problem{Key: p.key, Text: why, Warning: true})
	}
	if len(tables) == 0 && len(warnings) == 0 {
		text := "no table matches table.types, schema.pattern, catalog.pattern and the lists of tables" + waiting(all)
		warnings = append(warnings, plugin.Problem{Key: "table.whitelist", Text: text, Warning: true})
	}
	if c.Has("catalog.pattern") && !db.Kind.IsMySQL() {
		text := "it has no effect on this kind of database, where connection.url names the one database that is read"
		warnings = append(warnings, plugin.Problem{Key: "catalog.pattern", Text: text, Warning: true})
	}
	return tables, warnings, nil
}

// unmatched says why an item finds no table, "" if it finds one.
func (s *selection) unmatched(p pattern, all []relation) (why string) {
	for _, r := range all {
		if !s.includes(p, r) {
			continue
		}
		if s.hasKind(r) {
			return ""
		}
		why = fmt.Sprintf("no table matches %s: %s is a %s; add that to table.types", p.text, r.Table, r.kind)
	}
	switch {
	case why != "":
		return why
	case p.regex == nil:
		return fmt.Sprintf("no table matches %s, which is not a regular expression in the syntax of RE2", p.text)
	}
	return "no table matches " + p.text + waiting(all)
}

// waiting ends a warning about tables that are not found.
func waiting(all []relation) string {
	const most = 5
	if len(all) == 0 {
		return "; the connector waits for one. Its user sees no tables there: check connection.url, the patterns and the privileges"
	}
	var names []string
	for _, r := range all[:min(most, len(all))] {
		names = append(names, r.String()+" ("+r.kind+")")
	}
	if len(all) > most {
		names = append(names, fmt.Sprintf("and %d more", len(all)-most))
	}
	return "; the connector waits for one. Its user sees " + strings.Join(names, ", ")
}

// divide gives each task some of the tables; a query has one task.
func divide(ctx context.Context, c plugin.Config, most int) ([]map[string]string, error) {
	if hasQuery(c) {
		return []map[string]string{c.All()}, nil
	}
	db, err := open(ctx, c)
	if err != nil {
		return nil, err
	}
	defer func() { _ = db.Close() }()
	tables, _, err := chosen(ctx, db, c)
	if err != nil {
		return nil, err
	}
	n := min(most, len(tables))
	parts := make([][]string, n)
	for i, t := range tables {
		parts[i%n] = append(parts[i%n], database.QuotedName(t))
	}
	tasks := make([]map[string]string, n)
	for i := range tasks {
		tasks[i] = c.All()
		tasks[i]["tables"] = strings.Join(parts[i], ",")
	}
	return tasks, nil
}

// watch waits until there are other tables.
func watch(ctx context.Context, c plugin.Config) error {
	if hasQuery(c) {
		<-ctx.Done()
		return ctx.Err()
	}
	db, err := open(ctx, c)
	if err != nil {
		return err
	}
	defer func() { _ = db.Close() }()
	first, _, err := chosen(ctx, db, c)
	if err != nil {
		return err
	}
	tick := time.NewTicker(c.Duration("table.poll.interval.ms"))
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
		now, _, err := chosen(ctx, db, c)
		if err != nil {
			return err
		}
		if !slices.Equal(first, now) {
			return nil
		}
	}
}
