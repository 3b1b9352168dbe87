package distinct

import (
	"slices"
	"strings"
	"testing"
)

func TestSetHasEachMemberOnceAtEverySize(t *testing.T) {
	var s Set
	var want []string
	for n := range 200 {
		want = append(want, strings.Repeat("a", n))
		for _, member := range want {
			s.add([]byte(member))
		}
	}
	var got []string
	for member, rest, err := cutMember(s.encoded); err == nil; member, rest, err = cutMember(rest) {
		got = append(got, string(member))
	}
	if !slices.Equal(got, want) {
		t.Errorf("the set has %d members, want %d", len(got), len(want))
	}
}
