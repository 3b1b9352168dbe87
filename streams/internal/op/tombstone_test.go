package op

import (
	"testing"

	"github.com/weirstream/weir/streams/processor"
)

func TestTombstonesDoNotAllocate(t *testing.T) {
	type row struct {
		name  string
		items []int
	}
	e, nulls := NewEnv(nil), 0
	in := NewNulls[string, row](e, true)
	sink := in.Resolve(func(r processor.Record[string, row]) error {
		if r.NullValue {
			nulls++
		}
		return nil
	})
	rows := MapValues(in, "map", func(_ string, v row) row { return v }, in.Mark(UnmarkTombstones(e, sink)))
	pointers := NewNulls[string, *row](e, false).Drop(func(processor.Record[string, *row]) error { return nil })
	live := &row{name: "x", items: []int{1}}
	n := testing.AllocsPerRun(9, func() {
		_ = rows(processor.Record[string, row]{NullValue: true})
		_ = rows(processor.Record[string, row]{})
		_ = pointers(processor.Record[string, *row]{Value: live})
	})
	if n > 0 || nulls != 10 {
		t.Errorf("%v allocations and %d tombstones", n, nulls)
	}
}

func TestReopeningDoesNotAllocate(t *testing.T) {
	var ctx processor.Context[string, string] = userContext[string, string]{opened: map[string]any{}}
	opened := 0
	n := testing.AllocsPerRun(10, func() {
		_, _ = OpenOnce(ctx, "store", func() (*int, error) { opened++; return &opened, nil })
	})
	if n > 0 || opened != 1 {
		t.Errorf("%v allocations, and opened %d times", n, opened)
	}
}

// A panic that is handled below a map must not change what the map's other children receive.
func TestMappedTombstoneSurvivesPanic(t *testing.T) {
	e := NewEnv(nil)
	in := NewNulls[string, int](e, true)
	panics := MapValues(in, "one", func(string, int) int { return 1 }, func(processor.Record[string, int]) error { panic("bad") })
	handled := func(r processor.Record[string, int]) error {
		defer func() { _ = recover() }()
		return panics(r)
	}
	sink := in.Resolve(func(r processor.Record[string, int]) error {
		if !r.NullValue {
			t.Error("the record is live")
		}
		return nil
	})
	_ = MapValues(in, "zero", func(string, int) int { return 0 }, FanOut([]Next[string, int]{handled, sink}))(processor.Record[string, int]{NullValue: true})
}
