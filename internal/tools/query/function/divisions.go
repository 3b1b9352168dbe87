package function

import (
	"errors"
	"fmt"
	"regexp"
	"regexp/syntax"
	"slices"
	"unicode/utf8"
)

// PostgreSQL divides a match among the parts of a sequence from the left, and gives each the longest text with which the rest still fits.
// A part is an item that has a group, or all the items between two such. Go makes each choice within a part by itself, so in (a?(ab)?)b?
// it takes the first a, and then cannot take ab. The two agree if a part has no alternatives, and repeats only single characters.

// divisions tests the other parts of a greedy pattern.
type divisions struct {
	probe *regexp.Regexp // the pattern with a named group around each such part, and around its sequence
	parts []division
	names int
	err   error
}

type division struct {
	name, sequence     string         // of its groups in the probe
	longest, own, rest *regexp.Regexp // the last two match only a whole text
}

// plainGroup finds (?: outside of classes.
var plainGroup = regexp.MustCompile(`(?s)\\.|\[\^?\]?(?:\[:\w+:\]|\\.|[^\]])*\]|\(\?:`)

func divisionsOf(expression string) *divisions {
	tree, err := syntax.Parse(plainGroup.ReplaceAllStringFunc(expression, func(part string) string {
		if part == "(?:" { // the parser would merge its items with those around it
			return "(?P<plain>"
		}
		return part
	}), syntax.Perl)
	d := &divisions{err: err}
	if err == nil {
		d.probe = d.compile("%s", d.mark(tree))
	}
	return d
}

func (d *divisions) compile(format string, items ...*syntax.Regexp) *regexp.Regexp {
	const maxParts = 32
	if len(d.parts) > maxParts {
		d.err = errors.New("the pattern has too many optional parts; use regexp_extract")
	}
	if d.err != nil {
		return nil
	}
	r, err := regexp.Compile(fmt.Sprintf(format, &syntax.Regexp{Op: syntax.OpConcat, Sub: items}))
	if d.err = err; err == nil {
		r.Longest()
	}
	return r
}

func hasGroup(tree *syntax.Regexp) bool {
	return has(tree, func(t *syntax.Regexp) bool { return t.Op == syntax.OpCapture && t.Name == "" })
}

func hasLongChoice(tree *syntax.Regexp) bool {
	return has(tree, func(t *syntax.Regexp) bool {
		if t.Op < syntax.OpStar || t.Op > syntax.OpRepeat {
			return t.Op == syntax.OpAlternate
		}
		item := t.Sub[0]
		return len(item.Sub) > 0 || item.Op == syntax.OpLiteral && len(item.Rune) > 1
	})
}

func (d *divisions) newName() string {
	d.names++
	return fmt.Sprint("g", d.names)
}

func named(name string, items []*syntax.Regexp) *syntax.Regexp {
	return &syntax.Regexp{Op: syntax.OpCapture, Name: name, Sub: []*syntax.Regexp{{Op: syntax.OpConcat, Sub: items}}}
}

// mark notes the parts to test, and returns the tree with the groups of the probe. Repeated groups are refused anyway.
func (d *divisions) mark(t *syntax.Regexp) *syntax.Regexp {
	if !hasGroup(t) || isRepetition(t) {
		return t
	} else if t.Op != syntax.OpConcat {
		for i, item := range t.Sub {
			t.Sub[i] = d.mark(item)
		}
		return t
	}
	var marked []*syntax.Regexp
	sequence := d.newName()
	for rest := t.Sub; len(rest) > 0; {
		n, name := max(slices.IndexFunc(rest, hasGroup), 1), d.newName()
		part := rest[:n]
		if rest = rest[n:]; len(rest) > 0 && slices.ContainsFunc(part, hasLongChoice) && (hasGroup(part[0]) || hasGroup(rest[0])) {
			d.parts = append(d.parts, division{name, sequence, d.compile("^(?:%s)", part...), d.compile("^(?:%s)$", part...), d.compile("^(?:%s)$", rest...)})
		}
		part[0] = d.mark(part[0])
		marked = append(marked, named(name, part))
	}
	return named(sequence, marked)
}

// agree reports whether no part could have a longer text in the first matches. It tries as many texts as the steps allow.
func (d *divisions) agree(text string, matches, steps int) bool {
	if len(d.parts) == 0 {
		return true
	}
	for _, match := range d.probe.FindAllStringSubmatchIndex(text, matches) {
		for _, part := range d.parts {
			span := match[2*d.probe.SubexpIndex(part.name):]
			if span[0] < 0 {
				continue
			}
			tail := text[span[0]:match[2*d.probe.SubexpIndex(part.sequence)+1]]
			for end := len(part.longest.FindString(tail)); end > span[1]-span[0]; end-- {
				isBoundary := end == len(tail) || utf8.RuneStart(tail[end])
				if steps -= len(tail); steps < 0 || isBoundary && part.rest.MatchString(tail[end:]) && part.own.MatchString(tail[:end]) {
					return false
				}
			}
		}
	}
	return true
}
