package source

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/plugin"
)

// watcher compares a connector's tables with those that its tasks were given. A listing of its own at the start of the watch would
// already have a table that was created just after the tasks, and that table would never be read.
type watcher struct {
	assigned sync.Map // the sorted tables by connector name, from tasks until watch
}

// tasks is taskConfigs, and remembers the tables.
func (w *watcher) tasks(ctx context.Context, c plugin.Config, limit int) ([]map[string]string, error) {
	tasks, err := taskConfigs(ctx, c, limit)
	var tables []database.Table
	for _, task := range tasks {
		tables = append(tables, database.ParseTables(task["tables"])...)
	}
	w.assigned.Store(c.All()["name"], sorted(tables))
	return tasks, err
}

func sorted(tables []database.Table) []database.Table {
	slices.SortFunc(tables, func(a, b database.Table) int { return strings.Compare(database.QuotedName(a), database.QuotedName(b)) })
	return tables
}

// watch blocks until the set of selected tables changes.
func (w *watcher) watch(ctx context.Context, c plugin.Config) error {
	stored, _ := w.assigned.LoadAndDelete(c.All()["name"])
	assigned, _ := stored.([]database.Table)
	if hasQuery(c) {
		<-ctx.Done()
		return ctx.Err()
	}
	db, err := open(ctx, c)
	if err != nil {
		return err
	}
	defer func() { _ = db.Close() }()
	tick := time.NewTicker(c.Duration("table.poll.interval.ms"))
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
		now, _, err := selectTables(ctx, db, c)
		if err != nil || !slices.Equal(assigned, sorted(now)) {
			return err
		}
	}
}
