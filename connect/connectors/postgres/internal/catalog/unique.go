package catalog

import (
	"context"
	"fmt"

	"github.com/weirstream/weir/internal/schema/sqlcatalog"
)

// ChosenKeys describes those wanted tables that message.key.columns names.
func (c *Catalog) ChosenKeys(ctx context.Context, v *Inventory) (all []sqlcatalog.Table, _ error) {
	for _, t := range v.WantedTables() {
		if !c.KeyColumns.Names(t.String()) {
			continue
		}
		found, err := c.describe(ctx, t.OID)
		if err != nil {
			return nil, fmt.Errorf("list the unique indexes of %s: %w", t, err)
		}
		all = append(all, found)
	}
	return all, nil
}
