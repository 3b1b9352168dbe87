package source

import (
	"regexp"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/database"
)

// syntax is how a server splits a statement into tokens.
type syntax struct {
	kind        database.Kind
	backslashes bool // a backslash escapes the next character in all strings
}

// token is a word, a quoted name, a string or a single other character.
type token struct {
	text string
	at   int // its index in the statement
}

// is reports whether a token is one of some keywords or symbols.
func (t token) is(words ...string) bool {
	for _, word := range words {
		if strings.EqualFold(t.text, word) {
			return true
		}
	}
	return false
}

var wordStart = regexp.MustCompile(`^[\w[:^ascii:]]`)

// name returns the identifier that a token may stand for, "" for strings and symbols.
func (t token) name() string {
	switch quote := t.text[:1]; {
	case len(t.text) > 2 && strings.Contains("\"`[", quote):
		return strings.ReplaceAll(t.text[1:len(t.text)-1], quote+quote, quote)
	case wordStart.MatchString(t.text):
		return t.text
	}
	return ""
}

// tokenPattern matches the next token; its group matches white space and line comments.
func (x syntax) tokenPattern() *regexp.Regexp {
	const escaped, word = `'(?:[^'\\]|''|\\.)*'`, `[\w[:^ascii:]][\w$[:^ascii:]]*`
	comment, single, double, other := `--[^\n]*`, `'(?:[^']|'')*'`, `"(?:[^"]|"")*"`, "`(?:[^`]|``)*`"
	if x.backslashes {
		single = escaped
	}
	switch x.kind {
	case database.PostgreSQL:
		comment, other = `--[^\n\r]*`, `[eE]`+escaped+`|\?\?`
	case database.SQLite:
		other += `|\[[^\]]*\]`
	default:
		if comment = `(?:#|--[ \t\r])[^\n]*|--(?:\n|$)`; x.backslashes {
			double = `"(?:[^"\\]|""|\\.)*"`
		}
	}
	return regexp.MustCompile(`(?s)^(?:(\s+|` + comment + `)|` + strings.Join([]string{single, double, other, word}, "|") + `|.)`)
}

var dollarQuote = regexp.MustCompile(`^\$(?:[\pL_][\pL\d_]*)?\$`)

// tokens splits a statement, and leaves out its comments.
func (x syntax) tokens(text string) (all []token) {
	pattern := x.tokenPattern()
	for at := 0; at < len(text); {
		rest := text[at:]
		if strings.HasPrefix(rest, "/*") {
			at += x.commentLength(rest)
			continue
		}
		match := pattern.FindStringSubmatch(rest)
		length := len(match[0])
		if tag := dollarQuote.FindString(rest); tag != "" && x.kind == database.PostgreSQL {
			_, after, _ := strings.Cut(rest[len(tag):], tag)
			length = len(rest) - len(after)
		}
		if match[1] == "" {
			all = append(all, token{rest[:length], at})
		}
		at += length
	}
	return all
}

// commentLength returns the length of the block comment at the start of text. PostgreSQL's can be nested.
func (x syntax) commentLength(text string) int {
	depth := 0
	for i := 0; i+1 < len(text); i++ {
		switch pair := text[i : i+2]; {
		case pair == "/*" && (depth == 0 || x.kind == database.PostgreSQL):
			depth, i = depth+1, i+1
		case pair == "*/":
			if depth, i = depth-1, i+1; depth == 0 {
				return i + 1
			}
		}
	}
	return len(text)
}
