package rig

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// Differences is the list of allowed differences between two programs, each with its reason.
type Differences struct {
	patterns []*regexp.Regexp
	matched  []bool
}

// ReadDifferences reads a file of lines in the form "pattern | reason". A star in a pattern
// matches any text.
func ReadDifferences(t *testing.T, file string) *Differences {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	d := &Differences{}
	for line := range strings.Lines(string(text)) {
		pattern, _, ok := strings.Cut(line, " | ")
		if !ok || strings.HasPrefix(line, "#") {
			continue
		}
		d.patterns = append(d.patterns, regexp.MustCompile("^"+strings.ReplaceAll(regexp.QuoteMeta(pattern), `\*`, ".*")+"$"))
	}
	d.matched = make([]bool, len(d.patterns))
	return d
}

// Check fails the test if line matches no allowed difference.
func (d *Differences) Check(t *testing.T, line string) {
	t.Helper()
	found := false
	for i, p := range d.patterns {
		if p.MatchString(strings.ReplaceAll(line, "\n", " ")) {
			d.matched[i], found = true, true
		}
	}
	if !found {
		t.Errorf("%s", line)
	}
}

// CheckUnused fails the test for each allowed difference that did not occur.
func (d *Differences) CheckUnused(t *testing.T) {
	t.Helper()
	for i, matched := range d.matched {
		if !matched {
			t.Errorf("no difference matches %s", d.patterns[i])
		}
	}
}
