// Package mysql compares the schemas of two databases of MySQL or MariaDB, by the texts of SHOW CREATE.
//
// A definition of the source is adapted to the selection and to the target's server. It equals the target's if that server prints
// both alike. Where two texts differ, the server is therefore asked to print the source's, for which it gets a temporary object.
package mysql

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// Comparer implements [ddl.Comparer] and [ddl.Finisher]. It is not safe for concurrent use.
type Comparer struct {
	source, target *sqldb.DB
	selection      sqldb.Selection
	fallback       ddl.Comparer

	digest  digest
	probed  memo[probed]
	samples memo[string] // see [tableComparison.fill]

	// The last comparison leaves these for [Comparer.Contents].
	restarts []ddl.Difference
	rounded  []*tableComparison
}

// New returns the comparer of two databases. The fallback is for the tables whose columns the other flavor does not understand.
func New(source, target *sqldb.DB, selection sqldb.Selection, fallback ddl.Comparer) *Comparer {
	return &Comparer{source: source, target: target, selection: selection, fallback: fallback}
}

// memo keeps a value for as long as each comparison asks for it.
type memo[V any] struct{ old, current map[string]V }

func (m *memo[V]) turn() { m.old, m.current = m.current, map[string]V{} }

func (m *memo[V]) get(key string, compute func() (V, error)) (v V, err error) {
	v, found := m.current[key]
	if !found {
		v, found = m.old[key]
	}
	if !found {
		v, err = compute()
	}
	if err == nil {
		m.current[key] = v
	}
	return v, err
}

// comparison is one call of Compare.
type comparison struct {
	*Comparer
	from, to *catalog
	result   ddl.Comparison

	// The differences are resolved in this order.
	removals, changes, constraints, programs []ddl.Difference

	leftOut        map[ddl.Object]bool // what the source has, but is not copied
	retyped        map[[2]string]bool  // the target's tables and columns that get another type, in lower case
	checks         map[string]string   // the target's table of each check, whose name MySQL wants to be unique in the database
	unspoken       []string            // the source's tables whose columns the target does not understand
	lostCollations map[string]ddl.Difference
	usedNames      map[string]bool // the sequences that the defaults of selected columns use
}

// Compare implements [ddl.Comparer].
func (c *Comparer) Compare(ctx context.Context) (_ *ddl.Comparison, err error) {
	x := &comparison{
		Comparer: c, leftOut: map[ddl.Object]bool{}, retyped: map[[2]string]bool{}, checks: map[string]string{}, usedNames: map[string]bool{},
		lostCollations: map[string]ddl.Difference{},
	}
	c.probed.turn()
	c.samples.turn()
	var reading sync.WaitGroup
	var sourceErr error
	reading.Go(func() { x.from, sourceErr = readCatalog(ctx, c.source, c.selection.Includes) })
	x.to, err = readCatalog(ctx, c.target, func(sqldb.Name) bool { return true })
	if reading.Wait(); cmp.Or(sourceErr, err) != nil {
		return nil, cmp.Or(sourceErr, err)
	}
	for _, step := range []func(context.Context) error{x.compareTables, x.compareUnspoken, x.comparePrograms} {
		if err := step(ctx); err != nil {
			return nil, err
		}
	}
	x.result.Differences = slices.Concat(x.compareDatabase(), x.compareSequences(), x.removals, x.changes, x.constraints, x.programs,
		sorted(x.lostCollations), x.compareSettings())
	x.result.Differences = slices.DeleteFunc(x.result.Differences, func(d ddl.Difference) bool { return d.Surplus && x.leftOut[d.Object] })
	return &x.result, nil
}

// compareUnspoken takes what the fallback finds about its tables.
func (x *comparison) compareUnspoken(ctx context.Context) error {
	if len(x.unspoken) == 0 {
		return nil
	}
	theirs, err := x.fallback.Compare(ctx)
	if err != nil {
		return err
	}
	for _, o := range theirs.Objects {
		if slices.ContainsFunc(x.unspoken, func(table string) bool { return strings.HasPrefix(o.Name+".", x.name(table).String()+".") }) {
			x.result.Objects = append(x.result.Objects, o)
		}
	}
	for _, d := range theirs.Differences {
		switch {
		case !slices.Contains(x.unspoken, d.Table.Table), d.Kind == kindTrigger:
		case d.Phase == ddl.Cutover:
			x.constraints = append(x.constraints, d)
		default:
			x.changes = append(x.changes, d)
		}
	}
	return nil
}

// object names something of the source's database.
func (x *comparison) object(kind string, names ...string) ddl.Object {
	return ddl.Object{Kind: kind, Name: strings.Join(append([]string{x.from.name}, names...), ".")}
}

// listed is like object, and notes that the source has it.
func (x *comparison) listed(kind string, names ...string) ddl.Object {
	o := x.object(kind, names...)
	x.result.Objects = append(x.result.Objects, o)
	return o
}

func (x *comparison) name(table string) sqldb.Name {
	return sqldb.Name{Schema: x.from.name, Table: table}
}

func (x *comparison) isSelected(table string) bool { return x.selection.Includes(x.name(table)) }

func (x *comparison) excludes(table, column string) bool {
	return len(x.selection.ExcludeColumns) > 0 && x.selection.Excludes(&sqldb.Table{Name: x.name(table)}, column)
}

// targetName returns the name of a table's copy.
func (x *comparison) targetName(table string) string {
	return x.selection.Target(sqldb.MySQL, &sqldb.Catalog{Kind: sqldb.MySQL}, x.name(table)).Table
}

// sourceName is the inverse of targetName. It returns "" for a name that no table's copy has.
func (x *comparison) sourceName(target string) string {
	prefix, suffix, _ := strings.Cut(x.targetName("\x00"), "\x00")
	if name := strings.TrimSuffix(strings.TrimPrefix(target, prefix), suffix); x.targetName(name) == target {
		return name
	}
	return ""
}

// databaseCollation returns the default collation that the target should have. That is its own if it is meant to hold more than the source.
func (x *comparison) databaseCollation() string {
	if len(x.selection.Tables) > 0 || x.targetName("t") != "t" {
		return x.to.collation
	}
	return x.collation(x.from.collation)
}

func (x *comparison) compareDatabase() []ddl.Difference {
	o, want := x.listed(kindDatabase), x.databaseCollation()
	if want == x.to.collation {
		return nil
	}
	return []ddl.Difference{{Object: o, Statements: []string{x.alterDatabase(want)}}}
}

func (x *comparison) alterDatabase(collation string) string {
	return "ALTER DATABASE " + quote(x.to.name) + " CHARACTER SET " + charsetOf(collation) + " COLLATE " + collation
}
