package mysql

import (
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

type tokenKind int8

const (
	word       tokenKind = iota // a keyword, a number or a name without quotes
	identifier                  // in quotes
	literal
	symbol
)

// token is a part of a statement. Comments are not tokens, but the content of a versioned one such as /*!80023 INVISIBLE */ is.
type token struct {
	kind     tokenKind
	text     string // an identifier is without its quotes
	from, to int
	depth    int // of parentheses, which themselves count as outside
}

// is reports whether the token is one of some keywords or symbols.
func (t token) is(choices ...string) bool {
	return (t.kind == word || t.kind == symbol) && slices.ContainsFunc(choices, func(c string) bool { return strings.EqualFold(t.text, c) })
}

func (t token) isName() bool { return t.kind == word || t.kind == identifier }

type tokens []token

// lex splits a text that was written under an sql_mode.
func lex(text, mode string) (all tokens) {
	ansi, backslashes, depth := strings.Contains(mode, "ANSI_QUOTES"), !strings.Contains(mode, "NO_BACKSLASH_ESCAPES"), 0
	for at := skipComments(text, 0); at < len(text); {
		t := token{kind: symbol, from: at, to: at + 1, depth: depth}
		switch c := text[at]; {
		case c == '`' || c == '"' && ansi:
			t.kind, t.to = identifier, endOfQuoted(text, at, false)
		case c == '\'' || c == '"':
			t.kind, t.to = literal, endOfQuoted(text, at, backslashes)
		case isWordByte(c):
			for t.kind = word; t.to < len(text) && isWordByte(text[t.to]); {
				t.to++
			}
		case c == '(':
			depth++
		case c == ')':
			depth--
			t.depth = depth
		}
		if t.text = text[at:t.to]; t.kind == identifier {
			mark := t.text[:1]
			t.text = strings.ReplaceAll(strings.TrimSuffix(t.text[1:], mark), mark+mark, mark)
		}
		all, at = append(all, t), skipComments(text, t.to)
	}
	return all
}

func isWordByte(c byte) bool {
	return c >= 0x80 || c == '_' || c == '$' || '0' <= c && c <= '9' || 'a' <= c|0x20 && c|0x20 <= 'z'
}

func endOfQuoted(text string, at int, backslashes bool) int {
	for i := at + 1; i < len(text); i++ {
		switch {
		case text[i] == '\\' && backslashes, text[i] == text[at] && i+1 < len(text) && text[i+1] == text[at]:
			i++
		case text[i] == text[at]:
			return i + 1
		}
	}
	return len(text)
}

// skipComments returns the position of the next token.
func skipComments(text string, at int) int {
	for rest := text[at:]; ; {
		switch rest = strings.TrimLeft(rest, " \t\r\n\f\v"); {
		case strings.HasPrefix(rest, "/*!"), strings.HasPrefix(rest, "/*M!"):
			_, rest, _ = strings.Cut(rest, "!")
			rest = strings.TrimLeft(rest, "0123456789")
		case strings.HasPrefix(rest, "*/") && !strings.HasPrefix(rest, "*/*"):
			rest = rest[2:]
		case strings.HasPrefix(rest, "/*"):
			_, rest, _ = strings.Cut(rest[2:], "*/")
		case strings.HasPrefix(rest, "#"), strings.HasPrefix(rest, "--") && (len(rest) == 2 || rest[2] <= ' '):
			_, rest, _ = strings.Cut(rest, "\n")
		default:
			return len(text) - len(rest)
		}
	}
}

// at returns a token, or an empty symbol beyond either end.
func (ts tokens) at(i int) token {
	if i < 0 || i >= len(ts) {
		return token{kind: symbol}
	}
	return ts[i]
}

// find returns the index of a series of keywords outside parentheses, or -1.
func (ts tokens) find(series ...string) int {
	for i, t := range ts {
		n := 0
		for t.depth == ts[0].depth && n < len(series) && ts.at(i+n).is(series[n]) {
			n++
		}
		if n == len(series) {
			return i
		}
	}
	return -1
}

func (ts tokens) has(series ...string) bool { return ts.find(series...) >= 0 }

// names returns the identifiers.
func (ts tokens) names() (names []string) {
	for _, t := range ts {
		if t.kind == identifier {
			names = append(names, t.text)
		}
	}
	return names
}

// list splits the first pair of parentheses in a text at its commas. It also returns the text around the pair.
func list(text string) (before string, items []string, after string) {
	start := -1
	for _, t := range lex(text, "") {
		switch {
		case start < 0 && t.is("("):
			before, start = text[:t.from], t.to
		case start >= 0 && t.depth == 1 && t.is(","):
			items, start = append(items, strings.TrimSpace(text[start:t.from])), t.to
		case start >= 0 && t.depth == 0:
			return before, append(items, strings.TrimSpace(text[start:t.from])), text[t.to:]
		}
	}
	return text, nil, ""
}

// rewrite replaces the tokens for which edit returns a text and true.
func rewrite(text, mode string, edit func(ts tokens, i int) (string, bool)) string {
	var out strings.Builder
	ts, done := lex(text, mode), 0
	for i, t := range ts {
		if replacement, ok := edit(ts, i); ok {
			out.WriteString(text[done:t.from] + replacement)
			done = t.to
		}
	}
	return out.String() + text[done:]
}

// canonical returns a text without what means nothing: spaces, comments, the quotes of names, and case outside strings.
func canonical(text string) string {
	var parts []string
	for _, t := range lex(text, "") {
		if t.kind != literal {
			t.text = strings.ToLower(t.text)
		}
		parts = append(parts, t.text)
	}
	return strings.Join(parts, " ")
}

func quote(name string) string { return sqldb.MySQL.Quote(name) }
