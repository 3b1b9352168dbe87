// Package doctor finds what a database lacks for the connector.
package doctor

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/debezium"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/catalog"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/client"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/config"
	"github.com/weirstream/weir/connect/plugin"
)

// oldest is the first version of PostgreSQL that has all that the connector asks for.
const oldest = 130000

// Check looks for what the database lacks, and names the statement that fixes it. slot checks the replication slot.
func Check(ctx context.Context, s *config.Settings, slot func(context.Context, *Doctor) error) []plugin.Problem {
	if problems := contradictions(s); len(problems) > 0 {
		return problems
	}
	db, err := s.Dial(ctx, "weir "+s.String("name")+" check")
	if err != nil {
		return []plugin.Problem{{Key: "database.hostname", Text: err.Error()}}
	}
	defer func() { _ = client.HangUp(ctx, db) }()
	d := &Doctor{Catalog: catalog.New(s, db)}
	slots := func(ctx context.Context) error { return slot(ctx, d) }
	for _, look := range []func(context.Context) error{d.server, slots, d.published, d.tables, d.unused} {
		if err := look(ctx); err != nil {
			return append(d.found, plugin.Problem{Key: "database.hostname", Text: err.Error()})
		}
	}
	return d.found
}

// contradictions are the problems that a configuration has by itself.
func contradictions(s *config.Settings) (found []plugin.Problem) {
	for _, kind := range []string{"schema", "table", "column", "message.prefix"} {
		if s.Has(kind+".include.list") && s.Has(kind+".exclude.list") {
			found = append(found, plugin.Problem{Key: kind + ".exclude.list", Text: kind + ".include.list and " + kind + ".exclude.list exclude one another"})
		}
	}
	if s.Signals != "" && strings.Count(s.Signals, ".") != 1 {
		found = append(found, plugin.Problem{Key: "signal.data.collection", Text: "want the name of a table as schema.table"})
	}
	return found
}

// Doctor collects what is wrong with a database.
type Doctor struct {
	*catalog.Catalog
	found  []plugin.Problem
	survey *catalog.Survey
	super  bool
}

// Fail notes a problem that keeps the connector from working.
func (d *Doctor) Fail(key, format string, args ...any) {
	d.found = append(d.found, plugin.Problem{Key: key, Text: fmt.Sprintf(format, args...)})
}

// Warn notes a problem that the connector can work with.
func (d *Doctor) Warn(key, format string, args ...any) {
	d.found = append(d.found, plugin.Problem{Key: key, Text: fmt.Sprintf(format, args...), Warning: true})
}

// server looks at the server and the user.
func (d *Doctor) server(ctx context.Context) error {
	var version int
	var level, user string
	var replication bool
	err := d.DB.QueryRow(ctx, `SELECT current_setting('server_version_num')::int, current_setting('wal_level'), current_user::text,
		rolsuper, rolsuper OR rolreplication OR EXISTS (SELECT FROM pg_roles g WHERE g.rolname = 'rds_replication' AND pg_has_role(g.oid, 'MEMBER'))
		FROM pg_roles WHERE rolname = current_user`).Scan(&version, &level, &user, &d.super, &replication)
	if err != nil {
		return err
	}
	if version < oldest {
		return fmt.Errorf("the server is PostgreSQL %d; the connector needs 13 or later", version/10000)
	}
	if level != "logical" {
		d.Fail("database.hostname", "the server's wal_level is %s. Run, and restart the server: ALTER SYSTEM SET wal_level = logical", level)
	}
	if !replication {
		d.Fail("database.user", "%s may not replicate. Run: ALTER USER %s REPLICATION", user, client.Quote(user))
	}
	return nil
}

// published looks at the publication, and at all tables that it has or would have.
func (d *Doctor) published(ctx context.Context) (err error) {
	if d.survey, err = d.Survey(ctx); err != nil {
		return err
	}
	v := d.survey
	if d.Publication != d.String("publication.name") {
		d.Warn("publication.name", "the server cuts names at 63 bytes, so the publication is %s", d.Publication)
	}
	for _, text := range v.Refusals(v.Touched()) {
		d.Fail("publication.autocreate.mode", "%s", text)
	}
	for _, text := range v.Withheld {
		d.Fail("replica.identity.autoset.values", "%s", text)
	}
	for _, text := range v.Outages() {
		d.Warn("publication.name", "%s", text)
	}
	if v.Pub.Exists {
		d.operations()
		return d.alteration()
	}
	return d.creation(ctx)
}

// operations looks whether the publication sends what the configuration does not skip.
func (d *Doctor) operations() {
	p, name := &d.survey.Pub, client.Quote(d.Publication)
	var all, missing []string
	for _, op := range []struct {
		letter, name string
		sent         bool
	}{{"c", "insert", p.Inserts}, {"u", "update", p.Updates}, {"d", "delete", p.Deletes}, {"t", "truncate", p.Truncates}} {
		wanted := !slices.Contains(d.List("skipped.operations"), op.letter)
		if wanted && !op.sent {
			missing = append(missing, op.name)
		}
		if wanted || op.sent {
			all = append(all, op.name)
		}
	}
	if missing != nil {
		d.Warn("publication.name", "publication %s does not send each %s. Run: ALTER PUBLICATION %s SET (publish = '%s'). Or set skipped.operations",
			d.Publication, strings.Join(missing, ", "), name, strings.Join(all, ", "))
	}
	if d.Signals != "" && !p.Inserts {
		d.Warn("signal.data.collection", "publication %s sends no inserts, so no signals come from the table", d.Publication)
	}
	if d.Flag("publish.via.partition.root") && !p.ViaRoot {
		d.Warn("publish.via.partition.root",
			"publication %s was created without it. Run: ALTER PUBLICATION %s SET (publish_via_partition_root = true)",
			d.Publication, name)
	}
}

// alteration checks that the user may add the tables that the publication lacks.
func (d *Doctor) alteration() error {
	statement, err := d.survey.Statement()
	if statement != "" && !d.survey.Pub.Owned {
		d.Fail("publication.name", "only the owner of publication %s may add tables to it. Let the owner run: %s", d.Publication, statement)
	}
	return err
}

// rereads reports whether the connector reads all rows again when changes are missing.
func (d *Doctor) rereads() bool {
	mode := d.String("snapshot.mode")
	return mode == config.WhenNeeded || mode == config.Always
}

// creation looks whether the user may create the publication.
func (d *Doctor) creation(ctx context.Context) error {
	var create bool
	if err := d.DB.QueryRow(ctx, "SELECT has_database_privilege(current_database(), 'CREATE')").Scan(&create); err != nil {
		return err
	}
	v := d.survey
	switch statement, err := v.Statement(); {
	case err != nil:
		d.Fail("publication.name", "%v", err)
	case v.Pub.All && !d.super:
		d.Fail("publication.autocreate.mode", "only a superuser may publish all tables. Let one run: %s. Or set publication.autocreate.mode=filtered", statement)
	case !create:
		d.Fail("publication.name", "the user may not create a publication. Run: GRANT CREATE ON DATABASE %s TO %s",
			client.Quote(d.String("database.dbname")), client.Quote(d.String("database.user")))
	case v.Pub.All && (d.Has("table.include.list") || d.Has("schema.include.list")):
		d.Warn("publication.autocreate.mode",
			"publication %s will have all tables, also later ones that the lists do not choose, and the server "+
				"refuses UPDATE and DELETE in one without a primary key; filtered publishes the chosen tables alone", d.Publication)
	}
	return nil
}

// unused warns of keys that do nothing without others.
func (d *Doctor) unused(context.Context) error {
	if d.Flag("slot.drop.on.stop") && !d.rereads() && d.String("snapshot.mode") != config.InitialOnly {
		d.Warn("slot.drop.on.stop", "the task will fail after its first stop, also one for a new configuration, because changes "+
			"are lost without the slot. Set snapshot.mode=when_needed to read all rows again then")
	}
	for _, channel := range d.List("signal.enabled.channels") {
		if !slices.Contains([]string{"source", "kafka"}, strings.ToLower(channel)) {
			d.Warn("signal.enabled.channels", "%s has no effect: signals come through source and kafka", channel)
		}
	}
	if d.Signals != "" && !debezium.Enabled(d.Config, "source") {
		d.Warn("signal.enabled.channels", "it lacks source, so the rows of %s are not taken as signals", d.Signals)
	}
	if !debezium.Enabled(d.Config, "kafka") {
		if d.Has("signal.kafka.topic") {
			d.Warn("signal.enabled.channels", "it lacks kafka, so signal.kafka.topic is not read")
		}
	} else if _, err := debezium.SignalCluster(d.Config); err != nil {
		d.Warn("signal.enabled.channels", "the signal topic cannot be read: %v", err)
	}
	for _, name := range slices.Sorted(maps.Keys(d.All())) {
		if table, ok := strings.CutPrefix(name, debezium.OverridesKey+"."); ok && d.Overrides.Of(strings.ReplaceAll(table, `"`, "")) == "" {
			d.Warn(debezium.OverridesKey, "it does not list %s, so all its rows are read", table)
		}
	}
	return nil
}
