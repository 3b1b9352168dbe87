package aggregate

import "github.com/weirstream/weir/streams/internal/op"

// TableAggregator holds the adder and subtractor of a grouped table.
type TableAggregator struct {
	Add, Subtract op.Func3 // take a key, a value and the aggregate
	// Initial returns the aggregate of a group without rows. If it is nil, the first value is the aggregate, and a row that leaves a
	// group which Gone has deleted is subtracted from the zero value.
	Initial op.Func0
	Gone    func(op.Value) bool // reports whether to delete the row; may be nil

	// combined is set if a swap has the sums of many rows, so the first is the aggregate. One of them may have entered and left, so
	// the addition comes first.
	combined bool
}

func (g *TableAggregator) add(a *op.Arena, key, value, old op.Value, has bool) op.Value {
	if !has {
		if g.Initial == nil || g.combined {
			return value
		}
		old = g.Initial(a)
	}
	return g.Add(a, key, value, old)
}

// Step returns the step that subtracts the old value of a swap from the aggregate of its group, and adds the new one.
func (g *TableAggregator) Step(e *op.Env, _ op.State) (Step, error) {
	return func(r op.Record, _ int64, agg op.Value, ok bool) (op.Value, bool, error) {
		s, a := SwapOf(r.Value), e.Values
		if s.HasNew && g.combined {
			agg, ok, s.HasNew = g.add(a, r.Key, s.New, agg, ok), true, false
		}
		if s.HasOld && !ok && g.Gone != nil { // the group still had rows, for example with a sum of 0
			if ok = true; g.Initial != nil {
				agg = g.Initial(a)
			}
		}
		if s.HasOld && ok {
			agg = g.Subtract(a, r.Key, s.Old, agg)
		}
		if s.HasNew {
			agg, ok = g.add(a, r.Key, s.New, agg, ok), true
		}
		if ok && g.Gone != nil && g.Gone(agg) {
			return op.Value{}, false, nil
		}
		return agg, ok, nil
	}, nil
}

// Sums returns the combined form of g for aggregates that can be added to and subtracted from each other. A partial aggregate has that of
// the rows that entered the group, and that of the rows that left.
func (g *TableAggregator) Sums(add, subtract op.Func2) Aggregation {
	collect := func(e *op.Env, s op.State) Step {
		x := isolate(e, s)
		sum := func(key, value, old op.Value, has bool) (op.Value, error) {
			return x.apply(old, has, func(old op.Value) op.Value { return g.add(e.Values, key, value, old, has) })
		}
		return func(r op.Record, _ int64, partial op.Value, _ bool) (_ op.Value, _ bool, err error) {
			change, p := SwapOf(r.Value), SwapOf(partial)
			if change.HasNew {
				p.New, err = sum(r.Key, change.New, p.New, p.HasNew)
			}
			if change.HasOld && err == nil {
				p.Old, err = sum(r.Key, change.Old, p.Old, p.HasOld)
			}
			p.HasNew, p.HasOld = p.HasNew || change.HasNew, p.HasOld || change.HasOld
			return p.In(e.Values), true, err
		}
	}
	return g.merging(collect, add.IgnoringKey(), subtract)
}

// Differences returns the combined form of g for aggregates that can only be merged. A partial aggregate starts as the initial one, and
// rows are added to it and subtracted from it.
func (g *TableAggregator) Differences(merge op.Func3) Aggregation {
	collect := func(e *op.Env, s op.State) Step {
		x := isolate(e, s)
		return func(r op.Record, _ int64, partial op.Value, has bool) (_ op.Value, _ bool, err error) {
			change, p := SwapOf(r.Value), SwapOf(partial)
			p.New, err = x.apply(p.New, has, func(agg op.Value) op.Value {
				if !has {
					agg = g.Initial(e.Values)
				}
				if change.HasOld {
					agg = g.Subtract(e.Values, r.Key, change.Old, agg)
				}
				if change.HasNew {
					agg = g.Add(e.Values, r.Key, change.New, agg)
				}
				return agg
			})
			p.HasNew = true
			return p.In(e.Values), true, err
		}
	}
	return g.merging(collect, merge, nil)
}

func (g *TableAggregator) merging(collect func(*op.Env, op.State) Step, merge op.Func3, subtract op.Func2) Aggregation {
	sums := &TableAggregator{
		Add:      func(a *op.Arena, key, value, old op.Value) op.Value { return merge(a, key, old, value) },
		Subtract: func(a *op.Arena, _, value, old op.Value) op.Value { return subtract(a, old, value) },
		Gone:     g.Gone, Initial: g.Initial, combined: true,
	}
	return Aggregation{Collect: collect, Partial: SwapSerde, Merge: sums.Step}
}
