package sink

import (
	"context"
	"fmt"
	"log/slog"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/coerce"
	"github.com/weirstream/weir/connect/plugin"
)

// table is the description of a table at one version.
type table struct {
	database.Table // as requested; PostgreSQL may have truncated the name
	version        string
	columns        []database.Column
	types          map[string]*coerce.Column // by the name of the column
	statements     []*statement              // cache of the most recent statements
	longNames      map[string]string         // maps a column to the field whose name was truncated to it
	units          map[string]string         // by field, the time schemas that have been checked
	isBase64       map[string]bool           // by field, whether text without a schema has proved not to be hexadecimal
	uniqueKeys     [][]string                // the columns of each unique index
	owned          bool                      // the sink has created it, and [sink.adopts] it
	gotSnapshot    bool                      // since it was described
	hidesKeys      bool                      // it is a view, or the user may not see its indexes
	rowSecurity    bool                      // PostgreSQL's policies apply to the sink
	inherited      bool                      // other tables in PostgreSQL inherit from it
	effects        *effects                  // nil until a captured change has arrived
	bulk           bulkState                 // for PostgreSQL

	// These are set for MariaDB and MySQL.
	engine   string // set only if the engine has no transactions
	maxValue int    // in bytes

	deleted *plugin.Schema // of the last delete event, all of whose columns the table has
}

// lookUp returns the cached description of a table, or else describes it.
func (s *sink) lookUp(ctx context.Context, name database.Table) (*table, error) {
	if t := s.tables[name]; t != nil {
		return t, nil
	}
	return s.describe(ctx, name)
}

// describe reads a table from the catalog, and returns nil if it does not exist.
func (s *sink) describe(ctx context.Context, name database.Table) (*table, error) {
	delete(s.tables, name)
	stored := s.storedTable(name)
	// The version is read first, so that a change in between makes the description stale, not wrong.
	version, versionErr := s.db.version(ctx, s.db, stored)
	columns, err := s.db.Columns(ctx, s.db, stored)
	switch {
	case err != nil:
		return nil, s.db.Advise(err)
	case len(columns) == 0:
		return nil, nil
	case versionErr != nil:
		return nil, s.db.Explain(versionErr, "SELECT, INSERT, UPDATE", name)
	}
	t := &table{
		Table: name, version: version, columns: columns,
		types: map[string]*coerce.Column{}, longNames: map[string]string{}, units: map[string]string{}, isBase64: map[string]bool{},
	}
	for _, c := range columns {
		desc := coerce.Description{Name: c.Name, Declared: c.Declared, Collation: c.Collation, NotNull: !c.Nullable}
		t.types[c.Name] = coerce.NewColumn(s.db.types, desc, s.db.Zone)
	}
	if err := s.db.describe(ctx, s.db.DB, t); err != nil {
		return nil, err
	}
	if s.exactlyOnce && t.engine != "" {
		return nil, fmt.Errorf("table %s uses engine %s, which has no transactions, so rows could be written twice; "+
			"run ALTER TABLE %s ENGINE=InnoDB, or set exactly.once=false", name, t.engine, database.Quoted(s.db, name))
	}
	if stored != name {
		s.warnOnce(t, stored.Name, "the table name is too long and is truncated to 63 bytes")
	}
	if s.adopts {
		h, err := s.historyOf(ctx, name)
		if err != nil {
			return nil, err
		}
		t.owned = h.Created
	}
	s.resolveByDefinition(t)
	s.tables[name] = t
	return t, nil
}

// verify returns errAltered if a table description is stale, and removes it from the cache.
func (s *sink) verify(ctx context.Context, q database.Querier, tables []*table) (stale error) {
	for _, t := range tables {
		if s.tables[t.Table] != t {
			stale = errAltered
			continue
		}
		version, err := s.db.version(ctx, q, s.storedTable(t.Table))
		if err != nil {
			return fmt.Errorf("describe %s: %w", t.Table, err)
		}
		if version != t.version {
			s.log.Info("table was altered, reloading its definition", slog.String("table", t.String()))
			delete(s.tables, t.Table)
			stale = errAltered
		}
	}
	return stale
}

// ownRows returns a table as a statement names it to change its rows. For a replica those are not the rows of the tables that inherit from
// it, which have topics of their own. Otherwise a trigger may have routed its rows there.
func (s *sink) ownRows(t *table) string {
	if t.inherited && s.asReplica {
		return "ONLY " + database.Quoted(s.db, t.Table)
	}
	return database.Quoted(s.db, t.Table)
}

// storedName returns a name as it is stored in the catalog.
func (s *sink) storedName(name string) string {
	if s.db.Kind == database.PostgreSQL {
		return truncateName(name)
	}
	return name
}

func (s *sink) storedTable(t database.Table) database.Table {
	t.Schema, t.Name = s.storedName(t.Schema), s.storedName(t.Name)
	return t
}

// column returns the column of a field, or nil.
func (s *sink) column(t *table, field string) *database.Column {
	return database.Find(t.columns, s.storedName(field))
}

// truncateName truncates a name as PostgreSQL does.
func truncateName(name string) string {
	const maxBytes = 63
	if len(name) <= maxBytes {
		return name
	}
	return strings.ToValidUTF8(name[:maxBytes], "")
}
