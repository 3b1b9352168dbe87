package catalog

import (
	"context"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/weirstream/weir/connect/connectors/postgres/internal/change"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/client"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/continuity"
)

// Layouts reads the tables that are published and captured, and whether the publication sends truncates. It returns nil
// if there is no publication. It waits for no lock on a table.
func (c *Catalog) Layouts(ctx context.Context) (l *continuity.Layouts, truncates bool, err error) {
	l = &continuity.Layouts{}
	for _, key := range []string{"table.include.list", "table.exclude.list", "schema.include.list", "schema.exclude.list"} {
		l.Filters = crc32.Update(l.Filters, crc32.IEEETable, []byte(c.String(key)+"\n"))
	}
	err = c.DB.QueryRow(ctx, `SELECT oid, xmin, pubowner, hashtext((to_jsonb(p) - 'pubowner')::text), pubviaroot,
		NOT (pubinsert AND pubupdate AND pubdelete AND pubtruncate), pubtruncate,
		pg_snapshot_xmin(pg_current_snapshot())::xid FROM pg_publication p WHERE pubname = $1`, c.Publication).
		Scan(&l.Publication, &l.Version, &l.Owner, &l.Options, &l.ViaRoot, &l.Partial, &truncates, &l.Oldest)
	if client.IsNoRows(err) {
		return nil, false, nil
	}
	var tables []PublishedTable
	if err == nil {
		tables, err = c.PublishedTables(ctx)
	}
	if err == nil {
		oids := make([]uint32, len(tables))
		for i := range tables {
			oids[i] = tables[i].OID
		}
		l.Tables, err = c.LayoutsOf(ctx, oids...)
	}
	if err == nil {
		err = c.DB.QueryRow(ctx, "SELECT pg_snapshot_xmax(pg_current_snapshot())::xid, "+currentLSN).Scan(&l.Next, &l.LSN)
	}
	if err != nil {
		return nil, false, fmt.Errorf("check the tables for migrations: %w", err)
	}
	return l, truncates, nil
}

// version is an expression for the XID that wrote a catalog row.
func version(alias string) string { return alias + ".xmin::text::bigint" }

// created is an expression for the XID that created a table. The rows of its system columns are not written again.
func created(oid string) string {
	return "(SELECT " + version("s") + " FROM pg_attribute s WHERE s.attrelid = " + oid + " AND s.attnum = -1)"
}

// withTree defines tree: the tables $1 and their partitions at all levels, each with the table that it belongs to.
// pg_partition_tree would lock them.
func withTree() string {
	return `WITH RECURSIVE tree(root, oid, attached) AS (SELECT o, o, 0::bigint FROM unnest($1::oid[]) o UNION ALL
		SELECT tree.root, h.inhrelid, greatest(tree.attached, nullif(` + version("h") + ", " + created("h.inhrelid") + `))
		FROM tree JOIN pg_inherits h ON h.inhparent = tree.oid JOIN pg_class x ON x.oid = h.inhrelid AND x.relispartition) `
}

// missingValue is a query for the value of column a in the rows that are older than it. Only leaves have one.
const missingValue = `SELECT array_to_string(m.attmissingval, '') FROM pg_attribute m
	WHERE m.attrelid = ANY (leaves.oids) AND m.attname = a.attname AND m.atthasmissing LIMIT 1`

// callsFunction is the condition that default d, or else that of domain y, calls a function other than a cast.
const callsFunction = `coalesce(d.adbin, y.typdefaultbin)::text ~ 'SQLVALUEFUNCTION|:funcformat [03]'`

// layoutQuery returns a query for the tables $1 in publication $2, as JSON. $4 has their keys so far. Without a table,
// pg_get_expr takes no lock.
func (c *Catalog) layoutQuery() string {
	bySchema := "NULL"
	if c.bySchema() != "false" {
		bySchema = "(SELECT " + version("s") + " FROM pg_publication_namespace s WHERE pnpubid = pub.oid AND pnnspid = n.oid)"
	}
	return withTree() + `SELECT n.nspname, c.relname, c.relispartition, json_build_object('o', c.oid::bigint, 'b', ` + created("c.oid") + `,
		'j', coalesce(CASE WHEN NOT pub.puballtables THEN coalesce(` + bySchema + ", " + version("r") + `, (SELECT ` + version("s") + `
			FROM pg_publication_rel s JOIN pg_inherits ON inhparent = s.prrelid WHERE s.prpubid = pub.oid AND inhrelid = c.oid LIMIT 1)) END, 0),
		'k', k.keys, 'kv', nullif(k.since, ` + created("c.oid") + `), 'df', NOT k.indimmediate, 'rk', NOT k.indisprimary AND k.place > 1,
		'ku', k.indisprimary AND EXISTS (SELECT FROM pg_index i WHERE i.indrelid = c.oid AND i.indisreplident
			AND NOT k.keys <@ ` + keyOf("i") + `),
		'l', leaves.list, 'a', (SELECT ` + version("y") + ` FROM pg_type y WHERE y.oid = c.reltype),
		'c', (SELECT json_agg(json_build_object('n', CASE WHEN NOT a.attisdropped THEN a.attname END, 't', a.atttypid::bigint,
				'm', a.atttypmod, 'v', ` + version("a") + `, 'x', a.attisdropped, 'r', a.attnotnull, 'f', (` + missingValue + `),
				'kd', CASE a.attgenerated WHEN '' THEN coalesce(pg_get_expr(d.adbin, 0), '') ELSE '' END,
				'c', ` + callsFunction + `, 'dm', y.typtype = 'd',
				'd', CASE a.attgenerated WHEN '' THEN hashtext(pg_get_expr(d.adbin, 0)) END, 'dv', ` + version("d") + `,
				'g', a.attgenerated <> '' OR a.attidentity <> '', 'u', NOT ` + isSent + `, 'e', NOT ` + listed + `) ORDER BY a.attnum)
			FROM pg_attribute a LEFT JOIN pg_attrdef d ON d.adrelid = a.attrelid AND d.adnum = a.attnum
			LEFT JOIN pg_type y ON y.oid = a.atttypid WHERE a.attrelid = c.oid AND a.attnum > 0))::text, ` + generatedInputs + `
		FROM unnest($1::oid[]) o JOIN pg_class c ON c.oid = o JOIN pg_namespace n ON n.oid = c.relnamespace
		LEFT JOIN pg_publication pub ON pub.pubname = $2
		LEFT JOIN pg_publication_rel r ON r.prpubid = pub.oid AND r.prrelid = c.oid
		LEFT JOIN (SELECT root, array_agg(x.oid) AS oids, json_agg(json_build_object('o', x.oid::bigint, 'f', x.relfilenode::bigint,
				't', x.reltoastrelid::bigint, 'v', ` + version("x") + `, 'a', attached) ORDER BY x.oid) AS list
			FROM tree JOIN pg_class x USING (oid) WHERE x.relkind = 'r' GROUP BY root) leaves ON leaves.root = c.oid
		LEFT JOIN LATERAL (SELECT ` + keyOf("i") + ` AS keys, i.indisprimary, i.indimmediate, rank() OVER (ORDER BY x.relname) AS place,
				coalesce((SELECT ` + version("s") + ` FROM pg_constraint s WHERE conrelid = c.oid AND contype = 'p'), ` + version("i") + `) AS since
			FROM pg_index i JOIN pg_class x ON x.oid = i.indexrelid WHERE i.indrelid = c.oid AND ` + identifiesRows() + `
			ORDER BY i.indisprimary DESC, i.indisreplident DESC, (to_jsonb(` + keyOf("i") + `) = $4::jsonb->c.oid::text) IS TRUE DESC,
				x.relname LIMIT 1) k ON true
		ORDER BY c.oid`
}

// LayoutsOf reads some tables. It omits those that no longer exist or are not captured.
func (c *Catalog) LayoutsOf(ctx context.Context, oids ...uint32) ([]*continuity.Layout, error) {
	keys := make(map[uint32][]int, len(oids))
	for _, oid := range oids {
		keys[oid] = c.Keys[oid]
	}
	rows, err := c.DB.Query(ctx, c.layoutQuery(), oids, c.Publication, generatedSince, keys)
	if err != nil {
		return nil, err
	}
	all, err := pgx.CollectRows(rows, c.layout)
	if err != nil {
		return nil, err
	}
	all = slices.DeleteFunc(all, func(t *continuity.Layout) bool { return t == nil })
	return all, c.addParts(ctx, all)
}

// firstUserOID is the first OID that is not built in.
const firstUserOID = 16384

// partsQuery is a query for the parts of the types $1, as JSON. The version of a label also reveals a rename that was undone.
const partsQuery = `WITH RECURSIVE beneath(root, oid) AS (SELECT o, o FROM unnest($1::oid[]) o UNION
		SELECT root, x.oid FROM beneath JOIN pg_type y USING (oid), LATERAL (SELECT greatest(y.typelem, y.typbasetype)
			UNION ALL SELECT rngsubtype FROM pg_range WHERE rngtypid = y.oid
			UNION ALL SELECT atttypid FROM pg_attribute WHERE attrelid = y.typrelid AND attnum > 0) x(oid))
	SELECT coalesce(json_object_agg(root, parts), '{}') FROM (SELECT root, array_agg(hashtext(part) ORDER BY part) AS parts FROM (
		SELECT root, concat(e.oid, ' ', e.xmin) FROM beneath JOIN pg_enum e ON e.enumtypid = beneath.oid UNION ALL
		SELECT root, concat(y.oid, array_agg(attnum ORDER BY attnum)) FROM beneath JOIN pg_type y USING (oid)
			JOIN pg_attribute ON attrelid = y.typrelid AND attnum > 0 AND NOT attisdropped GROUP BY root, y.oid
	) p(root, part) GROUP BY root) p`

// addParts describes the user-defined types of the columns, which can be altered without their tables.
func (c *Catalog) addParts(ctx context.Context, tables []*continuity.Layout) error {
	parts := map[uint32][]int32{}
	for _, t := range tables {
		for i := range t.Columns {
			if oid := t.Columns[i].Type; oid >= firstUserOID {
				parts[oid] = nil
			}
		}
	}
	if len(parts) == 0 {
		return nil
	}
	if err := c.DB.QueryRow(ctx, partsQuery, slices.Collect(maps.Keys(parts))).Scan(&parts); err != nil {
		return err
	}
	for _, t := range tables {
		for i := range t.Columns {
			f := &t.Columns[i]
			if f.Parts = parts[f.Type]; f.Parts != nil {
				t.Digest = crc32.Update(t.Digest, crc32.IEEETable, fmt.Append(nil, f.Parts))
			}
		}
	}
	return nil
}

func (c *Catalog) layout(row pgx.CollectableRow) (*continuity.Layout, error) {
	var table change.Table
	var raw []byte
	var partition bool
	var inputs map[string][]string
	if err := row.Scan(&table.Schema, &table.Name, &partition, &raw, &inputs); err != nil || !c.Captures(table.Schema, table.Name) {
		return nil, err
	}
	t := &continuity.Layout{Name: table.String(), Partition: partition}
	if err := json.Unmarshal(raw, t); err != nil {
		return nil, err
	}
	custom := c.customKey(t)
	isRead := func(generated string) bool { return t.HasOwnKey() && c.ReadsGenerated(t.Name, inputs[generated]) }
	t.Chosen = new(strings.Join(custom, ","))
	for i := range t.Columns {
		f, inKey := &t.Columns[i], slices.Contains(t.Key, i+1)
		if f.Missing = f.Fill != nil; !inKey && !slices.Contains(custom, f.Name) {
			f.KeyDefault = nil
		}
		if !f.Dropped && !inKey && (!IncludesColumn(c.Settings, &table, f.Name) || f.Unsent && !f.Excluded && !isRead(f.Name)) {
			f.Excluded, raw = true, append(raw, f.Name...)
		}
	}
	raw = fmt.Append(raw, custom)
	t.Digest = crc32.ChecksumIEEE(append(raw, t.Name...))
	return t, nil
}

// customKey returns the columns that message.key.columns names for a table, or nil.
func (c *Catalog) customKey(t *continuity.Layout) []string {
	names := make([]string, len(t.Columns))
	for i := range t.Columns {
		names[i] = t.Columns[i].Name
	}
	key, _ := c.KeyColumns.ForTable(t.Name, names)
	return key
}
