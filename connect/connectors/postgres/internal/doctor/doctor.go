// Package doctor checks that a database meets the connector's requirements.
package doctor

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/debezium"
	"github.com/weirstream/weir/connect/connectors/internal/signaltopic"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/catalog"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/client"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/config"
	"github.com/weirstream/weir/connect/plugin"
)

// minVersion is the oldest supported PostgreSQL version.
const minVersion = 130000

// Check returns the unmet requirements, each with the statement that fixes it. slot checks the replication slot.
func Check(ctx context.Context, s *config.Settings, slot func(context.Context, *Doctor) error) []plugin.Problem {
	if problems := conflicts(s); len(problems) > 0 {
		return problems
	}
	db, err := s.Dial(ctx, "weir "+s.String("name")+" check")
	if err != nil {
		return []plugin.Problem{{Key: "database.hostname", Text: err.Error()}}
	}
	defer func() { _ = client.Close(ctx, db) }()
	d := &Doctor{Catalog: catalog.New(s, db)}
	slots := func(ctx context.Context) error { return slot(ctx, d) }
	for _, check := range []func(context.Context) error{d.checkServer, slots, d.checkPublication, d.checkTables, d.checkUnusedKeys} {
		if err := check(ctx); err != nil {
			return append(d.found, plugin.Problem{Key: "database.hostname", Text: err.Error()})
		}
	}
	return d.found
}

// conflicts returns the problems that can be found without connecting.
func conflicts(s *config.Settings) (found []plugin.Problem) {
	for _, kind := range []string{"schema", "table", "column", "message.prefix"} {
		if s.Has(kind+".include.list") && s.Has(kind+".exclude.list") {
			found = append(found, plugin.Problem{Key: kind + ".exclude.list", Text: kind + ".include.list and " + kind + ".exclude.list are mutually exclusive"})
		}
	}
	if s.Signals != "" && strings.Count(s.Signals, ".") != 1 {
		found = append(found, plugin.Problem{Key: "signal.data.collection", Text: "want the name of a table as schema.table"})
	}
	return found
}

// Doctor collects the problems found in a database.
type Doctor struct {
	*catalog.Catalog
	found     []plugin.Problem
	inventory *catalog.Inventory
	super     bool
}

// Fail records a problem that keeps the connector from working.
func (d *Doctor) Fail(key, format string, args ...any) {
	d.found = append(d.found, plugin.Problem{Key: key, Text: fmt.Sprintf(format, args...)})
}

// Warn records a problem that does not stop the connector.
func (d *Doctor) Warn(key, format string, args ...any) {
	d.found = append(d.found, plugin.Problem{Key: key, Text: fmt.Sprintf(format, args...), Warning: true})
}

// checkServer checks the server's version and wal_level, and the user's attributes.
func (d *Doctor) checkServer(ctx context.Context) error {
	var version int
	var level, user string
	var replication bool
	err := d.DB.QueryRow(ctx, `SELECT current_setting('server_version_num')::int, current_setting('wal_level'), current_user::text,
		rolsuper, rolsuper OR rolreplication OR EXISTS (SELECT FROM pg_roles g WHERE g.rolname = 'rds_replication' AND pg_has_role(g.oid, 'MEMBER'))
		FROM pg_roles WHERE rolname = current_user`).Scan(&version, &level, &user, &d.super, &replication)
	if err != nil {
		return err
	}
	if version < minVersion {
		return fmt.Errorf("the server is PostgreSQL %d; the connector needs 13 or later", version/10000)
	}
	if level != "logical" {
		d.Fail("database.hostname", "the server's wal_level is %s. Run this, then restart the server: ALTER SYSTEM SET wal_level = logical",
			level)
	}
	if !replication {
		d.Fail("database.user", "%s lacks the REPLICATION attribute. Run: ALTER USER %s REPLICATION", user, client.Quote(user))
	}
	return nil
}

// checkPublication checks the publication and all tables that it contains or would contain.
func (d *Doctor) checkPublication(ctx context.Context) (err error) {
	if d.inventory, err = d.Inventory(ctx); err != nil {
		return err
	}
	v := d.inventory
	if d.Publication != d.String("publication.name") {
		d.Warn("publication.name", "the server truncates names to 63 bytes, so the publication is %s", d.Publication)
	}
	for _, text := range v.PublishErrors(v.NewlyPublished()) {
		d.Fail("publication.autocreate.mode", "%s", text)
	}
	for _, text := range v.SkippedIdentities {
		d.Fail("replica.identity.autoset.values", "%s", text)
	}
	for _, text := range v.BlockedWrites() {
		d.Warn("publication.name", "%s", text)
	}
	if v.Pub.Exists {
		d.checkOperations()
		return d.checkAlter()
	}
	return d.checkCreate(ctx)
}

// checkOperations checks that the publication sends every operation that the configuration does not skip.
func (d *Doctor) checkOperations() {
	p, name := &d.inventory.Pub, client.Quote(d.Publication)
	var all, missing []string
	for _, op := range []struct {
		code, name string
		sent       bool
	}{{"c", "insert", p.Inserts}, {"u", "update", p.Updates}, {"d", "delete", p.Deletes}, {"t", "truncate", p.Truncates}} {
		wanted := !slices.Contains(d.List("skipped.operations"), op.code)
		if wanted && !op.sent {
			missing = append(missing, op.name)
		}
		if wanted || op.sent {
			all = append(all, op.name)
		}
	}
	if missing != nil {
		d.Warn("publication.name", "publication %s does not publish %s. Run: ALTER PUBLICATION %s SET (publish = '%s'). "+
			"Or set skipped.operations",
			d.Publication, strings.Join(missing, ", "), name, strings.Join(all, ", "))
	}
	if d.Signals != "" && !p.Inserts {
		d.Warn("signal.data.collection", "publication %s sends no inserts, so no signals come from the table", d.Publication)
	}
	if d.Flag(config.ViaRootKey) && !p.ViaRoot {
		d.Warn(config.ViaRootKey,
			"publication %s was created without it. Run: ALTER PUBLICATION %s SET (publish_via_partition_root = true)",
			d.Publication, name)
	}
}

// checkAlter checks that the user may add the missing tables to the publication.
func (d *Doctor) checkAlter() error {
	statement, err := d.inventory.Statement()
	if statement != "" && !d.inventory.Pub.Owned {
		d.Fail("publication.name", "only the owner of publication %s may add tables to it. Let the owner run: %s", d.Publication, statement)
	}
	return err
}

// resnapshots reports whether the connector takes a new snapshot when changes are missing.
func (d *Doctor) resnapshots() bool {
	mode := d.String("snapshot.mode")
	return mode == config.WhenNeeded || mode == config.External || mode == config.Always
}

// checkCreate checks that the user may create the publication.
func (d *Doctor) checkCreate(ctx context.Context) error {
	var create bool
	if err := d.DB.QueryRow(ctx, "SELECT has_database_privilege(current_database(), 'CREATE')").Scan(&create); err != nil {
		return err
	}
	v := d.inventory
	switch statement, err := v.Statement(); {
	case err != nil:
		d.Fail("publication.name", "%v", err)
	case v.Pub.All && !d.super:
		d.Fail("publication.autocreate.mode", "only a superuser may publish all tables. As a superuser, run: %s. "+
			"Or set publication.autocreate.mode=filtered", statement)
	case !create:
		d.Fail("publication.name", "the user lacks the privilege to create a publication. Run: GRANT CREATE ON DATABASE %s TO %s",
			client.Quote(d.String("database.dbname")), client.Quote(d.String("database.user")))
	case v.Pub.All && (d.Has("table.include.list") || d.Has("schema.include.list")):
		d.Warn("publication.autocreate.mode",
			"publication %s will include all tables, even future ones that are not captured, and the server "+
				"refuses UPDATE and DELETE on any without a primary key; filtered publishes only the captured tables", d.Publication)
	}
	return nil
}

// checkUnusedKeys warns about keys that depend on other keys which are not set.
func (d *Doctor) checkUnusedKeys(context.Context) error {
	if d.Flag("slot.drop.on.stop") && !d.resnapshots() && d.String("snapshot.mode") != config.InitialOnly {
		d.Warn("slot.drop.on.stop", "the task will fail after its first stop, including a reconfiguration, because changes "+
			"are lost without the slot. Set snapshot.mode=when_needed to take a new snapshot in that case")
	}
	d.found = append(d.found, signaltopic.CheckChannels(d.Config)...)
	for _, name := range slices.Sorted(maps.Keys(d.All())) {
		if table, ok := strings.CutPrefix(name, debezium.OverridesKey+"."); ok && d.Overrides.ForTable(strings.ReplaceAll(table, `"`, "")) == "" {
			d.Warn(debezium.OverridesKey, "it does not list %s, so all its rows are read", table)
		}
	}
	return nil
}
