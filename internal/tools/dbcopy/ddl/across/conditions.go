package across

import (
	"regexp"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// A condition is translated token by token, and only if it is made of comparisons that mean the same in every database. Each token has
// a letter, and the letters must match portableCondition. Parentheses are passed on, and have none.
//
//	N  a number                      T  a text that compares exactly    C  a text that does not
//	B  a Boolean                     D  a date or a timestamp           X  any other column
//	F  the length of a text          0  NULL                            =  equal or not
//	<  an order                      +  plus or times                   -  minus
//	a  AND      o  OR      n  NOT    i  IS      e  IN      w  BETWEEN
//
// Texts have no order here, since that depends on the collation. Division is left out, since it rounds differently.
const (
	numberLetters    = `-?(?:N|F[TC])(?:[-+]-?(?:N|F[TC]))*`
	predicateLetters = `n*(?:#[<=]#|#n?w#a#|#n?e#(?:,#)*|T=T|Tn?eT(?:,T)*|D[<=]D|B(?:=B|in?B)?|[NTCBDX]in?0)`
)

var (
	portableCondition = regexp.MustCompile(strings.ReplaceAll(`^`+predicateLetters+`(?:[ao]`+predicateLetters+`)*$`, "#", "(?:"+numberLetters+")"))

	postgresToken = regexp.MustCompile(postgresString + `|= ANY \(\(?ARRAY\[|<> ALL \(\(?ARRAY\[|\]\)(?:::[a-z ]+\[\]\))?|` +
		`::(?:character varying|double precision|[\w."]+)|"(?:[^"]|"")*"|\d+(?:\.\d+)?|\w+|[<>!]=|<>|\S`)
	mysqlToken = regexp.MustCompile(mysqlString + "|`(?:[^`]|``)*`" + `|\d+(?:\.\d+)?|\w+|[<>!]=|<>|\S`)
	casts      = regexp.MustCompile(`::(?:character varying|double precision|[\w."]+)(?:\[\])?|_utf8mb[34]`)
)

// token is a translated token.
type token struct {
	letters string
	sql     string
	text    string // of a string
	isText  bool
}

func (c *comparison) tokenPattern() *regexp.Regexp {
	if c.from == sqldb.MySQL {
		return mysqlToken
	}
	return postgresToken
}

// translateCondition returns a condition of the source for the copy of a table, or false. domain is the column that it calls VALUE.
func (c *comparison) translateCondition(t *table, condition string, domain *column) (string, bool) {
	var tokens []token
	found := c.tokenPattern().FindAllStringSubmatch(condition, -1)
	for i, match := range found {
		next, ok := token{}, false
		switch text := match[0]; {
		case strings.HasPrefix(text, "::"):
			ok = applyCast(t, tokens, text[2:])
		case strings.HasSuffix(text, "'"):
			value := unquote(c.from, match[1])
			next, ok = token{"T", c.text(value), value, true}, isStorable(value) && (c.from != sqldb.MySQL || !strings.Contains(value, "?"))
		case text == "VALUE" && domain != nil:
			next, ok = c.columnToken(domain), true
		default:
			next, ok = c.wordToken(t, text, i+1 < len(found) && found[i+1][0] == "(")
		}
		if !ok {
			return "", false
		} else if next.sql != "" {
			tokens = append(tokens, next)
		}
	}
	var letters, sql strings.Builder
	for _, next := range tokens {
		letters.WriteString(next.letters)
		sql.WriteString(next.sql + " ")
	}
	return strings.TrimSpace(sql.String()), portableCondition.MatchString(letters.String())
}

// applyCast reports whether a cast of PostgreSQL leaves its operand as it is. The server prints a negative number as a string with a cast.
func applyCast(t *table, tokens []token, name string) bool {
	i := len(tokens) - 1
	for i >= 0 && tokens[i].letters == "" {
		i--
	}
	if i < 0 {
		return false
	}
	switch last := &tokens[i]; {
	case last.isText && numberText.MatchString(last.text) && slices.Contains([]string{"smallint", "integer", "bigint", "numeric", "double precision"}, name):
		*last = token{letters: "N", sql: last.text}
		return true
	case last.letters == "N":
		return name == "numeric" || name == "double precision" || name == "bigint" && strings.Trim(last.sql, "-0123456789") == ""
	default:
		return keepsText(t, *last, name)
	}
}

// keepsText reports whether a text is cast to another type of text, or a string to an enum.
func keepsText(t *table, operand token, cast string) bool {
	isEnum := func(col *column) bool {
		return col.Labels != nil && strings.HasSuffix("."+strings.ReplaceAll(cast, `"`, ""), "."+col.TypeName.Table)
	}
	return (operand.letters == "T" || operand.letters == "C") && (cast == "text" || cast == "character varying") ||
		operand.isText && slices.ContainsFunc(t.columns, isEnum)
}

func (c *comparison) wordToken(t *table, text string, isCalled bool) (token, bool) {
	lower := strings.ToLower(text)
	switch letter, isKeyword := map[string]string{
		"and": "a", "or": "o", "not": "n", "is": "i", "in": "e", "between": "w", "null": "0", "true": "B", "false": "B", "(": "", ")": "", ",": ",",
		"=": "=", "<>": "=", "!=": "=", "<": "<", "<=": "<", ">": "<", ">=": "<", "+": "+", "*": "+", "-": "-",
	}[lower]; {
	case isKeyword:
		return token{letters: letter, sql: strings.ToUpper(text)}, true
	case numberText.MatchString(text):
		return token{letters: "N", sql: text}, true
	case strings.HasPrefix(text, "= ANY"):
		return token{letters: "e", sql: "IN ("}, true
	case strings.HasPrefix(text, "<> ALL"):
		return token{letters: "ne", sql: "NOT IN ("}, true
	case strings.HasPrefix(text, "])"):
		return token{sql: ")"}, true
	case isCalled:
		counts := lower == "char_length" || lower == "character_length" || lower == "length" && c.from == sqldb.PostgreSQL
		return token{letters: "F", sql: map[bool]string{false: "length", true: "char_length"}[c.to == sqldb.MySQL]}, counts
	}
	if col := t.byName[identifier(text)]; col != nil && !col.waits {
		return c.columnToken(col), true
	}
	return token{}, false
}

// identifier removes the quotes of a name.
func identifier(text string) string {
	if mark := text[:1]; len(text) > 1 && (mark == `"` || mark == "`") {
		return strings.ReplaceAll(text[1:len(text)-1], mark+mark, mark)
	}
	return text
}

func (c *comparison) columnToken(col *column) token {
	have, out := c.shapeOf(col.def.declared), token{letters: "X", sql: c.to.Quote(col.def.name)}
	switch isNumber := col.Class == sqldb.Number || col.Class == sqldb.Float32 || col.Class == sqldb.Float64; {
	case col.Dimensions > 0:
	case isNumber:
		return c.numberToken(out.sql, have)
	case col.Class == sqldb.Bool:
		out.letters = "B"
	case have.isMoment() && (col.Class == sqldb.Timestamp || col.Class == sqldb.Date && c.to != sqldb.SQLite):
		out.letters = "D"
	case have.family == texts:
		out.letters = textLetter(col)
	}
	return out
}

// numberToken returns a column of numbers, whose copy may have another type.
func (c *comparison) numberToken(quoted string, have shape) token {
	switch {
	case have.isNumber():
		return token{letters: "N", sql: quoted}
	case c.to == sqldb.SQLite:
		return token{letters: "N", sql: "CAST(" + quoted + " AS NUMERIC)"}
	case have.family == booleans:
		return token{letters: "N", sql: quoted + "::integer"}
	}
	return token{letters: "X", sql: quoted}
}

func textLetter(col *column) string {
	switch {
	case col.Class != sqldb.Text, col.Padded(), col.Collation == "" && !slices.Contains([]string{"text", "varchar", "enum"}, col.Type):
		return "X"
	case isCaseInsensitive(col.Collation), isCaseInsensitive(col.def.collation):
		return "C"
	}
	return "T"
}

// mentionedColumns returns the columns of the source that an expression names.
func (c *comparison) mentionedColumns(t *table, expression string) (names []string) {
	for _, text := range c.tokenPattern().FindAllString(expression, -1) {
		if ours := t.Column(identifier(text)); ours != nil && ours.Name == identifier(text) {
			names = append(names, ours.Name)
		}
	}
	return names
}

// mentionsLeftOut reports whether an expression depends on a column that the copy does not have, or not yet.
func (c *comparison) mentionsLeftOut(t *table, expression string) bool {
	return slices.ContainsFunc(c.mentionedColumns(t, expression), func(name string) bool { return t.byName[name] == nil || t.byName[name].waits })
}

// squeeze removes from SQL what the servers add to it or change: casts, quotes, parentheses, spaces and case.
func squeeze(sql string) string {
	return strings.Map(func(r rune) rune {
		if strings.ContainsRune("\"`() \t\r\n", r) {
			return -1
		}
		return r
	}, casts.ReplaceAllString(strings.ToLower(sql), ""))
}
