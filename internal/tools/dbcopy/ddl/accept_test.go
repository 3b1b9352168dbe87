package ddl

import (
	"slices"
	"strings"
	"testing"
)

func TestANameAcceptsNoFailureThatSharesIt(t *testing.T) {
	c := Choice{
		Blocked: []Difference{{Kind: "default", Name: "public.t.c", Obstacle: "x"}, {Kind: "type", Name: "public.t.c", Obstacle: "y"}},
		Due:     []Difference{{Kind: "required column", Name: "public.t.c"}, {Kind: "index", Name: "public.t.i"}},
	}
	for pattern, want := range map[string]string{
		"t.c": "default,type", "*.c": "default,type", "default t.c": "default", "required column public.t.c": "required column", "t.i": "index",
		"index *": "index", "t.*": "default,type,required column,index", "u.c": "", "rows:t": "",
	} {
		var got []string
		for _, d := range slices.Concat(c.Blocked, c.Due) {
			if c.IsAccepted(d, []string{pattern}) {
				got = append(got, d.Kind)
			}
		}
		if strings.Join(got, ",") != want {
			t.Errorf("%s: got %q, want %s", pattern, got, want)
		}
	}
}
