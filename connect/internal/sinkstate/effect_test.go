package sinkstate

import "testing"

func TestVerdictOnAReplay(t *testing.T) {
	t.Parallel()
	sets := func(fields ...string) Effect { return Effect{Partial: true, Sets: fields} }
	shortens := Effect{Partial: true, Edits: []string{"list"}}
	for name, c := range map[string]struct {
		replay Effect
		later  []Effect
		want   Verdict
	}{
		"the last record":             {want: Current},
		"replaced":                    {sets("a"), []Effect{sets("b"), {}, sets("c")}, Outdated},
		"a whole row and a part":      {Effect{}, []Effect{sets("a")}, Conflicting},
		"each field was set again":    {sets("a", "b.c"), []Effect{sets("b"), sets("a")}, Outdated},
		"one field was set again":     {sets("a", "b"), []Effect{sets("a")}, Conflicting},
		"a nested field was set":      {sets("a"), []Effect{sets("a.b")}, Conflicting},
		"other fields":                {sets("a", "b.c"), []Effect{sets("ab", "b.d")}, Current},
		"an item of a shortened list": {sets("list.3"), []Effect{shortens}, Conflicting},
		"a list that was replaced":    {shortens, []Effect{sets("list")}, Outdated},
	} {
		var later Later
		for _, e := range c.later {
			later.Add(e)
		}
		if got := later.Judge(c.replay); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}
