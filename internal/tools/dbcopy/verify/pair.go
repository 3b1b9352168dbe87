package verify

import (
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// table is the state of one table's verification.
type table struct {
	TableReport
	name     sqldb.Name
	pairedAt time.Time // after the catalogs were read
	scans    int
	done     bool

	avoidsKeys bool // see [verifier.retry]

	suspects  []*suspect
	watchedAt time.Time // after the first sample
	samples   int
}

func (t *table) lacksStructure() bool { return t.MissingTable || len(t.MissingColumns) > 0 }

// findTarget returns the copy of a table, or nil. Other tools may have changed the case of its name.
func (v *verifier) findTarget(name sqldb.Name) *sqldb.Table {
	wanted := v.Selection.Target(v.catalogs[source].Kind, v.catalogs[target], name)
	if t := v.catalogs[target].Find(wanted); t != nil {
		return t
	}
	alike := func(a, b sqldb.Name) bool {
		return strings.EqualFold(a.Table, b.Table) && strings.EqualFold(a.Schema, b.Schema)
	}
	if slices.ContainsFunc(v.catalogs[source].Named(name.Table), func(t *sqldb.Table) bool { return t.Name != name && alike(t.Name, name) }) {
		return nil
	}
	named := v.catalogs[target].Named(wanted.Table)
	if i := slices.IndexFunc(named, func(t *sqldb.Table) bool { return alike(t.Name, wanted) }); i >= 0 {
		return named[i]
	}
	return nil
}

// pair finds the columns of a table in its copy. The result has no sides if there is nothing to compare.
func (v *verifier) pair(from *sqldb.Table) TableReport {
	r := TableReport{Table: from.Name.String(), Target: v.Selection.Target(v.catalogs[source].Kind, v.catalogs[target], from.Name).String()}
	to := v.findTarget(from.Name)
	if r.MissingTable = to == nil; r.MissingTable {
		return r
	}
	r.Target = to.Name.String()
	if !v.Selection.ClonesPostgres(v.catalogs[source].Kind, v.catalogs[target].Kind) { // its cutover copies and compares them
		r.Notes = v.catalogs[source].LargeObjects(from, v.Selection.Columns(from))
	}
	var common []*sqldb.Column
	for _, c := range v.Selection.Columns(from) {
		switch {
		case to.Column(c.Name) != nil:
			common = append(common, c)
		case c.Generated != "":
			r.Notes = append(r.Notes, "the copy lacks the generated column "+c.Name)
		default:
			r.MissingColumns = append(r.MissingColumns, c.Name)
		}
	}
	for _, c := range to.Columns {
		if from.Column(c.Name) == nil {
			r.Notes = append(r.Notes, "only the copy has the column "+c.Name)
		}
	}
	if len(common) > 0 || len(r.MissingColumns) == 0 { // rows without columns can still be counted
		r.sides = v.newSides([2]*sqldb.Table{from, to}, common)
	}
	return r
}

// obstacle returns why a table cannot be compared, or "".
func (v *verifier) obstacle(from *sqldb.Table) string {
	if reason, pending := v.Pending[from.Name.String()]; pending {
		return reason
	}
	if from.HidesColumns {
		return "the source's user may not read all of its columns; grant it SELECT on the table"
	}
	for _, c := range v.Selection.Columns(from) {
		if c.Class == sqldb.Money && v.catalogs[source].MoneyScale != v.catalogs[target].MoneyScale {
			return "the currency of column " + c.Name + " does not have the same number of decimals in both databases; see lc_monetary"
		}
	}
	return ""
}

func (v *verifier) newSides(tables [2]*sqldb.Table, common []*sqldb.Column) (sides [2]*side) {
	var columns []*sqldb.Column
	for _, name := range tables[source].Key() {
		columns = append(columns, tables[source].Column(name))
	}
	hasKey := len(columns) > 0 && !slices.ContainsFunc(columns, func(c *sqldb.Column) bool { return !slices.Contains(common, c) })
	if !hasKey {
		columns = common
	}
	keyed := len(columns)
	for _, c := range common {
		if !slices.Contains(columns, c) {
			columns = append(columns, c)
		}
	}
	for i := range sides {
		key := tables[i].KeyOn(names(columns[:keyed]))
		s := &side{db: v.databases[i], table: tables[i], keyed: keyed, indexed: hasKey && key != nil && key.Sorted}
		for at, c := range columns {
			both := [2]typed{{c, v.databases[source].Kind}, {tables[target].Column(c.Name), v.databases[target].Kind}}
			s.add(both[i], both[source], both[target], hasKey && at < keyed)
		}
		for _, c := range columns {
			both := [2]typed{{c, v.databases[source].Kind}, {tables[target].Column(c.Name), v.databases[target].Kind}}
			s.addBytes(both[i], both[source], both[target])
		}
		sides[i] = s
	}
	return sides
}

// add adds a column, which is one of the two that are compared.
func (s *side) add(own, from, to typed, inKey bool) {
	at, isUUID := len(s.columns), holdUUIDs(from, to)
	s.columns, s.forms = append(s.columns, own.Column), append(s.forms, formOf(own, from, to))
	s.reads = append(s.reads, readingOf(own, from, to))
	if inKey && isUUID {
		s.uuids = append(s.uuids, at)
	}
	if inKey && own.Class == sqldb.Text && (from.Class != sqldb.Text || isUUID) {
		s.respells = append(s.respells, at)
	}
}
