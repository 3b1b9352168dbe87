package dbtable

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/codes"
	"github.com/weirstream/weir/connect/connectors/sql/internal/coerce"
	"github.com/weirstream/weir/connect/connectors/sql/internal/report"
)

// Catalog has the descriptions of the tables that a task writes.
type Catalog struct {
	Report *report.Reporter

	Db          *Conn
	Log         *slog.Logger
	AsReplica   bool
	ReadsEvents bool // its records are change events
	ExactlyOnce bool
	IsOwned     func(context.Context, database.Table) (bool, error)
	Tables      map[database.Table]*Table
}

// LookUp returns the cached description of a table, or else describes it.
func (ca *Catalog) LookUp(ctx context.Context, name database.Table) (*Table, error) {
	if t := ca.Tables[name]; t != nil {
		return t, nil
	}
	return ca.Describe(ctx, name)
}

// Describe reads a table from the catalog, and returns nil if it does not exist.
func (ca *Catalog) Describe(ctx context.Context, name database.Table) (*Table, error) {
	delete(ca.Tables, name)
	stored := ca.storedTable(name)
	// The version is read first, so that a change in between makes the description stale, not wrong.
	version, versionErr := ca.Db.version(ctx, ca.Db, stored)
	found, err := database.Describe(ctx, ca.Db, ca.Db, stored)
	columns := ca.Db.ColumnsOf(found)
	switch {
	case err != nil:
		return nil, ca.Db.Advise(err)
	case len(columns) == 0:
		return nil, nil
	case versionErr != nil:
		return nil, ca.Db.Explain(versionErr, "SELECT, INSERT, UPDATE", name)
	}
	t := &Table{
		Table: name, version: version, Columns: columns, uniqueKeys: found.Keys, inherited: found.Inherited,
		Types: map[string]*coerce.Column{}, LongNames: map[string]string{}, Units: map[string]string{}, IsBase64: map[string]bool{},
	}
	for _, c := range columns {
		desc := coerce.Description{Name: c.Name, Declared: c.Declared, Collation: c.Collation, NotNull: !c.Nullable}
		t.Types[c.Name] = coerce.NewColumn(ca.Db.Types, desc, ca.Db.Zone)
	}
	if err := ca.Db.describe(ctx, ca.Db.DB, t); err != nil {
		return nil, err
	}
	if ca.ExactlyOnce && t.Engine != "" {
		return nil, fmt.Errorf("table %s uses engine %s, which has no transactions, so rows could be written twice; "+
			"run ALTER TABLE %s ENGINE=InnoDB, or set exactly.once=false", name, t.Engine, database.Quoted(ca.Db, name))
	}
	if stored != name {
		ca.Report.WarnOnce(t.Table, stored.Name, "the table name is too long and is truncated to 63 bytes")
	}
	if t.Owned, err = ca.IsOwned(ctx, name); err != nil {
		return nil, err
	}
	ca.resolveByDefinition(t)
	ca.Tables[name] = t
	return t, nil
}

// Verify returns errAltered if a table description is stale, and removes it from the cache.
func (ca *Catalog) Verify(ctx context.Context, q database.Querier, tables []*Table) (stale error) {
	for _, t := range tables {
		if ca.Tables[t.Table] != t {
			stale = ErrAltered
			continue
		}
		version, err := ca.Db.version(ctx, q, ca.storedTable(t.Table))
		if err != nil {
			return fmt.Errorf("describe %s: %w", t.Table, err)
		}
		if version != t.version {
			ca.Log.Info("table was altered, reloading its definition", slog.String("table", t.String()))
			delete(ca.Tables, t.Table)
			stale = ErrAltered
		}
	}
	return stale
}

// OwnRows returns a table as a statement names it to change its rows. For a replica and for change events, those are not the rows of the
// tables that inherit from it, which have topics of their own; unless a trigger or a rule runs, which may have routed its rows there.
func (ca *Catalog) OwnRows(t *Table) string {
	if t.inherited && (ca.AsReplica || ca.ReadsEvents && !t.mayRoute) {
		return "ONLY " + database.Quoted(ca.Db, t.Table)
	}
	return database.Quoted(ca.Db, t.Table)
}

// StoredName returns a name as it is stored in the catalog.
func (ca *Catalog) StoredName(name string) string {
	if ca.Db.Kind == database.PostgreSQL {
		return truncateName(name)
	}
	return name
}

func (ca *Catalog) storedTable(t database.Table) database.Table {
	t.Schema, t.Name = ca.StoredName(t.Schema), ca.StoredName(t.Name)
	return t
}

// Column returns the column of a field, or nil.
func (ca *Catalog) Column(t *Table, field string) *database.Column {
	return database.Find(t.Columns, ca.StoredName(field))
}

// truncateName truncates a name as PostgreSQL does.
func truncateName(name string) string {
	const maxBytes = 63
	if len(name) <= maxBytes {
		return name
	}
	return strings.ToValidUTF8(name[:maxBytes], "")
}

// KeyColumns returns the names that the fields of a key have in a table.
func (ca *Catalog) KeyColumns(t *Table, fields []string) (columns []string) {
	for _, name := range fields {
		if c := ca.Column(t, name); c != nil {
			name = c.Name
		}
		columns = append(columns, name)
	}
	return columns
}

// Exists reports whether the database has a table.
func (ca *Catalog) Exists(ctx context.Context, t database.Table) (bool, error) {
	columns, err := ca.Db.Columns(ctx, ca.Db, ca.storedTable(t))
	return len(columns) > 0, err
}

// ErrAltered means that a description is stale, so the batch must be planned again.
var ErrAltered = errors.New("a table is being altered repeatedly while the sink writes to it; the task resumes when that stops")

// resolveByDefinition clears the conditions whose cause a table's definition no longer has.
func (ca *Catalog) resolveByDefinition(t *Table) {
	for _, c := range ca.Report.Conditions.All() {
		column := database.Find(t.Columns, c.Column)
		if c.Table == report.TableName(t.Table) &&
			(c.Code == codes.RowSecurity && !t.rowSecurity || c.Code == codes.IdentityNotUpdated && (column == nil || !column.Identity)) {
			ca.Report.Resolve(c.Code, t.Table, c.Column)
		}
	}
}

// ResolveRows clears the conditions about the rows of a table that has none left.
func (ca *Catalog) ResolveRows(ctx context.Context, name database.Table) error {
	ca.Report.ForgetRows(name)
	if t := ca.Tables[name]; t != nil {
		t.Statements = nil
	}
	return nil
}

// LacksRows reports whether a table is known to be missing or empty.
func (ca *Catalog) LacksRows(ctx context.Context, name database.Table) bool {
	found, err := ca.HasRows(ctx, name)
	return !found && err == nil
}

// HasRows reports whether a table exists and has a row.
func (ca *Catalog) HasRows(ctx context.Context, name database.Table) (bool, error) {
	if columns, err := ca.Db.Columns(ctx, ca.Db, ca.storedTable(name)); err != nil || len(columns) == 0 {
		return false, err
	}
	found, err := QueryText(ctx, ca.Db, "SELECT count(*) FROM (SELECT 1 AS one FROM "+database.Quoted(ca.Db, name)+" LIMIT 1) head")
	return found == "1", err
}
