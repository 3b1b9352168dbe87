package function

import (
	"errors"
	"fmt"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"
	"sync"

	"github.com/weirstream/weir/internal/tools/query/value"
)

// pattern is a regular expression of Go, into which the patterns of all dialects are translated.
type pattern struct {
	*regexp.Regexp
	size int // about that of its program

	hasAnchor bool
	// isAmbiguous is set if PostgreSQL may choose another of several matches: it takes the longest or the shortest as a whole.
	isAmbiguous bool
	groups
}

// dialect translates a pattern.
type dialect struct {
	name      string
	translate func(string) (string, error)
}

func (d dialect) isPostgres() bool { return d.name[0] == '~' }

func sizeOf(tree *syntax.Regexp) int {
	size := 1
	if tree.Op == syntax.OpLiteral {
		size = len(tree.Rune)
	}
	for _, part := range tree.Sub {
		size += sizeOf(part)
	}
	return size * max(tree.Min, tree.Max, 1)
}

func has(tree *syntax.Regexp, test func(*syntax.Regexp) bool) bool {
	for _, part := range tree.Sub {
		if has(part, test) {
			return true
		}
	}
	return test(tree)
}

var bounds = regexp.MustCompile(`\{(\d+),(\d+)\}`)

func compile(expression string, isPostgres bool) (p *pattern, err error) {
	const maxSize = 2500
	tree, err := syntax.Parse(expression, syntax.Perl)
	if err != nil {
		return nil, err
	}
	if p = (&pattern{size: sizeOf(tree)}); p.size > maxSize {
		return nil, errors.New("the pattern is too large; repeat less")
	}
	if p.Regexp, err = regexp.Compile(expression); err != nil || !isPostgres {
		return p, err
	}
	// To PostgreSQL, {2,2} is greedy and {2} is not, but they have the same tree.
	hasPoint := slices.ContainsFunc(bounds.FindAllStringSubmatch(expression, -1), func(m []string) bool { return m[1] == m[2] })
	repeats := func(isLazy bool) bool {
		return has(tree, func(t *syntax.Regexp) bool {
			return syntax.OpStar <= t.Op && t.Op <= syntax.OpRepeat && t.Flags&syntax.NonGreedy != 0 == isLazy && (t.Op != syntax.OpRepeat || t.Min != t.Max || hasPoint)
		})
	}
	p.hasAnchor = has(tree, func(t *syntax.Regexp) bool { return syntax.OpBeginLine <= t.Op && t.Op <= syntax.OpNoWordBoundary })
	// If a lazy pattern repeats only single characters, one match ends each of its parts first, and both take that one.
	if p.isAmbiguous = repeats(true) && (repeats(false) || strings.Contains(expression, "|") || hasLongChoice(tree)); !repeats(true) {
		p.Longest()
		p.divisions = sync.OnceValue(func() *divisions { return divisionsOf(expression) })
	}
	return p, p.study(tree)
}

// patternFor returns the pattern with which a text is searched, or nil after an error.
func (c *Catalog) patternFor(d dialect, source, text string) *pattern {
	if rest, ignoresCase := strings.CutPrefix(source, "(?i)"); ignoresCase && d.isPostgres() {
		d, source = posixWith("i"), rest
	}
	p, err := cached(c.patterns, d.name+source, func(key string) (*pattern, error) {
		expression, err := d.translate(key[len(d.name):])
		if err != nil {
			return nil, err
		}
		return compile(expression, d.isPostgres())
	})
	if err == nil && p.size*len(text) > maxSteps {
		err = errTooLong
	} else if d.name == "~i:" && foldsOtherwise(source+text, source) {
		err = errors.New("a letter such as ς or ſ has more than two cases, so it cannot be matched without case; write lower(x) ~ PATTERN")
	}
	if c.check(err); err != nil {
		return nil
	}
	return p
}

// wildcards returns the dialect of LIKE or of glob. A wildcard at either end becomes no anchor, which is faster.
func wildcards(name, flags string, many, one, escape rune) dialect {
	return dialect{name + ":", func(source string) (string, error) {
		parts, isEscaped := []string{"^"}, false
		for _, r := range source {
			switch {
			case !isEscaped && r == escape:
				isEscaped = true
			case !isEscaped && r == many:
				parts = append(parts, ".*")
			case !isEscaped && r == one:
				parts = append(parts, ".")
			default:
				parts, isEscaped = append(parts, regexp.QuoteMeta(string(r))), false
			}
		}
		if isEscaped {
			return "", fmt.Errorf("the pattern %.40q ends with its escape character, or has a class", source)
		}
		if parts = append(parts, "$"); parts[len(parts)-2] == ".*" {
			parts = parts[:len(parts)-2]
		}
		if len(parts) > 1 && parts[1] == ".*" {
			parts = parts[2:]
		}
		return flags + strings.Join(parts, ""), nil
	}}
}

func (c *Catalog) addPatterns() {
	t := c.text
	match := func(name string, d dialect, prepare func(string) string) {
		add2(c, name, t, t, c.bool, func(text, source string) bool {
			p := c.patternFor(d, prepare(source), text)
			return p != nil && p.MatchString(prepare(text))
		})
	}
	same := func(text string) string { return text }
	like, golang := wildcards("like", "(?s)", '%', '_', '\\'), dialect{"go:", func(source string) (string, error) { return source, nil }}
	match("~~", like, same)
	match("~~*", like, strings.ToLower)
	match("~", posixWith(""), same)
	match("~*", posixWith("i"), same)
	match("regexp", golang, same)
	add2(c, "like_escape", t, t, t, c.likeEscape)
	add1(c, "similar_to_escape", t, t, c.similarTo)
	add2(c, "regexp_like", t, t, c.bool, func(text, source string) bool {
		p := c.patternFor(posixWith(""), source, text)
		return p != nil && p.MatchString(text)
	})
	glob := wildcards("glob", "(?s)", '*', '?', -1)
	add2(c, "glob", t, t, c.bool, func(source, text string) bool {
		if strings.Contains(source, "[") {
			c.fail("glob has no classes of characters here; write a regular expression")
		}
		p := c.patternFor(glob, source, text)
		return p != nil && p.MatchString(text)
	})
	extract := func(text, source string, group int64) string {
		return c.extract(c.patternFor(golang, source, text), text, group)
	}
	add3(c, "regexp_extract", t, t, c.int8, t, extract)
	add2(c, "regexp_extract", t, t, t, func(text, source string) string { return extract(text, source, 0) })
	add2(c, "substring", t, t, t, func(text, source string) string {
		if p := c.searchPattern(source, "", text); p != nil {
			return c.extract(p, text, int64(min(p.NumSubexp(), 1)))
		}
		return ""
	})
	add2(c, "regexp_substr", t, t, t, func(text, source string) string { return c.extract(c.searchPattern(source, "", text), text, 0) })
	add3(c, "regexp_replace", t, t, t, t, func(text, source, replacement string) string { return c.replaceMatches(text, source, replacement, "") })
	c.register(c.scalar("regexp_replace", value.Text, func(v []value.Value) value.Value {
		return value.OfText(c.replaceMatches(v[0].Text, v[1].Text, v[2].Text, v[3].Text))
	}, value.Text, value.Text, value.Text, value.Text))
}

// searchPattern returns a pattern of PostgreSQL for a function that shows what has matched.
func (c *Catalog) searchPattern(source, flags, text string) *pattern {
	if flags != "" && flags != "i" {
		c.fail("the flags of a pattern can only be g and i")
		return nil
	}
	p := c.patternFor(posixWith(flags), source, text)
	if p != nil && p.isAmbiguous {
		c.fail("the pattern %.40q is both greedy and not, or lazy and has alternatives or a repeated group; "+
			"write a class such as [^,]* for .*?, or use regexp_extract", source)
	}
	return p
}

// extract returns a group of the first match. Without a match the result is null.
func (c *Catalog) extract(p *pattern, text string, group int64) string {
	if p == nil {
		return ""
	} else if group < 0 || group > int64(p.NumSubexp()) {
		c.fail("the pattern has no group %d", group)
		return ""
	}
	found := p.FindStringSubmatchIndex(text)
	if found != nil {
		c.checkGroup(p, int(group), text, found)
	}
	if c.isNull = found == nil || found[2*group] < 0; c.isNull {
		return ""
	}
	return text[found[2*group]:found[2*group+1]]
}

var backReference = regexp.MustCompile(`\\[1-9&\\]|\$`)

func (c *Catalog) replaceMatches(text, source, replacement, flags string) string {
	p, count := c.searchPattern(source, strings.ReplaceAll(flags, "g", ""), text), 1
	if p == nil {
		return ""
	} else if strings.Contains(flags, "g") {
		count = -1
	}
	end, matches := 0, p.FindAllStringSubmatchIndex(text, count)
	var isChecked [10]bool
	template := backReference.ReplaceAllStringFunc(replacement, func(part string) string {
		if plain, isPlain := map[string]string{"$": "$$", `\\`: `\`, `\&`: "${0}"}[part]; isPlain {
			return plain
		}
		if group := int(part[1] - '0'); !isChecked[group] {
			isChecked[group] = true
			c.checkGroup(p, group, text, matches...)
		}
		return "${" + part[1:] + "}"
	})
	var out []byte
	for i, match := range matches {
		out, end = p.ExpandString(append(out, text[end:match[0]]...), template, text, match), match[1]
		// Unlike Go, PostgreSQL finds an empty match right after another.
		if count < 0 && match[0] < end && (i+1 == len(matches) || matches[i+1][0] > end) && c.matchesNothingAt(p, text, end) {
			out = p.ExpandString(out, template, "", nil)
		}
		if !c.fits(float64(len(out))) {
			return ""
		}
	}
	return string(out) + text[end:]
}

func (c *Catalog) matchesNothingAt(p *pattern, text string, at int) bool {
	if !p.hasAnchor || !p.MatchString("") {
		return p.MatchString("")
	}
	around := "\x00" + left(text[at:], 1) // it is not at the start, and at the end only if the text is
	for _, match := range p.FindAllStringIndex(around, -1) {
		if match[0] <= 1 && match[1] > 0 {
			if match[0] == 0 {
				c.fail("a pattern with ^ or $ that can match nothing is not supported with the flag g")
			}
			return true
		}
	}
	return false
}

// likeEscape gives a pattern of LIKE the backslash as its escape character.
func (c *Catalog) likeEscape(source, escape string) string {
	if length(escape) > 1 {
		c.fail("ESCAPE takes one character")
	}
	var out strings.Builder
	isEscaped := false
	for _, r := range source {
		isEscape := !isEscaped && string(r) == escape
		if isEscape || r == '\\' && !isEscaped {
			out.WriteByte('\\')
		}
		if isEscaped = isEscape; !isEscape {
			out.WriteRune(r)
		}
	}
	return out.String()
}
