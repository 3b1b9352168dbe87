package sink

import (
	"context"
	"fmt"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/changeevent"
	"github.com/weirstream/weir/connect/connectors/sql/internal/dbtable"
)

// A column of numbers gets Debezium's times without their unit, and the unit changes with the source's type: timestamp(3) is in
// milliseconds and timestamp(6) in microseconds. The table cannot say which unit its rows have, so the connector's state does.

// unitKey is followed by a table and a column. The value is the name of the schema of the column's numbers.
const unitKey = "unit of "

// checkUnits returns an error if a row has a time in another unit than the numbers in its column. pending reports whether earlier rows
// are planned but not written.
func (df *definer) checkUnits(ctx context.Context, t *dbtable.Table, r *record, pending bool) error {
	for i, schema := range r.schemas {
		if schema == nil || !strings.HasPrefix(schema.Name, "io.debezium.time.") || t.Units[r.names[i]] == schema.Name {
			continue
		}
		if c := df.catalog.Column(t, r.names[i]); df.state != nil && changeevent.IsTimeAsNumber(schema, c.Kind) {
			if err := df.storeUnit(ctx, t, c.Name, schema.Name, pending); err != nil {
				return err
			}
		}
		t.Units[r.names[i]] = schema.Name
	}
	return nil
}

// storeUnit stores the unit of a column, unless the column has values in another one.
func (df *definer) storeUnit(ctx context.Context, t *dbtable.Table, column, unit string, pending bool) error {
	key := unitKey + t.String() + " " + column
	stored, err := df.state.Get(ctx, key)
	if err != nil || stored == unit {
		return err
	}
	if stored != "" {
		found, err := dbtable.QueryText(ctx, df.db, "SELECT 1 FROM "+database.Quoted(df.db, t.Table)+" WHERE "+df.db.Quote(column)+" IS NOT NULL LIMIT 1")
		if err != nil {
			return df.db.Explain(err, "SELECT", t.Table)
		}
		if pending || found != "" {
			return needsRebuild(t.Table, fmt.Errorf("table %s: column %s holds numbers of %s, but the records now have %s", t.Table, column, stored, unit))
		}
	}
	return df.state.Set(ctx, key, unit)
}
