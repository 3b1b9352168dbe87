package secure

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode"
)

// ParseJAAS reads a login module and its options, as in: Module required name="value"; and so on. White space, comments and
// escapes are Java's.
func ParseJAAS(text string) (module string, options map[string]string, err error) {
	options = map[string]string{}
	s := &jaasScanner{text}
	if s.skipSpace(); s.rest == "" {
		return "", options, nil
	}
	bad := errors.New(`sasl.jaas.config: want MODULE required username="..." password="...";`) // omits the text, which contains a password
	entry, ok := s.entry()
	if s.skipSpace(); !ok || s.rest != "" {
		return "", nil, bad
	}
	return entry.Module, entry.Options, nil
}

// JAASEntry is a login module and its options.
type JAASEntry struct {
	Module  string
	Options map[string]string
}

// ParseJAASFile reads the sections of a JAAS file, as in: Name { Module required name="value"; }; and so on.
func ParseJAASFile(text string) (map[string][]JAASEntry, error) {
	sections := map[string][]JAASEntry{}
	s := &jaasScanner{text}
	bad := func() error { // omits the text, which contains passwords
		line := 1 + strings.Count(strings.TrimRightFunc(text, unicode.IsSpace), "\n") - strings.Count(s.rest, "\n")
		return fmt.Errorf(`line %d: want NAME { MODULE required option="value"; };`, line)
	}
	for s.skipSpace(); s.rest != ""; s.skipSpace() {
		name := strings.Trim(s.word("{"), `"`)
		if name == "" || !s.accept("{") {
			return nil, bad()
		}
		for !s.accept("}") {
			entry, ok := s.entry()
			if !ok {
				return nil, bad()
			}
			sections[name] = append(sections[name], entry)
		}
		s.accept(";")
	}
	return sections, nil
}

// entry reads a module, its flag and its options, up to the semicolon.
func (s *jaasScanner) entry() (e JAASEntry, ok bool) {
	e = JAASEntry{Module: s.word("=;"), Options: map[string]string{}}
	if e.Module == "" || s.word("=;") == "" {
		return e, false
	}
	for !s.accept(";") {
		name := s.word("=;")
		if strings.HasPrefix(name, `"`) {
			name = strings.Trim(name, `"`)
		}
		if name == "" || !s.accept("=") {
			return e, false
		}
		if e.Options[name], ok = s.value(); !ok {
			return e, false
		}
	}
	return e, true
}

type jaasScanner struct{ rest string }

func (s *jaasScanner) skipSpace() {
	for {
		s.rest = strings.TrimSpace(s.rest)
		switch {
		case strings.HasPrefix(s.rest, "//"):
			_, s.rest, _ = strings.Cut(s.rest, "\n")
		case strings.HasPrefix(s.rest, "/*"):
			_, s.rest, _ = strings.Cut(s.rest[2:], "*/")
		default:
			return
		}
	}
}

func (s *jaasScanner) accept(token string) (found bool) {
	s.skipSpace()
	s.rest, found = strings.CutPrefix(s.rest, token)
	return found
}

// word reads up to white space or one of stops.
func (s *jaasScanner) word(stops string) string {
	s.skipSpace()
	end := strings.IndexFunc(s.rest, func(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune(stops, r) })
	if end < 0 {
		end = len(s.rest)
	}
	word := s.rest[:end]
	s.rest = s.rest[end:]
	return word
}

// value reads a word or a quoted string, and reports whether the string is closed.
func (s *jaasScanner) value() (string, bool) {
	if s.skipSpace(); s.rest == "" || s.rest[0] != '"' && s.rest[0] != '\'' {
		return s.word(";"), true
	}
	quote, text := s.rest[0], s.rest[1:]
	var value strings.Builder
	for text != "" && text[0] != quote {
		if text[0] != '\\' || len(text) == 1 {
			value.WriteByte(text[0])
			text = text[1:]
		} else if r, _, tail, err := strconv.UnquoteChar(text, quote); err == nil && strings.IndexByte("abfnrtv0123", text[1]) >= 0 {
			value.WriteRune(r)
			text = tail
		} else {
			value.WriteByte(text[1])
			text = text[2:]
		}
	}
	s.rest = strings.TrimPrefix(text, string(quote))
	return value.String(), text != ""
}
