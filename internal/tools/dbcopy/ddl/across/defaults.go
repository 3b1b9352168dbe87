package across

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// compareDefault compares any default but a counter. An expression that is not recognized in the target is the user's translation.
func (c *comparison) compareDefault(t *table, col *column, ours value) {
	o, theirs := t.object("default", col.Name), col.def.value
	ours = fitClock(col, c.withHiddenDefault(col, ours))
	sql, isTranslated := c.defaultFor(col, ours)
	// The target's default is known to be wrong if it is the sink's, or if the source has had one that the copy has translated.
	isStale := theirs.kind == literal && col.late || theirs.kind != none && theirs.kind != expression && c.facts.HasSeen(o)
	switch {
	case ours.kind == none:
		if isStale || theirs.kind == literal && t.created {
			c.setDefault(t, col, "", ours)
		}
	case !isTranslated && (theirs.kind == none || isStale):
		has := "has none"
		if theirs.kind != none {
			has = "has " + col.def.fallback
		}
		t.lack(o, fmt.Sprintf("%s cannot be translated, and the target's column %s; give it a default that does the same",
			cmp.Or(defaultSQL(c.Source, col.Column), ours.text), has))
	case !isTranslated:
	case c.isSameDefault(col, ours, theirs):
		c.note(o)
	default:
		c.note(o)
		c.setDefault(t, col, sql, ours)
	}
}

// withHiddenDefault adds the default that MySQL does not show: a required enum gets its first value, also in strict mode.
func (c *comparison) withHiddenDefault(col *column, v value) value {
	if labels := labelsOf(col.Column); v.kind == none && c.from == sqldb.MySQL && c.to != c.from && col.NotNull && labels != nil {
		return value{kind: literal, text: labels[0]}
	}
	return v
}

func (c *comparison) isSameDefault(col *column, ours, theirs value) bool {
	switch {
	case theirs.kind == expression: // on a column that is not the user's, it can only be the translation of a function
		return col.given || ours.kind != literal
	case ours.kind == literal && theirs.kind == literal:
		return isSameLiteral(col.Column, ours, theirs)
	}
	return ours.kind == fitClock(col, theirs).kind
}

// fitClock cuts the current time to what a column holds of it.
func fitClock(col *column, v value) value {
	switch {
	case v.kind != now:
	case col.Class == sqldb.Date && !v.isUTC:
		v.kind = today
	case col.Class == sqldb.Time && !v.isUTC:
		v.kind = timeOfDay
	}
	return v
}

func (c *comparison) setDefault(t *table, col *column, sql string, v value) {
	action := "SET DEFAULT " + sql
	if sql == "" {
		action = "DROP DEFAULT"
	}
	ch := change{
		object: t.object("default", col.Name), postgres: []string{c.alterClause(col, action)},
		edit: func(d *definition) { d.fallback, d.value, d.autoIncrement = sql, v, false },
	}
	if col.def.value.kind == counter && c.to == sqldb.PostgreSQL {
		ch.postgres = []string{c.alterClause(col, "DROP IDENTITY IF EXISTS"), ch.postgres[0]}
	}
	c.alter(t, col, ch)
}

// defaultFor returns a default as the copy of a column takes it, or false if it has no counterpart there.
func (c *comparison) defaultFor(col *column, v value) (string, bool) {
	switch {
	case v.kind == literal:
		return c.literalFor(col, v)
	case col.Dimensions > 0:
	case v.kind == now && col.Class == sqldb.Timestamp:
		return c.nowFor(col, v), true
	case v.kind == today && col.Class == sqldb.Date:
		return [...]string{sqldb.PostgreSQL: "CURRENT_DATE", sqldb.MySQL: "(curdate())", sqldb.SQLite: "CURRENT_DATE"}[c.to], true
	case v.kind == timeOfDay && col.Class == sqldb.Time && col.Type != "timetz":
		digits := min(v.digits, col.Scale)
		return [...]string{
			sqldb.PostgreSQL: fmt.Sprintf("LOCALTIME(%d)", digits), sqldb.MySQL: fmt.Sprintf("(curtime(%d))", digits), sqldb.SQLite: "CURRENT_TIME",
		}[c.to], true
	case v.kind == randomUUID && (col.Class == sqldb.UUID || col.Class == sqldb.Text):
		return c.uuidFor(col)
	}
	return "", false
}

// nowFor returns the current time for a timestamp. An instant is stored in UTC where the type has no zone, as the sink does.
func (c *comparison) nowFor(col *column, v value) string {
	digits, isUTC := min(v.digits, col.Scale), v.isUTC || c.isInstant(col)
	have := c.shapeOf(col.def.declared)
	switch {
	case c.to == sqldb.SQLite && digits > 0:
		return "(strftime('%Y-%m-%d %H:%M:%f', 'now'))"
	case c.to == sqldb.SQLite:
		return "CURRENT_TIMESTAMP"
	case c.to == sqldb.PostgreSQL && isUTC && have.family == "timestamp":
		return "timezone('utc', " + c.postgresNow(digits) + ")"
	case c.to == sqldb.PostgreSQL:
		return c.postgresNow(digits)
	case isUTC && !strings.HasPrefix(strings.ToLower(col.def.declared), "timestamp"):
		return fmt.Sprintf("(utc_timestamp(%d))", digits)
	case digits == have.scale && have.family == "timestamp":
		return fmt.Sprintf("CURRENT_TIMESTAMP(%d)", digits)
	}
	return fmt.Sprintf("(now(%d))", digits)
}

// postgresNow cuts the time if the source does. PostgreSQL rounds it, so a new row would often lie in the future.
func (c *comparison) postgresNow(digits int) string {
	if c.from == sqldb.MySQL && digits <= 3 {
		return "date_trunc('" + map[bool]string{false: "milliseconds", true: "second"}[digits == 0] + "', CURRENT_TIMESTAMP)"
	}
	return fmt.Sprintf("CURRENT_TIMESTAMP(%d)", digits)
}

// uuidFor returns a random UUID. MySQL's own function is not used for PostgreSQL's, because its values can be guessed.
func (c *comparison) uuidFor(col *column) (string, bool) {
	const parts = `hex(R(4)), '-', hex(R(2)), '-4', substr(hex(R(2)), 2), '-a', substr(hex(R(2)), 2), '-', hex(R(6))`
	switch {
	case c.to == sqldb.PostgreSQL:
		return "gen_random_uuid()", true
	case c.to == sqldb.SQLite:
		return "(lower(" + strings.NewReplacer("R(", "randomblob(", ", 2)", ", 2)", ", ", " || ").Replace(parts) + "))", true
	case c.from == sqldb.MySQL:
		return "(uuid())", true
	}
	return "(lower(concat(" + strings.ReplaceAll(parts, "R(", "random_bytes(") + ")))", c.hasRandomBytes && c.shapeOf(col.def.declared).family != bytes
}

func (c *comparison) literalFor(col *column, v value) (string, bool) {
	have := c.shapeOf(col.def.declared)
	text, ok := plainText(col.Column, v)
	switch {
	case c.from == c.to && c.to == sqldb.PostgreSQL:
		return c.text(v.text), true
	case !ok || c.mayHideCharacters(col, text):
		return "", false
	case col.Dimensions == 0 && (col.Class == sqldb.Bytes || col.Class == sqldb.Bits):
		return c.binaryFor(col, text, have)
	case c.to == sqldb.MySQL && isMySQLLarge(col.def.declared):
		return "(" + c.text(text) + ")", true
	case c.to == sqldb.SQLite && col.Class != sqldb.Text && have.family != texts && numberText.MatchString(text):
		return text, true
	}
	return c.text(text), true
}

// isMySQLLarge reports whether a type takes a literal as its default only in parentheses.
func isMySQLLarge(declared string) bool {
	return strings.HasSuffix(strings.ToLower(declared), "text") || strings.EqualFold(declared, "json")
}

// mayHideCharacters reports whether a text of the source's catalog may be another. MySQL shows a character of four bytes as a question mark.
func (c *comparison) mayHideCharacters(col *column, text string) bool {
	return c.from == sqldb.MySQL && strings.Contains(text, "?") && strings.HasPrefix(col.Collation, "utf") && !strings.HasPrefix(col.Collation, "utf8mb3")
}

func (c *comparison) binaryFor(col *column, digits string, have shape) (string, bool) {
	switch isBytes := col.Class == sqldb.Bytes; {
	case isBytes && c.to == sqldb.PostgreSQL:
		return c.text(`\x` + digits), have.family == bytes
	case isBytes:
		return "(X'" + digits + "')", true
	case c.to == sqldb.PostgreSQL:
		return c.text(digits), len(digits) == 1 || strings.HasPrefix(have.family, "bit")
	case c.to == sqldb.MySQL:
		return "b'" + digits + "'", strings.HasPrefix(have.family, "bit")
	}
	return digits, len(digits) == 1
}
