package jsonschema

import (
	"errors"
	"fmt"
	"regexp"
	"regexp/syntax"
	"strings"
	"time"

	"github.com/dlclark/regexp2"
	lib "github.com/santhosh-tekuri/jsonschema/v6"
)

// maxPatternTime bounds the time that the patterns of one record spend on backtracking.
const maxPatternTime = time.Second

// pattern is a regular expression of ECMA-262 in terms of Go's, which run in linear time. A string matches if it
// matches all of must and none of mustNot.
type pattern struct {
	text          string
	must, mustNot []*regexp.Regexp
}

func (p *pattern) String() string { return p.text }

func (p *pattern) MatchString(s string) bool {
	for _, re := range p.must {
		if !re.MatchString(s) {
			return false
		}
	}
	for _, re := range p.mustNot {
		if re.MatchString(s) {
			return false
		}
	}
	return true
}

// backtrackingPattern is a regular expression that Go's cannot express. It can take exponential time.
type backtrackingPattern struct {
	*regexp2.Regexp
	validator *validator // nil while schemas are compared, which then assumes that the pattern matches any name
}

func (p *backtrackingPattern) MatchString(s string) bool {
	c := p.validator
	if c == nil || c.exceeded != nil {
		return true
	}
	start := time.Now()
	p.MatchTimeout = c.patternTime
	matched, err := p.Regexp.MatchString(s)
	if c.patternTime -= time.Since(start); err != nil || c.patternTime <= 0 {
		c.exceeded = fmt.Errorf("the pattern %.100q takes more than %v for the record: simplify the pattern", p, maxPatternTime)
	}
	return matched
}

func backtrackingPatterns(n *lib.Schema) (found []*backtrackingPattern) {
	if p, ok := n.Pattern.(*backtrackingPattern); ok {
		found = append(found, p)
	}
	for re := range n.PatternProperties {
		if p, ok := re.(*backtrackingPattern); ok {
			found = append(found, p)
		}
	}
	return found
}

// compilePattern compiles a pattern, with backtracking only if it has to.
func compilePattern(text string) (lib.Regexp, error) {
	p, err := compileLinear(text)
	if invalid, ok := errors.AsType[*syntax.Error](err); ok {
		switch invalid.Code {
		case syntax.ErrInvalidPerlOp, syntax.ErrInvalidEscape, syntax.ErrInvalidNamedCapture, syntax.ErrInvalidRepeatSize:
			re, err := regexp2.Compile(text, regexp2.ECMAScript)
			return &backtrackingPattern{Regexp: re}, err
		default:
		}
	}
	return p, err
}

// compileLinear makes the lookaheads at the start of a pattern expressions of their own, unless an alternative follows
// to which they do not apply.
func compileLinear(text string) (*pattern, error) {
	p := &pattern{text: text}
	rest, hasAlternative := text, indexOutsideGroups(text, '|') >= 0
	for !hasAlternative && (strings.HasPrefix(rest, "^(?=") || strings.HasPrefix(rest, "^(?!")) {
		end := indexOutsideGroups(rest, ')')
		if end < 0 {
			return nil, errors.New("missing closing )")
		}
		list := &p.must
		if rest[3] == '!' {
			list = &p.mustNot
		}
		if err := addExpression(list, "^(?:"+rest[4:end]+")"); err != nil {
			return nil, err
		}
		rest = "^" + rest[end+1:]
	}
	return p, addExpression(&p.must, rest)
}

func addExpression(list *[]*regexp.Regexp, text string) error {
	var translated strings.Builder
	for i := 0; i < len(text); i++ {
		switch {
		case strings.HasPrefix(text[i:], `\u`) && i+6 <= len(text):
			translated.WriteString(`\x{` + text[i+2:i+6] + `}`)
			i += 5
		case text[i] == '\\' && i+1 < len(text):
			translated.WriteString(text[i : i+2])
			i++
		default:
			translated.WriteByte(text[i])
		}
	}
	re, err := regexp.Compile(translated.String())
	if err == nil {
		*list = append(*list, re)
	}
	return err
}

// indexOutsideGroups returns the index of the first such operator after which no group is open, or -1.
func indexOutsideGroups(text string, operator byte) int {
	depth, inClass := 0, false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\':
			i++
		case inClass || c == '[':
			inClass = c != ']'
		case c == '(':
			depth++
		case c == ')':
			if depth--; depth == 0 && c == operator {
				return i
			}
		case depth == 0 && c == operator:
			return i
		}
	}
	return -1
}
