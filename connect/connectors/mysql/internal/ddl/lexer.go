package ddl

import "strings"

type tokenKind byte

const (
	end        tokenKind = iota
	word                 // a keyword, or an identifier without quotes
	identifier           // cannot be a keyword: it has quotes, or follows a dot
	literal              // a string; see [lexer.value]
	symbol
)

// lexer holds the current token of a statement. It reads on demand, since most statements are decided by their first words.
type lexer struct {
	Session
	from  string // the statement from the token on
	rest  string
	kind  tokenKind
	text  string
	depth int // parentheses that were opened before the token
}

func (l *lexer) advance() {
	qualified := l.is(".")
	if l.is("(") {
		l.depth++
	} else if l.is(")") {
		l.depth--
	}
	l.rest = skipComments(l.rest, l.MariaDB)
	if l.from = l.rest; l.rest == "" {
		l.kind, l.text = end, ""
		return
	}
	switch c := l.rest[0]; {
	case c == '`' || c == '"' && l.ANSIQuotes || c == '[':
		quote := string(closingQuote(c))
		l.kind, l.text = identifier, strings.ReplaceAll(l.readQuoted(false), quote+quote, quote)
	case c == '\'' || c == '"':
		l.kind, l.text = literal, l.readQuoted(!l.NoBackslashEscapes)
	case isWordByte(c):
		n := 1
		for n < len(l.rest) && isWordByte(l.rest[n]) {
			n++
		}
		l.kind, l.text, l.rest = word, l.rest[:n], l.rest[n:]
		if qualified {
			l.kind = identifier
		}
	default:
		l.kind, l.text, l.rest = symbol, l.rest[:1], l.rest[1:]
	}
}

// closingQuote also knows the brackets of MariaDB's sql_mode=MSSQL, which are a syntax error in other modes.
func closingQuote(opening byte) byte {
	if opening == '[' {
		return ']'
	}
	return opening
}

func isWordByte(c byte) bool {
	return c >= 0x80 || c == '_' || c == '$' || '0' <= c && c <= '9' || 'a' <= c|0x20 && c|0x20 <= 'z'
}

// readQuoted consumes a quoted token, and returns the text between its quotes.
func (l *lexer) readQuoted(backslashes bool) string {
	quote, text := closingQuote(l.rest[0]), l.rest[1:]
	for i := 0; i < len(text); i++ {
		switch {
		case text[i] == '\\' && backslashes, text[i] == quote && i+1 < len(text) && text[i+1] == quote:
			i++
		case text[i] == quote:
			l.rest = text[i+1:]
			return text[:i]
		}
	}
	l.rest = ""
	return text
}

// skipComments removes leading spaces and comments. The content of a versioned comment such as /*!80000 ... */ stays:
// a server that did not execute one logs it as a plain comment.
func skipComments(text string, mariaDB bool) string {
	for {
		text = strings.TrimLeft(text, " \t\r\n\f\v")
		switch {
		case strings.HasPrefix(text, "/*!"), mariaDB && strings.HasPrefix(text, "/*M!"):
			_, text, _ = strings.Cut(text, "!")
			text = strings.TrimLeft(text, "0123456789")
		case strings.HasPrefix(text, "*/") && !strings.HasPrefix(text, "*/*"):
			text = text[2:]
		case strings.HasPrefix(text, "/*"):
			_, text, _ = strings.Cut(text[2:], "*/")
		case strings.HasPrefix(text, "#"), strings.HasPrefix(text, "--") && (len(text) == 2 || text[2] <= ' '):
			_, text, _ = strings.Cut(text, "\n")
		default:
			return text
		}
	}
}

// is reports whether the token is one of the given keywords or symbols.
func (l *lexer) is(choices ...string) bool {
	if l.kind != word && l.kind != symbol {
		return false
	}
	for _, choice := range choices {
		if len(l.text) == len(choice) && strings.EqualFold(l.text, choice) {
			return true
		}
	}
	return false
}

// accept consumes the token if it is one of the choices.
func (l *lexer) accept(choices ...string) bool {
	found := l.is(choices...)
	if found {
		l.advance()
	}
	return found
}

// skip consumes tokens while they are among the choices.
func (l *lexer) skip(choices ...string) {
	for l.is(choices...) {
		l.advance()
	}
}

// seek advances to the first of the choices outside parentheses, and reports whether there is one.
func (l *lexer) seek(choices ...string) bool {
	for l.kind != end && (l.depth > 0 || !l.is(choices...)) {
		l.advance()
	}
	return l.kind != end
}

// skipPast is like seek, and also consumes the token.
func (l *lexer) skipPast(choice string) bool { return l.seek(choice) && l.accept(choice) }

// readIdentifier consumes an identifier, or returns "" if the token is not one.
func (l *lexer) readIdentifier() string {
	if l.kind != word && l.kind != identifier {
		return ""
	}
	text := l.text
	l.advance()
	if l.LowerCaseNames {
		return strings.ToLower(text)
	}
	return text
}

// readName consumes a table name, and an IF [NOT] EXISTS before it.
func (l *lexer) readName() Name {
	l.skip("IF", "NOT", "EXISTS", ".") // MariaDB takes .t for t
	first := l.readIdentifier()
	if l.accept(".") && !l.accept("*") {
		return Name{Database: first, Table: l.readIdentifier()}
	}
	return Name{Database: l.Database, Table: first}
}
