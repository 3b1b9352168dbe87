package postgres

import (
	"context"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/schema/sqlcatalog"
	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
)

// releasedMark begins the comment with which earlier releases marked the tables that they had created.
const releasedMark = "created by weir copy "

// isSurplus reports whether an object of the target is to be listed as one that the source lacks.
func (x *comparison) isSurplus(o *object) bool {
	switch {
	case o.twin != nil, o.leftOut, x.awaitsNewTable(o):
		return false
	case o.Kind == ddl.Table: // one in another place makes room for its successor first
		return x.want.byName[o.Object] == nil && (o.parent == nil || o.parent.twin != nil)
	case o.owner != nil && o.owner.twin == nil: // foreign keys can form a cycle of tables
		return o.Kind == foreignKeyKind
	case o.Kind == ddl.Column:
		return o.ancestor() == nil
	}
	return o.Drop != ""
}

func (x *comparison) removeSurplus(ctx context.Context, o *object) {
	d := difference(o, o.DropPhase, x.drop(ctx, o))
	d.Surplus = !o.Implied && !strings.Contains(o.Name, "."+formerPrefix)
	switch {
	case o.Kind == commentKind && strings.HasPrefix(o.Definition, releasedMark):
		d.Phase, d.Surplus = ddl.Cutover, false
	case o.Kind == ddl.Index && strings.Contains(o.Name, "."+sqlcatalog.FormerKeyPrefix):
		d.Phase, d.Surplus = ddl.Current, false
	case o.Kind == ddl.Table && o.parent != nil:
		d.Phase, d.Statements = ddl.Current, x.dropPartition(ctx, o)
	case o.Kind == ddl.Column && !o.isGenerated(): // the sink would add it again for an older row
		if notNull := o.part(notNullKind); notNull != nil && !x.outgrown[o.owner] {
			relax := d
			relax.Statements = transaction(append(drops(o.partsOf(identityKind)), notNull.Drop)...)
			x.differences = append(x.differences, relax)
		}
		d.Phase = ddl.Current
	case o.owner == nil && isUsedByTable(o, map[*object]bool{}):
		d.Phase = ddl.Cutover
	}
	x.differences = append(x.differences, d)
}

// isUsedByTable reports whether an object of the target is needed by a column, or by a table that stays until the cutover.
func isUsedByTable(o *object, seen map[*object]bool) bool {
	return slices.ContainsFunc(o.dependents, func(other *object) bool {
		if seen[other] {
			return false
		}
		seen[other] = true
		isOfFormerColumn := other.top().Kind == ddl.Table && other.owner != nil && other.owner.twin == nil
		return other.Kind == ddl.Table || other.Kind == ddl.Column || isOfFormerColumn || isUsedByTable(other, seen)
	})
}

// drop returns the statements that drop an object of the target, after those that are in its way.
func (x *comparison) drop(ctx context.Context, o *object) string {
	outside := slices.DeleteFunc(x.inTheWay(ctx, []*object{o}, nil), func(other *object) bool { return other.isIn(o) })
	return transaction(append(drops(outside), dropOf(o))...)[0]
}

func dropOf(o *object) string {
	if o.Kind == ddl.Column {
		return "ALTER TABLE " + o.From + " DROP COLUMN IF EXISTS " + o.Ident
	}
	return o.Drop
}

// drops returns the statements for the objects that the server does not drop by itself.
func drops(objects []*object) (statements []string) {
	for _, o := range objects {
		if (o.Address != "" || o.Kind == sequenceOwnerKind) && !o.holdsValues() && o.ancestor() == nil {
			statements = append(statements, dropOf(o))
		}
	}
	return statements
}

// inTheWay returns the objects of the target that need some others, directly or not, each after those that need it. stays, which may be
// nil, names those that do no harm.
//
// Nothing is lost by dropping them: each is part of the others, or the next comparison can bring it back. So the user's own objects and the
// values of columns are not among them, and the server refuses the change with a message that names them.
func (x *comparison) inTheWay(ctx context.Context, roots []*object, stays func(*object) bool) (found []*object) {
	seen := map[*object]bool{}
	var visit func(*object)
	visit = func(o *object) {
		for _, other := range o.dependents {
			if seen[other] || stays != nil && stays(other) {
				continue
			}
			goesAlong := slices.ContainsFunc(roots, other.isIn) || other.owner == o && o.Kind != ddl.Column || other.ancestor() == o
			if goesAlong || !other.holdsValues() && x.comesBack(ctx, other) {
				seen[other] = true
				visit(other)
				found = append(found, other)
			}
		}
	}
	for _, o := range roots {
		seen[o] = true
	}
	for _, o := range roots {
		visit(o)
	}
	return found
}

// comesBack reports whether the source will supply an object of the target again, or is known not to want it.
func (x *comparison) comesBack(ctx context.Context, o *object) bool {
	if o.twin == nil {
		return o.Implied && o.owner.twin != nil
	}
	return !o.twin.leftOut && (o.twin.Create != "" || o.Kind == ddl.Column || x.entries(ctx, o.twin) != "")
}
