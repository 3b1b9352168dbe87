package mysql

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/debezium"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/binlog"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/config"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/ddl"
)

const failureModeKey = "event.processing.failure.handling.mode"

// addGap notes that the copies of a table differ from it, unless cause is "" or the table is yet to be read for the first time.
func (s *source) addGap(table, cause string) {
	if cause == "" {
		return
	}
	if s.progress != nil && s.Snapshots.Includes(table) && s.progress.IsUnstarted(s.history.Split(table)) {
		return
	}
	s.unsaved = true
	s.queue.AddGap(s.Log, debezium.Gap{Table: table, Cause: cause})
}

// setKey notes a table's own key. A new one is a gap, unless message.key.columns chooses the record key.
func (s *source) setKey(name ddl.Name, key []string) {
	cause := s.history.SetKey(name, key)
	var columns []string
	for _, c := range s.history.Tables[name.String()].Columns {
		columns = append(columns, c.Name)
	}
	if chosen, _ := s.KeyColumns.ForTable(name.String(), columns); chosen == nil {
		s.addGap(name.String(), cause)
	}
}

// oweSnapshots gives a gap to the tables that the configuration wants read, and that the stored offset keeps from being read.
func (s *source) oweSnapshots() {
	tables := slices.DeleteFunc(s.history.Names(), func(name string) bool { return !s.Snapshots.Includes(name) })
	if s.SnapshotMode == config.Initial {
		s.queue.OweSnapshot(s.Log, tables)
	}
	if s.takesSnapshots() && s.SnapshotMode != config.Always {
		s.queue.FollowSnapshotList(s.Log, s.String(debezium.SnapshotListKey), tables)
	}
}

// settleGaps adjusts the gaps of the tables that a repeated snapshot has read.
func (s *source) settleGaps() {
	s.queue.SnapshotSkipped = false
}

// forgetFormerTables clears the gaps and the changed values of the tables that were dropped or are no longer captured.
func (s *source) forgetFormerTables() {
	gone := func(table string) bool { return s.history.Tables[table] == nil }
	for _, gap := range s.queue.Gaps {
		if gone(gap.Table) {
			s.queue.CloseGap(gap.Table)
		}
	}
	s.status.Values.Forget(gone)
}

// skipOrFail handles a change that cannot be read, as the configuration demands.
func (s *source) skipOrFail(err error) error {
	failed, named := errors.AsType[*binlog.TableError](err)
	switch mode := strings.ToLower(strings.TrimSpace(s.String(failureModeKey))); {
	case named && errors.Is(err, binlog.ErrStatement) && s.isToolTable(failed.Table):
		s.addGap(failed.Table, "a tool logged its changes as statements; omit it with table.exclude.list")
		return nil
	case mode == "warn":
		s.Log.Warn("skipping a change that cannot be read", slog.Any("error", err))
	case mode == "skip", mode == "ignore":
		s.Log.Info("skipping a change that cannot be read", slog.Any("error", err))
	default:
		return err
	}
	if named && s.history.Tables[failed.Table] != nil {
		s.addGap(failed.Table, "a change that could not be read was skipped")
	} else if !named || failed.Table != s.Signals {
		for _, name := range s.history.Names() {
			s.addGap(name, "a change to unknown tables was skipped, which may have been to this one")
		}
	}
	return nil
}

// isToolTable reports whether a table belongs to Percona Toolkit, which logs statements whatever the server's format is, and
// is captured only because no filter omits it.
func (s *source) isToolTable(table string) bool {
	included := s.String("database.include.list") + s.String("table.include.list")
	return strings.HasPrefix(table, "percona.") && !strings.Contains(included, "percona")
}

// findCascades lists the captured tables that foreign keys change. After a statement, which may be nil, it reads only the tables
// that the statement names.
func (s *source) findCascades(ctx context.Context, statement *ddl.Statement) error {
	affected := func(table string) bool {
		return statement == nil || statement.Kind == ddl.DropDatabase && strings.HasPrefix(table, statement.Database+".") ||
			slices.ContainsFunc(statement.Tables, func(n ddl.Name) bool { return n.String() == table })
	}
	if statement != nil && !statement.References && len(statement.Renames) == 0 && !slices.ContainsFunc(s.cascades, affected) {
		return nil
	}
	keys, err := s.server.Catalog.Cascades(ctx, func(database, table string) bool {
		return s.Captures(database, table) && affected(database+"."+table)
	})
	s.cascades = slices.DeleteFunc(s.cascades, affected)
	for _, k := range keys {
		s.cascades = append(s.cascades, k.Database+"."+k.Table)
	}
	slices.Sort(s.cascades)
	s.cascades, s.cascadesShown, s.unsaved = slices.Compact(s.cascades), false, true
	return err
}
