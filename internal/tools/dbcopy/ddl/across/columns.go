package across

import (
	"context"
	"regexp"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
	"github.com/weirstream/weir/internal/tools/dbcopy/plan"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// column is a selected column of the source with its copy.
//
// Who made the copy decides how closely it follows. The user may have chosen uuid for char(36), or a default that stands in for a trigger,
// and that must stay. The sink knows only records, so it gives a new column a wider type, and as its default the value of the old rows; that
// must go. The catalogs cannot tell the two apart, so the ledger records which columns are the user's, and which came later.
type column struct {
	*sqldb.Column
	want plan.ColumnType
	copy *sqldb.Column // nil if the target lacks it
	def  *definition

	given bool // the user has made the copy, and the source's type is still the one that it was made for
	late  bool // it was added to a table that the target already had
	// hashed reports that it is too long for an index of MySQL, and is unique by its hash.
	hashed bool
	// waits reports that the sink is about to add it, so its definition is not known.
	waits bool
	// phase is that of its last difference. MySQL repeats the whole definition in each statement, so a later one must not come earlier.
	phase ddl.Phase
	// converts reports that one of its differences may change its values, and so for the same reason may all later ones.
	converts bool
}

// definition is a column of the target.
type definition struct {
	name, declared, collation string
	generated                 string // its expression, if it is about to be created
	notNull                   bool
	fallback                  string // its default as SQL, or ""
	value                     value  // what that default is
	autoIncrement             bool   // in MySQL and SQLite
	onUpdate                  string // in MySQL, the whole clause
	rest                      string // in MySQL, the other clauses
}

func (t *table) autoIncrement() *definition {
	if i := slices.IndexFunc(t.layout, func(d *definition) bool { return d.autoIncrement }); i >= 0 {
		return t.layout[i]
	}
	return nil
}

// definition returns a column of the copy by its exact name, or nil.
func (t *table) definition(name string) *definition {
	if i := slices.IndexFunc(t.layout, func(d *definition) bool { return d.name == name }); i >= 0 {
		return t.layout[i]
	}
	return nil
}

func (c *comparison) columnSQL(d *definition) string {
	parts := []string{c.to.Quote(d.name), d.declared}
	if d.collation != "" {
		parts = append(parts, "COLLATE", d.collation)
	}
	switch {
	case d.generated != "":
		parts = append(parts, "GENERATED ALWAYS AS ("+d.generated+") STORED")
	case d.notNull:
		parts = append(parts, "NOT NULL")
	case c.to == sqldb.MySQL: // the default for a TIMESTAMP depends on a setting
		parts = append(parts, "NULL")
	}
	if d.autoIncrement && c.to == sqldb.MySQL {
		parts = append(parts, "AUTO_INCREMENT")
	} else if d.fallback != "" {
		parts = append(parts, "DEFAULT", d.fallback)
	}
	return strings.Join(slices.DeleteFunc(append(parts, d.onUpdate, d.rest), func(part string) bool { return part == "" }), " ")
}

var onUpdateClause = regexp.MustCompile(`(?i)on update \w+(\(\d*\))?`)

func isInvisible(c *sqldb.Column) bool { return strings.Contains(c.Details.Extra, "INVISIBLE") }

func brackets(c *sqldb.Column) string { return strings.Repeat("[]", c.Dimensions) }

func (c *comparison) definitionOf(t *table, theirs *sqldb.Column) *definition {
	d := &definition{
		name: theirs.Name, declared: theirs.Declared + brackets(theirs), collation: theirs.Collation, notNull: theirs.NotNull,
		fallback: defaultSQL(c.Target, theirs), value: readDefault(c.Target, theirs), autoIncrement: theirs.Sequence.OfTable,
		onUpdate: onUpdateClause.FindString(theirs.Details.Extra),
	}
	if c.to != sqldb.MySQL {
		return d
	}
	if isInvisible(theirs) {
		d.rest = "INVISIBLE "
	}
	if theirs.Details.Comment != "" {
		d.rest += "COMMENT " + c.text(theirs.Details.Comment) + " "
	}
	for _, check := range t.has.Checks {
		if c.Target.MariaDB && check.Name == theirs.Name { // it is a part of the column, as in the type JSON
			d.rest += "CHECK (" + check.Expression + ")"
		}
	}
	d.rest = strings.TrimSpace(d.rest)
	return d
}

func (c *comparison) pairColumns(t *table) {
	types := c.ColumnTypes(t.Table)
	isKnown := slices.ContainsFunc(t.Columns, func(ours *sqldb.Column) bool { return c.facts.HasSeen(t.object(ddl.Column, ours.Name)) })
	for _, ours := range c.Selection.Columns(t.Table) {
		col := &column{Column: ours, want: types[ours]}
		if t.copy != nil {
			col.copy = t.copy.Column(ours.Name)
		}
		c.findOrigin(t, col, isKnown)
		switch _, isCreated := types[ours]; {
		case col.copy != nil:
			col.def = t.definition(col.copy.Name)
		case isCreated:
			col.def = &definition{name: ours.Name}
			t.layout = append(t.layout, col.def)
		default:
			continue
		}
		t.columns, t.byName[ours.Name] = append(t.columns, col), col
	}
}

// findOrigin records who has made the copy of a column. isKnown reports that an earlier comparison has seen the table.
func (c *comparison) findOrigin(t *table, col *column, isKnown bool) {
	o, added := c.note(t.object(ddl.Column, col.Name)), t.object("added column", col.Name)
	if t.copy == nil {
		return
	}
	if col.late = col.copy == nil || c.facts.HasSeen(added) || isKnown && !c.facts.HasSeen(o); col.late {
		c.note(added)
	}
	given, typed := t.object("given column", col.Name), t.object("given type", col.Name+" "+col.Declared+brackets(col.Column))
	if col.given = !t.created && !col.late && (!c.facts.HasSeen(given) || c.facts.HasSeen(typed)); col.given {
		c.objects = append(c.objects, typed, given)
	}
}

// isAlterable reports whether the copy of a column takes a type, a default and NOT NULL from the source.
func (col *column) isAlterable() bool {
	return !col.waits && col.want.Declared != "" && col.def.generated == "" && (col.copy == nil || col.copy.Generated == "")
}

// addColumn defines a column that the target lacks.
func (c *comparison) addColumn(t *table, col *column) {
	c.setType(col.def, col.want.Declared)
	if c.from == sqldb.PostgreSQL && c.to == c.from {
		col.def.generated = col.Generated
	}
	if t.copy == nil {
		col.def.notNull = hasColumn(t.key, col.def.name)
		return
	}
	d := ddl.Difference{Object: t.object(ddl.Column, col.Name), Missing: true, Statements: []string{c.alterTable(t, "ADD COLUMN "+c.columnSQL(col.def))}}
	switch {
	case col.want.Declared == "":
		d.Statements, d.Obstacle = nil, col.want.Limit
	case col.Class == sqldb.Geometry && !col.Details.HasDefault: // the sink would need PostGIS for it
	case c.isFollowed(t.Name) && col.def.generated == "":
		statement := d.Statements[0]
		d.Phase, d.Statements, col.waits = ddl.Current, nil, true
		d.Then = func(ctx context.Context) error { return c.addThroughSink(ctx, t, col, statement) }
		t.awaited, t.layout = append(t.awaited, d), slices.DeleteFunc(t.layout, func(def *definition) bool { return def == col.def })
		return
	}
	t.add(d)
}

// addThroughSink adds a column to a table that has had no change since it got that column.
//
// The old rows need the value that the source's have got. No catalog shows it once the default has changed, but the source connector has
// seen the migration, and tells the sink with each record. So one row is sent, unless no row has a value.
func (c *comparison) addThroughSink(ctx context.Context, t *table, col *column, statement string) error {
	// Qualified, or SQLite would take an unknown name for a string.
	probe := "SELECT t." + c.to.Quote(col.Name) + " FROM " + c.to.Qualified(t.name) + " t LIMIT 0"
	exists := func() bool {
		_, err := c.target.Rows(ctx, probe)
		return err == nil
	}
	if exists() {
		return nil
	}
	hasValues, err := c.source.HasRows(ctx, t.Table, c.from.Quote(col.Name)+" IS NOT NULL")
	if hasValues {
		err = c.host.SendRow(ctx, t.Table)
	}
	if err != nil || exists() {
		return err
	}
	if err := c.target.Exec(ctx, statement); err != nil && !exists() { // the sink may have been faster
		return err
	}
	return nil
}

// setType gives a definition a type, which may end with a collation. Text from PostgreSQL compares exactly, as it does there.
func (c *comparison) setType(d *definition, declared string) {
	kept := d.collation
	if d.declared, d.collation, _ = strings.Cut(declared, " COLLATE "); d.collation != "" || c.to != sqldb.MySQL || !isMySQLText(d.declared) {
		return
	}
	if d.collation = kept; kept == "" && c.from == sqldb.PostgreSQL {
		d.collation = c.ExactCollation()
	}
}

func isMySQLText(declared string) bool {
	name, _, _ := strings.Cut(strings.ToLower(declared), "(")
	return strings.HasSuffix(name, "char") || strings.HasSuffix(name, "text")
}

// change is a difference in the definition of a column.
type change struct {
	object ddl.Object
	phase  ddl.Phase
	edit   func(*definition)
	// postgres has the clauses of ALTER TABLE for PostgreSQL, and mysql those that come before MODIFY.
	postgres, mysql []string
	// reshapes reports that SQLite needs it for the rows. It gets the other changes at the cutover.
	reshapes bool
}

// alter adds a change of a column. For a table that is about to be created, it only edits the definition.
func (c *comparison) alter(t *table, col *column, ch change) {
	if c.to == sqldb.SQLite {
		if t.rebuildFor(ch.object, ch.phase, ch.reshapes) {
			ch.edit(col.def)
		}
		return
	}
	if ch.edit(col.def); t.copy == nil {
		return
	}
	clauses := ch.postgres
	if c.to == sqldb.MySQL {
		clauses = append(slices.Clone(ch.mysql), "MODIFY "+c.columnSQL(col.def))
	}
	col.phase = max(col.phase, ch.phase)
	t.add(ddl.Difference{Object: ch.object, Phase: col.phase, Converts: col.converts, Statements: []string{c.alterTable(t, clauses...)}})
}

func (c *comparison) alterClause(col *column, action string) string {
	return "ALTER " + c.to.Quote(col.def.name) + " " + action
}

// allowNull follows a column that has lost its NOT NULL.
func (c *comparison) allowNull(t *table, col *column) {
	isRequired := hasColumn(t.key, col.def.name) || col.def.value.kind == counter || col.copy.Details.NotNullDomain > 0
	if col.def.notNull && !col.NotNull && !isRequired {
		c.alter(t, col, change{
			object: t.object("nullable column", col.Name), edit: func(d *definition) { d.notNull = false },
			postgres: []string{c.alterClause(col, "DROP NOT NULL")}, reshapes: true,
		})
	}
}

// compareValues compares what a column does with the values of a statement.
func (c *comparison) compareValues(t *table, col *column) {
	if !col.isAlterable() {
		return
	}
	if ours := readDefault(c.Source, col.Column); ours.kind == counter {
		c.compareCounter(t, col)
	} else {
		c.compareDefault(t, col, ours)
		c.avoidRowID(t, col)
	}
	if col.NotNull && !col.def.notNull {
		c.alter(t, col, change{
			object: t.object("required column", col.Name), phase: ddl.Current, edit: func(d *definition) { d.notNull = true },
			postgres: []string{c.alterClause(col, "SET NOT NULL")},
		})
	}
	if clause := onUpdateClause.FindString(col.Details.Extra); c.to == sqldb.MySQL && clause != "" && col.def.onUpdate == "" {
		c.alter(t, col, change{object: t.object(touchKind, col.Name), edit: func(d *definition) { d.onUpdate = clause }})
	}
}

// dropSurplusColumns waits for the cutover if the sink writes the table. That has emptied such a column, and fills it again if the source
// adds one with its name.
func (c *comparison) dropSurplusColumns(t *table) {
	if t.copy == nil {
		return
	}
	phase := ddl.Open
	if c.isFollowed(t.Name) {
		phase = ddl.Cutover
	}
	for _, theirs := range t.copy.Columns {
		if t.Column(theirs.Name) == nil {
			o, _ := c.had(t.object(ddl.Column, theirs.Name))
			t.add(ddl.Difference{Object: o, Phase: phase, Surplus: true, Statements: []string{c.alterTable(t, "DROP COLUMN "+c.to.Quote(theirs.Name))}})
		}
	}
}
