package catalog

import (
	"cmp"
	"maps"
	"net/url"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/weirstream/weir/connect/plugin"
)

// Redactor replaces the secrets of one configuration in text. The zero Redactor changes nothing.
type Redactor struct {
	secrets []string // longest first
	shown   map[string]string
}

// minSecretLen is the length below which a match is more likely to be an ordinary word or number in a message.
const minSecretLen = 4

// Redactor returns a Redactor for a configuration. It replaces passwords with asterisks, and values from config providers
// with their references. filled maps those values to their references.
func (c *Catalog) Redactor(written, resolved, filled map[string]string) Redactor {
	shown, masked := maps.Clone(filled), c.Mask(resolved)
	if shown == nil {
		shown = map[string]string{}
	}
	for name, value := range resolved {
		for _, password := range passwordsIn(value, masked[name]) {
			shown[password] = cmp.Or(shown[password], hidden)
		}
	}
	// A password such as "postgres" may also be the user name. Redacting it there would garble messages and reveal it.
	for name, value := range c.Mask(written) {
		if value == written[name] && value != resolved[name] {
			continue // a reference
		}
		maps.DeleteFunc(shown, func(secret, _ string) bool { return replaceWord(value, secret, "") != value })
	}
	return newRedactor(shown)
}

func newRedactor(shown map[string]string) Redactor {
	secrets := slices.DeleteFunc(slices.Sorted(maps.Keys(shown)), func(s string) bool { return len(s) < minSecretLen })
	slices.SortStableFunc(secrets, func(a, b string) int { return len(b) - len(a) })
	return Redactor{secrets: secrets, shown: shown}
}

// passwordsIn returns the parts of a value that its masked form hides.
func passwordsIn(value, masked string) (passwords []string) {
	if value == masked {
		return nil
	}
	between := strings.Split(masked, hidden)
	rest := strings.TrimPrefix(value, between[0])
	for _, next := range between[1:] {
		password := rest
		if next != "" {
			password, rest, _ = strings.Cut(rest, next)
		}
		passwords = append(passwords, password)
		if plain, err := url.QueryUnescape(password); err == nil && plain != password {
			passwords = append(passwords, plain)
		}
	}
	return passwords
}

// Text returns text without the secrets.
func (r Redactor) Text(text string) string {
	for _, secret := range r.secrets {
		text = replaceWord(text, secret, r.shown[secret])
	}
	return text
}

// replaceWord replaces word where it is not part of a longer word.
func replaceWord(text, word, with string) string {
	if word == "" || !strings.Contains(text, word) {
		return text
	}
	inWord := func(r rune, _ int) bool { return unicode.IsLetter(r) || unicode.IsDigit(r) }
	var out strings.Builder
	for {
		before, after, found := strings.Cut(text, word)
		out.WriteString(before)
		if !found {
			return out.String()
		}
		if inWord(utf8.DecodeLastRuneInString(before)) && inWord(utf8.DecodeRuneInString(word)) ||
			inWord(utf8.DecodeRuneInString(after)) && inWord(utf8.DecodeLastRuneInString(word)) {
			out.WriteString(word)
		} else {
			out.WriteString(with)
		}
		text = after
	}
}

// Error returns err with a message without the secrets.
func (r Redactor) Error(err error) error {
	if err == nil {
		return nil
	}
	if text := r.Text(err.Error()); text != err.Error() {
		return &redactedError{text, err}
	}
	return err
}

type redactedError struct {
	text string
	err  error
}

// Error returns the message without the secrets.
func (e *redactedError) Error() string { return e.text }

// Unwrap returns the original, unredacted error.
func (e *redactedError) Unwrap() error { return e.err }

// Unresolve restores the config provider references in a task configuration, which the connector generated from its
// resolved configuration, so that it can be stored. filled maps resolved values to their references.
func (c *Catalog) Unresolve(task, written, resolved, filled map[string]string) map[string]string {
	var keys []plugin.Key
	if connector := c.Connector(resolved["connector.class"]); connector != nil {
		keys = connector.Keys
	}
	asWritten, asResolved := plugin.NewConfig(keys, written).All(), plugin.NewConfig(keys, resolved).All() // with aliases under both names
	// In values that the connector built, replace only secrets: other values, such as a table name, may match by chance.
	secrets := map[string]string{}
	for name, masked := range c.Mask(resolved) {
		for value, reference := range filled {
			if masked != resolved[name] && strings.Contains(written[name], reference) && !strings.Contains(masked, value) {
				secrets[value] = reference
			}
		}
	}
	built, stored := newRedactor(secrets), make(map[string]string, len(task))
	for name, value := range task {
		if same, ok := asResolved[name]; ok && same == value {
			stored[name] = asWritten[name]
		} else {
			stored[name] = built.Text(value)
		}
	}
	return stored
}
