package catalog

import (
	"context"
	"fmt"

	"github.com/weirstream/weir/connect/connectors/mysql/internal/cascade"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/config"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/ddl"
)

// HiddenParents returns the keys at whose parents [Catalog.Cascades] has had to stop, because it takes a privilege on a whole table to
// read its foreign keys. It adds the other parents to readable, and does not check those again.
func (c *Catalog) HiddenParents(ctx context.Context, keys []cascade.Key, readable map[ddl.Name]bool) (hidden []cascade.Key, _ error) {
	const unknownDatabase, unknownTable = 1049, 1146
	for _, k := range keys {
		if readable[k.Parent] {
			continue
		}
		_, err := c.db.ExecContext(ctx, "SHOW CREATE TABLE "+config.Quote(k.Parent.Database, k.Parent.Table))
		switch code := config.Code(err); {
		case err == nil:
			readable[k.Parent] = true
		case config.IsDenied(err):
			hidden = append(hidden, k)
		case code != unknownDatabase && code != unknownTable:
			return nil, fmt.Errorf("list the foreign keys of %s: %w", k.Parent, err)
		}
	}
	return hidden, nil
}
