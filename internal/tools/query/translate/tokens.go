package translate

import (
	"errors"
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"
	"github.com/sqlc-dev/oliphant/ast"
	"github.com/sqlc-dev/oliphant/parser"
)

// Statement is a parsed SELECT.
type Statement struct {
	text   string
	tokens []token
	tree   *ast.SelectStmt
	names  map[string]bool // in lower case
}

// token is a token as it was written. The parser's text may have another in its place.
type token struct {
	text   string
	start  int   // in the statement
	parsed int32 // its start in the parser's text, to which the tree refers
}

// Unquote returns what a word or a quoted name stands for, in its own case.
func Unquote(name string) string {
	if quoted, isQuoted := strings.CutPrefix(name, `"`); isQuoted {
		return strings.ReplaceAll(strings.TrimSuffix(quoted, `"`), `""`, `"`)
	}
	return name
}

// maxDepth bounds the nesting of parentheses and of expressions.
const maxDepth = 400

// maxOpeners bounds the tokens that may nest without parentheses, and so the parser's stack.
const maxOpeners = 10_000

// mayNest reports whether a token is CASE, JOIN, or a prefix after an operator.
func (s *Statement) mayNest(i int) bool {
	isOperator := func(i int) bool { return s.word(i) == "not" || strings.IndexAny(s.word(i), "+-*/<>=~!@#%^&|`?") == 0 }
	return s.is(i, "case join operator") || isOperator(i) && isOperator(i-1)
}

// Parse parses one statement in UTF-8.
func Parse(text string) (*Statement, error) {
	s := &Statement{text: text, names: map[string]bool{}}
	scanned, err := pg.Scan(text)
	if err != nil {
		return nil, s.syntaxError(err, text, func(at int) int { return at })
	}
	depth, openers := 0, 0
	for _, t := range scanned.GetTokens() {
		if t.GetToken() == ast.Token_SQL_COMMENT || t.GetToken() == ast.Token_C_COMMENT {
			continue
		}
		s.tokens = append(s.tokens, token{text: text[t.GetStart():t.GetEnd()], start: int(t.GetStart())})
		last := s.tokens[len(s.tokens)-1]
		s.names[strings.ToLower(Unquote(last.text))] = true
		if s.mayNest(len(s.tokens) - 1) {
			openers++
		}
		if depth += nesting(last.text); depth > maxDepth || openers > maxOpeners {
			return nil, &Error{Text: "the statement is nested too deeply", Offset: last.start}
		}
	}
	spelled := s.respell()
	tree, err := parser.ParseToTree(spelled)
	if err != nil {
		return nil, s.syntaxError(err, spelled, func(at int) int { return s.offsetOf(int32(at)) })
	}
	if all := tree.GetStmts(); len(all) == 1 {
		s.tree = all[0].GetStmt().GetSelectStmt()
	}
	if s.tree == nil {
		return nil, ErrNotSelect
	}
	return s, nil
}

// ErrNotSelect is the error of a statement that does anything but read.
var ErrNotSelect = errors.New("a query can only read: write a SELECT")

func nesting(text string) int {
	switch text {
	case "(", "[":
		return 1
	case ")", "]":
		return -1
	}
	return 0
}

func (s *Statement) syntaxError(err error, text string, offsetOf func(int) int) error {
	mistake, ok := errors.AsType[*parser.Error](err)
	if !ok {
		return err
	}
	characters := []rune(text)
	at := len(string(characters[:min(max(mistake.Cursorpos-1, 0), len(characters))]))
	return &Error{Text: mistake.Message, Offset: offsetOf(at), IsSyntax: true}
}

// word returns a token in lower case, or "" beyond the statement's ends.
func (s *Statement) word(i int) string {
	if i < 0 || i >= len(s.tokens) {
		return ""
	}
	return strings.ToLower(s.tokens[i].text)
}

// is reports whether a token is one of some words.
func (s *Statement) is(i int, words string) bool {
	return s.word(i) != "" && strings.Contains(" "+words+" ", " "+s.word(i)+" ")
}

// respell returns the text for the parser. It changes what PostgreSQL's grammar lacks, and decides nothing about types.
func (s *Statement) respell() string {
	const beforeOperand = "( , [ = <> != < <= > >= + - * / % || select distinct where and or not by on case when then else having between from"
	var out strings.Builder
	for i := range s.tokens {
		t, text := &s.tokens[i], s.tokens[i].text
		switch {
		case s.is(i, "offset") && s.is(i-1, beforeOperand):
			text = `"offset"`
		case s.is(i, "decimal") && s.is(i+1, "(") && !s.is(i-1, ":: as"):
			text = `"decimal"`
		case s.is(i, "regexp") && !s.is(i-1, strings.Replace(beforeOperand, "not", "as .", 1)):
			text = "similar to" // it binds as tightly
		case s.isLeadingPrecision(i), s.isLeadingPrecision(i - 1), s.isLeadingPrecision(i - 2):
			text = ""
		}
		t.parsed = int32(out.Len())
		out.WriteString(text + " ")
	}
	return out.String()
}

// isLeadingPrecision reports whether a token begins the (3) of the standard's interval '90' day (3), which does not change its value.
func (s *Statement) isLeadingPrecision(i int) bool {
	return s.is(i, "(") && s.is(i-3, "interval") && s.is(i-1, "year month day hour minute") && s.is(i+2, ")")
}

// Mentions reports whether the statement has a name, in any case.
func (s *Statement) Mentions(name string) bool { return s.names[strings.ToLower(name)] }

// tokenAt returns the number of the token at a location of the tree.
func (s *Statement) tokenAt(location int32) int {
	i, _ := slices.BinarySearchFunc(s.tokens, location, func(t token, at int32) int { return int(t.parsed - at) })
	return i
}

// offsetOf returns the offset in the statement for a location of the tree, or -1.
func (s *Statement) offsetOf(location int32) int {
	if i := s.tokenAt(location); location >= 0 && i < len(s.tokens) {
		return s.tokens[i].start
	}
	return -1
}

// written returns the parts of a qualified name, which the parser has folded to lower case and cut to 63 bytes.
func (s *Statement) written(location int32) (parts []string) {
	for i := s.tokenAt(location); i < len(s.tokens); i += 2 {
		if parts = append(parts, Unquote(s.tokens[i].text)); s.word(i+1) != "." {
			break
		}
	}
	return parts
}

// heading returns the alias of an item of a select list as it was written, or else all its text.
func (s *Statement) heading(target *ast.ResTarget) string {
	first := s.tokenAt(target.GetLocation())
	end := first + 1
	for depth := nesting(s.word(first)); end < len(s.tokens) && (depth > 0 || !s.endsTarget(end)); end++ {
		depth += nesting(s.word(end))
	}
	last := s.tokens[end-1]
	if target.GetName() != "" {
		return Unquote(last.text)
	}
	return s.text[s.tokens[first].start : last.start+len(last.text)]
}

func (s *Statement) endsTarget(i int) bool {
	return s.is(i, ", ) ; from into where group having window order limit offset fetch for union intersect except") &&
		!s.is(i-1, "as . distinct within + - * / % = <> != < <= > >= || and or not case when then else between")
}
