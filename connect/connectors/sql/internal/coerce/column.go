package coerce

import (
	"math"
	"strconv"
	"strings"
	"time"
)

// Description is a column's entry in the catalog.
type Description struct {
	Name string
	// Declared is the type with its modifiers, such as numeric(9,2)[] or int unsigned. For a
	// domain it is the base type.
	Declared  string
	Collation string // in MariaDB and MySQL; it begins with the character set
	NotNull   bool
}

// Column is a column with the limits of its type.
type Column struct {
	Description
	database Database
	zone     *time.Location // of times that have none
	rule     rule
	base     string // the type without modifiers

	min       int64  // of integers
	max       uint64 // of integers and bits
	precision int    // digits of decimals, 0 for any number; bits of floats
	scale     int    // digits after the point, if there is a limit
	scaled    bool
	chars     int64 // the longest text in characters, 0 for no limit
	bytes     int64 // the longest value in bytes, 0 for no limit
	padded    bool  // shorter values are padded
	members   []string
	tick      time.Duration // the precision of times
	zoned     bool          // times are instants rather than wall-clock times
	nullIsNow bool
	elem      *Column   // of arrays
	parts     []*Column // the fields of a composite type, or the bounds of a range
	lastField string    // the last field of an interval that has limits

	multirange bool // its one part is the type of its ranges
}

// NewColumn returns the column for a description. zone applies to times without a zone.
func NewColumn(d Database, desc Description, zone *time.Location) *Column {
	c := &Column{Description: desc, database: d, zone: zone}
	var cl class
	switch elem, isArray := strings.CutSuffix(desc.Declared, "[]"); {
	case d == SQLite:
		cl = affinity(desc.Declared)
	case d == PostgreSQL && isArray:
		cl, c.elem = arrays, NewColumn(d, Description{Name: desc.Name, Declared: elem}, zone)
	case d == PostgreSQL:
		cl = c.parsePostgres()
	default:
		cl = c.parseMySQL()
	}
	c.rule = ruleOf(d, cl)
	return c
}

// DecimalType returns the type of a decimal column with limits, and "" for other columns.
func (c *Column) DecimalType() string {
	if c.rule.class != decimals || c.precision == 0 {
		return ""
	}
	return "DECIMAL(" + strconv.Itoa(c.precision) + "," + strconv.Itoa(c.scale) + ")"
}

// splitType returns "timestamp with time zone" and 3 for "timestamp(3) with time zone".
func splitType(declared string) (base string, modifiers []int) {
	before, rest, found := strings.Cut(declared, "(")
	if !found {
		return declared, nil
	}
	inside, after, _ := strings.Cut(rest, ")")
	for text := range strings.SplitSeq(inside, ",") {
		if n, err := strconv.Atoi(strings.TrimSpace(text)); err == nil {
			modifiers = append(modifiers, n)
		}
	}
	return before + after, modifiers
}

func modifier(modifiers []int, i, fallback int) int {
	if i < len(modifiers) {
		return modifiers[i]
	}
	return fallback
}

func (c *Column) setWidth(width int, unsigned bool) {
	if unsigned {
		c.max = math.MaxUint64 >> (64 - width)
		return
	}
	c.min, c.max = math.MinInt64>>(64-width), math.MaxInt64>>(64-width)
}

func (c *Column) setTick(digits int) {
	c.tick = time.Second
	for range digits {
		c.tick /= 10
	}
}

func (c *Column) parsePostgres() class {
	base, modifiers := splitType(c.Declared)
	c.base = base[strings.LastIndexByte(base, '.')+1:] // an extension may be in any schema
	switch c.base {
	case "smallint", "integer", "bigint", "oid":
		c.setWidth(map[string]int{"smallint": 16, "integer": 32, "bigint": 64, "oid": 32}[c.base], c.base == "oid")
		return integers
	case "numeric":
		c.precision, c.scale, c.scaled = modifier(modifiers, 0, 0), modifier(modifiers, 1, 0), len(modifiers) > 0
		return decimals
	case "money":
		c.precision, c.scale, c.scaled = 19, 2, true
		return decimals
	case "real", "double precision":
		c.precision = map[string]int{"real": 32, "double precision": 64}[c.base]
		return floats
	case "text", "citext", "character varying", "character", "bpchar":
		c.chars = int64(modifier(modifiers, 0, 0))
		return texts
	case "bit", "bit varying":
		c.chars, c.padded = int64(modifier(modifiers, 0, 0)), c.base == "bit"
	case "name", `"char"`:
		c.bytes = map[string]int64{"name": 63, `"char"`: 1}[c.base]
		return texts
	case "time without time zone", "time with time zone":
		c.setTick(modifier(modifiers, 0, 6))
		c.zoned = c.base == "time with time zone"
		return times
	case "timestamp without time zone", "timestamp with time zone":
		c.setTick(modifier(modifiers, 0, 6))
		c.zoned = c.base == "timestamp with time zone"
		return timestamps
	case "interval", "interval year", "interval month", "interval day", "interval hour", "interval minute", "interval second",
		"interval year to month", "interval day to hour", "interval day to minute", "interval day to second",
		"interval hour to minute", "interval hour to second", "interval minute to second":
		c.parseInterval(modifiers)
	}
	return map[string]class{
		"boolean": booleans, "bytea": binaries, "bit": bits, "bit varying": bits, "date": dates, "json": documents, "jsonb": documents,
		"vector": vectors, "halfvec": vectors,
	}[c.base]
}

func (c *Column) parseMySQL() class {
	full, modifiers := splitType(c.Declared)
	c.base, _, _ = strings.Cut(strings.Replace(c.Declared, "(", " ", 1), " ") // a member of an ENUM can have parentheses
	size := map[string]int64{"tiny": 1<<8 - 1, "": 1<<16 - 1, "medium": 1<<24 - 1, "long": 1<<32 - 1}
	switch c.base {
	case "tinyint", "smallint", "mediumint", "int", "bigint":
		width := map[string]int{"tinyint": 8, "smallint": 16, "mediumint": 24, "int": 32, "bigint": 64}[c.base]
		c.setWidth(width, strings.Contains(full, "unsigned"))
		return integers
	case "year":
		c.min, c.max = 1901, 2155
		return integers
	case "bit":
		c.setWidth(modifier(modifiers, 0, 1), true)
		return bits
	case "decimal":
		c.precision, c.scale, c.scaled = modifier(modifiers, 0, 10), modifier(modifiers, 1, 0), true
		return decimals
	case "float", "double":
		c.precision, c.scale, c.scaled = map[string]int{"float": 32, "double": 64}[c.base], modifier(modifiers, 1, 0), len(modifiers) > 1
		return floats
	case "char", "varchar":
		c.chars, c.padded = int64(modifier(modifiers, 0, 1)), c.base == "char"
		return texts
	case "tinytext", "text", "mediumtext", "longtext":
		c.bytes = size[strings.TrimSuffix(c.base, "text")]
		return texts
	case "binary", "varbinary":
		c.bytes, c.padded = int64(modifier(modifiers, 0, 1)), c.base == "binary"
		return binaries
	case "tinyblob", "blob", "mediumblob", "longblob":
		c.bytes = size[strings.TrimSuffix(c.base, "blob")]
		return binaries
	case "time", "datetime", "timestamp":
		c.setTick(modifier(modifiers, 0, 0))
		c.zoned = c.base == "timestamp"
		c.nullIsNow = c.zoned && c.NotNull
	case "enum", "set":
		c.members = parseMembers(c.Declared)
	}
	return map[string]class{
		"date": dates, "time": times, "datetime": timestamps, "timestamp": timestamps, "enum": enums, "set": sets, "json": documents,
	}[c.base]
}

// parseMembers reads the quoted strings of an ENUM or a SET.
func parseMembers(declared string) []string {
	unescape := strings.NewReplacer(`''`, `'`, `\\`, `\`, `\0`, "\x00", `\n`, "\n", `\r`, "\r")
	var members []string
	start := -1
	for i := 0; i < len(declared); i++ {
		switch {
		case declared[i] != '\'':
		case start < 0:
			start = i + 1
		case strings.HasPrefix(declared[i:], "''"):
			i++
		default:
			members, start = append(members, unescape.Replace(declared[start:i])), -1
		}
	}
	return members
}

// affinity applies SQLite's rules for the affinity of a declared type, in their order.
func affinity(declared string) class {
	name := strings.ToLower(declared)
	has := func(part string) bool { return strings.Contains(name, part) }
	switch {
	case has("int"):
		return numerics
	case has("char"), has("clob"), has("text"):
		return texts
	case has("blob"), name == "":
		return untyped
	case has("real"), has("floa"), has("doub"): //nolint:misspell // SQLite's rule for the affinity REAL
		return floats
	}
	return numerics
}
