package mysql

import (
	"context"
	"fmt"
	"strconv"
	"strings"
)

// digest is the last checksum of the source's catalog. Its times are the server's, in seconds.
type digest struct {
	text, statements string
	expires          float64
}

// digestQuery returns the checksums of what SHOW CREATE prints. The statistics and the counters, which change with the rows, are not among them.
func digestQuery() string {
	views := [][3]string{
		{"schemata", "schema_name", "default_collation_name"},
		{"tables", "table_schema", "table_name, table_type, engine, table_collation, create_options, table_comment, create_time"},
		{"columns", "table_schema", "table_name, column_name, ordinal_position, column_type, is_nullable, quote(column_default), collation_name, " +
			"extra, generation_expression, column_comment"},
		{"statistics", "table_schema", "table_name, index_name, non_unique, seq_in_index, column_name, collation, sub_part, index_type, index_comment " +
			"/*!80013 , is_visible, expression */ /*M!100600 , ignored */"},
		{"key_column_usage", "table_schema", "table_name, constraint_name, column_name, referenced_table_name, referenced_column_name"},
		{"partitions", "table_schema", "table_name, partition_name, subpartition_name, partition_method, partition_expression, partition_description"},
		{"views", "table_schema", "table_name, view_definition, check_option, security_type"},
		{"routines", "routine_schema", "routine_name, routine_type, last_altered, routine_definition"},
		{"triggers", "trigger_schema", "trigger_name, created"},
		{"events", "event_schema", "event_name, last_altered"},
	}
	sum := func(v [3]string) string {
		return fmt.Sprintf("SELECT count(*), sum(crc32(concat_ws(_binary ',', %s))) FROM information_schema.%s WHERE %s = database()", v[2], v[0], v[1])
	}
	var sums []string
	for _, v := range views {
		sums = append(sums, sum(v))
	}
	checks := " UNION ALL " + sum([3]string{"check_constraints", "constraint_schema", "constraint_name, check_clause"})
	return strings.Join(sums, " UNION ALL ") + " /*!80016" + checks + " */ /*M!100222" + checks + " */"
}

// Digest implements [ddl.Comparer].
//
// The checksums take a second for thousands of tables, so they are kept while the server's counts of DDL statements stay the same. A
// statement is counted when it begins, and may take effect much later. So they also expire, after 20 times the time that they took.
func (c *Comparer) Digest(ctx context.Context) (_ string, err error) {
	const timesCost = 20
	rows := func(query string) (found [][]string) {
		if err == nil {
			found, err = c.source.Rows(ctx, query)
		}
		return found
	}
	now := func() (seconds float64) {
		for _, row := range rows("SELECT unix_timestamp(now(6))") {
			seconds, err = strconv.ParseFloat(row[0], 64)
		}
		return seconds
	}
	statements := fmt.Sprint(rows("SHOW GLOBAL STATUS WHERE variable_name RLIKE '^Com_(alter|create|drop|rename|grant|revoke)' AND variable_name NOT LIKE '%temporary%'"))
	if began := now(); statements != c.digest.statements || began >= c.digest.expires {
		text := fmt.Sprint(rows(digestQuery()))
		if ended := now(); err == nil {
			c.digest = digest{text, statements, ended + timesCost*(ended-began)}
		}
	}
	if err != nil {
		return "", fmt.Errorf("look for changes in the schema of %s: %w", c.source.Endpoint, err)
	}
	return c.digest.text, nil
}
