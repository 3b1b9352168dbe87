package plan

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"sort"
	"strings"

	"github.com/weirstream/weir/internal/schema/sqltypes"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// ColumnType is the type of a column of the copy. It is empty if the target has no counterpart.
type ColumnType struct {
	Declared string // it may end with a collation
	Limit    string // which values it cannot keep, or ""
	Uncut    string // the type that would keep them, if only a unique index of MySQL is in the way; or ""
}

// ColumnTypes returns the types of the columns that a new copy of a table has. Only PostgreSQL can have one that is not sent, since
// it computes that.
func (d Databases) ColumnTypes(t *sqldb.Table) map[*sqldb.Column]ColumnType {
	to := d.Target.Kind
	columns := slices.DeleteFunc(d.Selection.Columns(t), func(c *sqldb.Column) bool { return d.isNotSent(t, c) && to != sqldb.PostgreSQL })
	types := make([]ColumnType, len(columns))
	for i, c := range columns {
		switch types[i] = d.typeFor(c); {
		case d.lacksCollation(c) && slices.Contains(t.Key(), c.Name):
			types[i] = ColumnType{
				Declared: c.Declared + " COLLATE " + d.ExactCollation(), Limit: "the target lacks its collation " + c.Collation + ", so the key becomes case-sensitive",
			}
		case to == sqldb.SQLite && c.Sequence.OfTable && c.Type == "bigint" && slices.Equal(t.Key(), []string{c.Name}):
			types[i].Declared = "INTEGER" // also if it is unsigned, since no other type counts
		}
	}
	if to == sqldb.MySQL && d.Source.Kind != sqldb.MySQL {
		d.fitMySQL(t, columns, types)
	}
	byColumn := make(map[*sqldb.Column]ColumnType, len(columns))
	for i, c := range columns {
		byColumn[c] = types[i]
	}
	return byColumn
}

// typeWarnings says which values a new copy of a table cannot keep. The comparison of the schemas lists a key that is cut.
func (d Databases) typeWarnings(t *sqldb.Table) (warnings []string) {
	if d.Selection.ClonesPostgres(d.Source.Kind, d.Target.Kind) {
		return nil
	}
	types := d.ColumnTypes(t)
	for _, c := range t.Columns {
		if limit := types[c].Limit; limit != "" && types[c].Uncut == "" {
			warnings = append(warnings, fmt.Sprintf("%s.%s: %s", t.Name, c.Name, limit))
		}
	}
	return warnings
}

// typeFor returns the type that keeps the values of a column. In MySQL, text and bytes get their longest type, which [fitMySQL] narrows.
func (d Databases) typeFor(c *sqldb.Column) ColumnType {
	from, to := d.Source.Kind, d.Target.Kind
	switch {
	case c.Class == sqldb.Money && d.Source.MoneyScale != d.Target.MoneyScale:
		return ColumnType{Limit: "its currency (lc_monetary) has another number of decimals than the target would assume"}
	case from == sqldb.PostgreSQL && to == sqldb.PostgreSQL:
		return d.samePostgresType(c)
	case from == sqldb.MySQL && to == sqldb.MySQL:
		return d.sameMySQLType(c)
	case hasNoCounterpart(c):
		return ColumnType{Limit: fmt.Sprintf("%s has no type for %s", to, c.Declared+brackets(c))}
	}
	t := kindOf(c, to)
	declared := t.In([...]sqltypes.Database{sqldb.PostgreSQL: sqltypes.PostgreSQL, sqldb.MySQL: sqltypes.MySQL, sqldb.SQLite: sqltypes.SQLite}[to])
	if to == sqldb.PostgreSQL && (c.Type == "char" || c.Type == "varchar") && c.Length > 0 {
		declared = fmt.Sprintf("varchar(%d)", c.Length)
	}
	return ColumnType{Declared: declared, Limit: limitOf(t, to, declared)}
}

// hasNoCounterpart reports whether only PostgreSQL can read a column's values as change events have them.
func hasNoCounterpart(c *sqldb.Column) bool {
	return slices.Contains([]string{"varbit", "box", "lseg", "path", "polygon", "line", "circle"}, c.Type) && c.Class != sqldb.Geometry ||
		c.Dimensions > 0 && c.Class == sqldb.Geometry
}

func isDecimal(c *sqldb.Column) bool { return c.Type == "numeric" || c.Type == "decimal" }

// postgresWord matches the strings and the names of an expression.
var postgresWord = regexp.MustCompile(`'[^']*'|"(?:[^"]|"")*"|\w+`)

// isNotSent reports whether change events lack a column: a generated one of PostgreSQL that the target computes, or that may reveal an
// excluded column.
func (d Databases) isNotSent(t *sqldb.Table, c *sqldb.Column) bool {
	if c.Generated == "" || d.Source.Kind != sqldb.PostgreSQL {
		return false
	}
	words := postgresWord.FindAllString(c.Generated, -1)
	return d.Target.Kind == sqldb.PostgreSQL || slices.ContainsFunc(t.Columns, func(input *sqldb.Column) bool {
		return (slices.Contains(words, input.Name) || slices.Contains(words, sqldb.PostgreSQL.Quote(input.Name))) && d.Selection.Excludes(t, input.Name)
	})
}

func brackets(c *sqldb.Column) string { return strings.Repeat("[]", c.Dimensions) }

func (d Databases) samePostgresType(c *sqldb.Column) ColumnType {
	switch {
	case c.TypeName.Table == "", c.Labels != nil, d.Target.Types[sqldb.PostgreSQL.Qualified(c.TypeName)]:
		return ColumnType{Declared: c.Declared + brackets(c)}
	}
	substitute := "text" + brackets(c)
	if c.Class == sqldb.JSON || c.Class == sqldb.Hstore {
		substitute = "jsonb"
	}
	return ColumnType{
		Declared: substitute,
		Limit:    fmt.Sprintf("the target lacks the type %s, so it becomes %s; to keep it, create that type or its extension first", c.TypeName, substitute),
	}
}

func (d Databases) sameMySQLType(c *sqldb.Column) ColumnType {
	declared := strings.TrimSuffix(strings.TrimSuffix(c.Declared, " /*M!100301 COMPRESSED*/"), " /* mariadb-5.3 */") // how MariaDB stores it
	switch {
	case !d.Target.MariaDB && slices.Contains([]string{"uuid", "inet4", "inet6"}, c.Type):
		return ColumnType{Declared: "varchar(45)"}
	case c.Collation == "", d.lacksCollation(c):
		return ColumnType{Declared: strings.Replace(declared, "geomcollection", "geometrycollection", 1)}
	}
	return ColumnType{Declared: declared + " COLLATE " + c.Collation}
}

// lacksCollation reports whether a column is copied between MySQL and MariaDB, and cannot keep its collation.
func (d Databases) lacksCollation(c *sqldb.Column) bool {
	return d.Target.Kind == sqldb.MySQL && c.Collation != "" && !d.Target.Collations[c.Collation]
}

// ExactCollation returns the collation of MySQL in which a, A, ä and "a " are four different keys.
func (d Databases) ExactCollation() string {
	if d.Target.MariaDB {
		return "utf8mb4_nopad_bin"
	}
	return "utf8mb4_0900_bin"
}

// kindOf returns what a column holds, for another kind of database.
func kindOf(c *sqldb.Column, to sqldb.Kind) sqltypes.Type {
	kind := map[sqldb.Class]sqltypes.Kind{
		sqldb.Float32: sqltypes.Float32, sqldb.Float64: sqltypes.Float64, sqldb.Bool: sqltypes.Bool, sqldb.Bytes: sqltypes.Bytes,
		sqldb.Date: sqltypes.Date, sqldb.Timestamp: sqltypes.Timestamp, sqldb.Time: sqltypes.Time, sqldb.Interval: sqltypes.Interval,
		sqldb.UUID: sqltypes.UUID, sqldb.JSON: sqltypes.Document, sqldb.Hstore: sqltypes.Document, sqldb.Geometry: sqltypes.Geometry,
	}[c.Class]
	switch fromMySQL := to == sqldb.PostgreSQL; {
	case c.Dimensions > 0:
		kind = sqltypes.Document
	case c.Type == "timetz":
		kind = sqltypes.OffsetTime
	case c.Class == sqldb.Number:
		return numberOf(c)
	case c.Class == sqldb.Money:
		return sqltypes.Type{Kind: sqltypes.Decimal, Length: 19, Scale: 2}
	case c.Class == sqldb.Bits && (c.Length != 1 || to == sqldb.MySQL):
		return sqltypes.Type{Kind: sqltypes.Bits, Length: max(c.Length, 1)}
	case c.Class == sqldb.Bits:
		kind = sqltypes.Bool
	case fromMySQL:
		kind = mysqlKind(c, kind)
	}
	return sqltypes.Type{Kind: kind}
}

func mysqlKind(c *sqldb.Column, usual sqltypes.Kind) sqltypes.Kind {
	switch {
	case c.Class == sqldb.Float32 && (c.Scale != 0 || strings.Contains(c.Declared, "(")):
		return sqltypes.Float64
	case c.Type == "timestamp":
		return sqltypes.ZonedTimestamp
	case c.Type == "point":
		return sqltypes.Point
	}
	return usual
}

func numberOf(c *sqldb.Column) sqltypes.Type {
	switch {
	case isDecimal(c) && c.Length == 0:
		return sqltypes.Type{Kind: sqltypes.Decimal, Scale: sqltypes.MaxMySQLScale}
	case isDecimal(c):
		return sqltypes.Type{Kind: sqltypes.Decimal, Length: c.Length, Scale: c.Scale}
	}
	kind := map[string]sqltypes.Kind{
		"tinyint": sqltypes.Int8, "year": sqltypes.Year, "smallint": sqltypes.Int16, "int2": sqltypes.Int16, "mediumint": sqltypes.Int32,
		"int": sqltypes.Int32, "int4": sqltypes.Int32, "bigint": sqltypes.Int64, "int8": sqltypes.Int64, "oid": sqltypes.Int64,
	}[c.Type]
	switch {
	case !strings.Contains(c.Declared, "unsigned"), c.Type == "mediumint":
	case kind == sqltypes.Int64:
		return sqltypes.Type{Kind: sqltypes.Decimal, Length: 20}
	default:
		kind++ // the next width
	}
	return sqltypes.Type{Kind: kind}
}

// limitOf returns [ColumnType.Limit].
func limitOf(t sqltypes.Type, to sqldb.Kind, declared string) string {
	switch {
	case to == sqldb.PostgreSQL:
		return map[sqltypes.Kind]string{
			sqltypes.Time:     "a time below zero or beyond 24 hours would stop the copy",
			sqltypes.Point:    "its points lose their SRID; to keep it, create the table with a geometry of PostGIS",
			sqltypes.Geometry: "it becomes text, in the hexadecimal form that PostGIS reads",
		}[t.Kind]
	case to != sqldb.MySQL || t.Kind != sqltypes.Decimal:
	case t.Length == 0:
		return "a number with more than 35 digits before the point or 30 after it would stop the copy"
	case declared == longText:
		return "MySQL has no decimal with so many digits, so it becomes text"
	}
	return ""
}

const (
	longText     = "LONGTEXT"
	longBlob     = "LONGBLOB"
	bytesPerChar = 4
)

// fitMySQL gives text and bytes of a limited length a type with that limit, for as long as a row has room for them. MySQL counts their
// longest values against the size of a row, and InnoDB the short ones against half a page. A column of a unique index must have such a type.
func (d Databases) fitMySQL(t *sqldb.Table, columns []*sqldb.Column, types []ColumnType) {
	rowBytes, pageBytes, rooms := 60_000-40*len(columns), 7500-40*len(columns), keyRooms(t, columns, types)
	for i, c := range columns {
		length, size := 0, 0
		if c.Class == sqldb.Text && c.Dimensions == 0 {
			length, size = c.Length, bytesPerChar*c.Length
		}
		switch {
		case rooms[i] > 0:
			types[i] = d.mysqlKeyType(c, types[i], length, rooms[i])
			rowBytes -= bytesPerChar * min(cmp.Or(length, rooms[i]), rooms[i])
		case length > 0 && size <= rowBytes && (size > 255 || size <= pageBytes):
			types[i].Declared, rowBytes = fmt.Sprintf("VARCHAR(%d)", length), rowBytes-size
			if c.Padded() && length <= 255 {
				types[i].Declared = fmt.Sprintf("CHAR(%d)", length)
			}
			if size <= 255 {
				pageBytes -= size
			}
		}
	}
}

// keyRooms returns how many characters each long column of a unique index may have, so that all its indexes fit. It is 0 for the others.
func keyRooms(t *sqldb.Table, columns []*sqldb.Column, types []ColumnType) []int {
	const (
		maxRoom     = 700
		maxKeyBytes = 3072
	)
	rooms := make([]int, len(columns))
	for n, key := range append([][]string{t.Key()}, t.Uniques...) {
		if slices.Contains(key, "") { // such an index is not translated
			continue
		}
		widths, free := map[int]int{}, maxKeyBytes // the bytes of one character of each long column
		for i, c := range columns {
			switch declared := types[i].Declared; {
			case !slices.Contains(key, c.Name):
			case declared == longBlob:
				widths[i] = 1
			case declared == longText, declared == "JSON" && n == 0:
				widths[i] = bytesPerChar
			default:
				free -= maxKeyPartBytes(declared)
			}
		}
		// The long columns share one limit, the highest that fits. Some bytes stay free, so that a number can join the key later.
		length := func(i, limit int) int { return min(cmp.Or(columns[i].Length, limit), limit) }
		limit := sort.Search(maxRoom, func(limit int) bool {
			size := 0
			for i, width := range widths {
				size += width * length(i, limit+1)
			}
			return size > min(free, bytesPerChar*maxRoom)
		})
		for i := range widths {
			rooms[i] = min(cmp.Or(rooms[i], maxRoom), length(i, limit))
		}
	}
	return rooms
}

// maxKeyPartBytes returns how much of an index a type of a fixed size may take. The longest text among them is a UUID.
func maxKeyPartBytes(declared string) int {
	switch {
	case strings.Contains(declared, "CHAR("):
		return bytesPerChar * 36
	case strings.HasPrefix(declared, "DECIMAL"):
		return 30
	}
	return 8
}

// hasShortValues reports whether a type without a declared length has no value beyond some number of characters.
func hasShortValues(c *sqldb.Column, room int) bool {
	const longest = 80 // a range of timestamps
	short := []string{"enum", "name", "char", "inet", "cidr", "macaddr", "macaddr8", "int4range", "int8range", "daterange", "tsrange", "tstzrange"}
	return c.Dimensions == 0 && (room >= longest && slices.Contains(short, c.Type) || isDecimal(c) && room >= c.Length+len("-0."))
}

func (d Databases) mysqlKeyType(c *sqldb.Column, long ColumnType, length, room int) (t ColumnType) {
	if length == 0 || length > room {
		length, t.Limit = room, fmt.Sprintf("a key of more than %d characters would stop the copy", room)
		if !hasShortValues(c, room) {
			t.Uncut = long.Declared
		}
	}
	if t.Declared = fmt.Sprintf("VARCHAR(%d) COLLATE %s", length, d.ExactCollation()); long.Declared == longBlob {
		t.Declared = fmt.Sprintf("VARBINARY(%d)", length)
	}
	return t
}
