package across

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstream/weir/internal/schema/sqlcatalog"
	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// In MySQL, the child 'A' or 'a ' may refer to the parent 'a'. In another kind of database it then has no parent: no join finds it, no
// cascade reaches it, and it does not keep its parent from being deleted. A row without a parent in the source behaves alike in both.

// Contents implements [ddl.Finisher]. It lists the foreign keys with rows that have a parent only in the source.
func (cm *Comparer) Contents(ctx context.Context) (differences []ddl.Difference, err error) {
	if cm.source.Kind != sqldb.MySQL || cm.target.Kind == sqldb.MySQL {
		return nil, nil
	}
	c, tables, err := cm.pairTables(ctx)
	if err != nil {
		return nil, err
	}
	for _, t := range tables {
		for _, k := range t.objects.ForeignKeys {
			lost, err := c.countLostChildren(ctx, t, k)
			if err != nil {
				return nil, err
			} else if lost > 0 {
				t.lack(t.object("parents of", k.Name), fmt.Sprintf("rows match their parents only by the source's collation, as 'A' does 'a', "+
					"and have none in the target (%d). Run in the source: %s", lost, respellChildrenSQL(t.Name, k)))
			}
		}
		differences = append(differences, t.differences...)
	}
	return differences, nil
}

// countLostChildren returns how many more rows lack their parent in the target than in the source.
func (c *comparison) countLostChildren(ctx context.Context, t *table, ours sqlcatalog.ForeignKey) (int, error) {
	parent := c.tables[nameOf(ours.Parent)]
	if parent == nil || t.copyNames(ours.Columns) == nil || parent.copyNames(ours.ParentColumns) == nil ||
		!slices.ContainsFunc(ours.Columns, func(name string) bool { return t.Column(name).Collation != "" }) {
		return 0, nil
	}
	k := sqlcatalog.ForeignKey{
		Parent: [2]string{parent.name.Schema, parent.name.Table}, Columns: t.copyNames(ours.Columns), ParentColumns: parent.copyNames(ours.ParentColumns),
	}
	if !slices.ContainsFunc(t.has.ForeignKeys, func(theirs sqlcatalog.ForeignKey) bool { return hasSameEnds(k, theirs) }) { // the user has accepted that
		return 0, nil
	}
	inTarget, err := countOrphans(ctx, c.target, t.name, k)
	if inTarget == 0 {
		return 0, err
	}
	inSource, err := countOrphans(ctx, c.source, t.Name, ours)
	return inTarget - inSource, err
}

func countOrphans(ctx context.Context, db *sqldb.DB, child sqldb.Name, k sqlcatalog.ForeignKey) (int, error) {
	var conditions []string
	for _, name := range k.Columns {
		conditions = append(conditions, "c."+db.Kind.Quote(name)+" IS NOT NULL")
	}
	conditions = append(conditions, "NOT EXISTS (SELECT 1 FROM "+db.Kind.Qualified(nameOf(k.Parent))+" p WHERE "+joinSQL(db.Kind, k)+")")
	count, err := db.Value(ctx, "SELECT count(*) FROM "+db.Kind.Qualified(child)+" c WHERE "+strings.Join(conditions, " AND "))
	if err != nil {
		return 0, fmt.Errorf("look for rows of %s without a parent in %s: %w", child, db.Endpoint, err)
	}
	return strconv.Atoi(count)
}

// joinSQL returns the condition for a child c and its parent p. SQLite takes the collation of the left side, and a foreign key the parent's.
func joinSQL(kind sqldb.Kind, k sqlcatalog.ForeignKey) string {
	pairs := make([]string, len(k.Columns))
	for i, name := range k.Columns {
		pairs[i] = "p." + kind.Quote(k.ParentColumns[i]) + " = c." + kind.Quote(name)
	}
	return strings.Join(pairs, " AND ")
}

// respellChildrenSQL returns the statement of MySQL that gives each child the spelling of its parent.
func respellChildrenSQL(child sqldb.Name, k sqlcatalog.ForeignKey) string {
	const kind = sqldb.MySQL
	assignments := make([]string, len(k.Columns))
	for i, name := range k.Columns {
		assignments[i] = "c." + kind.Quote(name) + " = p." + kind.Quote(k.ParentColumns[i])
	}
	return "UPDATE " + kind.Qualified(child) + " c JOIN " + kind.Qualified(nameOf(k.Parent)) + " p ON " + joinSQL(kind, k) + " SET " + strings.Join(assignments, ", ")
}
