package mysql

import (
	"cmp"
	"context"
	"fmt"
	"math/big"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
)

// tableComparison compares one table.
type tableComparison struct {
	*comparison
	source     *table
	want, have *table // have is nil if the target lacks it
	isEmpty    bool   // the target's; only known if it differs
}

func (x *comparison) compareTables(ctx context.Context) error {
	for _, t := range x.to.tables {
		for _, p := range t.all(kindCheck) {
			x.checks[strings.ToLower(p.name)] = t.name
		}
	}
	var pairs []*tableComparison
	copies := map[*table]bool{}
	for _, source := range sorted(x.from.tables) {
		t := &tableComparison{comparison: x, source: source, have: x.to.table(x.targetName(source.name))}
		if copies[t.have] = true; !x.isSelected(source.name) {
			continue
		}
		if err := t.compare(ctx); err != nil && !isGone(err) {
			return fmt.Errorf("compare the table %s: %w", x.name(source.name), err)
		} else if err == nil && t.want != nil {
			pairs = append(pairs, t)
		}
	}
	for _, theirs := range sorted(x.to.tables) {
		if name := x.sourceName(theirs.name); !copies[theirs] && name != "" && x.isSelected(name) && x.from.grants.Has("SELECT", name) {
			x.removals = append(x.removals, ddl.Difference{
				Object: x.object(ddl.Table, name), Table: x.name(name), Phase: ddl.Cutover, Surplus: true, Statements: []string{"DROP TABLE " + quote(theirs.name)},
			})
		}
	}
	for _, t := range pairs { // now that the columns at both ends are known
		t.compareForeignKeys()
	}
	x.rounded = slices.DeleteFunc(pairs, func(t *tableComparison) bool {
		return !slices.ContainsFunc(t.want.columns, func(c *column) bool { return c.floatDefault() != "" })
	})
	return nil
}

func (t *tableComparison) compare(ctx context.Context) (err error) {
	if obstacle := t.denial(); obstacle != "" {
		t.changes = append(t.changes, ddl.Difference{Object: t.listed(ddl.Table, t.source.name), Table: t.name(t.source.name), Obstacle: obstacle})
		return nil
	}
	t.want = t.adapt(t.source)
	t.checkHistory()
	understood := !t.crossesFlavors() || !t.want.versioned && len(t.want.all(kindPeriod)) == 0
	if understood && (t.crossesFlavors() || t.have != nil && t.differsInText()) {
		understood, err = t.probe(ctx, t.want)
	}
	if !understood || err != nil {
		t.want, t.unspoken = nil, append(t.unspoken, t.source.name)
		return err
	}
	t.list()
	if err := t.ensureTable(ctx); err != nil {
		return err
	}
	t.compareOptions()
	t.dropParts()
	if err := t.compareColumns(ctx); err != nil {
		return err
	}
	t.addIndexes()
	t.addChecks()
	t.comparePartitions()
	t.compareEngine()
	t.addAutoIncrement()
	return t.compareCounter(ctx)
}

// ensureTable creates the table if ALTER TABLE cannot make it the source's. Otherwise it finds out whether it has rows, if that matters.
func (t *tableComparison) ensureTable(ctx context.Context) error {
	key := t.want.rowKey()
	switch {
	case t.have == nil || t.differsInPeriods():
		return t.create(ctx, ddl.Open)
	case key == nil || t.want.versioned: // it is not followed, but filled again
		t.isEmpty = true
		return nil
	case !t.differsInText() && !t.differsInNames():
		return nil
	}
	hasRows, err := t.to.hasRows(ctx, t.have.name, "true", 0)
	t.isEmpty = !hasRows
	if hasRows && slices.ContainsFunc(key.columns(), func(name string) bool { return t.have.column(name) == nil }) { // its rows lack their keys
		return t.create(ctx, ddl.Loaded)
	}
	return err
}

func (t *tableComparison) denial() string {
	switch {
	case t.from.denied[t.source.name]:
		return "the source's user may not read its definition. Run there: " + t.from.grant("SELECT")
	case t.have == nil && slices.ContainsFunc(t.source.columns, func(c *column) bool { return c.doubted && strings.Count(c.typ, "'?'") > 1 }):
		return t.doubt()
	case t.have != nil && t.to.denied[t.have.name]:
		return "the target's user may not read its definition. Run there: " + t.to.grant("SELECT")
	}
	return ""
}

// checkHistory reports the former rows of a system-versioned table, if the target cannot take them.
func (t *tableComparison) checkHistory() {
	byTransaction := slices.ContainsFunc(t.want.columns, func(c *column) bool { return c.has("ROW", "START") && baseType(c.typ) != "timestamp" })
	if t.want.versioned && (byTransaction || t.to.variables["system_versioning_insert_history"] == "") {
		t.constraints = append(t.constraints, t.obstacle(kindHistory, "", "only its current rows are copied; its history needs MariaDB 10.11 in the target, and times as its period"))
	}
}

// obstacle returns a difference of the table that keeps it from being finished.
func (t *tableComparison) obstacle(kind, name, text string) ddl.Difference {
	d := t.difference(kind, name, ddl.Cutover)
	d.Statements, d.Obstacle = nil, text
	return d
}

// differsInText reports whether a column or a part of the target is not known to equal the source's of the same name.
func (t *tableComparison) differsInText() bool {
	return slices.ContainsFunc(t.want.columns, func(c *column) bool { return t.have.column(c.name) != nil && !c.equals(t.have.column(c.name)) }) ||
		slices.ContainsFunc(t.want.parts, func(p *part) bool { return t.have.part(p) != nil && !p.equals(t.have.part(p)) })
}

// differsInNames reports whether the target lacks a column or the key, has the columns in another order, or has other partitions.
func (t *tableComparison) differsInNames() bool {
	key := t.want.rowKey()
	return !slices.EqualFunc(t.want.columns, t.have.columns, func(a, b *column) bool { return a.name == b.name }) ||
		key != nil && t.have.part(key) == nil || t.want.partitions != t.have.partitions
}

func (t *tableComparison) differsInPeriods() bool {
	return t.want.versioned != t.have.versioned || !slices.EqualFunc(t.want.all(kindPeriod), t.have.all(kindPeriod), (*part).equals)
}

// list notes the objects of the table.
func (t *tableComparison) list() {
	t.listed(ddl.Table, t.source.name)
	for _, c := range t.want.columns {
		t.listed(ddl.Column, t.source.name, c.name)
	}
	for _, p := range t.want.parts {
		t.listed(p.kind, t.source.name, p.name)
	}
	for _, o := range t.want.options {
		t.listed(kindOption, t.source.name, strings.Trim(o.name, "`"))
	}
	if t.want.partitions != "" {
		t.listed(kindPartitions, t.source.name)
	}
}

// difference returns a difference of the table, which some clauses of ALTER TABLE resolve, each in a statement of its own.
func (t *tableComparison) difference(kind, name string, phase ddl.Phase, clauses ...string) ddl.Difference {
	o := t.object(kind, t.source.name, name)
	if name == "" {
		o = t.object(kind, t.source.name)
	}
	return ddl.Difference{Object: o, Table: t.name(t.source.name), Phase: phase, Statements: t.alter(clauses...)}
}

func (t *tableComparison) alter(clauses ...string) (statements []string) {
	for _, clause := range clauses {
		statements = append(statements, "ALTER TABLE "+quote(t.want.name)+" "+clause)
	}
	return t.inTableSession(t.want, statements...)
}

// once returns a phase, or Open for a table without rows.
func (t *tableComparison) once(phase ddl.Phase) ddl.Phase {
	if t.isEmpty {
		return ddl.Open
	}
	return phase
}

// inTableSession surrounds statements with the settings under which the target takes a definition as it is.
func (x *comparison) inTableSession(t *table, statements ...string) []string {
	if x.to.variables["explicit_defaults_for_timestamp"] == "OFF" &&
		slices.ContainsFunc(t.columns, func(c *column) bool { return strings.HasPrefix(c.typ, "timestamp") }) {
		statements = withSetting("explicit_defaults_for_timestamp", "ON", statements)
	}
	if x.to.variables["sql_generate_invisible_primary_key"] == "ON" {
		statements = withSetting("sql_generate_invisible_primary_key", "OFF", statements)
	}
	if t.versioned {
		statements = withSetting("system_versioning_alter_history", "KEEP", statements)
	}
	return statements
}

func withSetting(name, value string, statements []string) []string {
	return slices.Concat([]string{"SET " + name + " = " + value}, statements, []string{"SET " + name + " = DEFAULT"})
}

// smallTable is the number of rows below which an ALTER TABLE costs more than to maintain an index during the load.
const smallTable = 1000

// create adds the difference that creates the table, and goes on as if the target had the result.
func (t *tableComparison) create(ctx context.Context, phase ddl.Phase) (err error) {
	isLarge := false
	if slices.ContainsFunc(t.want.all(ddl.Index), func(p *part) bool { return !p.isUnique() }) {
		isLarge, err = t.from.hasRows(ctx, t.source.name, "true", smallTable)
	}
	first := *t.want
	first.engine, first.columns = t.workingEngine(t.want), slices.Clone(first.columns)
	first.parts = slices.DeleteFunc(slices.Clone(first.parts), func(p *part) bool {
		isEarly := p.kind == kindCheck && !t.isTaken(p) || p.kind == ddl.Index && (t.want.versioned || !p.isUnique() && !isLarge)
		return p.refusal != "" || !isEarly && !t.want.needs(p)
	})
	if first.engine != t.want.engine {
		first.options = slices.DeleteFunc(slices.Clone(first.options), func(o option) bool { return o.name != "COMMENT" })
	}
	if counted := first.countedByGroup(); counted != nil {
		first.columns[slices.Index(first.columns, counted)], first.counter = counted.withoutCounter(), ""
	}
	d := t.difference(ddl.Table, "", phase)
	d.Missing, d.Empties, d.Statements = t.have == nil, t.have != nil, t.inTableSession(t.want, first.createStatement())
	if d.Empties {
		d.Statements = append([]string{"DROP TABLE " + quote(t.have.name)}, d.Statements...)
	}
	t.changes, t.have = append(t.changes, d), first.asPrinted()
	return err
}

func (t *table) createStatement() string {
	text := "CREATE TABLE " + quote(t.name) + body(t.columns, t.parts, t.collation) + " ENGINE=" + t.engine
	if t.counter != "" {
		text += " AUTO_INCREMENT=" + t.counter
	}
	if text += optionsClause(t.options); t.versioned {
		text += " WITH SYSTEM VERSIONING"
	}
	if t.partitions != "" {
		text += "\n" + t.partitions
	}
	return text
}

func (t *table) asPrinted() *table {
	printed := *t
	printed.columns = nil
	for _, c := range t.columns {
		printed.columns = append(printed.columns, c.asPrinted())
	}
	return &printed
}

// compareOptions compares the collation and the options. Those of another engine come with that.
func (t *tableComparison) compareOptions() {
	if t.want.collation != t.have.collation { // first, as the columns inherit it
		t.changes = append(t.changes, t.difference(kindOption, "COLLATE", ddl.Open, collateClause(t.want.collation)))
	}
	applies := func(o option) bool { return t.want.engine == t.have.engine || o.name == "COMMENT" }
	for _, o := range t.want.options {
		if applies(o) && !strings.EqualFold(o.value, t.have.option(o.name)) || o.name == "COMMENT" && o.value != t.have.option(o.name) {
			t.changes = append(t.changes, t.difference(kindOption, strings.Trim(o.name, "`"), ddl.Current, o.name+"="+o.value))
		}
	}
	for _, o := range t.have.options {
		if applies(o) && t.want.option(o.name) == "" {
			d := t.difference(kindOption, strings.Trim(o.name, "`"), ddl.Current, o.name+"="+o.unset())
			d.Surplus = !strings.HasPrefix(o.value, "'created by weir copy ") // an earlier release has marked its tables so
			t.changes = append(t.changes, d)
		}
	}
}

// unset returns the value that removes an option.
func (o option) unset() string {
	switch o.name {
	case "COMMENT", "COMPRESSION":
		return "''"
	case "ENCRYPTION":
		return "'N'"
	case "KEY_BLOCK_SIZE", "MIN_ROWS", "MAX_ROWS", "AVG_ROW_LENGTH", "CHECKSUM", "DELAY_KEY_WRITE", "AUTOEXTEND_SIZE":
		return "0"
	}
	return "DEFAULT"
}

func (t *tableComparison) compareEngine() {
	working := &table{engine: t.workingEngine(t.have)}
	if working.engine != t.have.engine && t.engineObstacle(t.have) == "" { // as in a dump
		clause, undo := engineClause(t.have, working), engineClause(working, t.have)
		if counted := t.have.countedByGroup(); counted != nil {
			clause, undo = clause+", MODIFY "+counted.withoutCounter().definition(), undo+", MODIFY "+counted.definition()
		}
		d := t.difference(kindOption, "ENGINE", ddl.Open, clause)
		d.Suspends, d.Undo = true, t.alter(undo)
		t.changes = append(t.changes, d)
	}
	if t.want.engine != t.have.engine {
		d := t.difference(kindOption, "ENGINE", ddl.Cutover, engineClause(t.have, t.want))
		d.Undo, d.Obstacle = t.alter(engineClause(t.want, t.have)), t.engineObstacle(t.want)
		t.changes = append(t.changes, d)
	}
}

// engineClause changes the engine together with the options, which another engine may reject.
func engineClause(from, to *table) string {
	var unset []option
	for _, o := range from.options {
		if o.name != "COMMENT" && to.option(o.name) == "" {
			unset = append(unset, option{o.name, o.unset()})
		}
	}
	return "ENGINE=" + to.engine + optionsClause(unset) + optionsClause(to.options)
}

func optionsClause(options []option) string {
	var text strings.Builder
	for _, o := range options {
		text.WriteString(" " + o.name + "=" + o.value)
	}
	return text.String()
}

// compareCounter compares the next value of AUTO_INCREMENT, which the server keeps beyond the values of the rows.
func (t *tableComparison) compareCounter(ctx context.Context) error {
	counted := t.want.counted()
	if counted == nil {
		return nil
	}
	want, _ := new(big.Int).SetString(cmp.Or(t.want.counter, "1"), 10)
	have, _ := new(big.Int).SetString(cmp.Or(t.have.counter, "1"), 10)
	if have.Cmp(want) > 0 && t.have.column(counted.name) != nil {
		if isHeld, err := t.to.hasRows(ctx, t.have.name, quote(counted.name)+" >= "+want.String(), 0); isHeld || err != nil {
			return err
		}
	}
	if have.Cmp(want) != 0 {
		t.changes = append(t.changes, t.difference(kindCounter, "", ddl.Cutover, "AUTO_INCREMENT="+want.String()))
	}
	return nil
}
