package mysql

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
)

// Contents implements [ddl.Finisher], with what the last comparison could not see in the printed definitions. A sequence that looks like
// the source's may have lower values in its cache, and the default of a FLOAT is printed with six digits.
func (c *Comparer) Contents(ctx context.Context) ([]ddl.Difference, error) {
	found := slices.Clone(c.restarts)
	for _, t := range c.rounded {
		var clauses []string
		isRounded := false
		for _, col := range t.want.columns {
			printed := col.floatDefault()
			if printed == "" {
				continue
			}
			exact, err := c.exactDefault(ctx, t.source.name, col.name)
			if err != nil {
				return nil, fmt.Errorf("read the default of %s.%s: %w", t.name(t.source.name), col.name, err)
			}
			clauses, isRounded = append(clauses, "ALTER "+quote(col.name)+" SET DEFAULT "+exact), isRounded || asFloat(exact) != asFloat(printed)
		}
		if isRounded {
			found = append(found, t.difference("defaults", "", ddl.Cutover, strings.Join(clauses, ", ")))
		}
	}
	return found, nil
}

// exactDefault returns the default of a FLOAT with all its digits. A join gives an empty table a row, but that has no default for a
// column that is NOT NULL. MySQL has one in the row of an aggregate, and MariaDB in a derived table.
func (c *Comparer) exactDefault(ctx context.Context, table, column string) (string, error) {
	for _, query := range []string{
		"SELECT DEFAULT(weir_table.%s) * 1e0 FROM (SELECT 1) weir_row LEFT JOIN %s weir_table ON true LIMIT 1", "SELECT DEFAULT(%s) * 1e0, count(*) FROM %s",
		"SELECT DEFAULT(weir_table.%s) * 1e0 FROM (SELECT 1) weir_row LEFT JOIN (SELECT %[1]s FROM %s LIMIT 0) weir_table ON true",
	} {
		if exact, err := c.source.Value(ctx, fmt.Sprintf(query, quote(column), quote(table))); exact != "" || err != nil {
			return exact, err
		}
	}
	return "", errors.New("the server shows all its digits only if the table has a row; insert one, and finish again")
}

// floatDefault returns the default of a FLOAT if that is a number other than 0, or "".
func (c *column) floatDefault() string {
	if c.typ != "float" && c.typ != "float unsigned" {
		return ""
	}
	from, to := c.defaultValue()
	if text := strings.Trim(c.attributes[from:to], "'"); asFloat(text) != 0 {
		return text
	}
	return ""
}

// asFloat returns 0 for a text that is not a number.
func asFloat(text string) float64 {
	f, _ := strconv.ParseFloat(text, 32)
	return f
}
