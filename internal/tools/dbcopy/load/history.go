package load

import (
	"context"
	"slices"

	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// period returns the names of the columns with the times of a system-versioned table, or nil if they hold ids of transactions.
func period(t *sqldb.Table) []string {
	names := []string{"row_start", "row_end"} // unless the table declares them
	for _, c := range t.Columns {
		if i := slices.Index([]string{"ROW START", "ROW END"}, c.Generated); i >= 0 && c.Class != sqldb.Timestamp {
			return nil
		} else if i >= 0 {
			names[i] = c.Name
		}
	}
	return names
}

// keepsHistory reports whether both tables are system-versioned, and the target takes the times of rows. The comparison of the schemas
// reports a history that stays behind.
func (p *mysqlPipe) keepsHistory(ctx context.Context, t Table) bool {
	return t.From.Versioned && t.To.Versioned && period(t.From) != nil && slices.Equal(period(t.From), period(t.To)) &&
		p.exec(ctx, "SET system_versioning_insert_history = ON") == nil
}

// copyVersions replaces the history of an empty copy, and adds the current rows, which it counts. Those get no end, since the time that
// stands for none depends on the version of the server.
func (p *mysqlPipe) copyVersions(ctx context.Context, t Table) (int64, error) {
	times, from := period(t.From), sqldb.MySQL.From(t.From)
	to := *t.To // in which the times are not generated
	to.Columns = slices.DeleteFunc(slices.Clone(to.Columns), func(c *sqldb.Column) bool { return slices.Contains(times, c.Name) })
	with := func(names ...string) Table {
		columns := t.written()
		for _, name := range names {
			columns = append(columns, &sqldb.Column{Name: name})
		}
		return Table{From: t.From, To: &to, Columns: columns}
	}
	if err := p.exec(ctx, "DELETE HISTORY FROM "+sqldb.MySQL.From(t.To)); err != nil {
		return 0, err
	}
	if _, err := p.copyFrom(ctx, with(times...), from+" FOR SYSTEM_TIME ALL WHERE "+sqldb.MySQL.Quote(times[1])+" <= now(6)", func() {}); err != nil {
		return 0, err
	}
	return p.copyFrom(ctx, with(times[0]), from, func() {})
}
