package main

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/cmd/weir/internal/demo"
)

// TestDemoSiteStaysBounded stops and starts the site, at once and after a day.
func TestDemoSiteStaysBounded(t *testing.T) {
	t.Parallel()
	file, start := filepath.Join(t.TempDir(), "site.db"), time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	run := func(now time.Time) (rows, firstID, lastID int) {
		t.Helper()
		s, err := demo.OpenSite(t.Context(), file)
		if err != nil {
			t.Fatal(err)
		}
		defer s.DB.Close()
		s.Last = max(s.Last, now.Unix()-60) // a minute of history is enough
		if err = s.Prune(t.Context(), now); err == nil {
			err = s.AddViews(t.Context(), now)
		}
		if err == nil {
			err = s.DB.QueryRowContext(t.Context(), "SELECT count(*), min(id), max(id) FROM views").Scan(&rows, &firstID, &lastID)
		}
		if err != nil {
			t.Fatal(err)
		}
		return rows, firstID, lastID
	}
	rows, _, lastID := run(start)
	if again, _, _ := run(start); again != rows {
		t.Errorf("%d rows after a restart in the same second, want %d", again, rows)
	}
	if later, firstID, _ := run(start.Add(24 * time.Hour)); firstID != lastID+1 {
		t.Errorf("a day later there are %d rows from id %d; want only new ones, from id %d", later, firstID, lastID+1)
	}
}

func TestDemoReportsAnInvalidDatabase(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "site.db"), []byte(strings.Repeat("text", 100)), 0o600); err != nil {
		t.Fatal(err)
	}
	// It fails before it connects.
	d := demo.New(demo.Config{Dir: dir, Properties: map[string]string{"bootstrap.servers": "127.0.0.1:0"}, Log: slog.New(slog.DiscardHandler)})
	if err := d.Run(t.Context()); err == nil || !strings.Contains(err.Error(), "site.db: file is not a database") {
		t.Errorf("got %v", err)
	}
}
