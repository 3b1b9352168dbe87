package secure

import (
	"crypto/x509"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// Mapping turns the subject of a certificate into a principal name, by the rules of ssl.principal.mapping.rules. The
// first rule that matches the whole subject applies. Without rules the name is the subject.
type Mapping []mappingRule

// mappingRule is RULE:pattern/replacement/[LU], or DEFAULT if whole is nil.
type mappingRule struct {
	whole, pattern *regexp.Regexp
	template       string // for Regexp.Expand
	letterCase     string // L, U or empty
}

// ParseMapping reads a comma-separated list of rules.
func ParseMapping(text string) (Mapping, error) {
	syntax := regexp.MustCompile(`^(?:DEFAULT\s*|RULE:((?:\\.|[^\\/])*)/((?:\\.|[^\\/])*)/([LU]?)[^,]*)(?:,|$)`)
	var m Mapping
	for {
		if text = strings.TrimLeft(text, ", \t\r\n"); text == "" {
			return m, nil
		}
		parts := syntax.FindStringSubmatch(text)
		if parts == nil {
			return nil, fmt.Errorf("want DEFAULT or RULE:pattern/replacement/[LU] at %q", text)
		}
		text = text[len(parts[0]):]
		if strings.HasPrefix(parts[0], "DEFAULT") {
			m = append(m, mappingRule{})
			continue
		}
		pattern, err := regexp.Compile(parts[1])
		if err != nil {
			return nil, fmt.Errorf("%w; write the pattern without lookaround, backreferences and possessive quantifiers", err)
		}
		whole, err := regexp.Compile(`^(?:` + parts[1] + `)$`)
		if err != nil {
			return nil, err
		}
		m = append(m, mappingRule{whole, pattern, expandTemplate(parts[2], pattern.NumSubexp()), parts[3]})
	}
}

// expandTemplate converts a replacement from Java's syntax. There, a group's number ends at the first digit that would
// make it too large, and Kafka keeps a reference to a group that does not exist as text.
func expandTemplate(replacement string, groups int) string {
	return regexp.MustCompile(`\\.|\$\{\w+\}|\$\d*`).ReplaceAllStringFunc(replacement, func(token string) string {
		if token[0] == '\\' {
			return strings.ReplaceAll(token[1:], "$", "$$")
		}
		if strings.HasPrefix(token, "${") {
			return token
		}
		for end := len(token); end > 1; end-- {
			if n, err := strconv.Atoi(token[1:end]); err == nil && n <= groups {
				return "${" + strconv.Itoa(n) + "}" + token[end:]
			}
		}
		return "$" + token
	})
}

// Principal returns the name, without "User:", of the owner of a certificate.
func (m Mapping) Principal(cert *x509.Certificate) (string, error) {
	subject, err := Subject(cert)
	if err != nil {
		return "", err
	}
	return m.apply(subject)
}

func (m Mapping) apply(subject string) (string, error) {
	if len(m) == 0 {
		return subject, nil
	}
	for _, r := range m {
		if r.whole == nil {
			return subject, nil
		}
		if !r.whole.MatchString(subject) {
			continue
		}
		name := r.pattern.ReplaceAllString(subject, r.template)
		switch r.letterCase {
		case "L":
			name = strings.ToLower(name)
		case "U":
			name = strings.ToUpper(name)
		}
		return name, nil
	}
	return "", fmt.Errorf("no rule of ssl.principal.mapping.rules matches %q; add one, or end the list with DEFAULT", subject)
}
