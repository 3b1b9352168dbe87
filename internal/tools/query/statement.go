package query

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/weirstream/weir/internal/config/textfile"
)

// MaxStatementBytes bounds the text of a statement.
const MaxStatementBytes = 256 << 10

// tokenPattern matches a comment, a string or a quoted name, which may lack their ends, a word, or any other character. It finds the ends
// of statements in a script that may be incomplete, which the parser's scanner refuses.
var tokenPattern = regexp.MustCompile(`(?s)--[^\r\n]*|/\*.*?(?:\*/|$)|[eE]'(?:[^'\\]|\\.?|'')*(?:'|$)|(?:'[^']*(?:'|$))+|(?:"[^"]*(?:"|$))+|` +
	`\$\$.*?(?:\$\$|$)|[\w$\x{80}-\x{10ffff}]+|\S`)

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

// OneLine returns a statement without its comments, and without line breaks between its tokens.
func OneLine(statement string) string {
	var line strings.Builder
	end := 0
	for _, t := range tokenize(statement) {
		if t.start > end && line.Len() > 0 {
			line.WriteByte(' ')
		}
		line.WriteString(t.text)
		end = t.start + len(t.text)
	}
	return line.String()
}

// oneStatement returns a statement without its semicolon.
func oneStatement(text string) (string, error) {
	switch {
	case len(text) > MaxStatementBytes:
		return "", fmt.Errorf("the statement is longer than %d KiB", MaxStatementBytes>>10)
	case strings.Contains(text, "\x00"):
		return "", errors.New("the statement has a NUL character; save it as UTF-8")
	case !utf8.ValidString(text):
		return "", errors.New("the statement is not UTF-8; save it in that encoding")
	}
	all, rest := Split(string(textfile.Decode([]byte(text))) + "\n;")
	if rest != "" {
		all = append(all, strings.TrimSuffix(rest, "\n;"))
	}
	if len(all) != 1 {
		return "", fmt.Errorf("want one statement, got %d", len(all))
	}
	return strings.TrimSpace(all[0]), nil
}

// locate returns the line that has an offset, and a mark below that.
func locate(text string, offset int) string {
	if offset < 0 || offset >= len(text) {
		return ""
	}
	const around = 40
	before, after := []rune(text[strings.LastIndexAny(text[:offset], "\r\n")+1:offset]), []rune(text[offset:])
	before = before[max(len(before)-around, 0):]
	line, _, _ := strings.Cut(strings.ReplaceAll(string(before)+string(after[:min(len(after), around)]), "\r", "\n"), "\n")
	return "\n  " + strings.ReplaceAll(line, "\t", " ") + "\n  " + strings.Repeat(" ", len(before)) + "^"
}
