package postgres

import (
	"context"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
)

// examineTable finds out whether a table has to be created again, and else puts its columns in order. That precedes all other
// differences, because it restores the table's parts as they are now.
func (x *comparison) examineTable(ctx context.Context, o *object) {
	moved := misplacedColumns(o)
	if x.isEqual(ctx, o) && !x.hasOtherKey(ctx, o) && !slices.ContainsFunc(moved, dividesTable) {
		x.reorder(ctx, o, moved)
		return
	}
	root := o.root()
	x.outgrown[root], x.outgrown[root.twin] = true, true
}

// hasOtherKey reports whether the rows of a table were copied by a key that the source no longer has. The records that the sink has yet to
// write may have either, so no ALTER TABLE suits them all.
func (x *comparison) hasOtherKey(ctx context.Context, o *object) bool {
	isGone := func(theirs *object) bool { return theirs.Key != nil && !theirs.hasKeyOf(theirs.twin) }
	if o.parent != nil || !slices.ContainsFunc(o.twin.parts, isGone) {
		return false
	}
	key := x.keyOf(ctx, o)
	isKey := func(theirs *object) bool { return slices.Equal(theirs.Key, key) }
	if primary := o.twin.part(primaryKeyKind); primary != nil {
		return len(key) > 0 && isGone(primary) && !isKey(primary)
	}
	return len(key) > 0 && !slices.ContainsFunc(o.twin.parts, isKey)
}

// awaitsNewTable reports whether an object of either catalog is among the keys and partitions of a table that is to be created again.
func (x *comparison) awaitsNewTable(o *object) bool {
	return x.outgrown[o.root()] && (o.Key != nil || o.top().parent != nil || o.owner != nil && o.owner.Key != nil)
}

func (x *comparison) recreateTable(ctx context.Context, o *object) {
	p, create := x.planTable(ctx, o)
	d := difference(o, ddl.Open, x.drop(ctx, o.twin), create)
	d.Empties = true
	x.submit(o, p, d)
}

func (x *comparison) createTable(ctx context.Context, o *object) {
	if o.parent != nil && o.parent.twin != nil {
		x.addPartitions(ctx, o.parent)
		return
	}
	p, create := x.planTable(ctx, o)
	d := difference(o, ddl.Open, x.vacate(o), create)
	d.Missing = true
	x.submit(o, p, d)
	for _, part := range o.parts {
		if !p.fromDump && x.isInBareTable(part) {
			x.plans[part] = p
		}
	}
}

// planTable returns the statement that creates a table, without its keys and indexes.
func (x *comparison) planTable(ctx context.Context, o *object) (*plan, string) {
	// A statement of pg_dump may attach a partition, or list the columns that it inherits.
	isParentBare := func(other *object) bool {
		return other.Kind == ddl.Table && other.twin == nil && x.plans[other] != nil && !x.plans[other].fromDump
	}
	if x.suitsDump(ctx, o) && !x.needsNewerServer(o) && !slices.ContainsFunc(o.needs, isParentBare) {
		p := x.planAfter(o, ddl.Open, x.needsWithParts(ctx, o))
		p.fromDump = true
		return p, x.entries(ctx, o)
	}
	needs := slices.Clone(o.needs)
	for _, part := range o.parts {
		if x.isInBareTable(part) {
			needs = append(needs, part.needs...)
		}
	}
	p := x.planAfter(o, ddl.Open, needs)
	p.phase = ddl.Open
	return p, x.bareTable(o)
}

// needsNewerServer reports whether pg_dump may describe a table with syntax of version 18, which the target does not have.
func (x *comparison) needsNewerServer(o *object) bool {
	isNew := func(part *object) bool { return part.Kind == inheritanceKind || part.isGenerated() }
	return x.want.Version >= withVirtualColumns && x.have.Version < withVirtualColumns && slices.ContainsFunc(o.parts, isNew)
}

const withVirtualColumns = 18

// storeVirtualColumns gives an older target stored columns in their place, which have the same values.
func (x *comparison) storeVirtualColumns() {
	for _, o := range x.want.objects {
		if clause, isVirtual := strings.CutSuffix(o.Definition, "VIRTUAL"); isVirtual && o.Kind == ddl.Column && x.have.Version < withVirtualColumns {
			o.Definition = clause + "STORED"
		}
	}
}

func (x *comparison) isInBareTable(part *object) bool {
	switch part.Kind {
	case ddl.Column:
		return !part.leftOut && !(part.isGenerated() && slices.ContainsFunc(part.needs, func(o *object) bool { return o != part.owner && x.isBlocked(o) }))
	case partitionKind, inheritanceKind:
		return !part.leftOut
	}
	return false
}

// bareTable returns the statement for a table with nothing but its columns.
func (x *comparison) bareTable(o *object) string {
	if o.parent != nil {
		return "CREATE TABLE " + o.Quoted + " PARTITION OF " + o.parent.Quoted + " " + o.Bound + o.Definition
	}
	var columns, parents []string
	for _, part := range o.parts {
		switch {
		case !x.isInBareTable(part):
		case part.Kind == inheritanceKind && len(part.needs) > 1:
			parents = append(parents, part.needs[1].Quoted)
		case part.Kind == ddl.Column && (part.Local || part.ancestor() == nil):
			columns = append(columns, "\n  "+part.Ident+" "+part.Type+part.Definition)
		}
	}
	statement := "CREATE TABLE " + o.Quoted + " (" + strings.Join(columns, ",") + "\n)"
	if len(parents) > 0 {
		statement += " INHERITS (" + strings.Join(parents, ", ") + ")"
	}
	return statement + o.Definition
}
