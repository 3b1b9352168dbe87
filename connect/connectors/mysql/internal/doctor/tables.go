package doctor

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/debezium"
	"github.com/weirstream/weir/connect/connectors/internal/tablefilter"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/catalog"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/change"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/config"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/ddl"
	"github.com/weirstream/weir/internal/kafka/stall"
)

const tablesKey = "table.include.list"

func (d *doctor) checkTables(ctx context.Context) error {
	c, err := catalog.New(ctx, d.db)
	if err != nil {
		return err
	}
	names, err := c.Tables(ctx, d.db)
	if err != nil {
		return err
	}
	d.checkHiddenTables(ctx, names)
	if d.Signals != "" && !slices.ContainsFunc(names, func(n catalog.Name) bool { return c.SameName(n.String(), d.Signals) }) {
		d.warn("signal.data.collection", "the user sees no table %s", d.Signals)
	}
	if c := CheckFilters(d.Settings, names); c.Text != "" {
		d.warn(tablesKey, "%s", c.Text)
	}
	names = slices.DeleteFunc(names, func(n catalog.Name) bool { return !d.Captures(n.Database, n.Table) })
	if text, fatal := d.Guardrail(len(names)); text != "" {
		d.report(fatal, "guardrail.collections.max", "%s", text)
	}
	for _, name := range names {
		d.checkTable(ctx, name)
	}
	if err := d.checkParents(ctx, c); err != nil {
		return err
	}
	d.checkTopics(names)
	d.checkOverrides(names)
	if d.HidesColumns() || len(d.KeyColumns) > 0 {
		return d.checkColumns(ctx, c, names)
	}
	return nil
}

// CheckFilters returns a cause that has a text if the table filters match none of the tables that the user can see.
func CheckFilters(s *config.Settings, tables []catalog.Name) stall.Cause {
	names, captures := make([]string, len(tables)), false
	for i, t := range tables {
		names[i], captures = t.String(), captures || s.Captures(t.Database, t.Table)
	}
	c := tablefilter.Check(&s.Filters, names, captures)
	if c.Text != "" {
		c.Text = "among those that the user can see, " + c.Text
	}
	return c
}

// checkTable checks that a snapshot can read a table consistently.
func (d *doctor) checkTable(ctx context.Context, name catalog.Name) {
	s, snapshot := scope{name.Database, name.Table}, d.takesSnapshot() && d.Snapshots.Includes(name.String())
	if !hasAny(d.grants.global, "SELECT") && !d.mayRead(ctx, s) {
		d.report(snapshot, userKey, "the user lacks the privilege to read all columns of %s. Run: GRANT SELECT ON %s TO %s", name, s, d.account)
	}
	switch {
	case !snapshot || name.IsInnoDB() || d.LockingMode == config.LockExtended:
	case d.LocksOtherEngines():
		d.warn(tablesKey, "%s uses the engine %s, so its writers wait while the snapshot reads it, which needs the privilege LOCK TABLES. "+
			"Run: ALTER TABLE %s ENGINE = InnoDB", name, name.Engine, s)
	default:
		d.warn(tablesKey, "%s uses the engine %s, so its snapshot is not consistent with snapshot.locking.mode=%s. "+
			"Run: ALTER TABLE %s ENGINE = InnoDB", name, name.Engine, d.LockingMode, s)
	}
}

// checkParents checks that the user can read all foreign keys that cascade to the captured tables.
func (d *doctor) checkParents(ctx context.Context, c *catalog.Catalog) error {
	if hasAny(d.grants.global, "SELECT") {
		return nil
	}
	keys, err := c.Cascades(ctx, d.Captures, nil)
	if err == nil {
		keys, err = c.HiddenParents(ctx, keys, map[ddl.Name]bool{})
	}
	for _, k := range keys {
		d.report(d.MustFollowCascades(), userKey, "%s. Run: GRANT SELECT ON %s TO %s", k.ExplainHidden(), scope{k.Parent.Database, k.Parent.Table}, d.account)
	}
	return err
}

// checkTopics checks that each table has a topic of its own.
func (d *doctor) checkTopics(names []catalog.Name) {
	tables, s := make([]string, len(names)), config.Strategies()
	for i, name := range names {
		tables[i] = name.String()
	}
	for _, p := range s.Check(d.Config) {
		d.fail(p.Key, "%s", p.Text)
	}
	if err := s.CheckTopics(d.Config, s.Naming(d.Config, nil), tables); err != nil {
		d.fail(tablesKey, "%v", err)
	}
}

// checkOverrides warns about statements that would not narrow any snapshot.
func (d *doctor) checkOverrides(names []catalog.Name) {
	for _, key := range slices.Sorted(maps.Keys(d.All())) {
		table, ok := strings.CutPrefix(strings.ReplaceAll(key, `"`, ""), debezium.OverridesKey+".")
		switch {
		case !ok:
		case d.Overrides.ForTable(table) == "":
			d.warn(debezium.OverridesKey, "it does not list %s, so all its rows are read", table)
		case !slices.ContainsFunc(names, func(n catalog.Name) bool { return strings.EqualFold(n.String(), table) }):
			d.warn(debezium.OverridesKey, "%s is not the database.table of a captured table, so its statement is not used", table)
		}
	}
}

// checkColumns checks that no record key shows a hidden column, and that the configured columns exist. A mask with a typo
// would hide nothing.
func (d *doctor) checkColumns(ctx context.Context, c *catalog.Catalog, names []catalog.Name) error {
	var qualified []string
	builder, keyed := change.NewBuilder(d.Settings, 0, ""), len(d.KeyColumns) == 0
	for _, name := range names {
		t, err := c.Table(ctx, d.db, name.Database, name.Table)
		if errors.Is(err, catalog.ErrNoTable) || config.IsDenied(err) { // checkTable reports the latter
			continue
		}
		if err != nil {
			return err
		}
		if _, err := builder.Shape(t); err != nil {
			d.fail("message.key.columns", "%v", err)
		}
		columns := make([]string, len(t.Columns))
		for i := range t.Columns {
			columns[i] = t.Columns[i].Name
			qualified = append(qualified, name.String()+"."+columns[i])
		}
		key, _ := d.KeyColumns.ForTable(name.String(), columns)
		keyed = keyed || key != nil
	}
	for _, expression := range append(d.Edits.Unmatched(qualified), d.Columns.Unmatched(qualified)...) {
		d.warn("", "%s hides nothing: it matches no database.table.column that the connector reads", expression)
	}
	if !keyed {
		d.warn("message.key.columns", "it matches no column of the captured tables, so they keep their own keys")
	}
	return nil
}
