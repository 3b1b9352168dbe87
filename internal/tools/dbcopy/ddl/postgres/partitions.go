package postgres

import (
	"context"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
)

// The sink writes a partitioned table through its root, and may be ahead of a change of the partitions. A row may thus be in any
// partition of the target that takes it. So no partition is added or dropped without moving the rows that belong elsewhere.

// isInSamePlace reports false for two tables that are not the same partition of the same parent, unless neither is a partition.
func isInSamePlace(ours, theirs *object) bool {
	if ours.Kind != ddl.Table || ours.parent == nil && theirs.parent == nil {
		return true
	}
	return ours.parent != nil && theirs.parent != nil && ours.parent.twin == theirs.parent && ours.Bound == theirs.Bound
}

func partitionsOf(o *object) []*object {
	return slices.DeleteFunc(slices.Clone(o.dependents), func(other *object) bool { return other.parent != o || other.Kind != ddl.Table })
}

// addPartitions lists the partitions that a table of the target lacks. They take their columns and indexes from the parent as it is now,
// and the next comparison corrects the rest.
func (x *comparison) addPartitions(ctx context.Context, parent *object) {
	added := slices.DeleteFunc(partitionsOf(parent), func(o *object) bool { return o.twin != nil })
	displaced := slices.DeleteFunc(partitionsOf(parent.twin), func(o *object) bool { return o.twin != nil && o.Bound != "DEFAULT" })
	// A transaction has room for some thousand locks. But a partition that stays detached must first have given its rows to all others.
	perStep := 100
	if slices.ContainsFunc(displaced, func(o *object) bool { return o.twin == nil }) {
		perStep = len(added)
	}
	for some := range slices.Chunk(added, perStep) {
		x.repartition(ctx, parent, some, displaced)
	}
}

// repartition creates partitions in one transaction. Those that may have their rows are detached meanwhile, and stay so if they overlap.
func (x *comparison) repartition(ctx context.Context, parent *object, added, displaced []*object) {
	var statements, names []string
	if len(displaced) > 0 {
		statements = x.prepareMove(ctx, parent.twin)
	}
	for _, o := range displaced {
		statements = append(statements, o.part(partitionKind).Drop)
	}
	renamed := map[*object]string{}
	var create func(*object)
	create = func(o *object) {
		vacate := x.vacate(o)
		if occupant := x.have.relations[o.Relation]; vacate != "" {
			renamed[occupant] = quote(occupant.Table.Schema) + "." + formerName(occupant)
		}
		statements, x.plans[o] = append(statements, vacate, x.bareTable(o)), &plan{waits: true}
		for _, child := range partitionsOf(o) {
			create(child)
		}
	}
	for _, o := range added {
		create(o)
		names = append(names, literal(o.Quoted))
	}
	takesRow := "(SELECT string_agg(coalesce(pg_get_partition_constraintdef(p), 'true'), ' OR ') FROM unnest(ARRAY[" + strings.Join(names, ", ") + "]::regclass[]) p)"
	for _, o := range displaced {
		name, ok := renamed[o]
		if !ok {
			name = o.Quoted
		}
		statements = append(statements, moveRows(name, parent.Quoted, takesRow))
	}
	for _, o := range displaced {
		if _, ok := renamed[o]; !ok {
			statements = append(statements, block(o.part(partitionKind).Create+"; EXCEPTION WHEN invalid_object_definition THEN NULL"))
		}
	}
	d := difference(added[0], ddl.Open, statements...)
	d.Missing = true
	x.differences = append(x.differences, d)
}

// dropPartition returns the statements for a partition that the source lacks. The rows that it still has are the source's.
func (x *comparison) dropPartition(ctx context.Context, o *object) []string {
	return transaction(append(x.prepareMove(ctx, o.parent), o.part(partitionKind).Drop, moveRows(o.Quoted, o.parent.Quoted, "'true'"), x.drop(ctx, o))...)
}

// prepareMove returns the statements that let rows move within a table of the target without any other effect.
func (x *comparison) prepareMove(ctx context.Context, table *object) (statements []string) {
	if x.writesAsReplica(ctx) {
		statements = append(statements, asReplica)
	}
	root := table.root()
	for _, key := range root.parts {
		for _, o := range key.dependents {
			if o.Kind == foreignKeyKind && x.comesBack(ctx, o) {
				statements = append(statements, o.Drop)
			}
		}
	}
	return append(statements, "LOCK TABLE ONLY "+root.Quoted)
}

// moveRows returns the statement that moves the rows that meet a condition into a table. The condition is an expression for its text. The
// columns are looked up when it runs, since the sink may have added one.
func moveRows(from, to, condition string) string {
	columns := "(SELECT string_agg(quote_ident(attname), ', ') FROM pg_attribute WHERE attrelid = " + literal(to) +
		"::regclass AND attnum > 0 AND NOT attisdropped AND attgenerated = '')"
	const move = "WITH moved AS (DELETE FROM %s WHERE %s RETURNING *) INSERT INTO %s (%s) OVERRIDING SYSTEM VALUE SELECT %4$s FROM moved"
	return block("EXECUTE format(" + strings.Join([]string{literal(move), literal(from), condition, literal(to), columns}, ", ") + ")")
}
