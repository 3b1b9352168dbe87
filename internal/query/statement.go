package query

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstream/weir/internal/query/cell"
	"github.com/weirstream/weir/internal/query/exact"
	"github.com/weirstream/weir/internal/query/sqlite"
)

// MaxStatementBytes bounds the text of a statement.
const MaxStatementBytes = 256 << 10

// tokenPattern matches a comment, a string or a quoted name, which may lack their ends, a number, a word, or any other character.
var tokenPattern = regexp.MustCompile(`(?s)--[^\n]*|/\*.*?(?:\*/|$)|(?:'[^']*(?:'|$))+|(?:"[^"]*(?:"|$))+|` + "(?:`[^`]*(?:`|$))+" +
	`|\[[^\]]*\]?|\d*\.?\d[\w.]*|[\w$\x{80}-\x{10ffff}]+|\S`)

type token struct {
	text  string
	start int
}

func tokenize(text string) (tokens []token) {
	for _, at := range tokenPattern.FindAllStringIndex(text, -1) {
		if t := text[at[0]:at[1]]; !strings.HasPrefix(t, "--") && !strings.HasPrefix(t, "/*") {
			tokens = append(tokens, token{t, at[0]})
		}
	}
	return tokens
}

// name returns what a word or a quoted name stands for.
func (t token) name() string {
	switch quote := t.text[:1]; quote {
	case `"`, "`":
		return strings.ReplaceAll(strings.TrimSuffix(t.text[1:], quote), quote+quote, quote)
	case "[":
		return strings.TrimSuffix(t.text[1:], "]")
	}
	return t.text
}

// Split returns the statements of a script that end with a semicolon, and what follows them unless that is only comments.
func Split(script string) (statements []string, rest string) {
	start := -1
	for _, t := range tokenize(script) {
		switch {
		case t.text == ";" && start >= 0:
			statements, start = append(statements, script[start:t.start]), -1
		case t.text != ";" && start < 0:
			start = t.start
		}
	}
	if start >= 0 {
		return statements, script[start:]
	}
	if open := strings.LastIndex(script, "/*"); open > strings.LastIndex(script, "*/") && len(tokenize(script+"\nx")) == len(tokenize(script)) {
		return statements, "/*" // a comment goes on
	}
	return statements, ""
}

// statement is one statement. Only SQLite parses it.
type statement struct {
	text   string
	tokens []token
	names  map[string]bool // in lower case
}

func parse(text string) (*statement, error) {
	switch {
	case len(text) > MaxStatementBytes:
		return nil, fmt.Errorf("the statement is longer than %d KiB", MaxStatementBytes>>10)
	case strings.Contains(text, "\x00"):
		return nil, errors.New("the statement has a NUL character; save it as UTF-8")
	}
	all, rest := Split(strings.TrimPrefix(text, "\ufeff") + "\n;")
	if rest != "" {
		all = append(all, strings.TrimSuffix(rest, "\n;"))
	}
	if len(all) != 1 {
		return nil, fmt.Errorf("want one statement, got %d", len(all))
	}
	s := &statement{text: strings.TrimSpace(all[0]), names: map[string]bool{}}
	s.tokens = tokenize(s.text)
	for _, t := range s.tokens {
		s.names[strings.ToLower(t.name())] = true
	}
	if slices.Contains(strings.Fields("alter analyze attach begin commit create delete detach drop end insert pragma reindex release replace "+
		"rollback savepoint update vacuum"), s.verb()) {
		return nil, fmt.Errorf("%s is refused; %w", strings.ToUpper(s.verb()), sqlite.ErrNotReadOnly)
	}
	return s, nil
}

func (s *statement) verb() string { return strings.ToLower(s.tokens[0].text) }

func (s *statement) mentions(name string) bool { return s.names[strings.ToLower(name)] }

var plainNumber = regexp.MustCompile(`^\d*\.?\d+$`)

// withExactNumbers returns the text, in which each number of more than 15 digits is the float that the same number in a record becomes.
func (s *statement) withExactNumbers(numbers *exact.Numbers) (string, error) {
	text := s.text
	for _, t := range slices.Backward(s.tokens) {
		if len(t.text) <= cell.ExactDigits || !plainNumber.MatchString(t.text) {
			continue
		}
		n, err := numbers.Parse([]byte(t.text))
		if err != nil {
			return "", err
		}
		if nearest, _ := strconv.ParseFloat(t.text, 64); n.IsInt && strings.Contains(t.text, ".") && int64(nearest) != n.Int {
			text = text[:t.start] + strconv.FormatInt(n.Int, 10) + text[t.start+len(t.text):]
		} else if !n.IsInt && n.Float != nearest {
			text = text[:t.start] + strconv.FormatFloat(n.Float, 'e', -1, 64) + text[t.start+len(t.text):]
		}
	}
	return text, nil
}

// locate adds to an error of SQLite the line with the mistake, and a mark below it.
func locate(text string, e *sqlite.Error) string {
	if e.Offset < 0 || e.Offset >= len(text) {
		return ""
	}
	const around = 40
	before, after := []rune(text[strings.LastIndexByte(text[:e.Offset], '\n')+1:e.Offset]), []rune(text[e.Offset:])
	before = before[max(len(before)-around, 0):]
	line, _, _ := strings.Cut(string(before)+string(after[:min(len(after), around)]), "\n")
	return "\n  " + strings.ReplaceAll(strings.TrimRight(line, "\r"), "\t", " ") + "\n  " + strings.Repeat(" ", len(before)) + "^"
}
