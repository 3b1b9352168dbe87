package mysql

import (
	"errors"
	"log/slog"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/debezium"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/binlog"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/cascade"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/config"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/ddl"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/history"
)

const failureModeKey = "event.processing.failure.handling.mode"

// addGap notes that the copies of a table may differ from it, unless the gap has no cause or the table is yet to be read for the first time.
func (s *source) addGap(gap debezium.Gap) {
	if gap.Cause == "" || s.progress != nil && s.Snapshots.Includes(gap.Table) && s.progress.IsUnstarted(s.history.Split(gap.Table)) {
		return
	}
	s.unsaved = true
	s.queue.AddGap(s.Log, gap)
}

func gapOf(e history.Effect) debezium.Gap {
	gap := debezium.Gap{Table: e.Table, Cause: e.Cause, Purged: e.Purged}
	if e.Followed {
		gap.Kind = debezium.Minor
	} else if e.Unread {
		gap.Kind = debezium.Unread
	}
	return gap
}

// setKey notes a table's own key. A new one is a gap, unless message.key.columns chooses the record key.
func (s *source) setKey(name ddl.Name, key []string) {
	cause := s.history.SetKey(name, key)
	var columns []string
	for _, c := range s.history.Tables[name.String()].Columns {
		columns = append(columns, c.Name)
	}
	if chosen, _ := s.KeyColumns.ForTable(name.String(), columns); chosen == nil {
		s.addGap(debezium.Gap{Table: name.String(), Cause: cause})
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
	case named && s.isOnlyParent(failed.Table):
		s.noteCascades(s.graph.Below(failed.Table))
		return nil
	case named && errors.Is(err, binlog.ErrStatement) && s.isToolTable(failed.Table):
		s.addGap(debezium.Gap{Table: failed.Table, Cause: "a tool logged its changes as statements"})
		return nil
	case mode == "warn":
		s.Log.Warn("skipping a change that cannot be read", slog.Any("error", err))
	case mode == "skip", mode == "ignore":
		s.Log.Info("skipping a change that cannot be read", slog.Any("error", err))
	default:
		return err
	}
	if named && s.history.Tables[failed.Table] != nil {
		s.addGap(debezium.Gap{Table: failed.Table, Cause: "a change that could not be read was skipped"})
		s.noteCascades(s.graph.Below(failed.Table))
	} else if !named || failed.Table != s.Signals {
		for _, name := range s.history.Names() {
			s.addGap(debezium.Gap{Table: name, Cause: "a change to unknown tables was skipped"})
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

// isOnlyParent reports whether the task reads the changes of a table only for their cascades.
func (s *source) isOnlyParent(table string) bool {
	return slices.ContainsFunc(s.foreignKeys, func(k cascade.Key) bool {
		return k.Parent.String() == table && !s.Captures(k.Parent.Database, k.Parent.Table)
	})
}
