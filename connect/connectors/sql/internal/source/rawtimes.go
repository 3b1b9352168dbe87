package source

import (
	"context"
	"database/sql"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/connectors/sql/internal/database"
)

// withRawTimes returns a statement that begins each row with the timestamps as SQLite stores them, and the names of their columns.
// The driver parses such text by the declared type, and returns the same for 10:00Z as for 10:00, which is in db.timezone.
// The plus sign hides the declared type. SQLite keeps the order of a subquery if the outer query has no join and no ORDER BY.
func (s *scan) withRawTimes(ctx context.Context, statement string, args []any) (string, []string, error) {
	if s.db.Kind != database.SQLite || s.db.Zone == time.UTC {
		return statement, nil, nil
	}
	all := "* FROM (" + statement + "\n)"
	rows, err := s.db.QueryContext(ctx, "SELECT "+all+" LIMIT 0", args...)
	if err != nil {
		return "", nil, err
	}
	defer func() { _ = rows.Close() }()
	types, err := rows.ColumnTypes()
	var names []string
	var raw strings.Builder
	for _, t := range types {
		if database.IsTimestamp(strings.ToLower(t.DatabaseTypeName())) {
			names = append(names, t.Name())
			raw.WriteString("+" + s.db.Quote(t.Name()) + ", ")
		}
	}
	if names != nil {
		statement = "SELECT " + raw.String() + all
	}
	return statement, names, errors.Join(err, rows.Err())
}

// withRaw returns a row for a result that begins with the raw values of some of its columns, which take their places.
func (r row) withRaw(names []string, types []*sql.ColumnType) row {
	first := make([]any, len(names))
	for i, name := range names {
		first[i] = new(any)
		if at := slices.IndexFunc(types, func(t *sql.ColumnType) bool { return t.Name() == name }); at >= 0 {
			first[i], r.to[at] = r.to[at], first[i]
		}
	}
	r.to = slices.Concat(first, r.to)
	return r
}
