package catalog

import (
	"context"
	"encoding/hex"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors/mysql/internal/config"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/table"
)

// hasConstant reports whether a column has a default, and MySQL does not mark that as an expression.
func (d *definition) hasConstant() bool {
	return d.HasDefault && !d.AutoIncrement && !strings.Contains(d.Extra, "GENERATED")
}

// mayBeInexact reports whether the catalog may show a column's default incompletely. It has a question mark for each character beyond
// U+FFFF, as MariaDB's has for bytes that are not UTF-8. MySQL's ends a binary default at a zero byte, and has a TIMESTAMP in the
// time zone of the session that defined it.
func (c *Catalog) mayBeInexact(d *definition) bool {
	text := d.Default
	if _, isLiteral := parseLiteral(text); !d.hasConstant() || c.mariaDB && !isLiteral {
		return false
	}
	switch d.Kind {
	case "binary", "varbinary":
		return !c.mariaDB || strings.Contains(text, "?")
	case "char", "varchar":
		return strings.Contains(text, "?") && strings.HasPrefix(d.Collation, "utf")
	case "timestamp":
		return !c.mariaDB && !strings.HasPrefix(strings.ToLower(text), "current_timestamp")
	}
	return false
}

// readExactDefaults replaces those defaults by exact ones, or leaves them out.
func (c *Catalog) readExactDefaults(ctx context.Context, q Querier, t *table.Table, columns []*definition) error {
	// The table or a column is gone or has changed, or the user may not read it.
	unreadable := []int{1049, 1054, 1142, 1143, 1146, 1364, 1412}
	for _, d := range columns {
		if !c.mayBeInexact(d) {
			continue
		}
		read := defaultFromRow
		if !c.mariaDB && (isBinary(d) || d.Kind == "timestamp" || strings.HasPrefix(d.Collation, "utf8")) {
			read = defaultFromDefinition
		}
		text, ok, err := read(ctx, q, config.Quote(t.Database, t.Name), d)
		if err != nil && !slices.Contains(unreadable, config.Code(err)) {
			return fmt.Errorf("read the default of column %s: %w", d.Name, err)
		}
		d.Default, d.HasDefault, d.exact = text, ok, true
	}
	return nil
}

func isBinary(d *definition) bool { return strings.HasSuffix(d.Kind, "binary") }

// defaultFromRow evaluates a default, for which the table needs a row.
func defaultFromRow(ctx context.Context, q Querier, name string, d *definition) (text string, ok bool, err error) {
	value := "DEFAULT(" + config.Quote(d.Name) + ")"
	if !isBinary(d) {
		value = "CONVERT(" + value + " USING utf8mb4)"
	}
	found, err := query(ctx, q, Select+"CAST("+value+" AS BINARY) AS value FROM "+name+" LIMIT 1")
	if len(found) > 0 {
		text, ok = found[0]["value"]
	}
	return text, ok, err
}

var defaultClause = regexp.MustCompile(`^[^'\n]* DEFAULT (?:0x([0-9A-F]+)|(` + quoted.String() + `))`)

// defaultFromDefinition reads a default from MySQL's SHOW CREATE TABLE, which has it in hexadecimal if it cannot show the text.
func defaultFromDefinition(ctx context.Context, q Querier, name string, d *definition) (text string, ok bool, err error) {
	found, err := query(ctx, q, "SHOW CREATE TABLE "+name)
	if len(found) == 0 {
		return "", false, err
	}
	_, definition, _ := strings.Cut(found[0]["create table"], "\n  "+config.Quote(d.Name)+" ")
	switch m := defaultClause.FindStringSubmatch(definition); {
	case m == nil:
		return "", false, nil
	case m[1] == "":
		return unquote(m[2]), true, nil
	default:
		raw, err := hex.DecodeString(m[1])
		return string(raw), err == nil, nil
	}
}
