package across

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// A column without a zone gets the current time as the session's clock shows it. If the target's sessions begin in another zone, its new
// rows are hours apart from the copied ones. No translation can name the source's zone instead, since an application may set its own.

// compareZones lists the zone if a column depends on it.
func (c *comparison) compareZones(ctx context.Context, tables []*table) error {
	for _, t := range tables {
		i := slices.IndexFunc(t.columns, c.takesLocalTime)
		if i < 0 {
			continue
		}
		ours, sourceErr := localNoons(ctx, c.source)
		theirs, targetErr := localNoons(ctx, c.target)
		if err := errors.Join(sourceErr, targetErr); err != nil || ours == theirs {
			return err
		}
		remedy := [...]string{
			sqldb.PostgreSQL: "run there: ALTER DATABASE " + c.to.Quote(c.target.Database) + " SET timezone = 'the source''s zone'",
			sqldb.MySQL:      "give the target's server the source's time_zone",
			sqldb.SQLite:     "let the application write such columns",
		}[c.to]
		c.lack(ddl.Object{Kind: "time zone of", Name: c.source.Database}, fmt.Sprintf(
			"columns such as %s.%s get the local time, and noon in UTC is %s in the source, but %s in the target. Unless the application sets its own zone, %s",
			t.Name, t.columns[i].Name, ours, theirs, remedy))
		break
	}
	return nil
}

func (c *comparison) takesLocalTime(col *column) bool {
	v := readDefault(c.Source, col.Column)
	readsClock := !v.isUTC && slices.Contains([]valueKind{now, today, timeOfDay}, v.kind) || onUpdateClause.MatchString(col.Details.Extra)
	return readsClock && !c.isInstant(col)
}

// isInstant reports whether the values of a column of the source mean the same in every zone.
func (c *comparison) isInstant(col *column) bool {
	return col.Type == "timestamptz" || c.from == sqldb.MySQL && col.Type == "timestamp"
}

// localNoons describes the zone in which the sessions of a database begin. The servers have different names for one zone, or none.
func localNoons(ctx context.Context, db *sqldb.DB) (string, error) {
	const january, july = "2026-01-15 12:00", "2026-07-15 12:00"
	rows, err := db.Rows(ctx, [...]string{
		// The setting lasts until the end of this statement.
		sqldb.PostgreSQL: "SELECT to_char('" + january + "Z'::timestamptz, 'HH24:MI'), to_char('" + july + "Z'::timestamptz, 'HH24:MI') " +
			"FROM (SELECT set_config(name, reset_val, true) FROM pg_settings WHERE name = 'TimeZone') zone",
		sqldb.MySQL: "SELECT date_format(convert_tz('" + january + "', '+00:00', @@global.time_zone), '%H:%i'), " +
			"date_format(convert_tz('" + july + "', '+00:00', @@global.time_zone), '%H:%i')",
		sqldb.SQLite: "SELECT '12:00', '12:00'",
	}[db.Kind])
	if err != nil {
		return "", fmt.Errorf("read the time zone of %s: %w", db.Endpoint, err)
	}
	return rows[0][0] + " in January and " + rows[0][1] + " in July", nil
}
