package main

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib" // the driver "pgx"
	_ "modernc.org/sqlite"             // the driver "sqlite"
)

// shop is the sample database.
type shop struct {
	*sql.DB
	dir  string // for the topics and the state that belong to this database
	url  string // for the connectors
	hour string // formats an expression for the hours since 1970 of a column
}

// openShop opens the database, and creates its two input tables unless they exist.
func openShop(ctx context.Context, dir, postgres string) (s shop, err error) {
	if dir, err = filepath.Abs(dir); err != nil {
		return s, err
	}
	file := filepath.Join(dir, "shop.db")
	driver, source := "sqlite", file+"?_pragma=busy_timeout(60000)&_pragma=journal_mode(wal)&_txlock=immediate"
	s = shop{dir: dir, url: "jdbc:sqlite:" + file, hour: "unixepoch(%s) / 3600"}
	if postgres != "" {
		sum := sha256.Sum256([]byte(postgres))
		driver, source = "pgx", postgres
		s = shop{dir: filepath.Join(dir, fmt.Sprintf("postgres-%x", sum[:4])), url: postgres, hour: "floor(extract(epoch FROM %s) / 3600)"}
	}
	if err := os.MkdirAll(s.dir, 0o700); err != nil {
		return s, err
	}
	if s.DB, err = sql.Open(driver, source); err != nil {
		return s, err
	}
	if _, err := s.ExecContext(ctx, `
		CREATE TABLE IF NOT EXISTS orders (id INTEGER PRIMARY KEY, region TEXT NOT NULL, placed_at TIMESTAMP NOT NULL);
		CREATE TABLE IF NOT EXISTS payments (
			id INTEGER PRIMARY KEY, order_id INTEGER NOT NULL, amount NUMERIC(10, 2) NOT NULL, paid_at TIMESTAMP NOT NULL)`); err != nil {
		return s, errors.Join(err, s.Close())
	}
	return s, nil
}

// sell adds n payments from the last hour, out of time order, each with its order.
func (s shop) sell(ctx context.Context, n int) error {
	tx, err := s.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()
	var last int
	if err := tx.QueryRowContext(ctx, "SELECT coalesce(max(id), 0) FROM orders").Scan(&last); err != nil {
		return err
	}
	regions, now := []string{"north", "east", "south", "west"}, time.Now().UTC()
	for id := last + 1; id <= last+n; id++ {
		paid := now.Add(-time.Duration(id*7919%3600) * time.Second)
		placed := paid.Add(-time.Duration(id%50) * time.Minute)
		if _, err := tx.ExecContext(ctx, "INSERT INTO orders VALUES ($1, $2, $3)", id, regions[id%4], placed.Format(time.DateTime)); err != nil {
			return err
		}
		amount := fmt.Sprintf("%d.%02d", id*31%200, id*17%100)
		if _, err := tx.ExecContext(ctx, "INSERT INTO payments VALUES ($1, $1, $2, $3)", id, amount, paid.Format(time.DateTime)); err != nil {
			return err
		}
	}
	return tx.Commit()
}

// awaitSums waits until the table revenue has exactly the rows that SQL computes from the two tables.
func (s shop) awaitSums(ctx context.Context) error {
	compare := fmt.Sprintf(`WITH
		want AS (SELECT region, `+s.hour+` AS h, sum(round(amount * 100)) AS cents
			FROM orders o JOIN payments p ON p.order_id = o.id GROUP BY 1, 2),
		got AS (SELECT region, `+s.hour+` AS h, round(total * 100) AS cents FROM revenue)
		SELECT (SELECT count(*) FROM want), (SELECT count(*) FROM got), count(*), CAST(coalesce(sum(cents), 0) AS BIGINT)
		FROM want JOIN got USING (region, h, cents)`, "paid_at", `"hour"`)
	for tick := time.Tick(200 * time.Millisecond); ; {
		var want, got, equal, cents int64
		err := s.QueryRowContext(ctx, compare).Scan(&want, &got, &equal, &cents) // fails until the sink has created the table
		if err == nil && equal == want && equal == got {
			fmt.Printf("all %d sums equal SQL's own, to the cent; together they are %d.%02d\n", equal, cents/100, cents%100)
			return nil
		}
		select {
		case <-tick:
		case <-ctx.Done():
			return errors.Join(context.Cause(ctx), err)
		}
	}
}
