package debezium

import (
	"fmt"
	"regexp"
	"slices"
	"testing"
)

func TestExactNamesMatchAsTheirExpressionsDo(t *testing.T) {
	t.Parallel()
	items := []string{`(?-i)public\.a_b`, `(?-i)public\.a\x2c\x20\(b\)`, `public\.Orders`, `(?-i)public\.x.`, `(?-i)1\.2`, `(?-i)a|b`, `(?-i)gone`}
	names := []string{"public.a_b", "PUBLIC.A_B", "public.a_bc", "public.a, (b)", "public.orders", "public.xy", "1.2", "1x2", "B", "b", ""}
	for _, item := range items {
		f, err := NewIncludeFilter(item)
		if err != nil {
			t.Fatal(err)
		}
		r := regexp.MustCompile("^(?i:" + item + ")$")
		for _, name := range names {
			if f.Includes(name) != r.MatchString(name) {
				t.Errorf("%s includes %q: %v", item, name, f.Includes(name))
			}
		}
		if got := f.include.unmatched(names); (len(got) == 0) != slices.ContainsFunc(names, r.MatchString) || len(got) > 0 && got[0] != item {
			t.Errorf("%s: unmatched %q", item, got)
		}
	}
}

func TestExactNamesNeedNoExpression(t *testing.T) {
	t.Parallel()
	var list []byte
	for i := range 5000 {
		list = fmt.Appendf(list, `(?-i)public\.line_%d,`, i)
	}
	if f, err := NewIncludeFilter(string(list)); err != nil || len(f.include.patterns) > 0 || !f.Includes("public.line_4999") {
		t.Error(len(f.include.patterns), err)
	}
}
