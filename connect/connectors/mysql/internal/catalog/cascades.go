package catalog

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors/mysql/internal/config"
)

// ForeignKey is a foreign key of a table.
type ForeignKey struct{ Database, Table, Name string }

// cascade matches a line of SHOW CREATE TABLE.
var cascade = regexp.MustCompile(`(?m)^  CONSTRAINT (.+?) FOREIGN KEY .*\)[A-Z ]* ON (?:DELETE|UPDATE) (?:CASCADE|SET NULL)`)

// Cascades lists the foreign keys of some tables that change rows inside InnoDB, where the binlog does not see it.
//
// MariaDB hides referential_constraints from a user who can only read, so the rules come from the tables' definitions.
func (c *Catalog) Cascades(ctx context.Context, wanted func(database, table string) bool) (keys []ForeignKey, err error) {
	unreadable := []int{1049, 1142, 1146} // the table is gone, or the user may not read all of it
	tables, err := query(ctx, c.db, `SELECT DISTINCT CAST(table_schema AS BINARY) AS db, CAST(table_name AS BINARY) AS name
		FROM information_schema.key_column_usage WHERE referenced_table_name IS NOT NULL`)
	if err != nil {
		return nil, fmt.Errorf("list the foreign keys: %w", err)
	}
	for _, t := range tables {
		if !wanted(t["db"], t["name"]) {
			continue
		}
		created, err := query(ctx, c.db, "SHOW CREATE TABLE "+config.Quote(t["db"], t["name"]))
		if err != nil && !slices.Contains(unreadable, config.Code(err)) {
			return nil, fmt.Errorf("list the foreign keys of %s.%s: %w", t["db"], t["name"], err)
		}
		for _, r := range created {
			for _, found := range cascade.FindAllStringSubmatch(r["create table"], -1) {
				keys = append(keys, ForeignKey{t["db"], t["name"], strings.Trim(found[1], "`\"")})
			}
		}
	}
	return keys, nil
}
