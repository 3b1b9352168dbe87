package mysql

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
)

// readHiddenText restores the defaults and the labels that have characters beyond U+FFFF, such as emoji, or binary ones. The server
// prints a question mark for each, so the values are read from a temporary table with the same column, and written in hexadecimal.
func (c *catalog) readHiddenText(ctx context.Context, t *table) error {
	for _, col := range t.columns {
		if !col.mayHideText() {
			continue
		}
		const scratch = probePrefix + "_text"
		const drop = "DROP TEMPORARY TABLE IF EXISTS " + scratch
		err := c.db.Exec(ctx, drop, "CREATE TEMPORARY TABLE "+scratch+" SELECT "+quote(col.name)+" FROM "+quote(t.name)+" LIMIT 0")
		if err == nil {
			err = cmp.Or(c.restoreText(ctx, scratch, col), c.db.Exec(ctx, drop))
		}
		if col.doubted = code(err) != 0; err != nil && !col.doubted {
			return err
		}
	}
	return nil
}

func (c *column) mayHideText() bool {
	if !strings.Contains(c.typ+c.attributes, "?") || strings.HasSuffix(c.typ, "text") ||
		!slices.Contains([]string{"utf8mb4", "utf16", "utf16le", "utf32", "gb18030", "binary"}, charsetOf(c.collation)) {
		return false
	}
	from, to := c.defaultValue()
	return strings.Contains(c.typ, "?") || isQuestionable(c.attributes[from:to])
}

func (x *comparison) doubt() string {
	return "the source prints a question mark in it, which may stand for an emoji. Run there: " + x.from.grant("CREATE TEMPORARY TABLES")
}

func isQuestionable(value string) bool {
	return strings.HasPrefix(value, "'") && strings.Contains(value, "?")
}

// restoreText replaces the labels of a column and its default.
func (c *catalog) restoreText(ctx context.Context, scratch string, col *column) (err error) {
	from, to := col.defaultValue()
	exact := func(printed, value string) string {
		if err != nil || !isQuestionable(printed) {
			return printed
		}
		var rows [][]string
		if err = c.db.Exec(ctx, "DELETE FROM "+scratch, "INSERT INTO "+scratch+" VALUES ("+value+")"); err == nil {
			rows, err = c.db.Rows(ctx, fmt.Sprintf("SELECT hex(%s), convert(%[1]s USING utf8mb4) FROM %s", quote(col.name), scratch))
		}
		if len(rows) == 0 || col.collation != "binary" && !strings.ContainsFunc(rows[0][1], func(r rune) bool { return r > 0xffff }) {
			return printed
		}
		return "x'" + rows[0][0] + "'"
	}
	col.attributes = col.attributes[:from] + exact(col.attributes[from:to], "DEFAULT") + col.attributes[to:]
	if kind, labels, _ := list(col.typ); strings.Contains(col.typ, "?") {
		for i, label := range labels {
			number := uint64(i + 1)
			if kind == "set" {
				number = 1 << i
			}
			labels[i] = exact(label, fmt.Sprint(number))
		}
		col.typ = kind + "(" + strings.Join(labels, ",") + ")"
	}
	return err
}
