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

// tokenPattern matches a line comment, a string or a quoted name, which may lack their ends, the start of a block comment or a dollar quote, a word,
// or any other character. It finds the ends of statements in a script that may be incomplete, which the parser's scanner refuses.
var tokenPattern = regexp.MustCompile(`(?s)--[^\r\n]*|[eE]'(?:[^'\\]|\\.?|'')*(?:'|$)|(?:'[^']*(?:'|$))+|(?:"[^"]*(?:"|$))+|` +
	`/\*|(\$(?:[\pL_][\pL\w]*)?\$)|[\w$\x{80}-\x{10ffff}]+|\S`)

type token struct {
	text  string
	start int
}

// tokenize leaves out the comments, except one that does not end.
func tokenize(text string) (tokens []token) {
	for end := 0; ; {
		at := tokenPattern.FindStringSubmatchIndex(text[end:])
		if at == nil {
			return tokens
		}
		start := end + at[0]
		end += at[1]
		first := text[start:end]
		isComment := strings.HasPrefix(first, "--")
		if first == "/*" {
			end, isComment = endOfComment(text, end)
		} else if at[2] >= 0 { // a dollar quote ends as it began
			_, after, _ := strings.Cut(text[end:], first)
			end = len(text) - len(after)
		}
		if !isComment {
			tokens = append(tokens, token{text[start:end], start})
		}
	}
}

// endOfComment returns the end of a comment that is open at an offset, or else that of the text. Comments nest.
func endOfComment(text string, at int) (end int, found bool) {
	for depth := 1; depth > 0; at++ {
		if at+2 > len(text) {
			return len(text), false
		} else if pair := text[at : at+2]; pair == "/*" {
			depth, at = depth+1, at+1
		} else if pair == "*/" {
			depth, at = depth-1, at+1
		}
	}
	return at, true
}

// Split returns the statements of a script that end with a semicolon, and what follows them unless that is only whole comments.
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
	if strings.HasPrefix(rest, "/*") {
		return "", errors.New("a comment does not end; write */ after it")
	} else if len(all) != 1 {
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
