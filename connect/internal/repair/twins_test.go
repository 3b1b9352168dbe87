package repair

import "testing"

func TestSpellingsThatACollationMayTakeForOne(t *testing.T) {
	groups := map[string]bool{}
	for _, twins := range [][]string{
		{"a", "A", "a ", "á", "a\u0301", "Ａ"}, {"b"}, {"Maßstab", "MASSSTAB", "masstab"}, {"Æ", "ae"}, {"Łódź", "lodz"}, {"ΟΔΟΣ", "οδός"}, {"カ", "か"},
	} {
		for _, twin := range twins {
			if groups[loosely(twin)] = true; loosely(twin) != loosely(twins[0]) {
				t.Errorf("%q and %q are not twins", twin, twins[0])
			}
		}
	}
	if len(groups) != 7 {
		t.Errorf("got the groups %v", groups)
	}
}
