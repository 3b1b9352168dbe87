package custom

import "testing"

func TestReopeningDoesNotAllocate(t *testing.T) {
	ctx := newContext(nil, "processor", nil)
	opened := 0
	n := testing.AllocsPerRun(10, func() {
		_, _ = OpenOnce(ctx, "store", func() (*int, error) { opened++; return &opened, nil })
	})
	if n > 0 || opened != 1 {
		t.Errorf("%v allocations, and opened %d times", n, opened)
	}
}
