package catalog

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/weirstream/weir/connect/connectors/postgres/internal/client"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/continuity"
)

// Membership is the publication, and the tables that are in it or could be.
type Membership struct {
	OID       uint32
	AllTables bool
	Version   string // changes when a table or a partition is created, dropped or altered
	Tables    []continuity.Table
}

// Membership returns nil if there is no publication.
//
// It reads the catalogs and not the view pg_publication_tables, which waits for locks on the tables.
// Partitions count only if the publication names them, because they are routinely attached and detached.
func (c *Catalog) Membership(ctx context.Context) (*Membership, error) {
	m := &Membership{}
	var hasSchemas bool // from PostgreSQL 15 on
	err := c.DB.QueryRow(ctx, `SELECT oid, puballtables, to_regclass('pg_catalog.pg_publication_namespace') IS NOT NULL,
		(SELECT concat(count(*), ' ', sum(`+version("c")+`)) FROM pg_class c WHERE relkind IN ('r', 'p', 'f') AND relpersistence <> 't')
		FROM pg_publication WHERE pubname = $1`, c.Publication).Scan(&m.OID, &m.AllTables, &hasSchemas, &m.Version)
	if client.IsNoRows(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("publication %s: %w", c.Publication, err)
	}
	bySchema, filtered := "false", "false"
	if hasSchemas {
		bySchema = "n.oid IN (SELECT pnnspid FROM pg_publication_namespace WHERE pnpubid = $1)"
		filtered = "r.prqual IS NOT NULL OR r.prattrs IS NOT NULL"
	}
	rows, err := c.DB.Query(ctx, `SELECT n.nspname, c.relname, c.oid,
		c.relpersistence = 'p' AND (r.oid IS NOT NULL OR $2 OR `+bySchema+`
			OR c.oid IN (SELECT coalesce(pg_partition_root(prrelid)::oid, 0) FROM pg_publication_rel WHERE prpubid = $1)),
		CASE WHEN r.oid IS NULL OR `+bySchema+` THEN $3::oid WHEN `+filtered+` THEN $4::oid ELSE r.oid END
		FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace LEFT JOIN pg_publication_rel r ON r.prrelid = c.oid AND r.prpubid = $1
		WHERE c.relkind IN ('r', 'p') AND c.relpersistence <> 't' AND (NOT c.relispartition OR r.oid IS NOT NULL) ORDER BY 1, 2`,
		m.OID, m.AllTables, uint32(continuity.Implied), uint32(continuity.Filtered))
	if err == nil {
		m.Tables, err = pgx.CollectRows(rows, c.member)
	}
	if err != nil {
		return nil, fmt.Errorf("tables of publication %s: %w", c.Publication, err)
	}
	return m, nil
}

// Partitions returns the partitions of all tables, with only their names and whether they are captured.
func (c *Catalog) Partitions(ctx context.Context) (partitions []continuity.Table, _ error) {
	rows, err := c.DB.Query(ctx, `SELECT n.nspname, c.relname, c.oid, false, 0::oid
		FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace WHERE c.relkind IN ('r', 'p') AND c.relispartition ORDER BY 1, 2`)
	if err == nil {
		partitions, err = pgx.CollectRows(rows, c.member)
	}
	if err != nil {
		return nil, fmt.Errorf("list partitions: %w", err)
	}
	return partitions, nil
}

func (c *Catalog) member(row pgx.CollectableRow) (t continuity.Table, err error) {
	var schema, name string
	err = row.Scan(&schema, &name, &t.OID, &t.Published, &t.Entry)
	t.Name, t.Captured = schema+"."+name, c.Captures(schema, name)
	return t, err
}
