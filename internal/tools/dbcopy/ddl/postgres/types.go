package postgres

import (
	"context"
	"slices"

	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
)

func labelObject(enum *object, label string) ddl.Object {
	return ddl.Object{Kind: "enum label", Name: enum.Name + "." + label}
}

func (x *comparison) changeType(ctx context.Context, o *object) {
	switch theirs := o.twin; {
	case !x.isEqual(ctx, o): // values of the new form cannot be written before
		x.differences = append(x.differences, x.rebuildType(ctx, o, ddl.Open))
	case !slices.Equal(o.Attributes, theirs.Attributes):
		x.submit(o, x.planAfter(o, ddl.Open, o.needs), difference(o, ddl.Open, alterAttributes(o)...))
	case !slices.Equal(o.Labels, theirs.Labels):
		x.changeLabels(ctx, o)
	}
}

// changeLabels adds the labels that an enum lacks. The server can neither drop nor move one, so that takes a new type.
func (x *comparison) changeLabels(ctx context.Context, o *object) {
	ours, theirs := o.Labels, o.twin.Labels
	isComplete := true
	for i, label := range ours {
		if slices.Contains(theirs, label) {
			continue
		}
		statement := "ALTER TYPE " + o.Quoted + " ADD VALUE IF NOT EXISTS " + literal(label)
		if i > 0 {
			statement += " AFTER " + literal(ours[i-1])
		} else if len(theirs) > 0 {
			statement += " BEFORE " + literal(theirs[0])
		}
		isComplete = false
		x.differences = append(x.differences, ddl.Difference{Object: labelObject(o, label), Missing: true, Statements: []string{statement}})
	}
	if isComplete {
		d := x.rebuildType(ctx, o, ddl.Current)
		if i := slices.IndexFunc(theirs, func(label string) bool { return !slices.Contains(ours, label) }); i >= 0 {
			d.Object, d.Surplus = labelObject(o, theirs[i]), true
		}
		x.differences = append(x.differences, d)
	}
}

// rebuildType replaces a type of the target, and converts the values of its columns through their text.
func (x *comparison) rebuildType(ctx context.Context, o *object, phase ddl.Phase) ddl.Difference {
	theirs := o.twin
	columns := slices.DeleteFunc(slices.Clone(theirs.dependents), func(other *object) bool {
		return other.Kind != ddl.Column || other.isGenerated() || other.ancestor() != nil
	})
	inTheWay := x.inTheWay(ctx, append(slices.Clone(columns), theirs), func(other *object) bool {
		return other.isIn(theirs) || survivesRetype(other, false) && !slices.Contains(other.needs, theirs)
	})
	create, obstacle := x.creation(ctx, o)
	former := formerName(theirs)
	statements := append(drops(inTheWay), "ALTER TYPE "+o.Quoted+" RENAME TO "+former, create)
	for _, c := range columns {
		statements = append(statements, "ALTER TABLE "+c.From+" ALTER "+c.Ident+" TYPE "+c.Type+" USING "+c.Ident+"::text::"+withoutCollation(c.Type))
	}
	d := difference(o, phase, append(statements, "DROP TYPE "+o.Schema+"."+former)...)
	d.Obstacle = obstacle
	return d
}

// alterAttributes returns the statements for a composite type. Its values are written by position, so while the number of attributes is
// the same, another name means a rename.
func alterAttributes(o *object) (statements []string) {
	ours, theirs, alter := o.Attributes, o.twin.Attributes, "ALTER TYPE "+o.Quoted+" "
	find := func(in []attribute, i int, a attribute) int {
		if len(ours) == len(theirs) {
			return i
		}
		return slices.IndexFunc(in, func(other attribute) bool { return other.Ident == a.Ident })
	}
	for i, a := range theirs {
		if find(ours, i, a) < 0 {
			statements = append(statements, alter+"DROP ATTRIBUTE "+a.Ident)
		}
	}
	for i, a := range ours {
		at := find(theirs, i, a)
		if at < 0 {
			statements = append(statements, alter+"ADD ATTRIBUTE "+a.Ident+" "+a.Type+" CASCADE")
			continue
		}
		if theirs[at].Ident != a.Ident {
			statements = append(statements, alter+"RENAME ATTRIBUTE "+theirs[at].Ident+" TO "+a.Ident+" CASCADE")
		}
		if theirs[at].Type != a.Type {
			statements = append(statements, alter+"ALTER ATTRIBUTE "+a.Ident+" TYPE "+a.Type+" CASCADE")
		}
	}
	return statements
}
