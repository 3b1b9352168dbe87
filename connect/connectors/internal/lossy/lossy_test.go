package lossy

import (
	"strings"
	"testing"

	"github.com/weirstream/weir/connect/internal/conditions"
)

func TestExceedsDouble(t *testing.T) {
	for text, want := range map[string]bool{
		"0.1": false, "NaN": false, "-123456789012.345": false, "1.500000000000000000": false, "0.30000000000000004": false,
		"9007199254740992": false, "$1,234,567,890.12": false, "0.000000000000000000": false,
		"9007199254740993": true, "-1234567890123456.7891": true, "0." + strings.Repeat("0", 400) + "1": true,
	} {
		if ExceedsDouble(text) != want {
			t.Errorf("%.40s: want %v", text, want)
		}
	}
	if n := testing.AllocsPerRun(10, func() { ExceedsDouble("0.30000000000000004") }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestConditionReturnsAfterForget(t *testing.T) {
	set := conditions.Set{Conditions: &conditions.Memory{}}
	tracker := NewTracker(set, "Rebuild.")
	w := Watches(tracker, Column{Table: "t", Name: "c", InKey: true}, []Loss[string]{{ExceedsDouble, Rounded, "Set it."}})[0]
	for range 2 {
		if w.Check("1"); set.All() != nil {
			t.Fatalf("got %+v", set.All())
		}
		w.Check("9007199254740993")
		tracker.ForgetTable("other")
		if all := set.All(); len(all) != 1 || all[0].Code != KeyChanged || all[0].Remedy != "Set it. Rebuild." {
			t.Fatalf("got %+v", all)
		}
		tracker.ForgetTable("t")
	}
}
