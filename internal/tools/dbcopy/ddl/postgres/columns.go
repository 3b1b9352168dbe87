package postgres

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
)

// addColumn returns the statement for a new column. Until [ddl.Current], its default is the value of the source's older rows, some of
// which the sink may have yet to write.
func addColumn(o *object) string {
	statement := "ALTER TABLE " + o.From + " ADD COLUMN IF NOT EXISTS " + o.Ident + " " + o.Type + o.Definition
	if value := oldRows(o); value != "" && !o.isGenerated() {
		statement += " DEFAULT " + value
	}
	return statement
}

// oldRows asks the partitions of a table that has no rows of its own.
func oldRows(column *object) string {
	for _, other := range column.dependents {
		if column.OldRows == "" && other.ancestor() == column && oldRows(other) != "" {
			return oldRows(other)
		}
	}
	return column.OldRows
}

func (x *comparison) changeColumn(ctx context.Context, o *object) {
	theirs := o.twin
	switch {
	case theirs.ancestor() != nil: // ALTER TABLE passes a change on
		if ours := theirs.ancestor().twin; ours != nil && x.plans[ours] != nil {
			x.plans[o] = x.plans[ours]
		}
	case !o.isGenerated() && strings.HasSuffix(theirs.Definition, "STORED"):
		x.submit(o, x.planAfter(o, ddl.Open, nil), difference(o, ddl.Open, "ALTER TABLE "+o.From+" ALTER "+o.Ident+" DROP EXPRESSION"))
	case !x.isEqual(ctx, o), o.isGenerated() && o.Type != theirs.Type:
		d := difference(o, ddl.Open)
		d.Converts = theirs.holdsValues()
		x.setStatements(o, &d, x.drop(ctx, theirs), addColumn(o))
		x.submit(o, x.planAfter(o, ddl.Open, o.needs), d)
	case o.Type != theirs.Type:
		x.retype(ctx, o)
	}
}

// retype gives a column the source's type. Until [ddl.Current] the sink may write values of both types, so a type that holds both is
// kept until then. The source's own conversion is not known, but change capture sends the rows again that it has changed.
func (x *comparison) retype(ctx context.Context, o *object) {
	theirs, phase := o.twin, ddl.Open
	alter := "ALTER TABLE " + o.From + " ALTER " + o.Ident + " TYPE "
	statement := alter + o.Type + " USING " + o.Ident + "::" + withoutCollation(o.Type)
	isBuiltIn := !strings.Contains(o.Type, ".") && o.Type == withoutCollation(o.Type) // a domain or a collation may reject values
	widens := isBuiltIn && holds(o, theirs)
	switch {
	case widens:
	case holds(theirs, o):
		phase = ddl.Current
	default:
		statement = block(statement + "; EXCEPTION WHEN data_exception OR integrity_constraint_violation OR cannot_coerce THEN " + alter + "text")
	}
	keepsOperators := widens && (o.Base == theirs.Base || isInteger(o.Base))
	inTheWay := x.inTheWay(ctx, []*object{theirs}, func(other *object) bool { return survivesRetype(other, keepsOperators) })
	d := difference(o, phase, append(drops(inTheWay), statement)...)
	d.Converts = !holds(o, theirs)
	x.submit(o, x.planAfter(o, phase, o.needs), d)
}

// survivesRetype reports whether ALTER TABLE can carry an object over to a column's new type.
func survivesRetype(o *object, keepsOperators bool) bool {
	switch o.Kind {
	case sequenceOwnerKind, "statistics":
		return true
	case ddl.Index, primaryKeyKind, "unique constraint", "exclusion constraint":
		return keepsOperators || o.Key != nil
	case defaultKind, identityKind, "check", foreignKeyKind:
		return keepsOperators
	}
	return o.Address == ""
}

func withoutCollation(typ string) string {
	typ, _, _ = strings.Cut(typ, " COLLATE ")
	return typ
}

func isInteger(base string) bool { return base == "int2" || base == "int4" || base == "int8" }

// holds reports whether the type of a column keeps every value of another's.
func holds(wide, narrow *object) bool {
	a, isArray := strings.CutPrefix(wide.Base, "_")
	b, isOtherArray := strings.CutPrefix(narrow.Base, "_")
	const unlimited = -1
	switch {
	case (a == "text" || a == "varchar" && wide.Modifier == unlimited) && (!isArray || isOtherArray):
		return true
	case isArray != isOtherArray:
		return false
	case a == b:
		return wide.Modifier == unlimited || narrow.Modifier != unlimited && holdsModifier(a, wide.Modifier, narrow.Modifier)
	}
	narrower := map[string]string{"int4": "int2", "int8": "int2 int4 oid", "numeric": "int2 int4 int8 money", "float8": "float4", "json": "jsonb"}
	return wide.Modifier == unlimited && slices.Contains(strings.Fields(narrower[a]), b)
}

func holdsModifier(base string, wide, narrow int) bool {
	switch base {
	case "numeric": // after a header of 4, it has the precision in its upper half, and the scale in its 11 lowest bits
		scale := func(modifier int) int { return (modifier-4)&0x7ff ^ 1024 - 1024 }
		whole := func(modifier int) int { return (modifier-4)>>16 - scale(modifier) }
		return scale(wide) >= scale(narrow) && whole(wide) >= whole(narrow)
	case "varchar", "bpchar", "varbit", "time", "timetz", "timestamp", "timestamptz":
		return wide >= narrow
	}
	return wide == narrow
}

// misplacedColumns returns the columns of a table's twin that must go to its end, in this order, for it to have the source's order. That
// is so after a rename, which the target sees as one column added and one dropped.
func misplacedColumns(table *object) (moved []*object) {
	if table.parent != nil {
		return nil
	}
	rest := table.twin.partsOf(ddl.Column)
	for _, o := range table.partsOf(ddl.Column) {
		if o.leftOut || o.Inherited { // even a dump has those in another order
			continue
		}
		if o.twin == nil || o.twin.Inherited {
			return nil
		}
		if i := slices.Index(rest, o.twin); i >= 0 && len(moved) == 0 {
			rest = rest[i+1:]
		} else {
			moved = append(moved, o.twin)
		}
	}
	return moved
}

func dividesTable(column *object) bool {
	return column.dividesTable || slices.ContainsFunc(column.dependents, func(o *object) bool { return o.ancestor() == column && dividesTable(o) })
}

// reorder moves columns of the target to the end of their table, with their values. The server rewrites the table for that. The parts that
// go with the columns are restored in the same transaction, also the user's.
func (x *comparison) reorder(ctx context.Context, table *object, moved []*object) {
	if len(moved) == 0 {
		return
	}
	roots := slices.Clone(moved)
	for _, column := range moved {
		for _, o := range column.dependents {
			if o.top() == table.twin && o.Create != "" && !o.isIn(column) {
				roots = append(roots, o)
			}
		}
	}
	inTheWay := x.inTheWay(ctx, roots, nil)
	all := slices.Concat(inTheWay, roots[len(moved):])
	statements := append(drops(all), moveColumns(table.twin, moved)...)
	isAffected := func(o *object) bool { return slices.Contains(all, o) }
	for _, o := range x.have.sorted(needsOf) {
		isOfTable := o.root() == table.twin || o.Kind == sequenceOwnerKind
		if isOfTable && o.Create != "" && isAffected(o) && (o.Kind != foreignKeyKind || o.twin == nil) {
			statements = append(statements, o.Create)
		}
	}
	d := difference(table, ddl.Current, statements...)
	d.Kind = "order of columns"
	x.differences = append(x.differences, d)
}

// moveColumns copies columns by changing the type of new ones, which unlike UPDATE runs no trigger and leaves no dead rows.
func moveColumns(table *object, columns []*object) (statements []string) {
	alter := "ALTER TABLE " + table.Quoted + " "
	var adds, copies, removals, renames []string
	flush := func() {
		if len(adds) > 0 {
			statements = append(statements, alter+strings.Join(adds, ", "), alter+strings.Join(copies, ", "), alter+strings.Join(removals, ", "))
			statements, adds, copies, removals, renames = append(statements, renames...), nil, nil, nil, nil
		}
	}
	for _, o := range columns {
		if o.isGenerated() {
			statements = append(statements, dropOf(o))
		}
	}
	for i, o := range columns {
		if o.isGenerated() {
			flush()
			statements = append(statements, addColumn(o))
			continue
		}
		name := fmt.Sprint("weir_moved_", i)
		adds, copies = append(adds, "ADD "+name+" text"), append(copies, "ALTER "+name+" TYPE "+o.Type+" USING "+o.Ident)
		removals, renames = append(removals, "DROP "+o.Ident), append(renames, alter+"RENAME "+name+" TO "+o.Ident)
	}
	flush()
	return statements
}
