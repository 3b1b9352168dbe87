package mysql

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/debezium"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/binlog"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/cascade"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/change"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/config"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/ddl"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/table"
	"github.com/weirstream/weir/connect/plugin"
)

const (
	cascadeCause = "a foreign key has cascaded to it"
	// maxCascaded bounds the changes that wait to become gaps, which they do with each batch.
	maxCascaded = 4096
)

// cascadeState turns the changes of parents into gaps of their children.
//
// The binlog does not say which children were deleted, so it does not say whose children were. The repair of the children does: while a
// table is in state.deferred, each key that its repair deletes is the delete of a parent. So is each key that the stream inserts, since that
// hides the delete from the repair. If the repair cannot tell which keys are gone, the tables below are repaired whole.
type cascadeState struct {
	foreignKeys []cascade.Key
	hiddenKeys  []cascade.Key     // those whose parents the user cannot read
	readable    map[ddl.Name]bool // the other parents
	graph       *cascade.Graph
	graphAt     binlog.Position // the end of the binlog after the graph was read
	newParents  bool            // the reader omits some of the graph's tables
	cascaded    []cascade.Change
}

// loadCascades reads today's foreign keys, and lets the next reader deliver the rows of their parents.
func (s *source) loadCascades(ctx context.Context, changed []ddl.Name) error {
	keys, err := s.server.Catalog.Cascades(ctx, s.Captures, changed)
	if err != nil {
		return err
	}
	if err := s.checkParents(ctx, keys); err != nil {
		return err
	}
	if s.graphAt, err = binlog.Current(ctx, s.db); err != nil {
		return err
	}
	graph := cascade.New(keys)
	for _, k := range keys {
		s.newParents = s.newParents || !s.server.Binlog.Captures(k.Parent.Database, k.Parent.Table)
	}
	s.foreignKeys, s.graph = keys, graph
	s.server.Binlog.Captures = func(database, table string) bool {
		return s.Captures(database, table) || s.isSignalTable(database, table) || graph.IsParent(database+"."+table)
	}
	return nil
}

// checkParents fails if the user cannot read a parent. The binlog has its own changes, but not those that its parents cascade through it.
func (s *source) checkParents(ctx context.Context, keys []cascade.Key) (err error) {
	if s.hiddenKeys, err = s.server.Catalog.HiddenParents(ctx, keys, s.readable); len(s.hiddenKeys) == 0 || !s.MustFollowCascades() {
		return err
	}
	k := s.hiddenKeys[0]
	return &plugin.TaskError{
		Code: "parent_not_readable", Table: k.Child.String(), Repair: plugin.Grant, Cause: errors.New(k.ExplainHidden()),
		Remedy: "grant the user SELECT on " + config.Quote(k.Parent.Database, k.Parent.Table),
	}
}

// followForeignKeys accounts for a statement that may change foreign keys. The graph may have been read after the statement, while the
// stream was before it. Then it has missed the cascades of a key that was dropped, or of a parent that had another name.
func (s *source) followForeignKeys(ctx context.Context, statement *ddl.Statement, txn *binlog.Transaction) error {
	named := func(k cascade.Key) bool {
		return slices.Contains(statement.Tables, k.Child) || slices.Contains(statement.Tables, k.Parent) || statement.Database == k.Child.Database
	}
	if !statement.References && len(statement.Renames) == 0 && !slices.ContainsFunc(s.foreignKeys, named) && !statement.Unlinks {
		return nil
	}
	kind := debezium.Minor
	if s.graphAt.Includes(txn) {
		kind = debezium.Suspected
	}
	if err := s.loadCascades(ctx, statement.Tables); err != nil {
		return err
	}
	var missed []cascade.Change
	if statement.Unlinks {
		missed = append(s.graph.Below(statement.Tables[0].String()), cascade.Change{Table: statement.Tables[0].String()})
	}
	for _, r := range statement.Renames {
		missed = append(missed, s.graph.Below(r.To.String())...)
	}
	for _, c := range missed {
		if s.hasRows(c.Table) {
			s.addGap(debezium.Gap{Table: c.Table, Cause: "a foreign key was dropped, or its parent renamed", Kind: kind})
		}
	}
	return s.reportFilters(ctx)
}

// oweCascades gives a gap to the children of a connector that has run without following cascades.
func (s *source) oweCascades() {
	if s.history.Cascades {
		return
	}
	s.history.Cascades = true
	for _, k := range s.foreignKeys {
		s.noteCascades([]cascade.Change{{Table: k.Child.String()}})
	}
}

func (s *source) hasRows(table string) bool {
	return s.history.Tables[table] != nil && !s.history.IsEmpty(table)
}

// followRow notes the cascades of a streamed change.
func (s *source) followRow(t *table.Table, c *rowChange) {
	if c.before != nil {
		changes := s.graph.Row(t, c.before, c.after, s.defers)
		s.guardScope(changes)
		s.noteCascades(changes)
	}
	if c.after != nil && s.deferred[t.String()] && (c.before == nil || s.graph.Rekeys(t, c.before, c.after)) {
		s.noteCascades(s.graph.Row(t, c.after, nil, s.defers))
	}
}

// followDelete notes the cascades of a row that a repair deletes.
func (s *source) followDelete(shape *change.Shape, key plugin.Value) {
	if s.deferred[shape.Table.String()] {
		t, row := shape.KeyRow(key)
		s.noteCascades(s.graph.Row(t, row, nil, s.defers))
	}
}

// defers reports whether the topic of a table has had all its rows, so that a repair finds those that are gone.
func (s *source) defers(table string) bool {
	t, _ := s.findCaptured(table)
	return t.Keyed && s.progress == nil && s.repairer.Allows(table) &&
		!s.hasGap(func(g *debezium.Gap) bool { return g.Table == table && g.Scope == nil })
}

// hasGap reports whether a gap that waits or is being repaired matches.
func (s *source) hasGap(matches func(*debezium.Gap) bool) bool {
	return slices.ContainsFunc(s.queue.Gaps, func(g debezium.Gap) bool { return matches(&g) }) ||
		slices.ContainsFunc(s.queue.Requests, func(r debezium.Request) bool { return r.Repair != nil && matches(r.Repair) })
}

func (s *source) noteCascades(changes []cascade.Change) {
	for _, c := range changes {
		if !s.hasRows(c.Table) {
			continue
		}
		if s.cascaded, s.unsaved = append(s.cascaded, c), true; c.Deferred {
			s.deferred[c.Table] = true
		} else if c.Columns == nil {
			delete(s.deferred, c.Table)
		}
	}
	if len(s.cascaded) >= maxCascaded {
		s.flushCascades()
	}
}

// flushCascades adds one gap for each table and foreign key. It must precede each offset.
func (s *source) flushCascades() {
	gaps := map[string]debezium.Gap{}
	for _, c := range s.cascaded {
		id := c.Table + "\x00" + strings.Join(c.Columns, "\x00")
		gap, found := gaps[id]
		if !found {
			if gap = (debezium.Gap{Table: c.Table, Cause: cascadeCause, Since: s.cascadedSince(c.Table)}); c.Columns != nil {
				gap.Scope = &debezium.Scope{Columns: c.Columns}
			}
			gaps[id] = gap
		}
		if c.Old != nil {
			gap.Scope.Values = append(gap.Scope.Values, c.Old)
		}
		if c.New != nil {
			gap.Scope.Values = append(gap.Scope.Values, c.New)
		}
	}
	s.cascaded = nil
	for _, id := range slices.Sorted(maps.Keys(gaps)) {
		s.addGap(gaps[id])
	}
}

// cascadedSince returns the Since of a cascade to a table. If the running repair may have found it, it is as old as that repair's gap.
// That does not apply to the repair's own table, whose time would never advance.
func (s *source) cascadedSince(table string) int64 {
	if all := s.queue.Requests; len(all) > 0 && all[0].Repair != nil && all[0].Table != table && s.deferred[all[0].Table] {
		return all[0].Repair.Since
	}
	return 0
}

// guardScope postpones the running repair if a cascade has moved rows out of its scope, because it would delete them. The gaps of both merge.
func (s *source) guardScope(changes []cascade.Change) {
	if len(s.queue.Requests) == 0 || s.queue.Requests[0].Repair == nil || s.queue.Requests[0].Repair.Scope == nil {
		return
	}
	running := *s.queue.Requests[0].Repair
	inScope := func(values []string) bool {
		return slices.ContainsFunc(running.Scope.Values, func(other []string) bool { return slices.Equal(values, other) })
	}
	if slices.ContainsFunc(changes, func(c cascade.Change) bool {
		return c.Table == running.Table && c.New != nil && slices.Equal(c.Columns, running.Scope.Columns) && inScope(c.Old) && !inScope(c.New)
	}) {
		s.queue.Requests, s.window = s.queue.Requests[1:], nil
		s.addGap(running)
	}
}

// settleCascades ends the deferrals of the tables whose repairs are over, or are not allowed any longer.
func (s *source) settleCascades() {
	for name := range s.deferred {
		pending := slices.ContainsFunc(s.cascaded, func(c cascade.Change) bool { return c.Table == name })
		switch {
		case pending:
		case !s.hasGap(func(g *debezium.Gap) bool { return g.Table == name }):
			delete(s.deferred, name)
		case !s.repairer.Allows(name):
			s.abandonDeferred(name)
		}
	}
}

// abandonDeferred repairs all rows below a table whose repair has not shown which keys are gone.
func (s *source) abandonDeferred(table string) {
	if s.deferred[table] {
		delete(s.deferred, table)
		s.noteCascades(s.graph.Below(table))
	}
}
