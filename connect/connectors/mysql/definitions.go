package mysql

import (
	"context"
	"fmt"
	"hash/crc32"
	"log/slog"
	"slices"

	"github.com/weirstream/weir/connect/connectors/mysql/internal/binlog"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/config"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/ddl"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/history"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/table"
)

// loadHistory reads the definitions that the offset lacks: all at first, and later those of tables that new filters capture.
func (s *source) loadHistory(ctx context.Context) error {
	var lists []byte
	for _, key := range []string{"database.include.list", "database.exclude.list", "table.include.list", "table.exclude.list"} {
		lists = fmt.Appendf(lists, "%q", s.String(key))
	}
	filters, first := fmt.Sprint(crc32.ChecksumIEEE(lists)), s.history == nil
	if first {
		s.history = history.New()
	}
	for _, effect := range s.history.Hide(s.builder.Hides) {
		s.addGap(gapOf(effect))
	}
	if s.history.Filters == filters {
		return nil
	}
	s.history.Refilter(filters, s.Captures)
	s.lookahead = binlog.Lookahead{}
	defer func() { s.lookahead = binlog.Lookahead{} }() // a reader may start at another position
	names, err := s.unknownTables(ctx)
	if err != nil {
		return err
	}
	found, err := s.describe(ctx, names...)
	if err != nil {
		return err
	}
	for name, t := range found {
		s.history.Learn(name, t, nil)
		if t.KeyKnown {
			s.history.SetKey(name, t.Key)
		}
		if used := s.history.Reclaim(name); !first && s.wantsRows(name.String()) && (used || !s.ExternalRows && s.mayHaveRows(ctx, name)) {
			s.addGap(gapOf(history.Effect{Table: name.String(), Cause: "it came into the table filters", Unread: !used}))
		}
	}
	s.forgetFormerTables()
	return nil
}

// unknownTables lists the captured tables that the history lacks. Some may have been renamed or dropped since.
func (s *source) unknownTables(ctx context.Context) (names []ddl.Name, err error) {
	tables, err := s.server.CapturedTables(ctx)
	if err != nil {
		return nil, err
	}
	for _, t := range tables {
		names = append(names, ddl.Name{Database: t.Database, Table: t.Table})
	}
	s.lookAhead(ctx)
	for _, statement := range s.lookahead.Statements {
		for _, r := range statement.Renames {
			names = append(names, r.From)
		}
	}
	return slices.DeleteFunc(names, func(n ddl.Name) bool {
		return s.history.Tables[n.String()] != nil || !s.Captures(n.Database, n.Table)
	}), nil
}

// wantsRows reports whether the configuration asks for the existing rows of a table.
func (s *source) wantsRows(table string) bool {
	return s.takesSnapshots() && s.Snapshots.Includes(table)
}

func (s *source) mayHaveRows(ctx context.Context, name ddl.Name) bool {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	var found bool
	err := s.db.QueryRowContext(ctx, "SELECT EXISTS (SELECT 1 FROM "+config.Quote(name.Database, name.Table)+")").Scan(&found)
	return found || err != nil
}

// isHidden reports whether the user may not read a table. The catalog omits such a table, while the binlog has its changes.
func (s *source) isHidden(ctx context.Context, name ddl.Name) bool {
	_, err := s.db.ExecContext(ctx, "SELECT 1 FROM "+config.Quote(name.Database, name.Table)+" LIMIT 0")
	return config.IsDenied(err)
}

// lookAhead reports whether it has found all DDL between the stream and the catalog. A fault in the binlog must not stop the
// task before the stream gets there.
func (s *source) lookAhead(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, lookaheadTimeout)
	defer cancel()
	from := s.position
	if s.reader != nil {
		from = s.reader.Position()
	}
	end, err := binlog.Current(ctx, s.db)
	if err == nil {
		err = s.lookahead.Advance(ctx, s.server.Binlog, from, end)
	}
	if err != nil {
		s.Log.Info("cannot search the rest of the binlog for DDL; records may lack defaults", slog.Any("error", err))
	}
	return err == nil
}

// describe returns what the catalog shows of tables as they are at the stream's position. DDL is in the binlog before the
// catalog shows it, so the search after the queries finds all that they reflect.
func (s *source) describe(ctx context.Context, names ...ddl.Name) (map[ddl.Name]*history.Table, error) {
	complete, today := s.lookAhead(ctx), map[ddl.Name]*table.Table{}
	for _, name := range names {
		last, _, ok := history.Trace(name, s.lookahead.Statements)
		if !ok {
			continue
		}
		t, err := s.server.Catalog.Columns(ctx, last.Database, last.Table)
		if err != nil {
			return nil, err
		}
		today[last] = t
	}
	complete = complete && s.lookAhead(ctx)
	found := map[ddl.Name]*history.Table{}
	for _, name := range names {
		if last, alters, ok := history.Trace(name, s.lookahead.Statements); ok && today[last] != nil {
			if found[name] = history.Rewind(today[last], alters); !complete {
				found[name].Doubt()
			}
		}
	}
	return found, nil
}

// learn asks the catalog for what the history lacks of a table. logged may be nil.
func (s *source) learn(ctx context.Context, name ddl.Name, logged *table.Table) error {
	found, err := s.describe(ctx, name)
	if t := found[name]; t != nil {
		s.history.Learn(name, t, logged)
		if t.KeyKnown && logged == nil {
			s.setKey(name, t.Key)
		}
	}
	return err
}

// completeTable adds to a captured table what its table map lacks.
func (s *source) completeTable(ctx context.Context, t *streamedTable) error {
	name := ddl.Name{Database: t.Database, Table: t.Name}
	cause := ""
	if s.history.Tables[name.String()] == nil && s.wantsRows(name.String()) && s.isHidden(ctx, name) {
		cause = "the user lacks the privilege SELECT on it, so the snapshot may have left out its rows"
	}
	if !s.history.Knows(t.Table) {
		if err := s.learn(ctx, name, t.Table); err != nil {
			return err
		}
	}
	s.setKey(name, t.Unique)
	s.addGap(gapOf(history.Effect{Table: t.String(), Cause: cause}))
	unknown := s.history.Complete(t.Table)
	if len(unknown) == 0 {
		return nil
	}
	today, err := s.server.Catalog.Columns(ctx, t.Database, t.Name)
	if today == nil {
		return err
	}
	for _, c := range unknown {
		if at := today.Index(c.Name); at >= 0 {
			c.Current = &today.Columns[at]
		}
	}
	return nil
}

// followDDL applies a statement to the history, and reports the rows that it changed.
func (s *source) followDDL(ctx context.Context, statement *ddl.Statement, txn *binlog.Transaction) error {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	s.lookahead.Pass()
	clear(s.keyedTables)
	effects := s.history.Apply(statement, s.Captures)
	if s.unmatched || len(effects) > 0 { // a table may have been created or dropped
		if err := s.reportFilters(ctx); err != nil {
			return err
		}
	}
	for _, effect := range effects {
		if s.unsaved = true; effect.Cause != "" {
			s.addGap(gapOf(effect))
			continue
		}
		s.Log.Warn("a table was dropped or renamed; its rows get no delete events", slog.String("table", effect.Table))
		s.queue.CloseGap(effect.Table)
		s.status.Dropped(effect.Table)
		s.status.Values.ForgetTable(effect.Table)
	}
	if err := s.checkNewNames(ctx, statement); err != nil {
		return err
	}
	if statement.Kind != ddl.AlterTable {
		return s.followForeignKeys(ctx, statement, txn)
	}
	name := statement.Tables[0]
	if t := s.history.Tables[name.String()]; t != nil && !t.Empty && (statement.Rekeys || s.history.HasUnknownFill(name)) {
		if err := s.learn(ctx, name, nil); err != nil {
			return err
		}
		s.history.AbandonFills(name)
	}
	return s.followForeignKeys(ctx, statement, txn)
}

// checkNewNames fails if a statement has given two tables the same topic, and they still have it.
func (s *source) checkNewNames(ctx context.Context, statement *ddl.Statement) error {
	named := statement.Kind == ddl.CreateTable || len(statement.Renames) > 0
	if !named || config.Strategies().CheckTopics(s.Config, s.naming, s.history.Names()) == nil {
		return nil
	}
	tables, err := s.server.CapturedTables(ctx)
	if err != nil {
		return err
	}
	return s.checkTopics(tables)
}
