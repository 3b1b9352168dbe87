package across

import (
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstream/weir/internal/schema/sqlcatalog"
	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// shape is a type of the target, whatever its spelling. Of two types in one family, the larger holds all values of the smaller.
type shape struct {
	family string
	size   int // bits, characters, bytes, or the digits before the point
	scale  int // the digits after the point, also of seconds
}

// The families that have sizes. Any other type is a family of its own.
const (
	integers = "integer"
	decimals = "decimal"
	floats   = "float"
	texts    = "text"
	bytes    = "bytes"

	unlimited = math.MaxInt32
	plenty    = 1<<24 - 1 // as in MEDIUMTEXT
)

func (s shape) isNumber() bool {
	return s.family == integers || s.family == decimals || s.family == floats
}

func (s shape) isString() bool { return s.family == texts || s.family == bytes }

func (s shape) isMoment() bool { return s.family == "date" || strings.HasPrefix(s.family, "timestamp") }

// isScalar reports whether the type holds only numbers or times.
func (s shape) isScalar() bool { return s.isNumber() || s.isMoment() || s.family == "time" }

var typeModifiers = regexp.MustCompile(`\((\d+)(?:,(-?\d+))?\)`)

// typeAliases has the types that have a family, as the catalogs and package plan spell them. A modifier replaces the size or the scale.
func typeAliases(name string) (shape, bool) {
	switch name {
	case "tinyint":
		return shape{integers, 8, 0}, true
	case "smallint":
		return shape{integers, 16, 0}, true
	case "mediumint":
		return shape{integers, 24, 0}, true
	case "int", "integer":
		return shape{integers, 32, 0}, true
	case "bigint":
		return shape{integers, 64, 0}, true
	case "numeric", "decimal":
		return shape{decimals, unlimited, unlimited}, true
	case "real", "float":
		return shape{floats, 32, 0}, true
	case "double", "double precision":
		return shape{floats, 64, 0}, true
	case "text", "longtext", "varchar", "char", "character", "character varying":
		return shape{texts, unlimited, 0}, true
	case "bytea", "longblob", "varbinary", "binary":
		return shape{bytes, unlimited, 0}, true
	}
	return shape{}, false
}

// mysqlAliases has the types that are different in MySQL.
func mysqlAliases(name string, isMariaDB bool) (shape, bool) {
	found, ok := map[string]shape{
		"tinytext": {texts, 1<<8 - 1, 0}, "text": {texts, 1<<16 - 1, 0}, "mediumtext": {texts, 1<<24 - 1, 0},
		"tinyblob": {bytes, 1<<8 - 1, 0}, "blob": {bytes, 1<<16 - 1, 0}, "mediumblob": {bytes, 1<<24 - 1, 0},
		"datetime": {"timestamp", 0, 0}, "timestamp": {"timestamp", 0, 0}, "time": {"time", 0, 0},
		"geomcollection": {"geometrycollection", 0, 0},
	}[name]
	if name == "json" && isMariaDB {
		return shape{texts, unlimited, 0}, true
	}
	return found, ok
}

func postgresAliases(name string) (shape, bool) {
	family, ok := map[string]string{
		"timestamp": "timestamp", "timestamp without time zone": "timestamp", "timestamptz": "timestamptz", "timestamp with time zone": "timestamptz",
		"time": "time", "time without time zone": "time",
	}[name]
	return shape{family, 0, 6}, ok
}

// shapeOf returns the shape of a type of the target.
func (c *comparison) shapeOf(declared string) shape {
	declared, _, _ = strings.Cut(declared, " COLLATE ")
	if c.to == sqldb.SQLite {
		return sqliteShape(declared)
	} else if strings.ContainsAny(declared, `'"`) { // an enum of MySQL, or a type that is not built in
		return shape{family: declared}
	}
	declared = strings.ToLower(declared)
	name := strings.NewReplacer(" unsigned", "", " zerofill", "").Replace(typeModifiers.ReplaceAllString(declared, ""))
	s, ok := postgresAliases(name)
	if c.to == sqldb.MySQL {
		s, ok = mysqlAliases(name, c.Target.MariaDB)
	}
	if !ok {
		s, ok = typeAliases(name)
	}
	switch {
	case name == "year":
		return shape{family: name}
	case !ok:
		return shape{family: declared}
	case s.family == integers && strings.Contains(declared, " unsigned"):
		s.size++
	}
	return s.modified(typeModifiers.FindStringSubmatch(declared))
}

func (s shape) modified(modifiers []string) shape {
	if modifiers == nil {
		return s
	}
	first, _ := strconv.Atoi(modifiers[1])
	second, _ := strconv.Atoi(modifiers[2])
	switch s.family {
	case integers, floats: // only for display
	case decimals:
		s.size, s.scale = first-second, second
	case texts, bytes:
		s.size = first
	default:
		s.scale = first
	}
	return s
}

// sqliteShape follows SQLite's rules of affinity. The other names stay apart, because drivers and the sink read them.
func sqliteShape(declared string) shape {
	name := typeModifiers.ReplaceAllString(strings.ToLower(strings.ReplaceAll(declared, " ", "")), "")
	has := func(parts ...string) bool {
		return slices.ContainsFunc(parts, func(part string) bool { return strings.Contains(name, part) })
	}
	switch {
	case has("int"):
		return shape{family: integers}
	case has("char", "clob", "text"):
		return shape{family: texts}
	case has("real", "floa", "doub"): //nolint:misspell // SQLite looks for these letters
		return shape{family: floats}
	case has("numeric", "decimal"):
		return shape{family: decimals}
	case name == "datetime":
		return shape{family: "timestamp"}
	}
	return shape{family: name}
}

// compareType adds the column, or compares its type.
func (c *comparison) compareType(t *table, col *column) {
	c.prepareEnum(col)
	if col.copy == nil {
		c.addColumn(t, col)
		return
	} else if !col.isAlterable() {
		return
	}
	c.allowNull(t, col)
	if have, want := c.shapeOf(col.def.declared), c.shapeOf(col.want.Declared); have.family != want.family {
		c.compareFamilies(t, col, have, want)
	} else if c.to != sqldb.SQLite { // which has no limits
		c.compareSizes(t, col, have, want)
	}
	if _, collation, _ := strings.Cut(col.want.Declared, " COLLATE "); !col.given && collation != "" && col.def.collation != "" && col.def.collation != collation {
		c.alter(t, col, change{object: t.object("collation", col.Name), phase: c.settledPhase(t), edit: func(d *definition) { d.collation = collation }})
	}
}

// compareSizes widens a column at once. It narrows one that is not the user's when the rows are current, so that it rejects and rounds what
// the source does.
func (c *comparison) compareSizes(t *table, col *column, have, want shape) {
	needed := neededShape(col, want)
	isNarrower, isWider := have.size < needed.size || have.scale < needed.scale, have.size > want.size || have.scale > want.scale
	switch {
	case col.given:
		if isNarrower {
			c.widenGiven(t, col, have, needed, isWider)
		}
	case isNarrower && !isWider:
		c.retype(t, col, ddl.Open, "")
	case !isWider:
	case col.want.Limit != "" && have.size != unlimited: // the sink or the user has made room for a value
	case have.scale > want.scale && !isNarrower: // only then is it certain that the sink writes no more values that this would round
		c.retype(t, col, ddl.Cutover, "")
	default:
		c.retype(t, col, ddl.Current, "")
	}
}

// widenGiven leaves the choice to the user if the source has no limit, or if the column would lose something.
func (c *comparison) widenGiven(t *table, col *column, have, needed shape, isWider bool) {
	switch {
	case needed.size == unlimited && have.size >= plenty:
	case needed.size == unlimited, isWider, col.want.Limit != "":
		c.lackType(t, col)
	default:
		c.retype(t, col, ddl.Open, "")
	}
}

// neededShape returns the smallest type that does not count as too narrow. A user's schema has bigint for bigint unsigned.
func neededShape(col *column, want shape) shape {
	switch {
	case col.Class == sqldb.Timestamp, col.Class == sqldb.Time:
		want.scale = min(want.scale, col.Scale)
	case !col.given:
	case want.family == integers && col.Class == sqldb.Number:
		if own, ok := typeAliases(col.Type); ok {
			want.size = min(want.size, own.size)
		}
	case want.isString() && col.Length > 0 && col.Length < 1<<16-1:
		want.size = col.Length
	case col.Class != sqldb.Text && col.Class != sqldb.Bytes && col.Class != sqldb.Number, col.Type == "enum":
		want.size = 0
	}
	return want
}

func (c *comparison) compareFamilies(t *table, col *column, have, want shape) {
	isChosen := !t.created || col.want.Limit != "" // by the user, perhaps for a value that the usual type cannot hold
	switch quoted := c.to.Quote(col.def.name); {
	case col.given:
	case c.outgrowsBoolean(have, want):
		c.retype(t, col, ddl.Open, " USING "+quoted+"::integer")
	case isChosen && !have.isScalar() && !strings.HasPrefix(have.family, "enum("):
	case want.family == texts && (have.isScalar() || have.family == "uuid"):
		c.retype(t, col, ddl.Open, "")
	case c.converts(have, want):
		c.retype(t, col, c.misfitPhase(t), "")
	case isDocument(have) && isDocument(want), col.late && isSinksForm(col, have, want):
		c.retype(t, col, c.settledPhase(t), " USING "+quoted+"::text::"+col.want.Declared)
	case t.created:
		t.outgrown = true
	default:
		c.lackType(t, col)
	}
}

// converts reports whether the target converts the values of one type to another without being told how.
func (c *comparison) converts(have, want shape) bool {
	if c.to == sqldb.MySQL && (strings.ContainsRune(want.family, '\'') || have.isNumber() && want.family == "bit(1)") { // also to an enum or a set
		return true
	}
	return c.to == sqldb.SQLite || want.family == texts || have.isNumber() && want.isNumber() || have.isMoment() && want.isMoment()
}

func (c *comparison) outgrowsBoolean(have, want shape) bool {
	return c.to == sqldb.PostgreSQL && have.family == booleans && want.isNumber()
}

// isSinksForm reports whether a type is the one that records give to a column, and its text is that of the wanted type.
func isSinksForm(col *column, have, want shape) bool {
	return have.family == texts && (col.Class == sqldb.Text || isDocument(want)) || col.Type == "tinyint" && want.family == booleans
}

func isDocument(s shape) bool { return s.family == "json" || s.family == "jsonb" }

func (c *comparison) lackType(t *table, col *column) {
	wanted, _, _ := strings.Cut(col.want.Declared, " COLLATE ")
	t.lack(t.object("type", col.Name), fmt.Sprintf("it is %s, but %s in the target, which does not hold all its values; make it %s there",
		col.Declared+brackets(col.Column), col.def.declared, wanted))
}

// retype gives a column the wanted type. A value that changes with it is one that the source has changed too, and sends again.
func (c *comparison) retype(t *table, col *column, phase ddl.Phase, using string) {
	want := c.shapeOf(col.want.Declared)
	ch := change{object: t.object("type", col.Name), phase: phase, reshapes: true, postgres: []string{c.alterClause(col, "TYPE "+col.want.Declared+using)}}
	dropsDefault := want.family != c.shapeOf(col.def.declared).family && col.def.value.kind != counter
	col.converts = (phase == ddl.Loaded || phase == ddl.Current) && want.family != texts
	if dropsDefault {
		ch.postgres = slices.Insert(ch.postgres, 0, c.alterClause(col, "DROP DEFAULT"))
	}
	if c.to == sqldb.MySQL && !col.given && want.isString() && want.size > maxPrefix {
		ch.mysql = c.dropPlainIndexes(t, col)
	}
	ch.edit = func(d *definition) {
		if c.setType(d, col.want.Declared); dropsDefault {
			d.fallback, d.value = "", value{}
		} else if d.value.kind != counter && c.to == sqldb.MySQL { // its form depends on the type
			if sql, ok := c.defaultFor(col, d.value); ok {
				d.fallback = sql
			}
		}
		d.autoIncrement = d.autoIncrement && want.family == integers
	}
	c.alter(t, col, ch)
}

// dropPlainIndexes returns the clauses that let a column of MySQL become too long for an index. The indexes come back with a prefix.
func (c *comparison) dropPlainIndexes(t *table, col *column) (clauses []string) {
	t.indexes = slices.DeleteFunc(t.indexes, func(index sqlcatalog.Index) bool {
		_, had := c.had(t.indexObject(indexKind(index), columnsOf(index.Parts)))
		isInTheWay := had && !index.Unique && isOrdinary(index) && hasColumn(index.Parts, col.def.name)
		if isInTheWay {
			clauses = append(clauses, "DROP INDEX "+c.to.Quote(index.Name))
		}
		return isInTheWay
	})
	return clauses
}

// prepareEnum creates the type of a column between two PostgreSQL servers.
func (c *comparison) prepareEnum(col *column) {
	if c.to != sqldb.PostgreSQL || col.Labels == nil || col.given || c.Target.Types[col.Declared] {
		return
	}
	c.prepareSchema(col.TypeName.Schema)
	c.prepare(ddl.Object{Kind: "type", Name: col.TypeName.String()}, true, "CREATE TYPE "+col.Declared+" AS ENUM ("+c.list(col.Labels)+")")
}

func (c *comparison) list(values []string) string {
	quoted := make([]string, len(values))
	for i, v := range values {
		quoted[i] = c.text(v)
	}
	return strings.Join(quoted, ", ")
}
