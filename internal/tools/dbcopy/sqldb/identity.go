package sqldb

import (
	"context"
	"fmt"
)

// lacksIdentity is the condition that PostgreSQL refuses updates and deletes in table p while it is published.
const lacksIdentity = `CASE p.relreplident WHEN 'f' THEN ` + hasVirtualColumn + ` ELSE NOT EXISTS (SELECT FROM pg_index WHERE indrelid = p.oid
	AND indimmediate AND indisvalid AND (indisreplident AND p.relreplident = 'i' OR indisprimary AND p.relreplident = 'd')) END`

// Such a column cannot be published, so the whole row is no identity.
const hasVirtualColumn = `EXISTS (SELECT FROM pg_attribute WHERE attrelid = p.oid AND attgenerated = 'v' AND NOT attisdropped)`

// identityRemedy is the statement that gives table p an identity.
const identityRemedy = `'ALTER TABLE ' || p.oid::regclass || CASE WHEN NOT ` + hasVirtualColumn + ` THEN ' REPLICA IDENTITY FULL'
	WHEN EXISTS (SELECT FROM pg_index WHERE indrelid = p.oid AND indisprimary) THEN ' REPLICA IDENTITY DEFAULT'
	ELSE ' ADD PRIMARY KEY (COLUMNS), REPLICA IDENTITY DEFAULT' END`

// withholdsIdentity takes the name of a publication. Only PostgreSQL 18 and later have the option, and check it.
const withholdsIdentity = `SELECT 1 FROM pg_publication pub WHERE pubname = %s AND to_jsonb(pub) ->> 'pubgencols' <> 's' AND EXISTS (
	SELECT FROM pg_class p JOIN pg_publication_rel ON prrelid = coalesce(pg_partition_root(p.oid)::oid, p.oid) JOIN pg_attribute ON attrelid = p.oid
	WHERE prpubid = pub.oid AND p.relkind = 'r' AND p.relreplident = 'f' AND attgenerated = 's' AND NOT attisdropped)`

// WithholdsIdentity reports whether a table of a publication refuses updates until that sends stored generated columns, since its replica
// identity is the whole row.
func (db *DB) WithholdsIdentity(ctx context.Context, publication string) (bool, error) {
	found, err := db.Value(ctx, fmt.Sprintf(withholdsIdentity, PostgreSQL.Text(publication)))
	return found != "", err
}

// blockedTables takes the name of a publication. It starts from the tables without an identity, of which there are few.
const blockedTables = `SELECT DISTINCT n.nspname, c.relname FROM pg_class p JOIN pg_class c ON c.oid = coalesce(pg_partition_root(p.oid)::oid, p.oid)
	JOIN pg_namespace n ON n.oid = c.relnamespace JOIN pg_publication_rel r ON r.prrelid = c.oid
	WHERE p.relkind = 'r' AND ` + lacksIdentity + ` AND r.prpubid = (SELECT oid FROM pg_publication WHERE pubname = %s)`

// BlockedTables returns the tables in a publication of PostgreSQL that refuse updates for that reason, since they or one of their
// partitions have no replica identity. It waits for no lock.
func (db *DB) BlockedTables(ctx context.Context, publication string) (names []Name, err error) {
	rows, err := db.Rows(ctx, fmt.Sprintf(blockedTables, PostgreSQL.Text(publication)))
	for _, row := range rows {
		names = append(names, Name{row[0], row[1]})
	}
	return names, err
}

const (
	postgresKeysDigest = `SELECT count(*), sum(hashtext(concat_ws(' ', c.oid, relnamespace, relname, relpersistence, relreplident, relispartition,
		indexrelid, indisprimary, indisreplident, indisvalid, indkey,
		relreplident = 'f' AND EXISTS (SELECT FROM pg_attribute WHERE attrelid = c.oid AND attgenerated = 'v' AND NOT attisdropped),
		(SELECT bool_and(attnotnull) FROM pg_attribute WHERE attrelid = c.oid AND attnum = ANY (indkey) AND NOT indisprimary))))
		FROM pg_class c LEFT JOIN pg_index ON indrelid = c.oid AND indisunique WHERE relkind IN ('r', 'p') AND relpersistence <> 't'`

	mysqlKeysDigest = `SELECT count(*), sum(crc32(concat_ws(' ', table_name, index_name, column_name, nullable)))
		FROM information_schema.statistics WHERE table_schema = database() AND non_unique = 0
		UNION ALL SELECT count(*), sum(crc32(concat_ws(' ', table_name, table_type))) FROM information_schema.tables WHERE table_schema = database()`
)

// KeysDigest returns a text that changes with the tables, their keys and their replica identities. It costs far less than [DB.Catalog].
func (db *DB) KeysDigest(ctx context.Context) (string, error) {
	query := mysqlKeysDigest
	if db.Kind == PostgreSQL {
		query = postgresKeysDigest
	}
	rows, err := db.Rows(ctx, query)
	return fmt.Sprint(rows), err
}

// Size returns the bytes of a table's rows on disk, or 0 if it is gone. In PostgreSQL, it waits for a migration of the table.
func (db *DB) Size(ctx context.Context, name Name) (int64, error) {
	query := "SELECT data_length FROM information_schema.tables WHERE table_schema = database() AND table_name = " + MySQL.Text(name.Table)
	if db.Kind == PostgreSQL {
		query = "SELECT coalesce((SELECT sum(pg_table_size(relid)) FROM pg_partition_tree(t)), pg_table_size(t)) FROM to_regclass(" +
			PostgreSQL.Text(PostgreSQL.Qualified(name)) + ") t"
	}
	size, err := db.Value(ctx, query)
	return int64(number(size)), err
}
