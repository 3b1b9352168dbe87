package function

import (
	"regexp"
	"regexp/syntax"
	"slices"
)

// groups has what tells where PostgreSQL may divide a match among the groups of a pattern otherwise than Go does: in a group that is
// repeated, where the order of alternatives matters, and in [divisions].
type groups struct {
	repeated []int
	mirror   *regexp.Regexp // the pattern with its alternatives reversed, if it has any
	// divisions is nil for a pattern that is not greedy.
	divisions func() *divisions
}

// study changes the tree.
func (g *groups) study(tree *syntax.Regexp) (err error) {
	g.walk(tree, false)
	if tree.MaxCap() > 0 && has(tree, func(t *syntax.Regexp) bool { return t.Op == syntax.OpAlternate }) {
		if g.mirror, err = regexp.Compile(tree.String()); err == nil {
			g.mirror.Longest()
		}
	}
	return err
}

func (g *groups) walk(t *syntax.Regexp, isRepeated bool) {
	if t.Op == syntax.OpCapture && isRepeated {
		g.repeated = append(g.repeated, t.Cap)
	} else if t.Op == syntax.OpAlternate {
		slices.Reverse(t.Sub)
	}
	for _, part := range t.Sub {
		g.walk(part, isRepeated || isRepetition(t))
	}
}

func isRepetition(t *syntax.Regexp) bool {
	return t.Op == syntax.OpStar || t.Op == syntax.OpPlus || t.Op == syntax.OpRepeat && t.Max != 1
}

// checkGroup fails unless a group of some matches in a text is the same in PostgreSQL.
func (c *Catalog) checkGroup(p *pattern, group int, text string, matches ...[]int) {
	if group == 0 || group > p.NumSubexp() {
		return
	} else if slices.Contains(p.repeated, group) {
		c.fail("group %d of the pattern is repeated; put the repetition in the group, as in ((?:ab)+), or use regexp_extract", group)
	}
	isSame := func(a, b []int) bool { return slices.Equal(a[2*group:][:2], b[2*group:][:2]) }
	if p.mirror != nil && !slices.EqualFunc(matches, p.mirror.FindAllStringSubmatchIndex(text, len(matches)), isSame) {
		c.fail("several alternatives of the pattern fit %.40q; make them exclude each other, or use regexp_extract", text)
	} else if p.divisions != nil {
		d := p.divisions()
		if c.check(d.err); d.err == nil && !d.agree(text, len(matches), maxSteps/p.size) {
			c.fail("the optional parts of the pattern fit %.40q in several ways; make them exclude each other, or use regexp_extract", text)
		}
	}
}
