package catalog

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors/mysql/internal/cascade"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/config"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/ddl"
)

// Cascades lists the foreign keys through which changes reach some tables, directly or through others. It remembers the rules of each
// table, except for those that a statement has changed.
func (c *Catalog) Cascades(ctx context.Context, wanted func(database, table string) bool, changed []ddl.Name) (keys []cascade.Key, err error) {
	for _, name := range changed {
		delete(c.rules, name)
	}
	byChild, queue, err := c.foreignKeys(ctx)
	if err != nil {
		return nil, fmt.Errorf("list the foreign keys: %w", err)
	}
	queue = slices.DeleteFunc(queue, func(n ddl.Name) bool { return !wanted(n.Database, n.Table) })
	for ; len(queue) > 0; queue = queue[1:] {
		child := queue[0]
		for _, k := range byChild[child] {
			if _, known := c.rules[child][k.name]; !known {
				if c.rules[child], err = c.readRules(ctx, child); err != nil {
					return nil, fmt.Errorf("list the foreign keys of %s: %w", child, err)
				}
			}
			rules := c.rules[child][k.name]
			if k.OnDelete, k.OnUpdate = action(rules, "DELETE"), action(rules, "UPDATE"); k.OnDelete != cascade.Restrict || k.OnUpdate != cascade.Restrict {
				keys, queue = append(keys, k.Key), append(queue, k.Parent)
			}
		}
		delete(byChild, child)
	}
	return keys, nil
}

type namedKey struct {
	cascade.Key
	name string
}

// foreignKeys returns all keys without their actions, and the tables that have any.
func (c *Catalog) foreignKeys(ctx context.Context) (byChild map[ddl.Name][]*namedKey, children []ddl.Name, _ error) {
	rows, err := query(ctx, c.db, `SELECT table_schema, table_name, constraint_name, column_name, referenced_table_schema, referenced_table_name,
		referenced_column_name FROM information_schema.key_column_usage WHERE referenced_table_name IS NOT NULL ORDER BY ordinal_position`)
	byChild = map[ddl.Name][]*namedKey{}
	for _, r := range rows {
		child := ddl.Name{Database: r["table_schema"], Table: r["table_name"]}
		if byChild[child] == nil {
			children = append(children, child)
		}
		at := slices.IndexFunc(byChild[child], func(k *namedKey) bool { return k.name == r["constraint_name"] })
		if at < 0 {
			parent := ddl.Name{Database: r["referenced_table_schema"], Table: r["referenced_table_name"]}
			at, byChild[child] = len(byChild[child]), append(byChild[child], &namedKey{cascade.Key{Child: child, Parent: parent}, r["constraint_name"]})
		}
		k := byChild[child][at]
		k.Columns, k.Referenced = append(k.Columns, r["column_name"]), append(k.Referenced, r["referenced_column_name"])
	}
	return byChild, children, err
}

// constraint matches a line of SHOW CREATE TABLE, with the key's name and its rules.
var constraint = regexp.MustCompile("(?m)^  CONSTRAINT [`\"]?(.+?)[`\"]? FOREIGN KEY .*\\)([A-Z ]*),?$")

// readRules returns the rules of a table's keys, by their names. MariaDB hides referential_constraints from a user who can only read.
func (c *Catalog) readRules(ctx context.Context, child ddl.Name) (map[string]string, error) {
	unreadable := []int{1049, 1142, 1146} // the table is gone, or the user may not read all of it
	created, err := query(ctx, c.db, "SHOW CREATE TABLE "+config.Quote(child.Database, child.Table))
	if err != nil && !slices.Contains(unreadable, config.Code(err)) {
		return nil, err
	}
	rules := map[string]string{}
	for _, r := range created {
		for _, found := range constraint.FindAllStringSubmatch(r["create table"], -1) {
			rules[strings.ReplaceAll(found[1], "``", "`")] = found[2]
		}
	}
	return rules, nil
}

func action(rules, event string) cascade.Action {
	switch {
	case strings.Contains(rules, "ON "+event+" CASCADE"):
		return cascade.Cascade
	case strings.Contains(rules, "ON "+event+" SET NULL"):
		return cascade.SetNull
	}
	return cascade.Restrict
}
