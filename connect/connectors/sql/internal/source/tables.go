package source

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/connectors/sql/internal/database"
	"github.com/weirstream/weir/connect/plugin"
)

// chosen lists the tables that a configuration is for.
func chosen(ctx context.Context, db *conn, c plugin.Config) ([]database.Table, error) {
	only, not := c.List("table.whitelist"), c.List("table.blacklist")
	all, err := db.tables(ctx, db.DB, strings.Trim(c.String("schema.pattern"), "%"), c.List("table.types"), len(only) > 0)
	if err != nil {
		return nil, err
	}
	for _, item := range only { // a table without rights is in no list
		if strings.ContainsAny(item, `*+?[](){}|^$\`) {
			continue
		}
		if t := database.ParseTable(item); !slices.ContainsFunc(all, func(t database.Table) bool { return named([]string{item}, t) }) {
			if err := db.Denied(ctx, "SELECT", t); err != nil {
				return nil, err
			}
		}
	}
	return slices.DeleteFunc(all, func(t database.Table) bool {
		return t.Name == database.OffsetsTable || len(only) > 0 && !named(only, t) || named(not, t)
	}), nil
}

// named says that a list names a table, with or without its schema. The items may be regular
// expressions.
func named(list []string, t database.Table) bool {
	return slices.ContainsFunc(list, func(item string) bool {
		if parsed := database.ParseTable(item); strings.EqualFold(parsed.Name, t.Name) && (parsed.Schema == "" || strings.EqualFold(parsed.Schema, t.Schema)) {
			return true
		}
		whole, err := regexp.Compile("^(?i:" + item + ")$")
		return err == nil && (whole.MatchString(t.String()) || whole.MatchString(t.Name))
	})
}

// divide gives each task some of the tables; a query has one task.
func divide(ctx context.Context, c plugin.Config, most int) ([]map[string]string, error) {
	if c.Has("query") {
		return []map[string]string{c.All()}, nil
	}
	db, err := open(ctx, c)
	if err != nil {
		return nil, err
	}
	defer func() { _ = db.Close() }()
	tables, err := chosen(ctx, db, c)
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
	if c.Has("query") {
		<-ctx.Done()
		return ctx.Err()
	}
	db, err := open(ctx, c)
	if err != nil {
		return err
	}
	defer func() { _ = db.Close() }()
	first, err := chosen(ctx, db, c)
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
		now, err := chosen(ctx, db, c)
		if err != nil {
			return err
		}
		if !slices.Equal(first, now) {
			return nil
		}
	}
}
