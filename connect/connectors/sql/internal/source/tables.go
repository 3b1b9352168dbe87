package source

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/kafka/stall"
)

// relation is a table or a view in the catalog.
type relation struct {
	database.Table
	kind      string // as in table.types
	partition bool
}

// selection holds the configured table filters.
type selection struct {
	location
	scope           func(schema string) bool // schemas in which to look for tables
	allowOutOfScope bool                     // a list entry may name a schema outside the scope
	kinds           []string
	include         [][]pattern // a table has to match each list
	exclude         []pattern
}

func includeKeys() []string { return []string{"table.whitelist", "table.include.list"} }

func newSelection(db *conn, c plugin.Config) *selection {
	s := &selection{location: db.location, kinds: c.List("table.types"), exclude: patterns(c, "table.blacklist", "table.exclude.list")}
	for _, key := range includeKeys() {
		if list := patterns(c, key); len(list) > 0 {
			s.include = append(s.include, list)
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
	case db.defaultDB != "":
		s.scope, s.allowOutOfScope = func(schema string) bool { return schema == db.defaultDB }, true
	default:
		s.scope = func(schema string) bool { return !db.Kind.IsMySQL() || !slices.Contains(system, schema) }
	}
	return s
}

// searches reports whether a schema has to be listed.
func (s *selection) searches(schema string) bool {
	return s.scope(schema) ||
		s.allowOutOfScope && slices.ContainsFunc(slices.Concat(s.include...), func(p pattern) bool { return p.namesSchema(schema) })
}

func (s *selection) includes(p pattern, r relation) bool {
	schema := cmp.Or(r.Schema, s.defaultDB)
	return (s.scope(schema) || p.namesSchema(schema)) && p.matches(r.Table, s.location)
}

func (s *selection) hasKind(r relation) bool {
	return slices.ContainsFunc(s.kinds, func(kind string) bool {
		return strings.EqualFold(kind, r.kind) || strings.EqualFold(kind, "TABLE") && r.kind == "PARTITIONED TABLE"
	})
}

// selects reports whether a table is read. Partitions must be listed explicitly, since their parent includes their rows.
func (s *selection) selects(r relation) bool {
	if r.Name == database.OffsetsTable || r.Name == database.PositionsTable || !s.hasKind(r) || r.partition && len(s.include) == 0 {
		return false
	}
	for _, list := range s.include {
		if !slices.ContainsFunc(list, func(p pattern) bool { return s.includes(p, r) }) {
			return false
		}
	}
	return !slices.ContainsFunc(s.exclude, func(p pattern) bool { return p.matches(r.Table, s.location) })
}

// selectTables lists the tables that a configuration selects, with warnings for entries that match nothing. A query
// counts as one table without a name.
func selectTables(ctx context.Context, db *conn, c plugin.Config) (tables []database.Table, warnings []plugin.Problem, err error) {
	if hasQuery(c) {
		return []database.Table{{}}, nil, nil
	}
	s := newSelection(db, c)
	all, err := db.relations(ctx, db.DB, s.searches)
	if err != nil {
		return nil, nil, err
	}
	for i, r := range all {
		if r.Schema == db.defaultDB {
			all[i].Schema = ""
		}
		if s.selects(all[i]) {
			tables = append(tables, all[i].Table)
		}
	}
	for _, p := range slices.Concat(s.include...) {
		why := s.unmatched(p, all)
		if why == "" {
			continue
		}
		if p.isName() { // a table without privileges is not listed in the catalog
			if err := db.CheckPrivileges(ctx, "SELECT", p.name); err != nil {
				return nil, nil, err
			}
		}
		warnings = append(warnings, plugin.Problem{Key: p.key, Text: why, Warning: true})
	}
	if len(tables) == 0 && len(warnings) == 0 {
		text := "no table matches table.types, schema.pattern, catalog.pattern and the table lists" + visibleTablesHint(all)
		warnings = append(warnings, plugin.Problem{Key: "table.whitelist", Text: text, Warning: true})
	}
	for _, c := range sharedTopics(tables) {
		warnings = append(warnings, plugin.Problem{Key: "topic.prefix", Text: c.Text + " " + c.Remedy, Warning: true})
	}
	if c.Has("catalog.pattern") && !db.Kind.IsMySQL() {
		text := "it has no effect on this kind of database, where connection.url names the one database that is read"
		warnings = append(warnings, plugin.Problem{Key: "catalog.pattern", Text: text, Warning: true})
	}
	return tables, warnings, nil
}

// unmatched returns why an entry matches no table, or "" if it matches one.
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
	var names []string
	for _, r := range all {
		names = append(names, r.Name, r.String())
	}
	return stall.Explain([]string{p.text}, names, "no table matches %s") + visibleTablesHint(all)
}

// missingTables returns the cause for the entries of the table lists that the warnings of selectTables are about.
func missingTables(warnings []plugin.Problem) stall.Cause {
	var texts []string
	for _, w := range warnings {
		if slices.Contains(includeKeys(), w.Key) {
			text, _, _ := strings.Cut(w.Text, hintStart)
			texts = append(texts, text)
		}
	}
	return stall.Cause{
		Kind: stall.MissingSource, Text: strings.Join(texts, "; "), Partial: true,
		Advice: "Correct the list of tables, or create the table. The source looks for it every table.poll.interval.ms.",
	}
}

const hintStart = "; the connector waits for one. "

// visibleTablesHint returns the end of a warning about tables that were not found.
func visibleTablesHint(all []relation) string {
	const limit = 5
	if len(all) == 0 {
		return hintStart + "Its user sees no tables there: check connection.url, the patterns and the privileges"
	}
	var names []string
	for _, r := range all[:min(limit, len(all))] {
		names = append(names, r.String()+" ("+r.kind+")")
	}
	if len(all) > limit {
		names = append(names, fmt.Sprintf("and %d more", len(all)-limit))
	}
	return hintStart + "Its user sees " + strings.Join(names, ", ")
}

// taskConfigs distributes the tables over the tasks; a query has one task.
func taskConfigs(ctx context.Context, c plugin.Config, limit int) ([]map[string]string, error) {
	if hasQuery(c) {
		return []map[string]string{c.All()}, nil
	}
	db, err := open(ctx, c)
	if err != nil {
		return nil, err
	}
	defer func() { _ = db.Close() }()
	tables, _, err := selectTables(ctx, db, c)
	if err != nil {
		return nil, err
	}
	n := min(limit, len(tables))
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
