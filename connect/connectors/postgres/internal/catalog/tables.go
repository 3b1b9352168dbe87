package catalog

import (
	"context"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/weirstream/weir/connect/connectors/postgres/internal/client"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/config"
)

// Table is a table in the database, captured or not.
type Table struct {
	OID          uint32
	Schema, Name string
	Captured     bool // matches the table filters, or is the signal table
	Sent         bool // the publication sends it under its own name
	Listed       bool // the publication names it
	Partitioned  bool
	Parent       *Table // of a partition
	Partitions   []*Table
	Readable     bool // by the user
	Owned        bool // by the user
	Unlogged     bool
	Foreign      bool
	BySchema     bool // the publication has its schema
	RowSecurity  bool // row security is enabled

	Identity        string   // its replica identity, as ALTER TABLE writes it
	PrimaryKey      []string // nil for none
	Deferrable      bool     // the primary key is deferrable
	IdentityIndex   []string // columns of the replica identity index
	Columns         []string
	Stored, Virtual []string // generated columns
	ColumnList      []string // in the publication's column list, nil for no list
	FilterColumns   []string // in the publication's row filter

	inputs        map[string][]string // see [generatedInputs]
	keepsIdentity bool                // replica.identity.autoset.values is not applied to it
}

// String returns the name with its schema.
func (t *Table) String() string { return t.Schema + "." + t.Name }

// Quoted returns the name for a statement.
func (t *Table) Quoted() string { return client.Quote(t.Schema, t.Name) }

// Ancestor returns the nearest table that t is a partition of and that passes a test, nil for none.
func (t *Table) Ancestor(test func(*Table) bool) *Table {
	for p := t.Parent; p != nil; p = p.Parent {
		if test(p) {
			return p
		}
	}
	return nil
}

// Leaves returns the tables that hold the rows of t.
func (t *Table) Leaves() (all []*Table) {
	if !t.Partitioned {
		return []*Table{t}
	}
	for _, p := range t.Partitions {
		all = append(all, p.Leaves()...)
	}
	return all
}

// IdentityColumns returns the columns by which the server identifies a changed row under a replica identity, nil for none.
func (t *Table) IdentityColumns(identity string) []string {
	switch {
	case identity == "FULL":
		return t.Columns
	case identity == "NOTHING", identity == "DEFAULT" && t.Deferrable:
		return nil
	case identity == "DEFAULT":
		return t.PrimaryKey
	}
	return t.IdentityIndex
}

// Publication is the connector's publication, either existing or as it would be created.
type Publication struct {
	Exists, All, ViaRoot                 bool
	Inserts, Updates, Deletes, Truncates bool
	Generated                            bool // stored generated columns are sent
	Owned                                bool // by the user
	Own                                  bool // the connector has created it
	GainsRoot                            bool // it exists, and ViaRoot is yet to be set
}

// Inventory is a point-in-time view of the publication and all tables. Its methods do not query the server.
type Inventory struct {
	*config.Settings
	Version           int // of the server
	Pub               Publication
	Tables            []*Table
	Foreign           []*Table // they are neither in Tables nor among the partitions of their parents
	SkippedIdentities []string // one message for each table that replica.identity.autoset.values is not applied to
	identities        []config.Identity
}

// generatedSince is the first version that can publish generated columns, and requires it for a replica identity.
const generatedSince = 180000

// Inventory reads the publication and the tables.
func (c *Catalog) Inventory(ctx context.Context) (v *Inventory, err error) {
	v = &Inventory{Settings: c.Settings}
	if v.identities, err = config.Identities(c.String("replica.identity.autoset.values")); err != nil {
		return nil, err
	}
	p := &v.Pub
	err = c.DB.QueryRow(ctx, `SELECT current_setting('server_version_num')::int, p.oid IS NOT NULL, coalesce(puballtables, $2),
		coalesce(pubviaroot, $3), pubinsert IS NOT false, pubupdate IS NOT false, pubdelete IS NOT false, pubtruncate IS NOT false,
		coalesce(to_jsonb(p)->>'pubgencols' = 's', false), pg_has_role(pubowner, 'USAGE') IS NOT false,
		coalesce(obj_description(p.oid, 'pg_publication') = $4, false)
		FROM (SELECT) one LEFT JOIN pg_publication p ON pubname = $1`,
		c.Publication, c.String("publication.autocreate.mode") == "all_tables", c.Flag(config.ViaRootKey), c.OwnerComment()).
		Scan(&v.Version, &p.Exists, &p.All, &p.ViaRoot, &p.Inserts, &p.Updates, &p.Deletes, &p.Truncates, &p.Generated, &p.Owned, &p.Own)
	if err != nil {
		return nil, fmt.Errorf("publication %s: %w", c.Publication, err)
	}
	if v.Tables, err = c.tables(ctx); err != nil {
		return nil, fmt.Errorf("list tables: %w", err)
	}
	v.Foreign = slices.DeleteFunc(slices.Clone(v.Tables), func(t *Table) bool { return !t.Foreign })
	v.Tables = slices.DeleteFunc(v.Tables, func(t *Table) bool { return t.Foreign })
	if !p.ViaRoot && v.needsRoot() {
		p.ViaRoot, p.GainsRoot = true, p.Exists
	}
	p.Generated = p.Generated || !p.Exists && v.needsGenerated()
	v.skipUnsafeIdentities()
	return v, nil
}

// needsRoot reports whether the connector should publish partitions under the name of their root, although no key says so. That is when
// the include list names a partitioned table and none of its partitions, and no other table would get another topic.
func (v *Inventory) needsRoot() bool {
	if v.Has(config.ViaRootKey) || !v.Has("table.include.list") || v.Pub.Exists && (!v.Pub.Own || !v.Pub.Owned) {
		return false
	}
	captured := func(t *Table) bool { return t.Captured }
	named := slices.ContainsFunc(v.Tables, func(t *Table) bool { return t.Partitioned && t.Captured && !slices.ContainsFunc(t.Leaves(), captured) })
	moves := slices.ContainsFunc(v.Tables, func(t *Table) bool { return t.Captured && t.Parent != nil && (v.Pub.Exists || v.Pub.All) })
	return named && !moves
}

// columnNames is an expression for the names of those columns of table c that meet a condition, null for none.
func columnNames(condition string) string {
	return `(SELECT array_agg(a.attname::text ORDER BY a.attnum) FROM pg_attribute a
		WHERE a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped AND ` + condition + ")"
}

// keyOf is an expression for the numbers of an index's key columns, without its INCLUDE columns.
func keyOf(index string) string {
	return "(" + index + ".indkey::int2[])[0:" + index + ".indnkeyatts - 1]"
}

// listed is a condition for a column a in the column list of pg_publication_rel r; it is null without a list. Fields that
// old servers lack are read through JSON.
const listed = `a.attnum::text = ANY (regexp_split_to_array(to_jsonb(r)->>'prattrs', '\D+'))`

func (c *Catalog) tables(ctx context.Context) ([]*Table, error) {
	rows, err := c.DB.Query(ctx, c.withSent()+`SELECT c.oid, n.nspname, c.relname, c.relkind = 'p', c.relkind = 'f',
		EXISTS (SELECT FROM pg_publication p WHERE p.pubname = $1 AND `+c.bySchema()+`),
		c.relpersistence = 'u', c.relrowsecurity, c.oid IN (TABLE sent), r.oid IS NOT NULL, coalesce(h.inhparent, 0),
		(has_schema_privilege(n.oid, 'USAGE') AND has_table_privilege(c.oid, 'SELECT')) IS TRUE, pg_has_role(c.relowner, 'USAGE'),
		CASE c.relreplident WHEN 'd' THEN 'DEFAULT' WHEN 'f' THEN 'FULL' WHEN 'n' THEN 'NOTHING' ELSE 'USING INDEX' END,
		k.indimmediate IS false, `+columnNames("a.attnum = ANY ("+keyOf("k")+")")+", "+columnNames("a.attnum = ANY ("+keyOf("i")+")")+", "+
		columnNames("true")+", "+columnNames("a.attgenerated = 's'")+", "+columnNames("a.attgenerated = 'v'")+", "+columnNames(listed)+", "+
		columnNames(`to_jsonb(r)->>'prqual' LIKE '%:varattno ' || a.attnum || ' %'`)+", "+generatedInputs+`
		FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
		LEFT JOIN pg_inherits h ON h.inhrelid = c.oid AND c.relispartition
		LEFT JOIN pg_index k ON k.indrelid = c.oid AND k.indisprimary
		LEFT JOIN pg_index i ON i.indrelid = c.oid AND i.indisreplident AND i.indisvalid
		LEFT JOIN pg_publication_rel r ON r.prrelid = c.oid AND r.prpubid = (SELECT oid FROM pg_publication WHERE pubname = $1)
		WHERE c.relkind IN ('r', 'p', 'f') AND c.relpersistence <> 't' AND n.nspname NOT IN ('pg_catalog', 'information_schema')
		ORDER BY 2, 3`, c.Publication)
	if err != nil {
		return nil, err
	}
	byOID, parents := map[uint32]*Table{}, map[*Table]uint32{}
	all, err := pgx.CollectRows(rows, func(r pgx.CollectableRow) (*Table, error) {
		t, parent := &Table{}, uint32(0)
		err := r.Scan(&t.OID, &t.Schema, &t.Name, &t.Partitioned, &t.Foreign, &t.BySchema, &t.Unlogged, &t.RowSecurity, &t.Sent, &t.Listed, &parent,
			&t.Readable, &t.Owned, &t.Identity, &t.Deferrable, &t.PrimaryKey, &t.IdentityIndex, &t.Columns, &t.Stored, &t.Virtual,
			&t.ColumnList, &t.FilterColumns, &t.inputs)
		t.Captured = c.Captures(t.Schema, t.Name) || t.String() == c.Signals
		byOID[t.OID], parents[t] = t, parent
		return t, err
	})
	for _, t := range all {
		if t.Parent = byOID[parents[t]]; t.Parent != nil && !t.Foreign {
			t.Parent.Partitions = append(t.Parent.Partitions, t)
		}
	}
	return all, err
}

// Root returns the table under whose name a partition's changes are or will be published, or nil if it uses its own.
func (v *Inventory) Root(t *Table) (root *Table) {
	if !v.Pub.ViaRoot || t.Sent {
		return nil
	}
	for p := t.Parent; p != nil; p = p.Parent {
		if p.Sent {
			return p
		}
		if p.Captured || v.Pub.All {
			root = p
		}
	}
	return root
}

// WantedTables returns the captured tables whose changes are sent under their own names once they are published.
func (v *Inventory) WantedTables() []*Table {
	return slices.DeleteFunc(slices.Clone(v.Tables), func(t *Table) bool {
		return !t.Captured || t.Unlogged || t.Partitioned && !v.Pub.ViaRoot || v.Root(t) != nil
	})
}

// IdentityOf returns the replica identity that a table has once replica.identity.autoset.values is applied. The server
// uses each partition's own identity, so a setting for a partitioned table also applies to its partitions.
func (v *Inventory) IdentityOf(t *Table) string {
	for p := t; p != nil && !t.keepsIdentity; p = p.Parent {
		for _, w := range slices.Backward(v.identities) {
			if p.Captured && w.Tables.MatchString(p.String()) && (p == t || t.Owned && !isIndex(w.Clause)) {
				return w.Clause
			}
		}
	}
	return t.Identity
}
