package catalog

import (
	"encoding/hex"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstream/weir/connect/connectors/mysql/internal/charset"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/table"
)

// parseColumn converts a column of the catalog. An unknown type is empty.
func (c *Catalog) parseColumn(d *definition) table.Column {
	column := parseType(d)
	column.Name, column.Nullable = d.Name, d.Nullable
	column.Declared, column.Comment = d.Declared, d.Comment
	column.AutoIncrement = d.AutoIncrement
	column.DefaultsToNow = !d.exact && strings.HasPrefix(strings.ToLower(d.Default), "current_timestamp")
	if column.Type == table.Text || column.Labels != nil {
		var ok bool
		if column.Collation, ok = c.collations[d.Collation]; !ok {
			column.Collation = c.collations[charset.Binary]
		}
	}
	if column.Type == table.Vector && c.mariaDB { // its binlog shows a VARBINARY
		column.Type, column.Length = table.Blob, d.Length
	}
	if text, ok := c.defaultText(&column, d); ok {
		if cell, err := column.Parse(text); err == nil {
			column.Default = &cell
		}
	}
	return column
}

func parseType(d *definition) table.Column {
	c, length := table.Column{Type: table.Type(d.Kind)}, d.Length
	switch d.Kind {
	case "tinyint", "smallint", "mediumint", "int", "bigint":
		c.Unsigned = d.Unsigned
	case "decimal", "bit":
		c.Length, c.Scale = d.Precision, d.Scale
	case "time", "datetime", "timestamp":
		c.Scale = d.Digits
	case "enum", "set":
		for _, label := range quoted.FindAllString(d.Declared, -1) {
			c.Labels = append(c.Labels, unquote(label))
		}
	case "char", "varchar":
		c.Type, c.Length = table.Text, length
	case "tinytext", "text", "mediumtext", "longtext":
		c.Type, c.Length = table.Text, table.Unlimited
	case "binary":
		c.Length = length
	case "varbinary":
		c.Type, c.Length = table.Blob, length
	case "tinyblob", "blob", "mediumblob", "longblob":
		c.Type, c.Length = table.Blob, table.Unlimited
	case "linestring", "polygon", "multipoint", "multilinestring", "multipolygon", "geomcollection", "geometrycollection":
		c.Type = table.Geometry
	case "uuid", "inet6", "inet4":
		c.Length = map[table.Type]int{table.UUID: 16, table.Inet6: 16, table.Inet4: 4}[c.Type]
	case "float", "double", "year", "date", "json", "point", "geometry", "vector":
	default:
		c.Type = ""
	}
	return c
}

// hasUnreadableFormat reports whether a column has a format whose size the binlog does not give.
func hasUnreadableFormat(c *table.Column) bool {
	return c.Scale > 0 && strings.Contains(c.Declared, "mariadb-5.3")
}

func checkColumn(c *table.Column) error {
	switch {
	case c.Type == "":
		return fmt.Errorf("column %s has the unknown type %s; omit the table with table.exclude.list", c.Name, c.Declared)
	case hasUnreadableFormat(c):
		return fmt.Errorf("column %s has the time format of MariaDB 5.3, which cannot be read from the binlog; "+
			"run ALTER TABLE ... FORCE and reset the connector's offsets, or omit the table with table.exclude.list", c.Name)
	}
	return nil
}

var quoted = regexp.MustCompile(`(?s)'(?:[^'\\]|''|\\.)*'`)

func unquote(literal string) string {
	return strings.NewReplacer("''", "'", `\'`, "'", `\\`, `\`, `\n`, "\n", `\r`, "\r", `\0`, "\x00", `\Z`, "\x1a").
		Replace(literal[1 : len(literal)-1])
}

// defaultText returns a column's default, unless that is NULL or an expression. Text is in UTF-8.
func (c *Catalog) defaultText(column *table.Column, d *definition) (string, bool) {
	text := d.Default
	switch {
	case !d.hasConstant():
		return "", false
	case d.exact:
		return text, true
	case column.Type == table.Bit:
		n, err := strconv.ParseUint(strings.Trim(text, "b'"), 2, 64)
		return strconv.FormatUint(n, 10), err == nil
	case column.Type == table.Binary, column.Type == table.Blob:
		return binaryDefault(text)
	case c.mariaDB:
		return parseLiteral(text)
	}
	return text, true
}

// parseLiteral parses a quoted string or a number. Unlike MySQL, MariaDB shows defaults as SQL.
func parseLiteral(text string) (string, bool) {
	if text != "" && quoted.FindString(text) == text {
		return unquote(text), true
	}
	_, err := strconv.ParseFloat(text, 64)
	return text, err == nil
}

func binaryDefault(text string) (string, bool) {
	if text == "" || strings.HasPrefix(text, "0x") || strings.HasPrefix(text, "x'") {
		raw, err := hex.DecodeString(strings.TrimSuffix(text[min(2, len(text)):], "'"))
		return string(raw), err == nil
	}
	text, ok := parseLiteral(text)
	return text, ok && !strings.Contains(text, "?") // it replaces the bytes that are not UTF-8
}

// primaryKey returns the key that table maps have. The server lists that index first, and marks its columns PRI even if it
// is a unique index in place of a primary key.
func primaryKey(columns []*definition, indexes []row) (key []string) {
	if !slices.ContainsFunc(columns, func(d *definition) bool { return d.Marked }) {
		return nil
	}
	for _, r := range indexes {
		if r["key_name"] == indexes[0]["key_name"] {
			key = append(key, r["column_name"])
		}
	}
	return key
}

// hasImplicitPeriod reports whether SHOW CREATE TABLE shows a system-versioned table without declared period columns.
func hasImplicitPeriod(created row) bool {
	text := quoted.ReplaceAllString(created["create table"], "")
	return strings.Contains(text, " WITH SYSTEM VERSIONING") && !strings.Contains(text, "PERIOD FOR SYSTEM_TIME")
}

// addPeriod adds the period columns, which the binlog has and MariaDB's catalog hides.
func addPeriod(t *table.Table) {
	for _, name := range []string{"row_start", "row_end"} {
		t.Columns = append(t.Columns, table.Column{Name: name, Type: table.Timestamp, Scale: 6})
	}
	if t.Unique != nil && !slices.Contains(t.Unique, "row_end") {
		t.Unique = append(t.Unique, "row_end")
	}
}
