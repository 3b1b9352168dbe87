package catalog

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/weirstream/weir/connect/connectors/postgres/internal/client"
)

// PublishedTable is a table that the publication sends.
type PublishedTable struct {
	OID          uint32
	Schema, Name string
	Partitioned  bool  // it is partitioned, and its partitions are read with it
	Rows         int64 // estimate
}

// String returns the name with its schema.
func (p *PublishedTable) String() string { return p.Schema + "." + p.Name }

// From returns the table as a FROM item. Tables that inherit from it are excluded, since they are read separately.
func (p *PublishedTable) From() string {
	if p.Partitioned {
		return client.Quote(p.Schema, p.Name)
	}
	return "ONLY " + client.Quote(p.Schema, p.Name)
}

// Publish creates the publication if it is missing and the configuration allows it, and adds any missing tables. It
// never publishes a table on which the server would then reject UPDATE and DELETE.
func (c *Catalog) Publish(ctx context.Context, v *Inventory, log *slog.Logger) error {
	if text, fails := v.CheckGuardrail(); fails {
		return errors.New(text)
	} else if text != "" {
		log.Warn("more tables than the guardrail allows", slog.String("reason", text))
	}
	statement, err := v.Statement()
	if err != nil {
		return err
	}
	refusals := v.PublishErrors(v.NewlyPublished())
	if len(refusals) > 0 && !v.Pub.Exists {
		return errors.New(strings.Join(refusals[:min(len(refusals), 10)], "\n"))
	}
	for _, why := range refusals { // the other tables are still captured
		log.Warn("a table is not published, so its changes are not captured; fix the cause and restart the task", slog.String("reason", why))
	}
	for _, why := range v.SkippedIdentities {
		log.Warn("a table keeps its replica identity", slog.String("reason", why))
	}
	for _, why := range v.BlockedWrites() {
		log.Warn("the publication blocks writes to a table", slog.String("reason", why))
	}
	if err := c.setIdentities(ctx, v); err != nil || statement == "" {
		return err
	}
	return c.runPublication(ctx, statement, !v.Pub.Exists)
}

// PublishMissing is Publish for a running task. It does nothing unless the publication lacks a table, and waits only briefly for a lock.
func (c *Catalog) PublishMissing(ctx context.Context, v *Inventory) error {
	if statement, err := v.Statement(); statement == "" || !v.Pub.Exists {
		return err
	}
	_, err := c.DB.Exec(ctx, "BEGIN; SET LOCAL lock_timeout = '1s'")
	if err == nil {
		err = c.Publish(ctx, v, slog.New(slog.DiscardHandler))
	}
	_, end := c.DB.Exec(ctx, "COMMIT") // after an error it rolls back
	return errors.Join(err, end)
}

func (c *Catalog) runPublication(ctx context.Context, statement string, creates bool) error {
	mark := ""
	if creates { // in the same transaction
		mark = "; COMMENT ON PUBLICATION " + client.Quote(c.Publication) + " IS '" + strings.ReplaceAll(c.OwnerComment(), "'", "''") + "'"
	}
	if _, err := c.DB.Exec(ctx, statement+mark); err != nil {
		return c.Explain(fmt.Errorf("publication %s: %w; a user with the required privileges can run: %s", c.Publication, err, statement))
	}
	return nil
}

// Statement returns the SQL that brings the publication in line with the configuration, or "" if none is needed.
func (v *Inventory) Statement() (string, error) {
	name, names := client.Quote(v.Publication), strings.Join(v.additions(), ", ")
	switch mode := v.String("publication.autocreate.mode"); {
	case v.Pub.Exists:
		var steps []string
		if v.Pub.GainsRoot {
			steps = append(steps, "ALTER PUBLICATION "+name+" SET (publish_via_partition_root = true)")
		}
		if names != "" {
			steps = append(steps, "ALTER PUBLICATION "+name+" ADD TABLE "+names)
		}
		return strings.Join(steps, "; "), nil
	case mode == "disabled":
		return "", fmt.Errorf("there is no publication %s, and publication.autocreate.mode=disabled does not create one; "+
			"run: CREATE PUBLICATION %s FOR TABLE schema.table", v.Publication, name)
	case mode == "no_tables":
		return "CREATE PUBLICATION " + name + v.options(), nil
	case mode == "all_tables":
		return "CREATE PUBLICATION " + name + " FOR ALL TABLES" + v.options(), nil
	case names == "":
		return "", fmt.Errorf("the table filters match no table that can be published, so publication %s would be empty; "+
			"create the tables first, or change table.include.list", v.Publication)
	}
	return "CREATE PUBLICATION " + name + " FOR TABLE " + names + v.options(), nil
}

func (v *Inventory) options() string {
	var all []string
	if v.Pub.ViaRoot {
		all = append(all, "publish_via_partition_root = true")
	}
	if v.Pub.Generated {
		all = append(all, "publish_generated_columns = stored")
	}
	if all == nil {
		return ""
	}
	return " WITH (" + strings.Join(all, ", ") + ")"
}

// additions returns the tables to publish by name. ONLY excludes those that inherit from them, but not partitions.
func (v *Inventory) additions() (names []string) {
	if !v.AddsTablesByName() {
		return nil
	}
	whole := map[*Table]bool{}
	for _, t := range v.Tables {
		whole[t] = v.coversLaterPartitions(t)
	}
	for _, t := range v.WantedTables() {
		if t.Sent || v.Pub.GainsRoot && t.Listed || v.Pub.Exists && v.PublishErrors(t.Leaves()) != nil {
			continue
		}
		if p := t.Ancestor(func(p *Table) bool { return whole[p] }); p != nil {
			t = p
		}
		if name := "ONLY " + t.Quoted(); !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// coversLaterPartitions reports whether a new publication names a partitioned table instead of its partitions, so that
// those that are created later are published too. They inherit the primary key, but no other replica identity.
func (v *Inventory) coversLaterPartitions(t *Table) bool {
	return !v.Pub.Exists && !v.Pub.ViaRoot && t.Partitioned && t.Captured && t.Owned && t.PrimaryKey != nil && !t.Deferrable &&
		!slices.ContainsFunc(t.Leaves(), func(p *Table) bool { return !p.Captured })
}

// setIdentities sets the configured replica identities.
func (c *Catalog) setIdentities(ctx context.Context, v *Inventory) error {
	for _, t := range v.Tables {
		identity := v.IdentityOf(t)
		if identity == t.Identity || t.Partitioned && !v.Pub.ViaRoot {
			continue
		}
		statement := "ALTER TABLE " + t.Quoted() + " REPLICA IDENTITY " + identity
		if _, err := c.DB.Exec(ctx, statement); err != nil {
			return c.Explain(fmt.Errorf("replica.identity.autoset.values: %w; a user with the required privileges can run: %s", err, statement))
		}
	}
	return nil
}

// bySchema returns a condition for a table c whose whole schema is in publication p, which PostgreSQL 15 added.
func (c *Catalog) bySchema() string {
	if version := c.DB.PgConn().ParameterStatus("server_version"); strings.HasPrefix(version, "13") || strings.HasPrefix(version, "14") {
		return "false"
	}
	return "(p.oid, c.relnamespace) IN (SELECT pnpubid, pnnspid FROM pg_publication_namespace)"
}

// withSent returns a WITH clause that defines sent: the OIDs of the tables under whose names publication $1 sends
// changes. The view pg_publication_tables lists the same tables, but blocks if any of them is locked.
func (c *Catalog) withSent() string {
	return `WITH RECURSIVE member(oid) AS (
			SELECT c.oid FROM pg_class c, pg_publication p WHERE p.pubname = $1 AND c.relkind IN ('r', 'p') AND c.relpersistence = 'p'
			AND (p.puballtables OR (p.oid, c.oid) IN (SELECT prpubid, prrelid FROM pg_publication_rel) OR ` + c.bySchema() + `)),
		part(oid, parent) AS (SELECT inhrelid, inhparent FROM pg_inherits JOIN pg_class c ON c.oid = inhrelid WHERE c.relispartition),
		below(oid) AS (
			SELECT part.oid FROM part JOIN member ON member.oid = parent UNION SELECT part.oid FROM part JOIN below ON below.oid = parent),
		sent(oid) AS (
			SELECT c.oid FROM pg_class c, pg_publication p WHERE p.pubname = $1 AND c.relpersistence = 'p' AND CASE WHEN p.pubviaroot
			THEN c.oid IN (TABLE member EXCEPT TABLE below) ELSE c.relkind = 'r' AND c.oid IN (TABLE member UNION TABLE below) END) `
}

// PublishedTables lists the tables that are both published and captured, in snapshot order.
func (c *Catalog) PublishedTables(ctx context.Context) ([]PublishedTable, error) {
	rows, err := c.DB.Query(ctx, c.withSent()+`SELECT c.oid, n.nspname, c.relname, c.relkind = 'p', greatest(c.reltuples, 0)::bigint
		FROM sent JOIN pg_class c USING (oid) JOIN pg_namespace n ON n.oid = c.relnamespace
		ORDER BY (n.nspname || '.' || c.relname) COLLATE "C"`, c.Publication)
	if err != nil {
		return nil, err
	}
	all, err := pgx.CollectRows(rows, func(r pgx.CollectableRow) (p PublishedTable, err error) {
		return p, r.Scan(&p.OID, &p.Schema, &p.Name, &p.Partitioned, &p.Rows)
	})
	return slices.DeleteFunc(all, func(p PublishedTable) bool { return !c.Captures(p.Schema, p.Name) }), err
}

// RowFilter returns the publication's row filter for a table, or "" if it has none.
func (c *Catalog) RowFilter(ctx context.Context, oid uint32) (filter string, err error) {
	bySchema := c.bySchema()
	if bySchema == "false" { // row filters were also added in PostgreSQL 15
		return "", nil
	}
	err = c.DB.QueryRow(ctx, `SELECT coalesce(max(pg_get_expr(r.prqual, r.prrelid)), '') FROM pg_publication p
		JOIN pg_publication_rel r ON r.prpubid = p.oid JOIN pg_class c ON c.oid = r.prrelid
		WHERE p.pubname = $1 AND c.oid = $2 AND NOT `+bySchema, c.Publication, oid).Scan(&filter)
	return filter, err
}
