package source

import (
	"context"
	"database/sql"
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/weirstream/weir/connect/connectors/internal/database"
)

// constantDefaults has the server evaluate the defaults, because the catalog shows floats, bytes and some characters inexactly.
func (*mariadb) constantDefaults(ctx context.Context, db *database.DB, t database.Table) (all []columnDefault, err error) {
	type entry struct{ name, kind, text, extra string }
	const where = " WHERE table_name = ? AND table_schema = CASE WHEN ? = '' THEN database() ELSE ? END"
	rows, err := db.QueryContext(ctx, "SELECT column_name, lower(data_type), column_default, extra FROM information_schema.columns"+where+
		" AND column_default IS NOT NULL AND extra NOT LIKE '%INVISIBLE%' AND NOT EXISTS (SELECT 1 FROM information_schema.views"+where+")",
		t.Name, t.Schema, t.Schema, t.Name, t.Schema, t.Schema)
	found, err := database.Collect(rows, err, func(r *sql.Rows, e *entry) error { return r.Scan(&e.name, &e.kind, &e.text, &e.extra) })
	for _, e := range found {
		constant := !strings.Contains(e.extra, "DEFAULT_GENERATED") && (!database.IsTimestamp(e.kind) || !strings.HasPrefix(e.text, "CURRENT_"))
		if db.Kind == database.MariaDB {
			constant = literal.MatchString(strings.NewReplacer(`\\`, "", `\'`, "").Replace(e.text))
		}
		if constant {
			all = append(all, columnDefault{column: e.name, expr: "DEFAULT(" + db.Quote(e.name) + ")", fromRow: true})
		} else if expr := constantExpression(e.kind, e.text); expr != "" && db.Kind == database.MySQL {
			all = append(all, columnDefault{column: e.name, expr: expr})
		}
	}
	return all, err
}

var (
	plainExpression = regexp.MustCompile(`^(?:[\d.]+|-\([\d.]+\)|0x[\da-f]+|true|false|json_array\(\)|json_object\(\))$`)
	textExpression  = regexp.MustCompile(`(?s)^(_\w+)'((?:[^'\\]|\\.)*)'$`)
)

func unescape(text string) string {
	return strings.NewReplacer(`\\`, `\`, `\'`, "'", `\n`, "\n", `\r`, "\r", `\0`, "\x00", `\Z`, "\x1a").Replace(text)
}

// constantExpression returns SQL for a default in parentheses, which MySQL requires for TEXT, BLOB and JSON and which DEFAULT() does not
// evaluate. It returns "" unless the default is a constant. The catalog escapes a string twice, and has a character for each byte.
func constantExpression(kind, text string) string {
	if !plainExpression.MatchString(text) {
		match := textExpression.FindStringSubmatch(unescape(text))
		if match == nil {
			return ""
		}
		var raw []byte
		for _, r := range unescape(match[2]) {
			if r > 0xff {
				return ""
			}
			raw = append(raw, byte(r))
		}
		if strings.HasPrefix(match[1], "_utf8") && !utf8.Valid(raw) {
			return ""
		}
		text = fmt.Sprintf("%s x'%x'", match[1], raw)
	}
	if kind == "json" { // as the server would store it
		return "CAST(" + text + " AS JSON)"
	}
	return text
}
