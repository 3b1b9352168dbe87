package across

import (
	"cmp"
	"encoding/hex"
	"encoding/json"
	"math/big"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/weirstream/weir/internal/schema/sqlcatalog"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// value is what a default gives. It is recognized as a whole, from the few forms in which the servers print it.
type value struct {
	kind   valueKind
	text   string // of a literal
	isHex  bool   // the text has the hexadecimal digits of bytes
	digits int    // of the fraction of a second
	isUTC  bool   // it is the time in UTC, whatever the session's zone
}

type valueKind int8

const (
	none valueKind = iota
	literal
	now
	today
	timeOfDay
	randomUUID
	counter
	expression // any other
)

const (
	postgresString = `'((?:[^']|'')*)'`
	mysqlString    = `(?:_\w+ ?)?'((?:[^'\\]|''|\\(?s:.))*)'`
	// afterLiteral matches the casts of PostgreSQL, and closing parentheses.
	afterLiteral = `(?:\)|::[a-z0-9_. ]*(?:"[^"]*"[a-z0-9_.]*)*(?:\(\d+(?:,\d+)?\)[a-z ]*)?(?:\[\])*)*$`
)

var (
	postgresLiteral = regexp.MustCompile(`^\(*` + postgresString + afterLiteral)
	mysqlLiteral    = regexp.MustCompile(`^\(*` + mysqlString + `\)*$`)
	bareLiteral     = regexp.MustCompile(`^\(*(?i:(-?\d+(?:\.\d+)?(?:e[-+]?\d+)?|true|false)|b'([01]+)'|x'([0-9a-f]*)'|0x([0-9a-f]+)|(null)|(array\[\]))` + afterLiteral)
	clockCall       = regexp.MustCompile(`^(\w+)(?:\((\d?)\))?$`)
	utcCall         = regexp.MustCompile(`^(?:timezone\('utc'::text,(.*)\)|(.*)attimezone'utc'::text)$`)
	cutCall         = regexp.MustCompile(`^date_trunc\('(second|milliseconds)'::text,(?:current_timestamp|now\(\))\)$`)
	numberText      = regexp.MustCompile(`^-?\d+(\.\d+)?([eE][-+]?\d+)?$`)
)

// defaultSQL returns the default of a column in a form that its server takes after DEFAULT, or "".
func defaultSQL(catalog *sqldb.Catalog, c *sqldb.Column) string {
	text := cmp.Or(c.Details.Default, c.Details.DomainDefault)
	switch {
	case c.Generated != "", !c.Details.HasDefault:
		return ""
	case catalog.Kind == sqldb.PostgreSQL, text == "" && c.Details.AutoIncrement:
		return text
	case catalog.Kind == sqldb.MySQL && !catalog.MariaDB:
		return mysqlDefaultSQL(c)
	case strings.ContainsAny(text[:min(len(text), 1)], `'"`), numberText.MatchString(text), strings.HasPrefix(strings.ToLower(text), "current_timestamp"):
		return text
	}
	return "(" + text + ")"
}

// mysqlDefaultSQL restores the quotes that MySQL leaves out.
func mysqlDefaultSQL(c *sqldb.Column) string {
	switch text := c.Details.Default; {
	case c.Class == sqldb.Timestamp && strings.HasPrefix(text, "CURRENT_TIMESTAMP"):
		return text
	case strings.Contains(c.Details.Extra, "DEFAULT_GENERATED"):
		return "(" + sqlcatalog.MySQLExpression(text) + ")"
	case c.Class == sqldb.Bytes && text == "0x":
		return "''"
	case c.Class == sqldb.Bits, c.Class == sqldb.Bytes && strings.HasPrefix(text, "0x"):
		return text
	default:
		return "'" + strings.NewReplacer(`'`, `''`, `\`, `\\`).Replace(text) + "'"
	}
}

func readDefault(catalog *sqldb.Catalog, c *sqldb.Column) value {
	if c.Sequence != (sqldb.Sequence{}) && (c.Details.AutoIncrement || catalog.Kind == sqldb.MySQL) {
		return value{kind: counter}
	}
	sql := defaultSQL(catalog, c)
	if sql == "" {
		return value{}
	}
	if found := mysqlLiteral.FindStringSubmatch(sql); found != nil && catalog.Kind == sqldb.MySQL {
		return value{kind: literal, text: unquote(sqldb.MySQL, found[1])}
	} else if found := postgresLiteral.FindStringSubmatch(sql); found != nil {
		return value{kind: literal, text: unquote(catalog.Kind, found[1])}
	}
	switch found := bareLiteral.FindStringSubmatch(sql); {
	case found == nil:
		return readCall(sql)
	case found[5] != "":
		return value{}
	case found[6] != "":
		return value{kind: literal, text: "{}"}
	case found[1] != "", found[2] != "":
		return value{kind: literal, text: strings.ToLower(found[1]) + found[2]}
	default:
		return value{kind: literal, text: found[3] + found[4], isHex: true}
	}
}

// unquote returns the string that stands between two quotes.
func unquote(kind sqldb.Kind, quoted string) string {
	if kind != sqldb.MySQL {
		return strings.ReplaceAll(quoted, "''", "'")
	}
	return strings.NewReplacer(`''`, `'`, `\'`, `'`, `\"`, `"`, `\\`, `\`, `\0`, "\x00", `\n`, "\n", `\r`, "\r", `\t`, "\t", `\Z`, "\x1a").Replace(quoted)
}

// withoutParentheses removes those around a whole call.
func withoutParentheses(text string) string {
	for strings.HasPrefix(text, "(") && strings.HasSuffix(text, ")") {
		text = text[1 : len(text)-1]
	}
	return text
}

// readCall recognizes the functions that have a counterpart everywhere.
func readCall(sql string) value {
	text := withoutParentheses(strings.ToLower(strings.ReplaceAll(sql, " ", "")))
	switch text {
	case "strftime('%y-%m-%d%h:%m:%f','now')":
		return value{kind: now, digits: 3}
	case "datetime('now')":
		return value{kind: now}
	case "date('now')", "(now())::date":
		return value{kind: today}
	}
	v := value{digits: 6}
	if found := utcCall.FindStringSubmatch(text); found != nil {
		text, v.isUTC = found[1]+found[2], true
	} else if uncast, ok := strings.CutSuffix(text, "::text"); ok && strings.Contains(text, "uuid") {
		text = withoutParentheses(uncast)
	}
	if found := cutCall.FindStringSubmatch(text); found != nil {
		return value{kind: now, digits: map[string]int{"milliseconds": 3}[found[1]], isUTC: v.isUTC}
	}
	found := clockCall.FindStringSubmatch(strings.TrimPrefix(strings.TrimPrefix(text, "public."), "extensions."))
	if found == nil {
		return value{kind: expression}
	} else if found[2] != "" {
		v.digits, _ = strconv.Atoi(found[2])
	}
	v.kind = cmp.Or(map[string]valueKind{
		"now": now, "current_timestamp": now, "localtimestamp": now, "transaction_timestamp": now, "statement_timestamp": now, "clock_timestamp": now,
		"utc_timestamp": now, "sysdate": now, "current_date": today, "curdate": today, "current_time": timeOfDay, "localtime": timeOfDay, "curtime": timeOfDay,
		"gen_random_uuid": randomUUID, "uuid_generate_v4": randomUUID, "uuidv4": randomUUID, "uuid": randomUUID,
	}[found[1]], expression)
	v.isUTC = v.isUTC || found[1] == "utc_timestamp"
	return v
}

// plainText returns a literal for a column of the source in the form that all databases read, or false if there is none. Bytes are
// in hexadecimal, and bits are binary digits.
func plainText(c *sqldb.Column, v value) (string, bool) {
	switch text := v.text; {
	case c.Dimensions > 0:
		return "[]", text == "{}" || text == "[]"
	case c.Class == sqldb.Bytes:
		return plainBytes(v)
	case v.isHex:
		raw, err := hex.DecodeString(text)
		return string(raw), err == nil && c.Class == sqldb.Text && isStorable(string(raw))
	default:
		return plainScalar(c, text)
	}
}

func plainScalar(c *sqldb.Column, text string) (string, bool) {
	switch c.Class {
	case sqldb.Number, sqldb.Float32, sqldb.Float64, sqldb.Money, sqldb.Bool:
		text = cmp.Or(map[string]string{"true": "1", "false": "0"}[text], strings.NewReplacer("$", "", ",", "").Replace(text))
		return text, numberText.MatchString(text)
	case sqldb.Bits:
		text = strings.TrimLeft(cmp.Or(map[string]string{"true": "1", "false": "0"}[text], text), "0")
		return strings.Repeat("0", max(c.Length, 1, len(text))-len(text)) + text, strings.Trim(text, "01") == ""
	case sqldb.Date:
		return plainTime(time.DateOnly, text)
	case sqldb.Timestamp:
		return plainTime(time.DateTime+".999999", strings.TrimSuffix(text, "+00"))
	case sqldb.Time:
		return plainTime(time.TimeOnly+".999999", text)
	case sqldb.Hstore, sqldb.Geometry:
		return "", false
	default:
		return text, isStorable(text)
	}
}

func isStorable(text string) bool {
	return strings.ToValidUTF8(text, "\x00") == text && !strings.Contains(text, "\x00")
}

func plainTime(layout, text string) (string, bool) {
	t, err := time.Parse(layout, text)
	return t.Format(layout), err == nil && (t.Year() > 0 || !strings.HasPrefix(layout, time.DateOnly))
}

// plainBytes accepts only ASCII, since MariaDB's catalog shows other bytes as question marks.
func plainBytes(v value) (string, bool) {
	raw, err := []byte(v.text), error(nil)
	if digits, ok := strings.CutPrefix(v.text, `\x`); ok || v.isHex {
		raw, err = hex.DecodeString(digits)
	}
	return hex.EncodeToString(raw), err == nil && !strings.ContainsFunc(string(raw), func(r rune) bool { return r > 0x7f || r == '?' })
}

// isSameLiteral reports whether two literals give a column of the source the same value.
func isSameLiteral(c *sqldb.Column, ours, theirs value) bool {
	a, _ := plainText(c, ours)
	b, ok := plainText(c, theirs)
	if ours.text == theirs.text || !ok {
		return ours.text == theirs.text
	}
	switch c.Class {
	case sqldb.Number, sqldb.Money, sqldb.Bool, sqldb.Float32, sqldb.Float64:
		return a == b || c.Dimensions == 0 && isSameNumber(a, b, c.Class == sqldb.Float32)
	case sqldb.JSON:
		return a == b || compactJSON(a) == compactJSON(b)
	default:
		// MySQL drops the spaces at the end of a CHAR, and its catalog cannot show a character of four bytes.
		shown := func(r rune) rune {
			if r > 0xffff {
				return '?'
			}
			return r
		}
		return a == b || strings.Map(shown, a) == b || c.Padded() && strings.TrimRight(a, " ") == strings.TrimRight(b, " ")
	}
}

func isSameNumber(a, b string, isFloat32 bool) bool {
	x, _, errX := big.ParseFloat(a, 10, 256, big.ToNearestEven)
	y, _, errY := big.ParseFloat(b, 10, 256, big.ToNearestEven)
	if errX != nil || errY != nil {
		return false
	} else if isFloat32 { // MySQL shows six digits
		return x.Text('g', 5) == y.Text('g', 5)
	}
	return x.Cmp(y) == 0
}

func compactJSON(text string) string {
	var document any
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	if decoder.Decode(&document) != nil {
		return text
	}
	compact, _ := json.Marshal(document) // it has just been decoded
	return string(compact)
}
