package jsonschema

import (
	"errors"
	"fmt"
	"regexp"
	"regexp/syntax"
	"strings"
	"time"
	"unicode/utf16"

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
	re, err := regexp.Compile(translate(text))
	if err == nil {
		*list = append(*list, re)
	}
	return err
}

// The ranges of ECMA-262's \s and \S. Go's know only ASCII.
const (
	spaces    = `\t-\r \xa0\x{1680}\x{2000}-\x{200a}\x{2028}\x{2029}\x{202f}\x{205f}\x{3000}\x{feff}-\x{feff}`
	nonSpaces = `\x00-\x08\x0e-\x1f!-\x9f\xa1-\x{167f}\x{1681}-\x{1fff}\x{200b}-\x{2027}\x{202a}-\x{202e}\x{2030}-\x{205e}` +
		`\x{2060}-\x{2fff}\x{3001}-\x{fefe}\x{ff00}-\x{10ffff}`
)

// tokens matches a surrogate pair, a code point, a dash before \s or \S, another escape, the class of all characters, or one character.
var tokens = regexp.MustCompile(`(?s)\\u[dD][89abAB]\w\w\\u[dD][c-fC-F]\w\w|\\u\{\w+\}|\\u\w{4}|-\\[sS]|\\.|\[\^\]|.`)

// translate rewrites the parts of a pattern that Go lacks or gives another meaning.
func translate(text string) string {
	inClass := false
	return tokens.ReplaceAllStringFunc(text, func(token string) string {
		if strings.HasPrefix(token, `\u`) && len(token) > 2 {
			return codePoint(token)
		}
		dash := ""
		if token[0] == '-' {
			dash = `\-` // not a range
		}
		ranges, isSet := map[string]string{`\s`: spaces, `\S`: nonSpaces}[strings.TrimPrefix(token, "-")]
		switch {
		case isSet && inClass:
			return dash + ranges
		case isSet:
			return dash + "[" + ranges + "]"
		case inClass || token == "[":
			inClass = !strings.HasSuffix(token, "]") || token == `\]`
		case token == ".":
			return `[^\n\r\x{2028}\x{2029}]`
		case token == "[^]":
			return `(?s:.)`
		}
		return token
	})
}

// codePoint rewrites \uXXXX, \u{X} or a surrogate pair.
func codePoint(token string) string {
	var high, low rune
	if _, err := fmt.Sscanf(token, `\u%4x\u%4x`, &high, &low); err == nil {
		return fmt.Sprintf(`\x{%x}`, utf16.DecodeRune(high, low))
	}
	return `\x{` + strings.Trim(token[2:], "{}") + `}`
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
