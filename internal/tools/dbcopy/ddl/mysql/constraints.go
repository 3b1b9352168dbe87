package mysql

import (
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/schema/sqlcatalog"
	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
)

// dropParts removes the checks and the indexes that the source lacks, and the checks and unique indexes that it has in another form.
// These could reject a row, so they go at once, unless the table cannot do without.
func (t *tableComparison) dropParts() {
	for _, theirs := range slices.Concat(t.have.all(kindCheck), t.have.all(ddl.Index)) {
		p := t.want.part(theirs)
		if p != nil && (p.equals(theirs) || p.refusal != "" || theirs.kind == ddl.Index && !theirs.isUnique()) {
			continue
		}
		if t.have.needs(theirs) || t.servesForeignKey(theirs) { // see addIndexes
			continue
		}
		d := t.difference(theirs.kind, theirs.name, ddl.Open, theirs.dropClause())
		if p == nil {
			d = t.surplus(theirs, ddl.Open)
		}
		t.changes, t.have.parts = append(t.changes, d), slices.DeleteFunc(slices.Clone(t.have.parts), func(p *part) bool { return p == theirs })
	}
}

// surplus returns the difference for a part that the source lacks. Unless it is the sink's, it may be the user's.
func (t *tableComparison) surplus(theirs *part, phase ddl.Phase) ddl.Difference {
	d := t.difference(theirs.kind, theirs.name, phase, theirs.dropClause())
	if d.Surplus = !strings.HasPrefix(theirs.name, sqlcatalog.FormerKeyPrefix); !d.Surplus {
		d.Phase = t.once(ddl.Current)
	}
	return d
}

// servesForeignKey reports whether one of the target's foreign keys may depend on an index.
func (t *tableComparison) servesForeignKey(index *part) bool {
	return index.kind == ddl.Index && slices.ContainsFunc(t.have.all(kindForeignKey), func(key *part) bool {
		return len(index.columns()) > 0 && strings.EqualFold(key.columns()[0], index.columns()[0])
	})
}

// replacePrimaryKey comes after the new columns, and before the old ones are dropped.
func (t *tableComparison) replacePrimaryKey() {
	like := &part{kind: ddl.Index, name: primary}
	key, theirs := t.want.part(like), t.have.part(like)
	if key == nil || theirs != nil && key.equals(theirs) {
		return
	}
	clause := "ADD " + key.text
	if theirs != nil {
		clause = theirs.dropClause() + ", " + clause
	}
	if old := t.have.counted(); old != nil && t.want.column(old.name) == nil && t.have.leadingIndex(old.name) == theirs {
		clause = "MODIFY " + old.withoutCounter().definition() + ", " + clause
	}
	d := t.difference(ddl.Index, primary, t.once(ddl.Loaded), clause)
	d.Missing = theirs == nil
	t.changes = append(t.changes, d)
}

// addIndexes adds and replaces the other indexes. Their order decides which duplicate an error names, which row an upsert updates, and
// between two plans of equal cost. An index can only join its group at the end, so those after it are replaced too.
func (t *tableComparison) addIndexes() {
	last, phases := map[string]int{}, map[string]ddl.Phase{} // by rank: the target's position so far, and the phase since that is out of order
	for _, p := range t.want.all(ddl.Index) {
		if p.name == primary {
			continue
		}
		theirs, rank := t.have.part(p), t.want.rank(p)
		if p.refusal != "" {
			t.refuse(p, theirs)
			continue
		}
		_, isLate := phases[rank]
		if at := slices.Index(t.have.parts, theirs); theirs != nil && p.equals(theirs) && !isLate && at >= last[rank] {
			last[rank] = at
			continue
		}
		phases[rank] = max(phases[rank], t.indexPhase(p))
		d := t.difference(ddl.Index, p.name, phases[rank], indexClauses(p, theirs)...)
		d.Missing = theirs == nil
		t.changes = append(t.changes, d)
	}
	for _, theirs := range t.have.all(ddl.Index) { // after those that take their place
		if t.want.part(theirs) == nil {
			t.changes = append(t.changes, t.surplus(theirs, ddl.Loaded))
		}
	}
}

// indexClauses replaces an index in one statement, since a foreign key or a counter may need it.
func indexClauses(p, theirs *part) []string {
	if theirs == nil {
		return []string{"ADD " + p.text}
	}
	clause := theirs.dropClause() + ", ADD " + p.text
	if p.equals(theirs) { // MariaDB would find nothing to do
		return []string{clause + " COMMENT 'moved'", clause}
	}
	return []string{clause}
}

func (t *tableComparison) indexPhase(p *part) ddl.Phase {
	awaitsColumn := slices.ContainsFunc(p.columns(), func(name string) bool {
		c, theirs := t.want.column(name), t.have.column(name)
		return c != nil && (theirs == nil || c.asPrinted().typ != theirs.typ)
	})
	switch {
	case p == t.want.rowKey():
		return t.once(ddl.Loaded)
	case p.isUnique() || awaitsColumn:
		return ddl.Current
	}
	return ddl.Loaded
}

// refuse reports a part that the target does not understand, unless the user has made one of its name.
func (t *tableComparison) refuse(p, theirs *part) {
	if theirs == nil {
		t.changes = append(t.changes, t.obstacle(p.kind, p.name, p.refusal))
	}
}

// isTaken reports whether another table of the target has a check of the same name, as after the source has renamed a table.
func (t *tableComparison) isTaken(check *part) bool {
	owner, found := t.checks[strings.ToLower(check.name)]
	return found && !t.to.isMariaDB() && t.to.fold(owner) != t.to.fold(t.want.name)
}

func (t *tableComparison) addChecks() {
	for _, p := range t.want.all(kindCheck) {
		if theirs := t.have.part(p); p.refusal != "" {
			t.refuse(p, theirs)
		} else if theirs == nil {
			d := t.difference(kindCheck, p.name, ddl.Current, "ADD "+p.text)
			if d.Missing = true; t.isTaken(p) {
				d.Phase = ddl.Cutover
			}
			t.changes = append(t.changes, d)
		}
	}
}

// compareForeignKeys adds foreign keys at the cutover. One that the target has stays, since the sink's session ignores it, unless it
// differs, or would keep a column from getting another type.
func (t *tableComparison) compareForeignKeys() {
	for _, theirs := range t.have.all(kindForeignKey) {
		if p := t.want.part(theirs); p == nil || !p.equals(theirs) || t.holdsRetyped(theirs) {
			d := t.difference(kindForeignKey, theirs.name, ddl.Open, theirs.dropClause())
			if d.Surplus = p == nil; !d.Surplus {
				d.Suspends, d.Undo = true, t.addForeignKey(theirs)
			}
			t.removals = append(t.removals, d)
		}
	}
	for _, p := range t.want.all(kindForeignKey) {
		if database, _, _ := p.parent(); database != "" && t.lacksDatabase(database) { // the server would create it, and then reject each row
			t.constraints = append(t.constraints, t.obstacle(kindForeignKey, p.name, usesDatabase(database)))
		} else if theirs := t.have.part(p); theirs == nil || !p.equals(theirs) || t.holdsRetyped(theirs) {
			d := t.difference(kindForeignKey, p.name, ddl.Cutover)
			d.Missing, d.Statements, d.Undo = true, t.addForeignKey(p), t.alter(p.dropClause())
			t.constraints = append(t.constraints, d)
		}
	}
}

func (t *tableComparison) addForeignKey(p *part) []string {
	if t.to.variables["restrict_fk_on_non_standard_key"] == "ON" { // other servers let it refer to any index
		return withSetting("restrict_fk_on_non_standard_key", "OFF", t.alter("ADD "+p.text))
	}
	return t.alter("ADD " + p.text)
}

func (t *tableComparison) holdsRetyped(key *part) bool {
	database, parent, columns := key.parent()
	return slices.ContainsFunc(key.columns(), func(name string) bool { return t.retyped[columnKey(t.have.name, name)] }) ||
		database == "" && slices.ContainsFunc(columns, func(name string) bool { return t.retyped[columnKey(parent, name)] })
}
