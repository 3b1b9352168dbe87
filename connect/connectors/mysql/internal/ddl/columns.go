package ddl

import (
	"encoding/hex"
	"regexp"
	"strconv"
	"strings"
)

// Action is what a clause does to a column.
type Action byte

// The actions.
const (
	Add Action = iota + 1
	Drop
	Redefine // MODIFY or CHANGE
	RenameColumn
	SetDefault // also DROP DEFAULT
)

// Clause is a part of a statement that defines or changes one column.
type Clause struct {
	Action      Action
	Old         string // the column's name before the statement; "" for Add
	Conditional bool   // it has IF EXISTS or IF NOT EXISTS
	Column
}

// Column is a column definition, as it was written.
type Column struct {
	Name     string
	Type     string   // in lower case, such as "integer"
	Args     []string // the length and scale, or the labels
	Comment  string
	Default  Literal
	Unsigned bool
	NotNull  bool

	AutoIncrement, Generated, Zerofill bool
}

// LiteralKind classifies a default.
type LiteralKind byte

// The kinds of defaults.
const (
	Null LiteralKind = iota // also none
	Number
	String
	Bytes
	Unusual  // a constant in a form that is not parsed
	Computed // an expression
)

// Literal is a column's default.
type Literal struct {
	Kind       LiteralKind
	Text       string
	Expression bool // MySQL takes a constant in parentheses for an expression
	Now        bool // CURRENT_TIMESTAMP or a synonym
}

// peek returns a lexer at the next token.
func (l *lexer) peek() *lexer {
	next := *l
	next.advance()
	return &next
}

// atComma reports whether an item of a list at the given depth has ended.
func (l *lexer) atComma(depth int) bool { return l.kind == end || l.depth <= depth && l.is(",", ")") }

// readList calls read at the start of each item of a list, and skips what it leaves.
func (l *lexer) readList(read func()) {
	depth := l.depth
	for more := true; more; more = l.accept(",") {
		for read(); !l.atComma(depth); {
			l.advance()
		}
	}
}

// readColumnName is like readIdentifier, but lower_case_table_names does not apply. MariaDB allows the table before the name.
func (l *lexer) readColumnName() string {
	name := l.text
	if l.advance(); l.accept(".") {
		return l.readColumnName()
	}
	return name
}

func (l *lexer) acceptCondition() bool {
	found := l.is("IF")
	l.skip("IF", "NOT", "EXISTS")
	return found
}

// atOtherItem reports whether a key, constraint, partition or period follows instead of a column.
func (l *lexer) atOtherItem() bool {
	return l.is("CONSTRAINT", "PRIMARY", "UNIQUE", "FOREIGN", "INDEX", "KEY", "FULLTEXT", "SPATIAL", "CHECK", "PARTITION", "LIKE") ||
		l.is("PERIOD", "SYSTEM", "VECTOR") && l.peek().is("FOR", "IF", "VERSIONING", "INDEX", "KEY", "(")
}

// readDefinitions reads one column definition, or a list of them in parentheses.
func (l *lexer) readDefinitions(s *Statement) {
	conditional := l.acceptCondition()
	read := func() {
		if l.atOtherItem() {
			s.Rekeys = true
			return
		}
		s.Clauses = append(s.Clauses, Clause{Action: Add, Conditional: conditional, Column: l.readColumn(s)})
	}
	if !l.accept("(") {
		read()
		return
	}
	l.readList(read)
	l.accept(")")
}

// readClause reads a clause of ALTER TABLE.
func (l *lexer) readClause(s *Statement) {
	verb := *l
	if !l.accept("ADD", "DROP", "MODIFY", "CHANGE", "RENAME", "ALTER") {
		l.readOption(s)
		return
	}
	explicit := l.accept("COLUMN")
	s.Unlogged = s.Unlogged || l.is("SYSTEM") && l.peek().is("VERSIONING") // it adds or removes columns and rows
	switch {
	case verb.is("ADD"):
		l.readDefinitions(s)
	case !explicit && l.atOtherItem():
		s.Rekeys, s.DropsKey = true, s.DropsKey || l.is("PRIMARY")
		s.Unlinks = s.Unlinks || verb.is("DROP") && l.is("FOREIGN", "CONSTRAINT")
	case explicit || !verb.is("RENAME"):
		l.readChange(s, &verb)
	}
}

func (l *lexer) readChange(s *Statement, verb *lexer) {
	c := Clause{Conditional: l.acceptCondition()}
	ahead := *l
	c.Old = ahead.readColumnName()
	if !verb.is("MODIFY") {
		c.Name = l.readColumnName()
	}
	switch {
	case verb.is("MODIFY", "CHANGE"):
		c.Action, c.Column = Redefine, l.readColumn(s)
	case verb.is("DROP"):
		c.Action = Drop
	case verb.is("RENAME") && l.accept("TO"):
		c.Action, c.Name = RenameColumn, l.readColumnName()
	case l.accept("SET") && l.accept("DEFAULT"):
		c.Action, c.Default = SetDefault, l.readDefault()
	case l.accept("DROP"):
		c.Action = SetDefault
	default:
		return
	}
	s.Clauses = append(s.Clauses, c)
}

// readOption reads the other clauses that affect rows.
func (l *lexer) readOption(s *Statement) {
	switch {
	case l.accept("ENGINE"):
		l.accept("=")
		s.Removes = s.Removes || strings.EqualFold(l.text, "BLACKHOLE")
	case !l.accept("CONVERT"):
	case l.accept("TABLE"):
		s.Absorbed = l.readName()
	case l.accept("TO"):
		l.skip("CHARACTER", "CHAR", "SET", "CHARSET")
		s.Charset = strings.ToLower(l.text)
	}
}

func (l *lexer) readColumn(s *Statement) Column {
	depth := l.depth
	c := Column{Name: l.readColumnName()}
	l.accept("NATIONAL")
	c.Type = strings.ToLower(l.readColumnName())
	if l.accept("VARYING") {
		c.Type = "varchar"
	}
	if l.accept("PRECISION"); l.accept("(") {
		l.readList(func() { c.Args = append(c.Args, l.value()) })
		l.accept(")")
	}
	for !l.atComma(depth) {
		s.Rekeys = s.Rekeys || l.is("KEY", "UNIQUE")
		if l.depth > depth || !l.readAttribute(&c) {
			l.advance()
		}
	}
	return c
}

// readAttribute reports whether it has consumed any token.
func (l *lexer) readAttribute(c *Column) bool {
	switch {
	case l.accept("AFTER", "CONSTRAINT", "REFERENCES", "."): // a name follows, which may look like a keyword
		l.advance()
	case l.is("UNSIGNED", "ZEROFILL"):
		c.Unsigned, c.Zerofill = true, c.Zerofill || l.is("ZEROFILL")
		l.advance()
	case l.accept("NOT"):
		c.NotNull = c.NotNull || l.is("NULL")
	case l.accept("AUTO_INCREMENT", "SERIAL"):
		c.AutoIncrement = true
		l.skip("DEFAULT", "VALUE")
	case l.accept("AS"):
		c.Generated = true
	case l.accept("DEFAULT"):
		c.Default = l.readDefault()
	case l.accept("COMMENT"):
		c.Comment = l.value()
	case l.accept("CHARACTER", "CHAR"):
		l.accept("SET")
	case l.accept("SET"): // ON DELETE SET DEFAULT
		l.accept("DEFAULT")
	default:
		return false
	}
	return true
}

func (l *lexer) readDefault() Literal {
	depth, parentheses := l.depth, l.is("(")
	l.skip("(")
	now := l.is("CURRENT_TIMESTAMP", "NOW", "LOCALTIME", "LOCALTIMESTAMP")
	value := l.readLiteral()
	for l.depth > depth && l.kind != end {
		if !l.is(")") {
			value, now = Literal{Kind: Computed}, now && !l.is("+", "-")
		}
		l.advance()
	}
	value.Expression = parentheses && !l.MariaDB
	value.Now = now
	return value
}

var (
	decimalNumber = regexp.MustCompile(`^[-+]?(\d+\.?\d*|\.\d+)([eE][-+]?\d+)?`)
	binaryNumber  = regexp.MustCompile(`^(?:[bB]'([01]+)'|0b([01]+))`)
	hexString     = regexp.MustCompile(`^(?:[xX]'([[:xdigit:]]*)'|0x([[:xdigit:]]+))`)
)

// match consumes text that may span several tokens, and returns it with its groups.
func (l *lexer) match(pattern *regexp.Regexp) []string {
	found := pattern.FindStringSubmatch(l.from)
	if found != nil {
		l.kind, l.rest = literal, l.from[len(found[0]):]
		l.advance()
	}
	return found
}

func (l *lexer) readLiteral() Literal {
	if found := l.match(binaryNumber); found != nil {
		n, _ := strconv.ParseUint(found[1]+found[2], 2, 64) // a BIT column has at most 64 bits
		return Literal{Kind: Number, Text: strconv.FormatUint(n, 10)}
	}
	if found := l.match(hexString); found != nil {
		digits := found[1] + found[2]
		raw, _ := hex.DecodeString(strings.Repeat("0", len(digits)%2) + digits) // the pattern has only valid digits
		return Literal{Kind: Bytes, Text: string(raw)}
	}
	if found := l.match(decimalNumber); found != nil {
		return Literal{Kind: Number, Text: strings.TrimPrefix(found[0], "+")}
	}
	switch {
	case l.accept("NULL"):
		return Literal{}
	case l.accept("TRUE"):
		return Literal{Kind: Number, Text: "1"}
	case l.accept("FALSE"):
		return Literal{Kind: Number, Text: "0"}
	}
	return l.readString()
}

func (l *lexer) readString() Literal {
	if l.is("N", "_utf8", "_utf8mb3", "_utf8mb4", "DATE", "TIME", "TIMESTAMP") && l.peek().kind == literal {
		l.advance()
	}
	switch {
	case l.is("-", "+"), l.kind == word && l.text[0] == '_' && l.peek().kind == literal:
		return Literal{Kind: Unusual}
	case l.kind != literal:
		return Literal{Kind: Computed}
	}
	var text strings.Builder
	for ; l.kind == literal; l.advance() {
		text.WriteString(l.value())
	}
	return Literal{Kind: String, Text: text.String()}
}

// value returns the text of the token, without the escapes of a string.
func (l *lexer) value() string {
	if l.kind != literal {
		return l.text
	}
	var text []byte
	for i := 0; i < len(l.text); i++ {
		c := l.text[i]
		if i+1 < len(l.text) && c == l.from[0] {
			i++
		} else if i+1 < len(l.text) && c == '\\' && !l.NoBackslashEscapes {
			i++
			if c = l.text[i]; c == '%' || c == '_' {
				text = append(text, '\\')
			} else if at := strings.IndexByte("0bnrtZ", c); at >= 0 {
				c = "\x00\b\n\r\t\x1a"[at]
			}
		}
		text = append(text, c)
	}
	return string(text)
}
