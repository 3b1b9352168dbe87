package catalog

import (
	"context"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/weirstream/weir/connect/connectors/postgres/internal/client"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/config"
)

// Published is a table that the publication sends.
type Published struct {
	OID          uint32
	Schema, Name string
	Columns      []string // that are sent; nil for all, on servers before 15
	Filter       string   // condition of the rows that are sent, "" for all
	Whole        bool     // it is partitioned, and its partitions are read with it
	Rows         int64    // about
}

// String returns the name with its schema.
func (p *Published) String() string { return p.Schema + "." + p.Name }

// From names the table in a statement. Tables that inherit from it are tables of their own.
func (p *Published) From() string {
	if p.Whole {
		return client.Quote(p.Schema, p.Name)
	}
	return "ONLY " + client.Quote(p.Schema, p.Name)
}

// Publish creates the publication if there is none and the configuration wants one, and sees to
// it that it has the tables.
func (c *Catalog) Publish(ctx context.Context) error {
	if err := c.identify(ctx); err != nil {
		return err
	}
	var all bool
	err := c.DB.QueryRow(ctx, "SELECT puballtables FROM pg_publication WHERE pubname = $1", c.Publication).Scan(&all)
	there, mode := err == nil, c.String("publication.autocreate.mode")
	if err != nil && !client.IsNone(err) {
		return fmt.Errorf("publication %s: %w", c.Publication, err)
	}
	if there && (all || mode != "filtered") {
		return nil
	}
	statement, err := c.Publishing(ctx, there)
	if err != nil {
		return err
	}
	if statement == "" {
		return nil
	}
	if _, err := c.DB.Exec(ctx, statement); err != nil {
		return c.Explain(fmt.Errorf("publication %s: %w; somebody who may do so can run: %s", c.Publication, err, statement))
	}
	if !there {
		_, err = c.DB.Exec(ctx, "COMMENT ON PUBLICATION "+client.Quote(c.Publication)+" IS '"+strings.ReplaceAll(c.Mark(), "'", "''")+"'")
	}
	return err
}

// Publishing returns the statement that makes the publication as the configuration wants it, ""
// if it is so.
func (c *Catalog) Publishing(ctx context.Context, there bool) (string, error) {
	name, with := client.Quote(c.Publication), ""
	if c.Flag("publish.via.partition.root") {
		with = " WITH (publish_via_partition_root = true)"
	}
	switch mode := c.String("publication.autocreate.mode"); mode {
	case "disabled":
		return "", fmt.Errorf("there is no publication %s, and publication.autocreate.mode=disabled makes none; run: CREATE PUBLICATION %s FOR TABLE schema.table", c.Publication, name)
	case "no_tables":
		return "CREATE PUBLICATION " + name + with, nil
	case "all_tables":
		return "CREATE PUBLICATION " + name + " FOR ALL TABLES" + with, nil
	}
	tables, err := c.ChosenTables(ctx)
	if err != nil {
		return "", err
	}
	var names, missing []string
	for _, t := range tables {
		names = append(names, client.Quote(t.Schema, t.Name))
		if !t.Sent {
			missing = append(missing, client.Quote(t.Schema, t.Name))
		}
	}
	switch {
	case len(names) == 0:
		return "", fmt.Errorf("the lists choose no table that is there, so publication %s has none to begin with", c.Publication)
	case !there:
		return "CREATE PUBLICATION " + name + " FOR TABLE " + strings.Join(names, ", ") + with, nil
	case len(missing) > 0:
		return "ALTER PUBLICATION " + name + " ADD TABLE " + strings.Join(missing, ", "), nil
	}
	return "", nil
}

// Table is one that the lists choose.
type Table struct {
	Schema, Name string
	Sent         bool // by the publication
	Identity     byte // its replica identity
	Keyed        bool // it has a primary key
	Readable     bool // by the user
	Unlogged     bool
	Other        bool // the replica identity is an index that lacks the primary key
}

// String returns the name with its schema.
func (t *Table) String() string { return t.Schema + "." + t.Name }

// ChosenTables lists the tables that the lists choose: with publish.via.partition.root partitioned
// ones, else their partitions.
func (c *Catalog) ChosenTables(ctx context.Context) ([]Table, error) {
	rows, err := c.DB.Query(ctx, `SELECT n.nspname, c.relname, EXISTS (SELECT FROM pg_publication_tables p WHERE p.pubname = $1 AND p.schemaname = n.nspname AND p.tablename = c.relname),
		c.relreplident, EXISTS (SELECT FROM pg_index i WHERE i.indrelid = c.oid AND i.indisprimary),
		has_schema_privilege(n.oid, 'USAGE') AND has_table_privilege(c.oid, 'SELECT'), c.relpersistence <> 'p',
		EXISTS (SELECT FROM pg_index i JOIN pg_index k ON k.indrelid = i.indrelid AND k.indisprimary WHERE i.indrelid = c.oid AND i.indisreplident AND c.relreplident = 'i' AND NOT k.indkey::int2[] <@ i.indkey::int2[])
		FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
		WHERE CASE WHEN $2 THEN c.relkind IN ('r', 'p') AND NOT c.relispartition ELSE c.relkind = 'r' END ORDER BY 1, 2`, c.Publication, c.Flag("publish.via.partition.root"))
	if err != nil {
		return nil, err
	}
	all, err := pgx.CollectRows(rows, func(r pgx.CollectableRow) (t Table, err error) {
		return t, r.Scan(&t.Schema, &t.Name, &t.Sent, &t.Identity, &t.Keyed, &t.Readable, &t.Unlogged, &t.Other)
	})
	chosen := all[:0]
	for _, t := range all {
		if c.Chosen(t.Schema, t.Name) || t.String() == c.Signals {
			chosen = append(chosen, t)
		}
	}
	return chosen, err
}

// identify sets the replica identities that the configuration names.
func (c *Catalog) identify(ctx context.Context) error {
	wanted, err := config.Identities(c.String("replica.identity.autoset.values"))
	if err != nil || len(wanted) == 0 {
		return err
	}
	tables, err := c.ChosenTables(ctx)
	if err != nil {
		return err
	}
	for _, t := range tables {
		for _, w := range wanted {
			if !w.Tables.MatchString(t.String()) || w.Clause == map[byte]string{'d': "DEFAULT", 'f': "FULL", 'n': "NOTHING"}[t.Identity] {
				continue
			}
			statement := "ALTER TABLE " + client.Quote(t.Schema, t.Name) + " REPLICA IDENTITY " + w.Clause
			if _, err := c.DB.Exec(ctx, statement); err != nil {
				return c.Explain(fmt.Errorf("replica.identity.autoset.values: %w; somebody who may do so can run: %s", err, statement))
			}
		}
	}
	return nil
}

// PublishedTables lists what the publication sends of the tables that the lists choose, in the
// order in which they are read.
func (c *Catalog) PublishedTables(ctx context.Context) ([]Published, error) {
	// Lists of columns and conditions are there from PostgreSQL 15 on.
	rows, err := c.DB.Query(ctx, `SELECT c.oid, p.schemaname, p.tablename, ARRAY(SELECT jsonb_array_elements_text(CASE jsonb_typeof(to_jsonb(p)->'attnames') WHEN 'array' THEN to_jsonb(p)->'attnames' ELSE '[]' END)),
		coalesce(to_jsonb(p)->>'rowfilter', ''), c.relkind = 'p', greatest(c.reltuples, 0)::bigint
		FROM pg_publication_tables p JOIN pg_namespace n ON n.nspname = p.schemaname JOIN pg_class c ON c.relnamespace = n.oid AND c.relname = p.tablename
		WHERE p.pubname = $1 ORDER BY (p.schemaname || '.' || p.tablename) COLLATE "C"`, c.Publication)
	if err != nil {
		return nil, err
	}
	all, err := pgx.CollectRows(rows, func(r pgx.CollectableRow) (p Published, err error) {
		return p, r.Scan(&p.OID, &p.Schema, &p.Name, &p.Columns, &p.Filter, &p.Whole, &p.Rows)
	})
	chosen := all[:0]
	for _, p := range all {
		if c.Chosen(p.Schema, p.Name) && c.Snapshots.Has(p.String()) {
			chosen = append(chosen, p)
		}
	}
	return chosen, err
}
