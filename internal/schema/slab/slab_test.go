package slab

import (
	"math"
	"reflect"
	"runtime"
	"strings"
	"testing"
	"time"
	"weak"

	"github.com/weirstream/weir/schema/data"
)

func makeRow(v *Values, n int64) any {
	text := strings.Repeat("x", int(uint64(n)%700))
	v.BeginRow(len(text))
	row := v.Fields(9)
	copy(row, []any{
		v.Int64(n), v.Int32(int32(n)), v.Float64(float64(n) / 3), v.String(text), v.Text([]byte(text)),
		v.Time(time.Unix(n, 1).In(time.FixedZone("z", 60))), v.Decimal(n, 2), v.Struct(v.Fields(0)), v.Struct(v.Fields(int(uint64(n) % 50))),
	})
	return v.Struct(row)
}

func TestValuesEqualPlainOnesAfterCollections(t *testing.T) {
	numbers := []int64{math.MinInt64, math.MaxInt64, math.MinInt32}
	for n := range int64(2000) {
		numbers = append(numbers, n-1000)
	}
	var v Values
	var rows []any
	for i, n := range numbers {
		if rows = append(rows, makeRow(&v, n)); i%500 == 0 {
			runtime.GC()
		}
	}
	for i, n := range numbers {
		if want := makeRow(nil, n); !reflect.DeepEqual(rows[i], want) {
			t.Fatalf("got %v, want %v", rows[i], want)
		}
	}
	if keys := (map[any]bool{int64(300): true, "a": true}); !keys[v.Int64(300)] || !keys[v.Text([]byte("a"))] {
		t.Error("a value is not found as the key of a map")
	}
}

func TestARowKeepsOnlyItsGroupAlive(t *testing.T) {
	for size, rows := range map[int]int{1: maxGroupRows, maxGroupBytes / 2: 2, maxGroupBytes * 2: 1} {
		var v Values
		var last any
		var parts []weak.Pointer[[64]byte]
		for range 5 * rows {
			v.BeginRow(size)
			part, inner, outer := new([64]byte), v.Fields(2), v.Fields(1)
			inner[0], outer[0] = part, v.Struct(inner)
			last, parts = v.Struct(outer), append(parts, weak.Make(part))
		}
		runtime.GC()
		for i, part := range parts[:len(parts)-rows] {
			if part.Value() != nil {
				t.Fatalf("row %d of %d with %d bytes is alive", i, len(parts), size)
			}
		}
		runtime.KeepAlive(last)
		if runtime.GC(); size > maxGroupBytes && parts[len(parts)-1].Value() != nil {
			t.Error("a large row is alive without a reference")
		}
		runtime.KeepAlive(&v)
	}
}

func TestAppendingLeavesNeighborsAlone(t *testing.T) {
	var v Values
	first, second := v.Fields(1), v.Fields(1)
	if grown := append(first, true); !reflect.DeepEqual(second, data.Struct{nil}) {
		t.Errorf("%v has overwritten %v", grown, second)
	}
}

func TestBufferReusesItsMemoryOnlyAfterAReset(t *testing.T) {
	for _, b := range []*Buffer[byte]{nil, {}} {
		var texts []string
		var clones [][]byte
		for i, size := range []int{0, 1, 1, 1, 100, 3, maxBufferBytes / 4, maxBufferBytes + 1, 7} {
			texts = append(texts, strings.Repeat(string(rune('a'+i)), size))
			clones = append(clones, b.Clone([]byte(texts[i])))
		}
		for i, clone := range clones {
			if _ = append(clone, '!'); clone == nil || string(clone) != texts[i] {
				t.Errorf("clone %d is %.20q", i, clone)
			}
		}
	}
	var b Buffer[byte]
	if allocations := testing.AllocsPerRun(10, func() { b.Reset(); b.Take(100) }); allocations > 0 {
		t.Errorf("%v allocations", allocations)
	}
	for range 20 {
		b.Take(maxBufferBytes / 5)
	}
	if kept := cap(b.Reset()); kept > maxBufferBytes {
		t.Errorf("the buffer keeps %d bytes", kept)
	}
}
