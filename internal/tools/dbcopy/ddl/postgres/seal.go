package postgres

import (
	"context"
	"fmt"

	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// watch is a query of the source for some contents, with its result from before they were compared.
type watch struct {
	ddl.Object
	query, result string
}

// watchContents notes the result of the first query that the source's user may run. Contents that it cannot read have an obstacle anyway.
func (x *comparison) watchContents(ctx context.Context, o ddl.Object, queries ...string) {
	for _, query := range queries {
		result, err := x.from.Value(ctx, query)
		if err == nil {
			x.watches = append(x.watches, watch{o, query, result})
			return
		} else if refusalOf(err, insufficientPrivilege) == "" {
			x.err = fmt.Errorf("read the %s of %s: %w", o.Kind, x.from.Endpoint, err)
		}
	}
}

// summary returns a query for a text that changes with the rows of another, which has one column.
func summary(rows string) string {
	return "SELECT concat_ws(' ', count(*), sum(hashtextextended(item, 0))) FROM (" + rows + ") items(item)"
}

// Seal implements [ddl.Sealer].
func (c *Comparer) Seal(ctx context.Context) (differences []ddl.Difference, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	err = c.connect(ctx, func(from, _ *sqldb.DB) error {
		for _, w := range c.watches {
			if result, err := from.Value(ctx, w.query); err != nil {
				return fmt.Errorf("read the %s of %s: %w", w.Kind, from.Endpoint, err)
			} else if result != w.result {
				differences = append(differences, ddl.Difference{
					Object: w.Object, Phase: ddl.Cutover, Obstacle: "they were written to during the cutover; stop the source's writers, and finish again",
				})
			}
		}
		return nil
	})
	return append(differences, c.sealing...), err
}
