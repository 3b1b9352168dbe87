package aborted

import (
	"math"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/weirstream/weir/broker/internal/commitlog/layout"
)

// TestListMatchesSliceModel compares the list with a plain slice under random operations.
func TestListMatchesSliceModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var list List
		var model []layout.AbortedTxn
		next, stable := int64(1), int64(0)
		offset := func(name string) int64 { return rapid.Int64Range(0, next+2).Draw(t, name) }
		t.Repeat(map[string]func(*rapid.T){
			"add": func(t *rapid.T) {
				last := next + rapid.Int64Range(0, 5).Draw(t, "gap")
				stable = rapid.Int64Range(stable, last+1).Draw(t, "stable")
				one := layout.AbortedTxn{ProducerID: 7, First: rapid.Int64Range(0, last).Draw(t, "first"), Last: last, LastStable: stable}
				list.Add(one)
				model, next = append(model, one), last+1
			},
			"truncate end": func(t *rapid.T) {
				end := offset("end")
				left := slices.DeleteFunc(slices.Clone(model), func(x layout.AbortedTxn) bool { return x.Last >= end })
				if truncated := list.TruncateEnd(end); truncated != (len(left) < len(model)) {
					t.Fatalf("TruncateEnd(%d) = %v with %v", end, truncated, model)
				}
				model = left
			},
			"truncate start": func(t *rapid.T) {
				start := offset("start")
				list.TruncateStart(start)
				model = slices.DeleteFunc(slices.Clone(model), func(x layout.AbortedTxn) bool { return x.Last < start })
			},
			"replace by nothing": func(t *rapid.T) {
				from := offset("from")
				to := max(from, offset("to"))
				list.Replace(from, to, nil)
				model = slices.DeleteFunc(slices.Clone(model), func(x layout.AbortedTxn) bool { return x.Last >= from && x.Last < to })
			},
			"": func(t *rapid.T) {
				var all []byte
				for _, x := range model {
					all = layout.AppendTxn(all, x)
				}
				if got := list.Encode(0, math.MaxInt64); string(got) != string(all) || list.Len() != len(model) {
					t.Fatalf("%d transactions, want %v", list.Len(), model)
				}
				if last := offset("last"); list.Covers(last) != (len(model) > 0 && model[len(model)-1].Last >= last) {
					t.Fatalf("Covers(%d) with %v", last, model)
				}
				if n := len(model); n > 0 {
					for _, x := range []layout.AbortedTxn{{Last: model[n-1].Last, LastStable: stable}, {Last: next, LastStable: stable - 1}, {Last: next, LastStable: stable}} {
						if want := x.Last == next && x.LastStable >= model[n-1].LastStable; list.CanAppend(x) != want {
							t.Fatalf("CanAppend(%v) = %v with %v", x, !want, model)
						}
					}
				}
				from := offset("reader")
				if got := list.In(from, math.MaxInt64); !slices.Equal(got, slices.DeleteFunc(slices.Clone(model), func(x layout.AbortedTxn) bool { return x.Last < from })) {
					t.Fatalf("In(%d, all) = %v of %v", from, got, model)
				}
			},
		})
	})
}

// A reader gets the transactions with batches in its range, and none that started after it.
func TestInReturnsOverlappingTransactions(t *testing.T) {
	var list List
	for _, x := range []layout.AbortedTxn{
		{ProducerID: 1, First: 0, Last: 10, LastStable: 5},
		{ProducerID: 2, First: 5, Last: 20, LastStable: 21},
		{ProducerID: 3, First: 30, Last: 40, LastStable: 41},
	} {
		list.Add(x)
	}
	for _, c := range []struct {
		from, to int64
		want     []int64
	}{{0, 4, []int64{1}}, {0, 6, []int64{1, 2}}, {11, 20, []int64{2}}, {11, 31, []int64{2, 3}}, {21, 29, nil}, {41, 50, nil}} {
		var got []int64
		for _, x := range list.In(c.from, c.to) {
			got = append(got, x.ProducerID)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("In(%d, %d) = %v, want %v", c.from, c.to, got, c.want)
		}
	}
}
