package doctor

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/debezium"
	"github.com/weirstream/weir/connect/connectors/internal/tablefilter"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/catalog"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/change"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/client"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/config"
	"github.com/weirstream/weir/connect/plugin"
)

// checkFilters warns about table filters that match nothing.
func (d *Doctor) checkFilters() {
	names, captures := make([]string, len(d.inventory.Tables)), false
	for i, t := range d.inventory.Tables {
		names[i], captures = t.String(), captures || t.Captured
	}
	if c := tablefilter.Check(&d.Filters, names, captures); c.Text != "" {
		d.Warn("table.include.list", "%s", c.Text)
	}
}

// checkTables checks the captured tables.
func (d *Doctor) checkTables(ctx context.Context) error {
	v := d.inventory
	d.checkFilters()
	if text, fails := v.CheckGuardrail(); text != "" {
		d.found = append(d.found, plugin.Problem{Key: "guardrail.collections.max", Text: text, Warning: !fails})
	}
	d.checkCaptured()
	named := d.Has("table.include.list") || d.Has("schema.include.list")
	for _, t := range v.WantedTables() {
		if !v.Publishes(t) {
			if v.Pub.Exists && (named || t.String() == d.Signals) {
				d.reportUnpublished(t, named)
			}
			continue
		}
		if err := d.checkTable(ctx, t); err != nil {
			return err
		}
	}
	d.checkNames()
	return nil
}

func (d *Doctor) reportUnpublished(t *catalog.Table, fails bool) {
	report := d.Warn
	if fails {
		report = d.Fail
	}
	report("publication.name", "publication %s lacks %s, so its changes would not be captured. Run: ALTER PUBLICATION %s ADD TABLE ONLY %s",
		d.Publication, t, client.Quote(d.Publication), t.Quoted())
}

// checkTable checks a table that is or will be published.
func (d *Doctor) checkTable(ctx context.Context, t *catalog.Table) error {
	if !t.Sent && d.inventory.AddsTablesByName() && !t.Owned {
		text := fmt.Sprintf("only the owner of %s may publish it. Let a superuser create the publication with it, or: ALTER TABLE %s OWNER TO %s",
			t, t.Quoted(), client.Quote(d.String("database.user")))
		d.found = append(d.found, plugin.Problem{Key: "database.user", Text: text, Code: "table_not_owned", Table: t.String()})
	}
	if !d.Captures(t.Schema, t.Name) {
		return nil
	}
	if err := d.checkAccess(ctx, t); err != nil {
		return err
	}
	return d.checkKey(ctx, t)
}

// checkAccess checks that the user's queries can see all rows of a table.
func (d *Doctor) checkAccess(ctx context.Context, t *catalog.Table) error {
	mode, user := d.String("snapshot.mode"), client.Quote(d.String("database.user"))
	snapshot := mode != config.NoData && mode != config.Never && d.Snapshots.Includes(t.String())
	if snapshot && !t.Readable {
		d.Fail("database.user", "the user lacks the privilege to read %s. Run: GRANT USAGE ON SCHEMA %s TO %s; GRANT SELECT ON %s TO %s",
			t, client.Quote(t.Schema), user, t.Quoted(), user)
	}
	needed := snapshot || d.Has(config.LongKey) && d.Flag(config.LongKey)
	if !t.RowSecurity || !needed && d.Signals == "" && !debezium.Enabled(d.Config, "kafka") {
		return nil
	}
	restrictions, err := d.Restrictions(ctx, t.OID)
	for _, r := range restrictions {
		text := r.String()
		if !r.HidesAll { // finding out needs a full scan, which is too slow here
			text = fmt.Sprintf("row security applies to %s; if it hides any row, the table cannot be read. %s", r.Table, r.Advice())
		}
		d.found = append(d.found, plugin.Problem{Key: "database.user", Text: text, Warning: !needed || !r.HidesAll})
	}
	return err
}

// checkKey checks that a table's record key exposes no hidden column and is also available for deletes.
func (d *Doctor) checkKey(ctx context.Context, t *catalog.Table) error {
	key, override := t.PrimaryKey, d.Overrides.ForTable(t.String())
	if override != "" || !d.hasPlainKey(t) {
		table, err := d.Describe(ctx, &catalog.PublishedTable{OID: t.OID, Schema: t.Schema, Name: t.Name})
		if err == nil {
			_, err = catalog.NewMaker(d.Settings, plugin.Task{}, "").Shape(table)
		}
		if d.DB.IsClosed() {
			return err
		}
		if err != nil {
			d.Fail("message.key.columns", "%v", err)
			return nil
		}
		if _, err := d.Selection(ctx, table, override); err != nil {
			d.Fail(debezium.OverridesKey, "the statement for %s: %v", t, err)
		}
		key = table.Key
		d.checkKeyColumns(t, table)
	}
	identity := d.inventory.IdentityOf(t)
	if columns := t.IdentityColumns(identity); columns != nil && !t.Partitioned && d.inventory.Pub.Deletes && !catalog.Subset(key, columns) {
		d.Warn("message.key.columns",
			"the replica identity of %s lacks columns of its key, so the key of a deleted row is unknown. "+
				"Run: ALTER TABLE %s REPLICA IDENTITY FULL. Or name the columns of the identity in message.key.columns", t, t.Quoted())
	}
	return nil
}

func (d *Doctor) checkKeyColumns(t *catalog.Table, table *change.Table) {
	if t.PrimaryKey != nil && table.Key == nil {
		d.Warn("message.key.columns", "the server does not send all columns of the primary key of %s (%s), so its records have no key. "+
			"Name other columns in message.key.columns", t, strings.Join(t.PrimaryKey, ", "))
	}
	for _, name := range table.Key {
		if d.Has("column.include.list") && !catalog.IncludesColumn(d.Settings, table, name) {
			d.Warn("column.include.list", "%s.%s is not listed, but the key of each record has it; "+
				"message.key.columns names other columns", t,
				name)
		}
	}
}

// checkCaptured checks that each captured table can be published, and has a topic of its own.
func (d *Doctor) checkCaptured() {
	var names []string
	for _, t := range d.inventory.Tables {
		if t.Captured {
			if why, fix := d.inventory.Uncapturable(t); why != "" {
				d.Warn("table.include.list", "%s. %s", why, fix)
			}
			names = append(names, t.String())
		}
	}
	s := config.Strategies()
	d.found = append(d.found, s.Check(d.Config)...)
	if err := s.CheckTopics(d.Config, s.Naming(d.Config, nil), names); err != nil {
		d.Fail("table.include.list", "%v", err)
	}
}

// checkNames warns about configured names that match nothing. A mask with a typo would hide nothing.
func (d *Doctor) checkNames() {
	var columns, tables []string
	keyed := len(d.KeyColumns) == 0
	for _, t := range d.inventory.WantedTables() {
		tables = append(tables, t.String())
		key, _ := d.KeyColumns.ForTable(t.String(), t.Columns)
		keyed = keyed || key != nil
		for p := t; p != nil; p = p.Parent {
			for _, name := range t.Columns {
				columns = append(columns, p.String()+"."+name)
			}
		}
	}
	for _, expression := range append(d.Edits.Unmatched(columns), d.Columns.Unmatched(columns)...) {
		d.Warn("", "%s hides nothing: it matches no schema.table.column that the connector reads", expression)
	}
	if !keyed {
		d.Warn("message.key.columns", "it matches no column of the tables that the connector reads, so they keep their own keys")
	}
	for _, name := range d.List(debezium.OverridesKey) {
		if !slices.ContainsFunc(tables, func(table string) bool { return debezium.Matches(name, table) }) {
			d.Warn(debezium.OverridesKey, "%s is not the schema.table of a table that the connector reads, so its statement is not used",
				name)
		}
	}
	if d.Signals != "" && !slices.Contains(tables, d.Signals) {
		d.Warn("signal.data.collection", "there is no table %s, so no signals come from it", d.Signals)
	}
}

// hasPlainKey reports whether a table's key is its primary key with no hidden column. Such a table needs no extra queries.
func (d *Doctor) hasPlainKey(t *catalog.Table) bool {
	return len(d.Edits) == 0 && len(d.KeyColumns) == 0 && !d.Has("column.exclude.list") && !d.Has("column.include.list") &&
		t.Stored == nil && t.ColumnList == nil && (t.PrimaryKey != nil || t.IdentityIndex == nil)
}
