package across

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// A column without a zone gets the current time as the session's clock shows it. If the target's sessions begin in another zone, its new
// rows are hours apart from the copied ones. No translation can name the source's zone instead, since an application may set its own.
//
// The copy of a timestamptz is a DATETIME in UTC, since MySQL's TIMESTAMP ends in 2038. No session converts it. So a literal means another
// instant unless the source's sessions are in UTC, and now() is hours apart from the copied values unless the target's are.

const noonsInUTC = "12:00 in January and 12:00 in July"

// compareZones lists the zone if a column depends on it.
func (c *comparison) compareZones(ctx context.Context, tables []*table) error {
	local, inUTC := findColumn(tables, c.takesLocalTime), findColumn(tables, c.losesZone)
	if local == "" && inUTC == "" {
		return nil
	}
	ours, sourceErr := localNoons(ctx, c.source)
	theirs, targetErr := localNoons(ctx, c.target)
	if err := errors.Join(sourceErr, targetErr); err != nil {
		return err
	}
	var reasons []string
	if local != "" && ours != theirs {
		reasons = append(reasons, "Columns such as "+local+" get the local time. Unless the application sets its own zone, "+[...]string{
			sqldb.PostgreSQL: "run there: ALTER DATABASE " + c.to.Quote(c.target.Database) + " SET timezone = 'the source''s zone'",
			sqldb.MySQL:      "give the target's server the source's time_zone",
			sqldb.SQLite:     "let the application write such columns",
		}[c.to])
	}
	if inUTC != "" && (ours != noonsInUTC || theirs != noonsInUTC) {
		reasons = append(reasons, "Columns such as "+inUTC+" are a DATETIME in UTC there, which no session converts. "+
			"Accept that once the application's sessions and its times are in UTC")
	}
	if len(reasons) > 0 {
		c.lack(ddl.Object{Kind: "time zone of", Name: c.source.Database},
			fmt.Sprintf("noon in UTC is %s in the source, and %s in the target. %s", ours, theirs, strings.Join(reasons, ". ")))
	}
	return nil
}

// findColumn returns the name of the first column that passes a test, or "".
func findColumn(tables []*table, test func(*column) bool) string {
	for _, t := range tables {
		if i := slices.IndexFunc(t.columns, test); i >= 0 {
			return t.Name.String() + "." + t.columns[i].Name
		}
	}
	return ""
}

func (c *comparison) losesZone(col *column) bool {
	return c.to == sqldb.MySQL && col.Type == "timestamptz" && strings.HasPrefix(strings.ToLower(col.def.declared), "datetime")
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
