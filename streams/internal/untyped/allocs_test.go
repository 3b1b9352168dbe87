//go:build !race

package untyped

import "testing"

func TestCheckingKeysDoesNotAllocate(t *testing.T) {
	type key struct {
		Region string
		Items  []int
		note   string
	}
	s := Unknown[key]().Default(true)
	k, buf := Set(s.Type.New(), key{"eu", []int{1}, ""}), make([]byte, 0, 64)
	if n := testing.AllocsPerRun(100, func() { _, _ = s.Append(buf, "", k) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}
