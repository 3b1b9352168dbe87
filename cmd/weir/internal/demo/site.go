package demo

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"path/filepath"
	"time"

	_ "modernc.org/sqlite" // the driver "sqlite"

	"github.com/weirstream/weir/internal/env"
)

// history is how far back the traffic is generated after a pause, so that charts have something to show.
const history = 20 * time.Minute

// Site is the web site's database.
type Site struct {
	DB   *sql.DB
	file string
	Last int64 // the last second that has its views, since 1970
}

// OpenSite opens the database, and creates its tables unless they exist.
func OpenSite(ctx context.Context, file string) (s *Site, err error) {
	s = &Site{}
	if s.file, err = filepath.Abs(file); err != nil {
		return nil, err
	}
	if err := env.Real().FS.MkdirAll(filepath.Dir(s.file), 0o700); err != nil {
		return nil, err
	}
	if s.DB, err = sql.Open("sqlite", s.file+"?_pragma=busy_timeout(60000)&_pragma=journal_mode(wal)&_txlock=immediate"); err != nil {
		return nil, err
	}
	// Without AUTOINCREMENT, a table that was pruned empty would reuse ids, and the connector would skip those rows.
	_, err = s.DB.ExecContext(ctx, `
		CREATE TABLE IF NOT EXISTS views (
			id INTEGER PRIMARY KEY AUTOINCREMENT, page TEXT NOT NULL, visitor TEXT NOT NULL, viewed_at TIMESTAMP NOT NULL);
		CREATE TABLE IF NOT EXISTS page_stats (
			page TEXT NOT NULL, minute TIMESTAMP NOT NULL, pv INTEGER NOT NULL, uv INTEGER NOT NULL, PRIMARY KEY (page, minute))`)
	if err == nil {
		err = s.DB.QueryRowContext(ctx, "SELECT coalesce(unixepoch(max(viewed_at)), 0) FROM views").Scan(&s.Last)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open %s: %w", s.file, err), s.DB.Close())
	}
	return s, nil
}

// AddViews adds the views of each second up to now.
func (s *Site) AddViews(ctx context.Context, now time.Time) error {
	tx, err := s.DB.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()
	for second := max(s.Last+1, now.Add(-history).Unix()); second <= now.Unix(); second++ {
		for _, v := range viewsAt(second) {
			const insert = "INSERT INTO views (page, visitor, viewed_at) VALUES ($1, $2, $3)"
			if _, err := tx.ExecContext(ctx, insert, v.Page, v.Visitor, v.ViewedAt.UTC().Format(time.DateTime)); err != nil {
				return err
			}
		}
	}
	s.Last = now.Unix()
	return tx.Commit()
}

// viewsAt returns the views of one second: about two, in waves of seven minutes. Some are a crawler's.
func viewsAt(second int64) []view {
	pages := []string{"/", "/", "/", "/docs", "/docs", "/pricing", "/blog", "/download"}
	random := rand.New(rand.NewPCG(uint64(second), 0)) //nolint:gosec // sample data
	views := make([]view, int(2+math.Sin(float64(second)*2*math.Pi/420)+random.Float64()))
	for i := range views {
		views[i] = view{pages[random.IntN(len(pages))], fmt.Sprintf("visitor-%d", random.IntN(40)), time.Unix(second, 0)}
		if random.IntN(10) == 0 {
			views[i].Visitor = crawler
		}
	}
	return views
}

// Prune deletes the rows that are older than the retention.
func (s *Site) Prune(ctx context.Context, now time.Time) error {
	for table, column := range map[string]string{"views": "viewed_at", "page_stats": "minute"} {
		if _, err := s.DB.ExecContext(ctx, "DELETE FROM "+table+" WHERE unixepoch("+column+") < $1", now.Add(-retention).Unix()); err != nil {
			return err
		}
	}
	return nil
}
