package copies

import (
	"fmt"
	"strings"
)

// filledColumn returns a column of a kind that has no default, and adds one if there is none. Some rows get its first literals.
func (d *database) filledColumn(t *table, kind string) *column {
	fits := func(c column) bool { return c.kind == kind && c.defaultValue == "" && t.unindexed(c) }
	if d.anyColumn(t, fits) == nil {
		d.addColumn(t, column{name: d.newName("c"), kind: kind})
	}
	c := d.anyColumn(t, fits)
	d.insert(t)
	for i, literal := range columnTypes[kind].literals {
		if d.seesUpdates() {
			d.update(t, fmt.Sprintf("abs(id) %% %d = %d", len(columnTypes[kind].literals), i), fmt.Sprintf("`%s` = %s", c.name, literal))
		}
	}
	return c
}

// convert changes the kind of a column. Only PostgreSQL has the expression, in which %s is the column.
func (d *database) convert(t *table, from, to, expression string) bool {
	c := d.filledColumn(t, from)
	c.kind = to
	clause := "TYPE " + d.typeName(*c)
	if expression != "" {
		clause += " USING " + fmt.Sprintf(expression, "`"+c.name+"`")
	}
	return d.modify(t, c, clause)
}

func (d *database) retypeColumn(t *table) bool { return d.convert(t, "int", "name", "") }

func (d *database) eurosToCents(t *table) bool { return d.convert(t, "money", "bigint", "%s * 100") }

func (d *database) centsToEuros(t *table) bool { return d.convert(t, "int", "amount", "%s / 100.0") }

// changeValues halves numbers and keeps their type, or in MySQL rounds them.
func (d *database) changeValues(t *table) bool {
	if d.isPostgres() {
		return d.convert(t, "int", "int", "%s / 2")
	}
	return d.convert(t, "amount", "cents", "")
}

// addTimeZone converts times in the zone of the session, which is not UTC. MySQL's timestamp begins in 1970.
func (d *database) addTimeZone(t *table) bool {
	c := d.filledColumn(t, "time")
	d.update(t, fmt.Sprintf("`%s` < '1971-01-01'", c.name), fmt.Sprintf("`%s` = '2026-07-01 12:00:00'", c.name))
	d.run("SET %s", d.either("TimeZone = 'Europe/Berlin'", "time_zone = '+02:00'"))
	c.kind = "instant"
	return d.modify(t, c, "TYPE "+d.typeName(*c))
}

// renameLabel changes the case of an enum's label, which is the only rename that MySQL has.
func (d *database) renameLabel(t *table) bool {
	d.filledColumn(t, "mood")
	old := d.label
	if d.label = strings.ToUpper(old); d.label == old {
		d.label = strings.ToLower(old)
	}
	if d.isPostgres() {
		d.run("ALTER TYPE mood RENAME VALUE '%s' TO '$label'", old)
		return true
	}
	for _, t := range d.tables {
		for _, c := range t.columns {
			if c.kind == "mood" {
				d.modify(t, &c, "")
			}
		}
	}
	return true
}

func (d *database) addGeneratedColumn(t *table) bool {
	c := column{name: d.newName("c"), kind: "bigint", generated: d.either("STORED", pick(d.rand, []string{"STORED", "VIRTUAL"}))}
	t.columns = append(t.columns, c)
	d.alter(t, "ADD %s", d.definition(c))
	return true
}

// keepLongValue updates rows without changing their long values, which PostgreSQL's log then lacks.
func (d *database) keepLongValue(t *table) bool {
	long := d.filledColumn(t, "long").name
	c := d.anyColumn(t, func(c column) bool { return c.name != long })
	if c != nil {
		d.update(t, "true", fmt.Sprintf("`%s` = %s", c.name, d.literal(*c)))
	}
	return true
}

// addInterval needs a copy that has such a type.
func (d *database) addInterval(t *table) bool {
	return d.isPostgres() && !d.otherTarget && d.filledColumn(t, "interval") != nil
}

func (d *database) addMicroseconds(t *table) bool { return d.filledColumn(t, "micros") != nil }

// addZeroDate needs a copy that has such dates.
func (d *database) addZeroDate(t *table) bool {
	return !d.isPostgres() && !d.otherTarget && d.filledColumn(t, "zero") != nil
}
