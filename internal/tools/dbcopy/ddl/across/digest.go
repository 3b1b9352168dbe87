package across

import (
	"context"
	"fmt"

	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// postgresDigest ignores temporary tables, and what TRUNCATE and VACUUM change. It locks no table.
const postgresDigest = `WITH c AS (SELECT oid, relnamespace, relname FROM pg_class WHERE oid >= 16384 AND relpersistence <> 't' AND relkind <> 't'
		AND relnamespace <> 'pg_toast'::regnamespace)
	SELECT count(*), sum(hashtext(part)) FROM (
		SELECT concat_ws(' ', c.oid, nspname, relname) FROM c JOIN pg_namespace n ON n.oid = relnamespace
		UNION ALL SELECT concat_ws(' ', attrelid, attnum, attname, atttypid, atttypmod, attnotnull, attidentity, attgenerated, attcollation)
			FROM c JOIN pg_attribute ON attrelid = c.oid AND attnum > 0
		UNION ALL SELECT d.oid::text FROM c JOIN pg_attrdef d ON adrelid = c.oid
		UNION ALL SELECT concat_ws(' ', indexrelid, indisvalid, indisreplident) FROM c JOIN pg_index ON indrelid = c.oid
		UNION ALL SELECT concat_ws(' ', oid, conname, convalidated, condeferred) FROM pg_constraint WHERE contypid <> 0 OR conrelid IN (SELECT oid FROM c)
		UNION ALL SELECT concat_ws(' ', t.oid, tgname, tgenabled) FROM c JOIN pg_trigger t ON tgrelid = c.oid
		UNION ALL SELECT s::text FROM c JOIN pg_sequence s ON seqrelid = c.oid
		UNION ALL SELECT concat_ws(' ', oid, typnotnull, typdefault) FROM pg_type WHERE typtype = 'd'
		UNION ALL SELECT concat_ws(' ', oid, enumlabel) FROM pg_enum
		UNION ALL SELECT concat_ws(' ', oid, proname) FROM pg_proc WHERE oid >= 16384
	) parts(part)`

// mysqlDigest reads none of the tables of information_schema that need statistics.
const mysqlDigest = `SELECT count(*), sum(crc32(concat_ws(' ', table_name, column_name, column_type, is_nullable, column_default, extra, collation_name)))
		FROM information_schema.columns WHERE table_schema = database()
	UNION ALL SELECT count(*), sum(crc32(concat_ws(' ', table_name, index_name, non_unique, seq_in_index, column_name, sub_part)))
		FROM information_schema.statistics WHERE table_schema = database()
	UNION ALL SELECT count(*), sum(crc32(concat_ws(' ', table_name, constraint_name, referenced_table_name)))
		FROM information_schema.key_column_usage WHERE table_schema = database()
	UNION ALL SELECT count(*), sum(crc32(concat_ws(' ', table_name, constraint_name)))
		FROM information_schema.table_constraints WHERE table_schema = database() AND constraint_type = 'CHECK'`

// Digest implements [ddl.Comparer]. It may miss a change that matters only to the cutover, which compares the catalogs anyway.
func (cm *Comparer) Digest(ctx context.Context) (string, error) {
	query := mysqlDigest
	if cm.source.Kind == sqldb.PostgreSQL {
		query = postgresDigest
	}
	rows, err := cm.source.Rows(ctx, query)
	if err != nil {
		return "", fmt.Errorf("look for changes in the catalog of %s: %w", cm.source.Endpoint, err)
	}
	return fmt.Sprint(rows), nil
}
