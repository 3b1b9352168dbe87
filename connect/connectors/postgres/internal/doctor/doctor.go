// Package doctor finds what a database lacks for the connector.
package doctor

import (
	"context"
	"fmt"
	"strings"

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
	for _, look := range []func(context.Context) error{d.server, slots, d.published, d.tables} {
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
	found []plugin.Problem
	there bool // the publication
	super bool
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

// published looks at the publication, or whether the user may make it.
func (d *Doctor) published(ctx context.Context) error {
	var all, inserts, updates, deletes bool
	err := d.DB.QueryRow(ctx, "SELECT puballtables, pubinsert, pubupdate, pubdelete FROM pg_publication WHERE pubname = $1", d.Publication).Scan(&all, &inserts, &updates, &deletes)
	if err != nil && !client.IsNone(err) {
		return err
	}
	if d.there = err == nil; d.there {
		for what, sent := range map[string]bool{"insert": inserts, "update": updates, "delete": deletes} {
			if !sent {
				d.Warn("publication.name", "publication %s does not send each %s. Run: ALTER PUBLICATION %s SET (publish = 'insert, update, delete, truncate')", d.Publication, what, client.Quote(d.Publication))
			}
		}
		return nil
	}
	statement, err := d.Publishing(ctx, false)
	if err != nil {
		d.Fail("publication.name", "%v", err)
		return nil
	}
	var create bool
	if err := d.DB.QueryRow(ctx, "SELECT has_database_privilege(current_database(), 'CREATE')").Scan(&create); err != nil {
		return err
	}
	switch {
	case d.String("publication.autocreate.mode") == "all_tables" && !d.super:
		d.Fail("publication.autocreate.mode", "only a superuser may publish all tables. Let one run: %s. Or set publication.autocreate.mode=filtered", statement)
	case !create:
		d.Fail("publication.name", "the user may not create a publication. Run: GRANT CREATE ON DATABASE %s TO %s", client.Quote(d.String("database.dbname")), client.Quote(d.String("database.user")))
	}
	return nil
}

// tables looks at the tables that the lists choose.
func (d *Doctor) tables(ctx context.Context) error {
	tables, err := d.ChosenTables(ctx)
	if err != nil {
		return err
	}
	if len(tables) == 0 {
		d.Warn("table.include.list", "no table is there yet that the lists choose")
	}
	named := d.Has("table.include.list") || d.Has("schema.include.list")
	snapshot := d.String("snapshot.mode") != config.NoData && d.String("snapshot.mode") != config.Never
	user := client.Quote(d.String("database.user"))
	for _, t := range tables {
		name := client.Quote(t.Schema, t.Name)
		switch {
		case t.Unlogged:
			d.Warn("table.include.list", "%s is unlogged, so nobody can tell its changes. Run: ALTER TABLE %s SET LOGGED", &t, name)
			continue
		case d.there && !t.Sent && named && d.String("publication.autocreate.mode") != "filtered":
			d.Fail("publication.name", "publication %s lacks %s, so its changes would not come. Run: ALTER PUBLICATION %s ADD TABLE %s", d.Publication, &t, client.Quote(d.Publication), name)
		}
		if snapshot && !t.Readable {
			d.Fail("database.user", "the user may not read %s. Run: GRANT USAGE ON SCHEMA %s TO %s; GRANT SELECT ON %s TO %s", &t, client.Quote(t.Schema), user, name, user)
		}
		d.identity(&t, name)
	}
	return nil
}

// identity looks whether the server can tell which row of a table was changed. In a publication,
// it refuses changes of those for which it cannot.
func (d *Doctor) identity(t *catalog.Table, name string) {
	if t.Other {
		d.Warn("message.key.columns", "the replica identity of %s is an index without its primary key, so nobody can tell the key of a row that is deleted. "+
			"Run: ALTER TABLE %s REPLICA IDENTITY DEFAULT. Or name the columns of the index in message.key.columns", t, name)
	}
	if t.Identity != 'n' && (t.Identity != 'd' || t.Keyed) {
		return
	}
	const mend = "Run: ALTER TABLE %s REPLICA IDENTITY FULL. Or give it a primary key"
	switch {
	case d.there && t.Sent:
		d.Warn("publication.name", "%s has no replica identity, so the server refuses UPDATE and DELETE there; inserts come through. "+mend, t, name)
	case !d.there && !d.Has("replica.identity.autoset.values"):
		d.Fail("publication.autocreate.mode", "%s has no replica identity: once publication %s is there, the server would refuse UPDATE and DELETE in it to everybody. "+mend+
			". Or, for a table that only grows, create the publication yourself", t, d.Publication, name)
	}
}
