package layout

import (
	"strings"
	"testing"
)

func TestNamesOfDirectories(t *testing.T) {
	for name, want := range map[string]TopicPartition{
		"a-0": {"a", 0}, "with-dashes-12": {"with-dashes", 12}, "a.b_c-7": {"a.b_c", 7},
	} {
		if got, ok := ParseTopicPartition(name); !ok || got != want || got.String() != name {
			t.Errorf("%s: %v, %v", name, got, ok)
		}
	}
	for _, name := range []string{"a", "-0", "a-", "a-x", "a-01", "a-0-delete", "a-99999999999", "meta.properties"} {
		if got, ok := ParseTopicPartition(name); ok {
			t.Errorf("%s parsed as %v", name, got)
		}
	}
	long := TopicPartition{strings.Repeat("t", 249), 1000}
	if name := long.RetiredName([16]byte{}, DeleteSuffix); len(name) > 255 || !strings.HasSuffix(name, "-1000."+strings.Repeat("0", 32)+"-delete") {
		t.Errorf("deleted name of %d bytes: %s", len(name), name)
	}
}

func TestParseFirstAcceptsOnlyCanonicalNames(t *testing.T) {
	if base, ok := ParseFirst(".weir_first_00000000000000001234"); !ok || base != 1234 {
		t.Errorf("got %d, %v", base, ok)
	}
	for _, name := range []string{".weir_first_", ".weir_first_12", FirstName(-1), FirstName(1) + ".bak", "00000000000000001234.log"} {
		if base, ok := ParseFirst(name); ok {
			t.Errorf("%s parsed as %d", name, base)
		}
	}
}
