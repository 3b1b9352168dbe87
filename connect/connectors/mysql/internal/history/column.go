package history

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/weirstream/weir/connect/connectors/mysql/internal/ddl"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/table"
)

// Column is a column's definition. Its fields mean the same as those of [table.Column].
type Column struct {
	Name          string     `json:"name"`
	Type          table.Type `json:"type"` // "" if it is unknown
	Declared      string     `json:"declared,omitempty"`
	Length        int        `json:"length,omitempty"`
	Scale         int        `json:"scale,omitempty"`
	Labels        []string   `json:"labels,omitempty"`
	Unsigned      bool       `json:"unsigned,omitempty"`
	Nullable      bool       `json:"nullable,omitempty"`
	AutoIncrement bool       `json:"auto_increment,omitempty"`
	Comment       string     `json:"comment,omitempty"`
	Default       Value      `json:"default,omitzero"`
	// Fill is what the existing rows got when the column was added, or nil if it is as old as they are.
	Fill *Value `json:"fill,omitempty"`
	// Hidden is set in an offset whose connector omitted or masked the column.
	Hidden bool `json:"hidden,omitempty"`
}

// Value is a default. The zero value is NULL, none, or an expression.
type Value struct {
	Text    []byte `json:"text,omitempty"` // for [table.Column.Parse]
	Set     bool   `json:"set,omitempty"`
	Unknown bool   `json:"unknown,omitempty"`
	Now     bool   `json:"now,omitempty"` // the expression is CURRENT_TIMESTAMP
}

// cell returns the value for a column, which may have been widened since, or nil.
func (v Value) cell(c *table.Column) *table.Cell {
	text := string(v.Text)
	if whole, fraction, _ := strings.Cut(text, "."); c.Type == table.Decimal && len(fraction) < c.Scale {
		text = cmp.Or(whole, "0") + "." + fraction + strings.Repeat("0", c.Scale-len(fraction))
	}
	if !v.Set {
		return nil
	}
	cell, err := c.Parse(text)
	if err != nil {
		return nil
	}
	return &cell
}

// matches reports whether a column of a table map can be this one. It is not after DDL that was kept out of the binlog.
func (c *Column) matches(logged *table.Column) bool {
	return c.Type.Logged() == logged.Type && c.Length == logged.Length && c.Scale == logged.Scale && c.Unsigned == logged.Unsigned
}

// isImplicitlyRequired reports whether a TIMESTAMP is NOT NULL although its statement did not say so, as happens with
// explicit_defaults_for_timestamp=0. It then has an implicit default too.
func (c *Column) isImplicitlyRequired(logged *table.Column) bool {
	return c.Type == table.Timestamp && c.Nullable && !logged.Nullable
}

// contradicts reports whether a table map, which may be nil, has the column with another definition.
func (c *Column) contradicts(logged *table.Table) bool {
	return logged != nil && slices.ContainsFunc(logged.Columns, func(l table.Column) bool {
		return strings.EqualFold(l.Name, c.Name) && (!c.matches(&l) || c.isImplicitlyRequired(&l))
	})
}

func fromCatalog(c *table.Column) Column {
	column := Column{
		Name: c.Name, Type: c.Type, Declared: c.Declared, Length: c.Length, Scale: c.Scale, Labels: c.Labels,
		Unsigned: c.Unsigned, Nullable: c.Nullable, AutoIncrement: c.AutoIncrement, Comment: c.Comment,
	}
	switch {
	case c.Default == nil:
		column.Default.Now = c.DefaultsToNow
	case c.Type == table.Text, c.Type == table.Binary, c.Type == table.Blob:
		column.Default = Value{Text: []byte(c.Default.Text), Set: true}
	default:
		column.Default = Value{Text: []byte(c.Format(*c.Default)), Set: true}
	}
	return column
}

// typeName returns the name that the catalog has for a column's type.
func typeName(d *ddl.Column, mariaDB bool) string {
	if d.Type == "json" && mariaDB {
		return "longtext"
	}
	if d.Type == "float" && len(d.Args) == 1 && argument(d, 0, 0) > 24 {
		return "double"
	}
	return cmp.Or(map[string]string{
		"bool": "tinyint", "boolean": "tinyint", "int1": "tinyint", "int2": "smallint", "int3": "mediumint", "middleint": "mediumint",
		"integer": "int", "int4": "int", "int8": "bigint", "serial": "bigint", "dec": "decimal", "numeric": "decimal", "fixed": "decimal",
		"real": "double", "float4": "float", "float8": "double", "character": "char", "nchar": "char", "nvarchar": "varchar",
	}[d.Type], d.Type)
}

func argument(d *ddl.Column, i, otherwise int) int {
	if i >= len(d.Args) {
		return otherwise
	}
	n, _ := strconv.Atoi(d.Args[i]) // the server has accepted it
	return n
}

func fromStatement(d *ddl.Column, mariaDB bool) Column {
	name, serial := typeName(d, mariaDB), d.Type == "serial"
	c := Column{
		Name: d.Name, Declared: name, Comment: d.Comment, Nullable: !d.NotNull,
		AutoIncrement: d.AutoIncrement || serial,
	}
	c.setType(name, d)
	switch {
	case strings.HasPrefix(d.Type, "bool"):
		c.Declared += "(1)"
	case len(d.Args) > 0 && c.Labels == nil:
		c.Declared += "(" + strings.Join(d.Args, ",") + ")"
	}
	if c.Unsigned = c.Type.IsInteger() && (d.Unsigned || serial); d.Unsigned || serial {
		c.Declared += " unsigned"
	}
	if d.Zerofill {
		c.Declared += " zerofill"
	}
	if c.setDefault(d.Default); c.Type == table.Timestamp && d.NotNull && d.Default.Kind == ddl.Null {
		c.Default.Unknown = true // it may have an implicit one
	}
	return c
}

func (c *Column) setType(name string, d *ddl.Column) {
	switch c.Type = table.Type(name); name {
	case "decimal":
		c.Length, c.Scale = argument(d, 0, 10), argument(d, 1, 0)
	case "bit", "binary":
		c.Length = argument(d, 0, 1)
	case "time", "datetime", "timestamp":
		c.Scale = argument(d, 0, 0)
	case "enum", "set":
		for _, label := range d.Args {
			c.Labels = append(c.Labels, strings.TrimRight(label, " "))
		}
	case "char", "varchar":
		c.Type, c.Length = table.Text, argument(d, 0, 1)
	case "varbinary":
		c.Type, c.Length = table.Blob, argument(d, 0, 1)
	case "tinytext", "text", "mediumtext", "longtext":
		c.Type, c.Length = table.Text, table.Unlimited
	case "tinyblob", "blob", "mediumblob", "longblob":
		c.Type, c.Length = table.Blob, table.Unlimited
	case "linestring", "polygon", "multipoint", "multilinestring", "multipolygon", "geomcollection", "geometrycollection":
		c.Type = table.Geometry
	case "uuid", "inet6":
		c.Length = 16
	case "inet4":
		c.Length = 4
	case "tinyint", "smallint", "mediumint", "int", "bigint", "float", "double", "year", "date", "json", "point", "geometry", "vector":
	default:
		c.Type = ""
	}
}

func (c *Column) setDefault(l ddl.Literal) {
	if c.Default = c.value(l); l.Expression { // as in a snapshot
		c.Default = Value{}
	}
}

var (
	plainInteger  = regexp.MustCompile(`^(0|-?[1-9]\d*)$`)
	plainDecimal  = regexp.MustCompile(`^-?\d+(\.\d+)?$`)
	plainUUID     = regexp.MustCompile(`^[[:xdigit:]]{8}(-?[[:xdigit:]]{4}){3}-?[[:xdigit:]]{12}$`)
	plainDate     = regexp.MustCompile(`^\d{4}-\d\d-\d\d$`)
	plainTime     = regexp.MustCompile(`^-?\d+:\d\d:\d\d(\.\d+)?$`)
	plainDateTime = regexp.MustCompile(`^\d{4}-\d\d-\d\d( \d\d:\d\d:\d\d(\.\d+)?)?$`)
)

// value returns what the server stores for a literal. That is unknown if the server would round or convert it.
func (c *Column) value(l ddl.Literal) Value {
	switch {
	case l.Kind == ddl.Null, l.Kind == ddl.Computed:
		return Value{Now: l.Now}
	case l.Kind == ddl.Unusual, !c.storesAsWritten(l):
		return Value{Unknown: true}
	case c.isPadded():
		l.Text = strings.TrimRight(l.Text, " ")
	}
	return Value{Text: []byte(l.Text), Set: true}
}

func (c *Column) isPadded() bool { return strings.HasPrefix(c.Declared, "char") }

func (c *Column) storesAsWritten(l ddl.Literal) bool {
	switch c.Type {
	case table.Binary, table.Blob:
		return l.Kind != ddl.Number
	case table.Text:
		return l.Kind == ddl.String && utf8.ValidString(l.Text) || l.Kind == ddl.Number && plainInteger.MatchString(l.Text)
	case table.Enum, table.Set:
		return l.Kind == ddl.String && (slices.Contains(c.Labels, l.Text) || c.Type == table.Set && l.Text == "")
	case table.Bit:
		return l.Kind == ddl.Number && plainInteger.MatchString(l.Text)
	default:
		return l.Kind != ddl.Bytes && c.isPlain(l.Text)
	}
}

// isPlain reports whether a number or a time has the form that the server prints. A TIMESTAMP is in the time zone of its session.
func (c *Column) isPlain(text string) bool {
	_, fraction, _ := strings.Cut(text, ".")
	fits := len(fraction) <= c.Scale
	switch c.Type {
	case table.Decimal:
		return fits && plainDecimal.MatchString(text)
	case table.Float, table.Double:
		_, err := strconv.ParseFloat(text, 64)
		return err == nil && !strings.Contains(c.Declared, ",")
	case table.UUID:
		return plainUUID.MatchString(text)
	case table.Date:
		return plainDate.MatchString(text)
	case table.Time:
		return fits && plainTime.MatchString(text)
	case table.DateTime:
		return fits && plainDateTime.MatchString(text)
	default:
		return plainInteger.MatchString(text) && (c.Type.IsInteger() || c.Type == table.Year && len(text) == 4)
	}
}
