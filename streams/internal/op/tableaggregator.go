package op

import "github.com/weirstream/weir/streams/processor"

// TableAggregator holds the adder and subtractor of a grouped table. For a group's first row, Add is called with has false.
type TableAggregator[K, V, A any] struct {
	Add      func(key K, value V, old A, has bool) A
	Subtract func(key K, value V, old A) A
	Gone     func(A) bool // reports whether to delete the row; may be nil
	Initial  func() A     // the aggregate of a group whose row Gone has deleted; nil for the zero value

	// Combined is set if a swap has the sums of many rows. One of them may have entered and left, so the addition comes first.
	Combined bool
}

// Step subtracts the old value of a swap from the aggregate of its group, and adds the new one.
func (g *TableAggregator[K, V, A]) Step(r processor.Record[K, Swap[V]], _ int64, agg A, ok bool) (A, bool, error) {
	s := &r.Value
	if s.HasNew && g.Combined {
		agg, ok, s.HasNew = g.Add(r.Key, s.New, agg, ok), true, false
	}
	if s.HasOld && !ok && g.Gone != nil { // the group still had rows, for example with a sum of 0
		if ok = true; g.Initial != nil {
			agg = g.Initial()
		}
	}
	if s.HasOld && ok {
		agg = g.Subtract(r.Key, s.Old, agg)
	}
	if s.HasNew {
		agg, ok = g.Add(r.Key, s.New, agg, ok), true
	}
	if ok && g.Gone != nil && g.Gone(agg) {
		return *new(A), false, nil
	}
	return agg, ok, nil
}

// Sums returns the combined form of g for aggregates that can be added to and subtracted from each other. A partial aggregate has that of
// the rows that entered the group, and that of the rows that left.
func (g *TableAggregator[K, V, A]) Sums(add, subtract func(a, b A) A) Aggregation[K, Swap[V], Swap[A], A] {
	collect := func(e *Env, s State[K, A]) Step[K, Swap[V], Swap[A]] {
		x := isolate(e, s)
		sum := func(key K, value V, old A, has bool) (A, error) {
			return x.apply(old, has, func(old A) A { return g.Add(key, value, old, has) })
		}
		return func(r processor.Record[K, Swap[V]], _ int64, p Swap[A], _ bool) (_ Swap[A], _ bool, err error) {
			if r.Value.HasNew {
				p.New, err = sum(r.Key, r.Value.New, p.New, p.HasNew)
			}
			if r.Value.HasOld && err == nil {
				p.Old, err = sum(r.Key, r.Value.Old, p.Old, p.HasOld)
			}
			p.HasNew, p.HasOld = p.HasNew || r.Value.HasNew, p.HasOld || r.Value.HasOld
			return p, true, err
		}
	}
	return g.combined(collect, func(_ K, a, b A) A { return add(a, b) }, subtract)
}

// Differences returns the combined form of g for aggregates that can only be merged. A partial aggregate starts as the initial one, and
// rows are added to it and subtracted from it.
func (g *TableAggregator[K, V, A]) Differences(merge func(key K, a, b A) A) Aggregation[K, Swap[V], Swap[A], A] {
	collect := func(e *Env, s State[K, A]) Step[K, Swap[V], Swap[A]] {
		x := isolate(e, s)
		return func(r processor.Record[K, Swap[V]], _ int64, p Swap[A], has bool) (_ Swap[A], _ bool, err error) {
			p.New, err = x.apply(p.New, has, func(agg A) A {
				if !has {
					agg = g.Initial()
				}
				if r.Value.HasOld {
					agg = g.Subtract(r.Key, r.Value.Old, agg)
				}
				if r.Value.HasNew {
					agg = g.Add(r.Key, r.Value.New, agg, true)
				}
				return agg
			})
			p.HasNew = true
			return p, true, err
		}
	}
	return g.combined(collect, merge, nil)
}

func (g *TableAggregator[K, V, A]) combined(
	collect func(*Env, State[K, A]) Step[K, Swap[V], Swap[A]], merge func(key K, a, b A) A, subtract func(a, b A) A,
) Aggregation[K, Swap[V], Swap[A], A] {
	sums := &TableAggregator[K, A, A]{
		Add: func(key K, value, old A, has bool) A {
			if !has {
				return value
			}
			return merge(key, old, value)
		},
		Subtract: func(_ K, value, old A) A { return subtract(old, value) },
		Gone:     g.Gone, Initial: g.Initial, Combined: true,
	}
	return Aggregation[K, Swap[V], Swap[A], A]{
		Collect: collect, Partial: SwapSerde[A],
		Merge: func(*Env, State[K, A]) (Step[K, Swap[A], A], error) { return sums.Step, nil },
	}
}
