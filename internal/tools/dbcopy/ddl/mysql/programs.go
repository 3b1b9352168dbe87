package mysql

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// comparePrograms compares the views, routines, triggers and events.
func (x *comparison) comparePrograms(ctx context.Context) error {
	theirs, wanted := map[string]*program{}, x.selectPrograms()
	for _, p := range x.to.programs {
		theirs[x.key(p)] = p
	}
	if err := x.dropPrograms(ctx); err != nil {
		return err
	}
	last, isLate := map[string]int{}, map[string]bool{} // by table and time: the target's position so far, and whether that is out of order
	for _, source := range wanted {
		p, existing := x.adaptProgram(*source), theirs[x.key(source)]
		o := x.listed(p.kind, p.name)
		isEqual, err := x.hasProgram(ctx, p, existing)
		if err != nil {
			return fmt.Errorf("compare the %s: %w", o, err)
		}
		if p.kind == kindTrigger { // a new one runs after the others
			group, at := p.when+" "+p.table, slices.Index(x.to.programs, existing)
			isEqual = isEqual && !isLate[group] && at >= last[group]
			last[group], isLate[group] = at, !isEqual
		}
		if !isEqual {
			x.programs = append(x.programs, x.programDifference(o, p, existing))
		}
		if p.kind == kindEvent && existing != nil && x.programObstacle(p, existing) == "" { // it would change the rows of the copy
			x.removals = append(x.removals, ddl.Difference{
				Object: o, Suspends: true, Statements: x.dropStatements(existing), Undo: x.createStatements(existing, existing),
			})
		}
	}
	x.programs = slices.Concat(x.programs, x.lostTriggers(), x.hiddenKinds())
	return nil
}

// lostTriggers returns an obstacle for each trigger that is left out although its table is not. Unlike a missing view, that causes no error.
func (x *comparison) lostTriggers() (found []ddl.Difference) {
	for _, p := range x.from.programs {
		if o := x.object(p.kind, p.name); p.kind == kindTrigger && x.leftOut[o] && x.isSelected(p.table) {
			found = append(found, ddl.Difference{
				Object: o, Table: x.name(p.table), Phase: ddl.Cutover,
				Obstacle: "it uses a table or a column that is excluded or renamed, so it is not copied; accept that, and give the target what it needs of it",
			})
		}
	}
	return found
}

// hasProgram reports whether the target's program, which may be nil, is the one that it should have.
func (x *comparison) hasProgram(ctx context.Context, p, existing *program) (bool, error) {
	switch {
	case existing == nil, x.databaseObstacle(p) != "":
		return false, nil
	case x.to.listsAccounts && existing.definer != "" && !x.to.accounts[existing.definer]: // as from a dump; it fails when it runs
		return false, nil
	case p.equals(existing):
		return true, nil
	case p.kind == kindView && p.text != "" && p.collation == existing.collation:
		return x.printsAlike(ctx, p, existing)
	}
	return false, nil
}

func (x *comparison) programDifference(o ddl.Object, p, existing *program) ddl.Difference {
	d := ddl.Difference{Object: o, Phase: ddl.Current, Missing: existing == nil, Obstacle: x.programObstacle(p, existing)}
	if d.Obstacle == "" {
		d.Statements = x.createStatements(p, existing)
	}
	if p.kind == kindTrigger || p.kind == kindEvent {
		if d.Phase, d.Undo = ddl.Cutover, []string{p.dropStatement()}; existing != nil && existing.text != "" && d.Obstacle == "" {
			d.Undo = x.createStatements(existing, existing)
		}
	}
	if p.kind == kindTrigger {
		d.Table = x.name(p.table)
	}
	if p.kind == kindView && x.awaitsTable(p) {
		d.Phase = ddl.Cutover
	}
	return d
}

// awaitsTable reports whether the target still has a table in the place of a view, or lacks one that the view may use.
func (x *comparison) awaitsTable(view *program) bool {
	return x.to.table(view.name) != nil || slices.ContainsFunc(lex(view.text, "").names(), func(name string) bool {
		return x.from.table(name) != nil && x.to.table(name) == nil && x.isSelected(name)
	})
}

// displayWidth matches the integer that a function returns, which MySQL 8 prints without a width.
var displayWidth = regexp.MustCompile(`(\) RETURNS \w*int)\(\d+\)`)

// equals reports whether the target's program is this one. A trigger's text is as the user wrote it, so a dump has other quotes in its
// beginning.
func (p *program) equals(theirs *program) bool {
	a, b := *p, *theirs
	for _, p := range []*program{&a, &b} {
		p.name, p.table, p.definer, p.definerAt = "", strings.ToLower(p.table), "", 0
		p.mode = strings.Join(slices.Sorted(strings.SplitSeq(p.mode, ",")), ",")
		if ts := lex(p.text, p.mode); p.kind == kindTrigger && ts.has("FOR", "EACH", "ROW") {
			p.text = p.text[ts[ts.find("FOR", "EACH", "ROW")+2].to:]
		}
		p.text = displayWidth.ReplaceAllString(strings.TrimSpace(p.text), "$1")
	}
	return a.text != "" && a == b
}

func (x *comparison) adaptProgram(p program) *program {
	p.text, p.collation, p.databaseCollation = x.translate(p.text, p.mode), x.collation(p.collation), x.collation(p.databaseCollation)
	unknown := []string{"TIME_TRUNCATE_FRACTIONAL"} // which is what MariaDB does
	if !x.to.isMariaDB() && !strings.HasPrefix(x.to.variables["version"], "5.") {
		unknown = []string{"NO_AUTO_CREATE_USER", "NO_FIELD_OPTIONS", "NO_KEY_OPTIONS", "NO_TABLE_OPTIONS"} // they affect no program
	} else if !x.to.isMariaDB() {
		unknown = nil
	}
	p.mode = strings.Join(slices.DeleteFunc(strings.Split(p.mode, ","), func(mode string) bool { return slices.Contains(unknown, mode) }), ",")
	return &p
}

// selectPrograms returns the programs that use nothing that is left out or renamed, each after those that it uses.
func (x *comparison) selectPrograms() (selected []*program) {
	byName, isSelected := map[string][]*program{}, map[*program]bool{}
	for _, p := range x.from.programs {
		if p.kind != kindTrigger && p.kind != kindEvent {
			byName[strings.ToLower(p.name)] = append(byName[strings.ToLower(p.name)], p)
		}
	}
	var visit func(p *program) bool
	visit = func(p *program) bool {
		if ok, seen := isSelected[p]; seen {
			return ok
		}
		isSelected[p] = true // routines may call each other
		ts := lex(p.text, p.mode)
		ok := !x.isExcluded(p) && !x.usesLeftOut(ts)
		for i, t := range ts {
			for _, used := range byName[strings.ToLower(t.text)] {
				if t.isName() && x.mayUse(p, used, ts, i) {
					ok = visit(used) && ok
				}
			}
		}
		if isSelected[p], x.leftOut[x.object(p.kind, p.name)] = ok, !ok; ok {
			selected = append(selected, p)
		}
		return ok
	}
	for _, p := range x.from.programs {
		visit(p)
	}
	return selected
}

func (x *comparison) isExcluded(p *program) bool {
	rest := sqldb.Selection{ExcludeTables: x.selection.ExcludeTables}
	return p.kind == kindView && !rest.Includes(x.name(p.name)) || p.kind == kindTrigger && !x.keepsName(p.table)
}

// mayUse reports whether a token that has the name of a program stands for it, and not for a column.
func (x *comparison) mayUse(p, used *program, ts tokens, i int) bool {
	if used.kind == kindView {
		return x.isTableName(ts, i)
	}
	return ts.at(i+1).is("(") || ts.at(i-1).is("CALL") || strings.HasPrefix(used.kind, "package") && p.kind != "package"
}

// isTableName reports whether a token is where a table may be named.
func (x *comparison) isTableName(ts tokens, i int) bool {
	if x.isDatabase(ts, i-2) {
		i -= 2
	}
	for ts.at(i - 1).is("(") {
		i--
	}
	if !ts.at(i - 1).is(",") {
		return ts.at(i-1).is("FROM", "JOIN", "STRAIGHT_JOIN", "INTO", "UPDATE", "TABLE", "TRUNCATE", "INSERT", "REPLACE", "IGNORE")
	}
	for j := i - 2; j >= 0 && ts[j].depth >= ts[i].depth; j-- {
		if ts[j].depth == ts[i].depth && ts[j].is("FROM", "UPDATE", "SELECT", "SET", "BY", "INTO", ";") {
			return ts[j].is("FROM", "UPDATE")
		}
	}
	return false
}

func (x *comparison) keepsName(table string) bool {
	return x.isSelected(table) && x.targetName(table) == table
}

// usesLeftOut reports whether a text names a table or a sequence that the target lacks under that name, or a table and an excluded column of it.
func (x *comparison) usesLeftOut(ts tokens) bool {
	checked := map[*table]bool{}
	for i, t := range ts {
		if x.from.sequences[t.text] != nil && t.isName() && !x.copiesSequence(t.text) {
			return true
		}
		used := x.from.table(t.text)
		if !t.isName() || used == nil || checked[used] || !x.isTableName(ts, i) && !ts.at(i-1).is("ON") {
			continue
		}
		if checked[used] = true; !x.keepsName(used.name) || slices.ContainsFunc(ts, func(t token) bool {
			return t.isName() && len(x.selection.ExcludeColumns) > 0 && used.column(t.text) != nil && x.excludes(used.name, used.column(t.text).name)
		}) {
			return true
		}
	}
	return false
}

// privilegeToSee returns the privilege without which a user does not see all programs of a kind, if the user lacks it.
func (c *catalog) privilegeToSee(kind string) string {
	privilege := map[string]string{kindView: "SELECT", kindTrigger: "TRIGGER", kindEvent: "EVENT"}[kind]
	switch {
	case privilege == "" && !c.listsRoutines:
		return c.routinesGrant()
	case privilege != "" && !c.grants.Has(privilege, ""):
		return c.grant(privilege)
	}
	return ""
}

func (c *catalog) routinesGrant() string {
	if c.isMariaDB() || strings.HasPrefix(c.variables["version"], "5.") {
		return "GRANT SELECT ON mysql.proc TO " + c.grants.Account
	}
	return "GRANT SHOW_ROUTINE ON *.* TO " + c.grants.Account
}

// hiddenKinds returns an obstacle for each kind of which the source may have more than its user sees.
func (x *comparison) hiddenKinds() (found []ddl.Difference) {
	for _, kind := range []string{kindView, "routine", kindTrigger, kindEvent} {
		grant := x.from.privilegeToSee(kind)
		lacks := func(t *table) bool { return x.keepsName(t.name) && !x.from.grants.Has("TRIGGER", t.name) }
		if grant == "" || kind == kindView && len(x.selection.Tables) > 0 || kind == kindTrigger && !slices.ContainsFunc(sorted(x.from.tables), lacks) {
			continue
		}
		found = append(found, ddl.Difference{
			Object: ddl.Object{Kind: "hidden", Name: kind + "s"}, Phase: ddl.Cutover,
			Obstacle: "the source's user may not see whether there are any. Run there: " + grant,
		})
	}
	return found
}

func (x *comparison) programObstacle(p, existing *program) string {
	read := map[string]string{kindView: "SHOW VIEW", kindTrigger: "TRIGGER", kindEvent: "EVENT"}[p.kind]
	write := cmp.Or(map[string]string{kindView: "CREATE VIEW, SHOW VIEW"}[p.kind], read, "CREATE ROUTINE, ALTER ROUTINE, EXECUTE")
	isLogged := p.kind == kindTrigger || p.kind == "function"
	switch {
	case p.broken:
		return "it does not work in the source, where it uses a table, a column or a function that does not exist; drop it there"
	case p.text == "" && read == "":
		return "the source's user may not read it. Run there: " + x.from.routinesGrant()
	case p.text == "":
		return "the source's user may not read it. Run there: " + x.from.grant(read)
	case x.databaseObstacle(p) != "":
		return x.databaseObstacle(p)
	case existing != nil && existing.text == "" && read == "":
		return "the target's user may not read it. Run there: " + x.to.routinesGrant()
	case slices.ContainsFunc(strings.Split(write, ", "), func(privilege string) bool { return !x.to.grants.Has(privilege, p.table) }):
		return "the target's user may not create it. Run there: " + x.to.grant(write)
	case isLogged && x.to.variables["log_bin"] == "ON" && x.to.variables["log_bin_trust_function_creators"] == "OFF" &&
		!x.to.grants.HasGlobal("SUPER", "SET_USER_ID", "SET_ANY_DEFINER"):
		return "the target has a binlog, so only a user with SUPER may create it. Run there: SET GLOBAL log_bin_trust_function_creators = ON"
	}
	return ""
}

// dropPrograms finds the target's programs that the source lacks, also among the suspended triggers.
func (x *comparison) dropPrograms(ctx context.Context) error {
	exists := map[string]bool{}
	for _, p := range x.from.programs {
		exists[x.key(p)] = true
	}
	isSurplus := func(p *program) bool { return !exists[x.key(p)] && x.from.privilegeToSee(p.kind) == "" }
	for _, p := range x.to.programs {
		if isSurplus(p) {
			d := ddl.Difference{Object: x.object(p.kind, p.name), Phase: ddl.Current, Surplus: true, Statements: x.dropStatements(p)}
			if p.kind == kindView && x.from.table(p.name) != nil { // it is in the way
				d.Phase = ddl.Open
			}
			x.removals = append(x.removals, d)
		}
	}
	suspended, err := x.target.Rows(ctx, "SELECT name FROM "+sqldb.TriggersTable)
	for _, row := range suspended {
		if isSurplus(&program{kind: kindTrigger, name: row[0]}) {
			x.removals = append(x.removals, ddl.Difference{
				Object: x.object(kindTrigger, row[0]), Phase: ddl.Current, Surplus: true,
				Statements: []string{"DELETE FROM " + sqldb.TriggersTable + " WHERE name = " + sqldb.MySQL.Text(row[0])},
			})
		}
	}
	if isGone(err) || isDenied(err) {
		return nil
	}
	return err
}
