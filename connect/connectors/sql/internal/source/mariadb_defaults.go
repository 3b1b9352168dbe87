package source

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/weirstream/weir/connect/connectors/internal/database"
)

// constantDefaults has the server evaluate the defaults, because the catalog shows floats, bytes and some characters inexactly.
func (*mariadb) constantDefaults(ctx context.Context, db *database.DB, t database.Table) (all []columnDefault, err error) {
	view, err := queryNumber(ctx, db, "SELECT 1 FROM information_schema.views WHERE table_name = ? AND table_schema = coalesce(nullif(?, ''), database())",
		t.Name, t.Schema)
	if view != nil || err != nil {
		return nil, err
	}
	found, err := database.Describe(ctx, db, db, t)
	for _, c := range found.Columns {
		if !c.HasDefault || c.AutoIncrement || strings.Contains(c.Extra, "INVISIBLE") {
			continue
		}
		constant := !strings.Contains(c.Extra, "DEFAULT_GENERATED") && (!database.IsTimestamp(c.Kind) || !strings.HasPrefix(c.Default, "CURRENT_"))
		if db.Kind == database.MariaDB {
			constant = literal.MatchString(strings.NewReplacer(`\\`, "", `\'`, "").Replace(c.Default))
		}
		if constant {
			all = append(all, columnDefault{column: c.Name, expr: "DEFAULT(" + db.Quote(c.Name) + ")", fromRow: true})
		} else if expr := constantExpression(c.Kind, c.Default); expr != "" && db.Kind == database.MySQL {
			all = append(all, columnDefault{column: c.Name, expr: expr})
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
