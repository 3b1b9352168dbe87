package postgres

import (
	"context"
	"fmt"
	"slices"

	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// comparison is one run over the two catalogs.
type comparison struct {
	*Comparer
	from, to   *sqldb.DB
	want, have *catalog // of the source, and of the target
	quotesAll  bool

	plans    map[*object]*plan // for the objects of the source that differ
	outgrown map[*object]bool  // the tables of both catalogs that ALTER TABLE cannot make equal

	differences []ddl.Difference
	last        []ddl.Difference // these would act on the cutover's own statements, so they follow its last check

	// These are found out when they are first needed.
	dump         *dump
	keys         map[sqldb.Name][]string
	mayReplicate *bool
	targetRights *rights // as the cutover leaves them
	err          error
}

// plan is when and how an object of the source reaches the target. It holds back the objects that need it.
type plan struct {
	phase   ddl.Phase
	table   sqldb.Name
	isLast  bool
	blocker *object // the one with the obstacle, if any
	waits   bool    // for the next comparison

	// Of tables and types.
	fromDump bool
}

func (x *comparison) run(ctx context.Context) {
	x.storeVirtualColumns()
	x.pair()
	for _, o := range x.have.objects {
		if o.Grants != "" {
			x.grants[o.Object] = o.Grants
		}
	}
	for _, o := range x.want.objects {
		if o.Kind == ddl.Table && o.twin != nil && !o.leftOut {
			x.examineTable(ctx, o)
		}
	}
	for _, o := range slices.Backward(x.have.sorted(needsOf)) {
		if x.isSurplus(o) {
			x.removeSurplus(ctx, o)
		}
	}
	for _, o := range x.want.sorted(func(o *object) []*object { return withDomainParts(o, x.needsWithParts(ctx, o)) }) {
		switch {
		case o.leftOut, x.plans[o] != nil, x.awaitsNewTable(o):
		case o.twin == nil:
			x.create(ctx, o)
		default:
			x.change(ctx, o)
		}
	}
	x.compareLocales()
	x.compareExtensions()
	x.compareSettings(ctx)
}

// objects returns what the ledger must know to tell the source's former objects from the user's.
func (x *comparison) objects() (objects []ddl.Object) {
	for _, o := range x.want.objects {
		if !o.leftOut && !o.Implied {
			objects = append(objects, o.Object)
			for _, label := range o.Labels {
				objects = append(objects, labelObject(o, label))
			}
		}
	}
	return objects
}

// leaveOut marks the tables and columns that are not selected, and all that needs them. A selected table is never left out.
func (c *catalog) leaveOut(s sqldb.Selection) {
	var mark func(*object)
	mark = func(o *object) {
		o.leftOut = true
		for _, other := range o.dependents {
			if !other.leftOut && (!other.holdsValues() || other.owner == o) {
				mark(other)
			}
		}
	}
	for _, o := range c.objects {
		switch table := o.root().Table; {
		case o.Kind == ddl.Table && !s.Includes(table),
			o.Kind == ddl.Column && len(s.ExcludeColumns) > 0 && s.Excludes(&sqldb.Table{Name: table}, o.ownName()):
			mark(o)
		}
	}
	for _, o := range c.objects {
		isUsed := func(other *object) bool { return !other.leftOut && !other.isIn(o.owner) }
		if o.Kind == sequenceOwnerKind && o.leftOut && !slices.ContainsFunc(o.owner.dependents, isUsed) {
			mark(o.owner)
		}
	}
}

// pair finds the twins. Parts have one only if their owners are twins.
func (x *comparison) pair() {
	pairByName := func(o *object) {
		theirs := x.have.byName[o.Object]
		if theirs == nil || theirs.twin != nil || o.owner != nil && theirs.owner != o.owner.twin || !isInSamePlace(o, theirs) {
			return
		}
		o.twin, theirs.twin = theirs, o
	}
	order := x.want.sorted(needsOf)
	for _, o := range order {
		pairByName(o)
	}
	for _, o := range order {
		if o.twin != nil || o.owner == nil || o.owner.twin == nil {
			pairByName(o)
		} else if i := slices.IndexFunc(o.owner.twin.parts, o.isLike); i >= 0 {
			o.twin, o.owner.twin.parts[i].twin = o.owner.twin.parts[i], o
		}
	}
}

// isLike reports whether an index of the target without a twin does the job of one that has another name. It is then replaced in one
// transaction, because the sink needs its key at all times.
func (o *object) isLike(theirs *object) bool {
	return theirs.twin == nil && (o.Parent != "" && o.Parent == theirs.Parent || o.Parent == "" && theirs.Parent == "" && o.hasKeyOf(theirs))
}

func (o *object) hasKeyOf(other *object) bool {
	return o.Key != nil && other != nil && slices.Equal(o.Key, other.Key)
}

// difference returns one for an object of either catalog.
func difference(o *object, phase ddl.Phase, statements ...string) ddl.Difference {
	d := ddl.Difference{Object: o.Object, Table: o.root().Table, Phase: phase}
	if len(statements) > 0 {
		d.Statements = transaction(statements...)
	}
	return d
}

// planAfter returns the plan for an object, which is no earlier than those of the objects that it needs.
func (x *comparison) planAfter(o *object, phase ddl.Phase, needs []*object) *plan {
	p := &plan{phase: phase, table: o.root().Table, isLast: slices.Contains([]string{eventTriggerKind, rowSecurityKind, forcedSecurityKind}, o.Kind)}
	var latest *plan
	for _, other := range needs {
		theirs := x.plans[other]
		if theirs == nil || other.twin != nil && other.Kind != ddl.Column { // its old form will do
			continue
		}
		p.phase, p.isLast, p.waits = max(p.phase, theirs.phase), p.isLast || theirs.isLast, p.waits || theirs.waits
		if theirs.blocker != nil && other.twin == nil {
			p.blocker = theirs.blocker
		}
		if theirs.table != (sqldb.Name{}) && (latest == nil || theirs.phase >= latest.phase) {
			latest = theirs
		}
	}
	if p.table == (sqldb.Name{}) && latest != nil { // a view comes with the table that it waits for
		p.table = latest.table
	}
	return p
}

// submit records the plan for an object of the source, and lists its difference.
func (x *comparison) submit(o *object, p *plan, d ddl.Difference) {
	x.plans[o] = p
	if p.waits || o.owner != nil && x.isBlocked(o.owner) {
		return
	}
	if d.Phase, d.Table = p.phase, p.table; p.blocker != nil {
		d.Obstacle = fmt.Sprintf("it needs %s, which the target lacks", p.blocker.Object)
	} else if d.Obstacle != "" {
		p.blocker = o
	}
	if d.Obstacle != "" {
		d.Statements, d.Then = nil, nil
	} else if d.Phase == ddl.Cutover && d.Missing && o.Drop != "" {
		d.Undo = []string{o.Drop}
	}
	if p.isLast && d.Obstacle == "" {
		x.last = append(x.last, d)
	} else {
		x.differences = append(x.differences, d)
	}
}

func (x *comparison) isBlocked(o *object) bool {
	return o.twin == nil && x.plans[o] != nil && x.plans[o].blocker != nil
}

// change compares an object with its twin.
func (x *comparison) change(ctx context.Context, o *object) {
	switch theirs := o.twin; {
	case o.Kind == ddl.Table:
		if x.outgrown[o] {
			x.recreateTable(ctx, o)
		}
	case o.Obstacle != "":
		x.differences = append(x.differences, ddl.Difference{Object: o.Object, Obstacle: o.Obstacle})
	case o.Kind == ddl.Column:
		x.changeColumn(ctx, o)
	case o.Kind == typeKind:
		x.changeType(ctx, o)
	case o.Kind != theirs.Kind || !x.isEqual(ctx, o):
		x.replace(ctx, o)
	case o.Ident != theirs.Ident && o.Ident != "" && theirs.Ident != "":
		rename := "ALTER INDEX " + theirs.Relation + " RENAME TO " + o.Ident
		if o.Kind == notNullKind {
			rename = "ALTER TABLE " + o.From + " RENAME CONSTRAINT " + theirs.Ident + " TO " + o.Ident
		}
		x.differences = append(x.differences, difference(o, ddl.Open, x.vacate(o), rename))
	default:
		x.suspend(ctx, o)
	}
}

// replace gives an object its new form. If it has to wait for a later phase, the old form goes first, since it might reject rows.
func (x *comparison) replace(ctx context.Context, o *object) {
	theirs := o.twin
	p := x.planAfter(o, x.phaseOf(ctx, o), o.needs)
	d := difference(o, p.phase)
	switch {
	case o.Overwrites:
		x.setStatements(o, &d, o.Create)
		if p.phase == ddl.Cutover {
			d.Undo = []string{theirs.Create}
		}
	case o.Alter != "" && len(theirs.Signature) <= len(o.Signature) && slices.Equal(theirs.Signature, o.Signature[:len(theirs.Signature)]):
		x.setStatements(o, &d, withoutBodyChecks(o, o.Alter), x.grants[o.Object])
	case theirs.Drop == "": // it is replaced with its parent
		return
	default:
		var create string
		create, d.Obstacle = x.creation(ctx, o)
		drop := x.drop(ctx, theirs)
		if o.hasKeyOf(theirs) {
			p = x.planAfter(o, ddl.Open, nil)
		} else if o.Phase > ddl.Open && d.Obstacle == "" && p.blocker == nil {
			x.differences, drop, d.Missing = append(x.differences, difference(o, ddl.Open, drop)), "", true
		}
		x.setStatements(o, &d, drop, create)
	}
	x.submit(o, p, d)
}

// suspend removes what a user has loaded into the target too early.
func (x *comparison) suspend(ctx context.Context, o *object) {
	isInTheWay := o.Disturbs || o.Kind == eventTriggerKind && x.have.Superuser || o.Kind == forcedSecurityKind && !x.have.Superuser ||
		o.Acts && !x.writesAsReplica(ctx)
	if !isInTheWay {
		return
	}
	if create, obstacle := x.creation(ctx, o); obstacle == "" {
		d := difference(o, ddl.Open, o.twin.Drop)
		d.Suspends, d.Undo = true, transaction(append([]string{create}, creations(o.twin.parts)...)...)
		x.differences = append(x.differences, d)
	}
}
