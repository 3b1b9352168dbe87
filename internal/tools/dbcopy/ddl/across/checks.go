package across

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/schema/sqlcatalog"
	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// Checks come at the cutover. Before it, the source could drop one and write a row that the sink would then fail on.

const checkKind = "check"

var (
	validJSON   = regexp.MustCompile("^json_valid\\((`(?:[^`]|``)*`)\\)$")
	mysqlLabels = regexp.MustCompile(mysqlString)
)

func checkName(check sqlcatalog.Check) string {
	if check.Column != "" {
		return check.Column + "_" + check.Name
	}
	return check.Name
}

func (c *comparison) compareChecks(t *table) {
	for _, check := range t.objects.Checks {
		o, domain := c.note(t.object(checkKind, checkName(check))), t.byName[check.Column]
		if check.Column == "" && c.mentionsLeftOut(t, check.Expression) || check.Column != "" && (domain == nil || domain.waits || c.hasDomain(domain)) {
			continue
		}
		sql, obstacle := c.translateCheck(t, check, domain)
		switch {
		case sql == "" && obstacle == "", c.hasCheck(t, checkName(check), sql, check.Expression):
		case obstacle != "":
			t.lack(o, obstacle+"; create a check with its name in the target")
		default:
			c.addCheck(t, o, checkName(check), sql)
		}
	}
	for _, col := range t.columns {
		if labels := labelsOf(col.Column); labels != nil && col.isAlterable() {
			c.compareLabels(t, col, labels)
		}
		c.compareSign(t, col)
	}
}

// compareSign keeps negative numbers out of the copy of an unsigned column, unless the user has chosen its type.
func (c *comparison) compareSign(t *table, col *column) {
	isUnsigned := c.from == sqldb.MySQL && strings.HasSuffix(strings.TrimSuffix(col.Declared, " zerofill"), " unsigned")
	if !isUnsigned || c.to == c.from || col.given || !col.isAlterable() || c.to == sqldb.PostgreSQL && !c.shapeOf(col.def.declared).isNumber() {
		return
	}
	name, condition := t.name.Table+"_"+col.def.name+"_unsigned", c.to.Quote(col.def.name)+" >= 0"
	if o := c.note(t.object("unsigned", col.Name)); !c.hasCheck(t, name, condition) {
		c.addCheck(t, o, name, condition)
	}
}

// hasDomain reports whether the user has given a column of a domain a type that is not built in, and so presumably that domain.
func (c *comparison) hasDomain(col *column) bool {
	const firstUserOID = 16384
	return col.given && col.copy.Details.TypeOID >= firstUserOID
}

// validatedColumn returns the column of a check that does nothing but ask for JSON, or nil.
func (t *table) validatedColumn(check sqlcatalog.Check) *column {
	if found := validJSON.FindStringSubmatch(withoutParentheses(check.Expression)); found != nil {
		return t.byName[identifier(found[1])]
	}
	return nil
}

// translateCheck returns neither a condition nor an obstacle if the type of a column does the work of the check.
func (c *comparison) translateCheck(t *table, check sqlcatalog.Check, domain *column) (sql, obstacle string) {
	if col := t.validatedColumn(check); col != nil {
		switch name := c.to.Quote(col.def.name); {
		case isDocument(c.shapeOf(col.def.declared)):
			return "", ""
		case c.to == sqldb.PostgreSQL:
			return name + " IS NULL OR " + name + "::json IS NOT NULL", ""
		default:
			return name + " IS NULL OR json_valid(" + name + ")", ""
		}
	}
	sql, ok := c.translateCondition(t, check.Expression, domain)
	switch {
	case !ok:
		return "", check.Expression + " cannot be translated"
	case check.Unvalidated && c.to == sqldb.MySQL:
		return sql, "it is NOT VALID, but MySQL would check the old rows too"
	case slices.ContainsFunc(append(c.mentionedColumns(t, check.Expression), check.Column), func(name string) bool { return c.forbidsCheck(t, name) }):
		return sql, "MySQL allows no check on a column that counts, or that a foreign key changes"
	}
	return sql, ""
}

func (c *comparison) forbidsCheck(t *table, name string) bool {
	changes := func(k sqlcatalog.ForeignKey) bool {
		return slices.Contains(k.Columns, name) && (k.OnDelete == "SET NULL" || k.OnUpdate == "SET NULL" || k.OnUpdate == "CASCADE")
	}
	return c.to == sqldb.MySQL && t.byName[name] != nil && (t.byName[name].def.autoIncrement || slices.ContainsFunc(t.objects.ForeignKeys, changes))
}

// hasCheck reports whether the copy has a check with a name, or with one of some conditions.
func (c *comparison) hasCheck(t *table, name string, conditions ...string) bool {
	if c.to == sqldb.SQLite {
		definition := squeeze(t.has.Definition) + ","
		return slices.ContainsFunc(t.candidates(name), func(name string) bool { return strings.Contains(definition, "constraint"+squeeze(name)+"check") }) ||
			slices.ContainsFunc(conditions, func(sql string) bool { return strings.Contains(definition, "check"+squeeze(sql)+",") })
	}
	return slices.ContainsFunc(t.has.Checks, func(theirs sqlcatalog.Check) bool {
		return t.isNamed(theirs.Name, name) || slices.ContainsFunc(conditions, func(sql string) bool { return squeeze(sql) == squeeze(theirs.Expression) })
	})
}

func (c *comparison) addCheck(t *table, o ddl.Object, name, condition string) {
	name = c.to.Quote(c.pickName(c.constraintScope(t.name), t, name))
	constraint := "CONSTRAINT " + name + " CHECK (" + condition + ")"
	if c.to == sqldb.SQLite {
		t.addConstraint(o, constraint)
		return
	}
	t.add(ddl.Difference{
		Object: o, Phase: ddl.Cutover, Missing: true, Statements: []string{c.addConstraintSQL(t, name, constraint)},
		Undo: []string{c.alterTable(t, "DROP CONSTRAINT "+name)},
	})
}

// addConstraintSQL returns the statement that adds a check or a foreign key. The source may have old rows that violate it, since MySQL
// does not always look. In PostgreSQL it then stays NOT VALID, and still holds for all new values.
func (c *comparison) addConstraintSQL(t *table, quotedName, constraint string) string {
	if c.to != sqldb.PostgreSQL {
		return c.alterTable(t, "ADD "+constraint)
	}
	return c.alterTable(t, "ADD "+constraint+" NOT VALID") + "; DO " +
		c.text("BEGIN "+c.alterTable(t, "VALIDATE CONSTRAINT "+quotedName)+"; EXCEPTION WHEN integrity_constraint_violation OR data_exception THEN END")
}

// labelsOf returns the values of an enum, or nil.
func labelsOf(c *sqldb.Column) (labels []string) {
	if c.Type != "enum" || c.Dimensions > 0 {
		return nil
	} else if c.Labels != nil {
		return c.Labels
	}
	for _, found := range mysqlLabels.FindAllStringSubmatch(c.Declared, -1) {
		labels = append(labels, unquote(sqldb.MySQL, found[1]))
	}
	return labels
}

// compareLabels keeps other values out of the copy of an enum. That is text with a check, unless it is an enum too.
func (c *comparison) compareLabels(t *table, col *column, labels []string) {
	o, name := c.note(t.object("enum", col.Name)), t.name.Table+"_"+col.def.name+"_enum"
	condition := c.to.Quote(col.def.name) + " IN (" + c.list(labels) + ")"
	switch {
	case col.copy != nil && labelsOf(col.copy) != nil:
		c.addLabels(t, col, o, labels)
	case len(labels) == 0, c.from == c.to, c.hasCheck(t, name, condition):
	case c.mayHideCharacters(col, strings.Join(labels, "")):
		t.lack(o, "MySQL may show its values with question marks in place of other characters; create a check named "+name+" in the target")
	default:
		c.addCheck(t, o, name, condition)
	}
}

func (c *comparison) addLabels(t *table, col *column, o ddl.Object, labels []string) {
	theirs := labelsOf(col.copy)
	missing := slices.DeleteFunc(slices.Clone(labels), func(label string) bool { return slices.Contains(theirs, label) })
	switch {
	case len(missing) == 0:
	case c.to == sqldb.MySQL:
		c.alter(t, col, change{object: o, edit: func(d *definition) { d.declared = "enum(" + c.list(append(theirs, missing...)) + ")" }})
	default:
		d := ddl.Difference{Object: o}
		for _, label := range missing {
			statement := fmt.Sprintf("ALTER TYPE %s ADD VALUE IF NOT EXISTS %s", col.copy.Declared, c.text(label))
			if i := slices.Index(labels, label); i > 0 {
				statement += " AFTER " + c.text(labels[i-1])
			}
			d.Statements = append(d.Statements, statement)
		}
		t.add(d)
	}
}

// dropSurplusConstraints drops the checks and the foreign keys that the source no longer has.
func (c *comparison) dropSurplusConstraints(t *table) {
	for _, theirs := range t.has.Checks {
		o, had := c.had(t.object(checkKind, theirs.Name))
		isPresent := slices.ContainsFunc(t.objects.Checks, func(ours sqlcatalog.Check) bool { return strings.EqualFold(checkName(ours), theirs.Name) })
		if had && !isPresent && theirs.Column == "" && t.copy.Column(theirs.Name) == nil {
			t.add(ddl.Difference{Object: o, Surplus: true, Statements: []string{c.alterTable(t, "DROP CONSTRAINT "+c.to.Quote(theirs.Name))}})
		}
	}
	c.dropSurplusForeignKeys(t)
}
