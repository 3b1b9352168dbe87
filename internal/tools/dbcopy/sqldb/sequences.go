package sqldb

import (
	"context"
	"fmt"
	"math/big"
)

// Sequence is a sequence, or the auto-increment counter of a table. The zero value stands for none.
type Sequence struct {
	Name    Name
	OfTable bool
}

// Counter is the state of a [Sequence].
type Counter struct {
	Last       *big.Int // its next value is one step beyond this one
	Descending bool
}

// Before reports whether the counter could still give a value.
func (c Counter) Before(value *big.Int) bool {
	if c.Descending {
		return value.Cmp(c.Last) < 0
	}
	return value.Cmp(c.Last) > 0
}

// Counter reads a sequence.
func (db *DB) Counter(ctx context.Context, s Sequence) (Counter, error) {
	name, text := db.Kind.Qualified(s.Name), db.Kind.Text(s.Name.Table)
	var query string
	switch {
	case db.Kind == PostgreSQL:
		query = "SELECT last_value::numeric - CASE WHEN is_called THEN 0 ELSE seqincrement END, (seqincrement < 0)::int FROM " + name +
			", pg_sequence WHERE seqrelid = " + db.Kind.Text(name) + "::regclass"
	case db.Kind == SQLite:
		query = "SELECT coalesce(max(seq), 0), 0 FROM sqlite_sequence WHERE name = " + text
	case !s.OfTable:
		query = "SELECT next_not_cached_value - if(increment = 0, 1, increment), increment < 0 FROM " + name
	default:
		// MySQL caches the statistics for a day. MariaDB does not, and skips the comment.
		if err := db.Exec(ctx, "SET autocommit = 1 /*!80000 , information_schema_stats_expiry = 0 */"); err != nil {
			return Counter{}, err
		}
		query = "SELECT greatest(coalesce(auto_increment, 1), 1) - 1, 0 FROM information_schema.tables WHERE table_schema = database() AND table_name = " + text
	}
	rows, err := db.Rows(ctx, query)
	if err != nil {
		return Counter{}, fmt.Errorf("read the sequence %s of %s: %w", s.Name, db.Endpoint, err)
	}
	for _, row := range rows {
		if last, ok := new(big.Int).SetString(row[0], 10); ok {
			return Counter{last, row[1] == "1"}, nil
		}
	}
	return Counter{}, fmt.Errorf("%s has no sequence %s", db.Endpoint, s.Name)
}

// Advance makes a sequence give only values beyond last.
func (db *DB) Advance(ctx context.Context, s Sequence, last *big.Int) error {
	name, text := db.Kind.Qualified(s.Name), db.Kind.Text(s.Name.Table)
	switch {
	case db.Kind == PostgreSQL:
		// A sequence that has been restarted may be less than one step from its bound.
		return db.Exec(ctx, fmt.Sprintf("SELECT setval(seqrelid, (n + CASE WHEN valid THEN 0 ELSE seqincrement END)::bigint, valid) "+
			"FROM pg_sequence, LATERAL (SELECT n, n BETWEEN seqmin AND seqmax FROM CAST(%d AS numeric) n) v(n, valid) WHERE seqrelid = %s::regclass",
			last, db.Kind.Text(name)))
	case db.Kind == SQLite:
		return db.Exec(ctx, "DELETE FROM sqlite_sequence WHERE name = "+text, fmt.Sprintf("INSERT INTO sqlite_sequence VALUES (%s, %d)", text, last))
	case !s.OfTable:
		return db.Exec(ctx, fmt.Sprintf("DO SETVAL(%s, %d)", name, last))
	}
	return db.Exec(ctx, fmt.Sprintf("ALTER TABLE %s AUTO_INCREMENT = %d", name, new(big.Int).Add(last, big.NewInt(1))))
}

// Rewind is [DB.Advance] for a sequence that has passed last. The counter of a table stays beyond the values in its column.
func (db *DB) Rewind(ctx context.Context, s Sequence, last *big.Int) error {
	if db.Kind != MySQL || s.OfTable {
		return db.Advance(ctx, s, last)
	}
	name := db.Kind.Qualified(s.Name) // SETVAL only moves forward
	next, err := db.Value(ctx, fmt.Sprintf("SELECT %d + if(increment = 0, 1, increment) FROM %s", last, name))
	if err != nil {
		return err
	}
	return db.Exec(ctx, "ALTER SEQUENCE "+name+" RESTART WITH "+next)
}
