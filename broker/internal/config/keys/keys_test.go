package keys

import "testing"

func TestTheIgnoredTableIsChecked(t *testing.T) {
	for _, table := range []string{"a\tint\t1\tdynamic\n", "a\tnumber\t1\tdynamic\twhy\n", "a\tint\t1\tnow\twhy\n"} {
		if _, err := parseIgnored(table); err == nil {
			t.Errorf("%q was accepted", table)
		}
	}
}
