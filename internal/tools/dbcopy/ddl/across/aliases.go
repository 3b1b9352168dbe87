package across

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/schema/sqlcatalog"
	"github.com/weirstream/weir/internal/tools/dbcopy/plan"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// In MySQL, BOOLEAN is another name for tinyint(1), and in MariaDB, JSON is one for longtext with a check. Frameworks and drivers take such
// columns for what their names say, and expect PostgreSQL's own types there.
//
// A column that the target has had as a number or as text stays so, since the user or an earlier release has chosen that. The exception is
// one that the sink has added.

const booleans = "boolean"

// resolveAliases chooses those types for the columns of all tables.
func (c *comparison) resolveAliases(ctx context.Context, tables []*table) error {
	if c.from != sqldb.MySQL || c.to != sqldb.PostgreSQL {
		return nil
	}
	joined := c.joinedColumns(tables)
	for _, t := range tables {
		var flags []*column
		for _, col := range t.columns {
			mayBe := func(class sqldb.Class) bool {
				return !col.given && (col.copy == nil || col.late || col.copy.Class == class)
			}
			switch {
			case mayBe(sqldb.JSON) && t.holdsJSON(col):
				document := *col.Column
				document.Class = sqldb.JSON
				col.Column, col.want = &document, plan.ColumnType{Declared: "jsonb"}
			case mayBe(sqldb.Bool) && !joined[col] && c.isFlag(col):
				flags = append(flags, col)
			}
		}
		if err := c.resolveFlags(ctx, t, flags); err != nil {
			return fmt.Errorf("read the Boolean columns of %s: %w", t.Name, err)
		}
	}
	return nil
}

// joinedColumns returns both ends of all foreign keys, which need types that can be compared.
func (c *comparison) joinedColumns(tables []*table) map[*column]bool {
	joined := map[*column]bool{}
	mark := func(t *table, names []string) {
		for _, name := range names {
			if t != nil && t.Column(name) != nil {
				joined[t.byName[t.Column(name).Name]] = true
			}
		}
	}
	for _, t := range tables {
		for _, k := range t.objects.ForeignKeys {
			mark(t, k.Columns)
			mark(c.tables[nameOf(k.Parent)], k.ParentColumns)
		}
	}
	return joined
}

// holdsJSON leaves out a column whose text is in an index.
func (t *table) holdsJSON(col *column) bool {
	return col.Type == "longtext" && slices.ContainsFunc(t.objects.Checks, func(check sqlcatalog.Check) bool { return t.validatedColumn(check) == col }) &&
		!slices.ContainsFunc(t.objects.Indexes, func(index sqlcatalog.Index) bool { return hasColumn(index.Parts, col.Name) })
}

func (c *comparison) isFlag(col *column) bool {
	fallback := readDefault(c.Source, col.Column)
	return col.Declared == "tinyint(1)" && (fallback.kind == none || fallback.kind == literal && (fallback.text == "0" || fallback.text == "1"))
}

// resolveFlags makes Booleans of the columns that have no values but 0 and 1. It need not read one that the sink writes as a Boolean:
// another value would set its table aside, and the next comparison would then make the column a number.
func (c *comparison) resolveFlags(ctx context.Context, t *table, flags []*column) error {
	var unproven []*column
	var tests []string
	for _, col := range flags {
		if col.copy != nil && col.copy.Class == sqldb.Bool && c.isFollowed(t.Name) {
			col.want.Declared = booleans
		} else {
			unproven, tests = append(unproven, col), append(tests, "max("+c.from.Quote(col.Name)+" NOT IN (0, 1))")
		}
	}
	if len(unproven) == 0 {
		return nil
	}
	rows, err := c.source.Rows(ctx, "SELECT "+strings.Join(tests, ", ")+" FROM "+c.from.Qualified(t.Name))
	if err != nil {
		return err
	}
	for i, col := range unproven {
		if rows[0][i] != "1" {
			col.want.Declared = booleans
		}
	}
	return nil
}
