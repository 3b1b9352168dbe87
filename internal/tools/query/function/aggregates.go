package function

import (
	"slices"

	"github.com/cockroachdb/apd/v3"

	"github.com/weirstream/weir/internal/tools/query/value"
)

// Aggregate is the state of an aggregate for one group.
type Aggregate struct {
	Add    func(arguments row) error
	Result func() (value.Value, error)
	// Remove takes back the oldest row. Only a [Catalog.Moving] aggregate has it.
	Remove func()
}

// A fold returns the steps of an aggregate. They see only the rows whose first argument is not null, and are not asked for the result of none.
type fold func() (add func(arguments row), result func(count int64) value.Value)

func (c *Catalog) aggregate(name string, result value.Type, start fold, params ...value.Type) *Function {
	f := &Function{Name: name, Params: params, Result: result}
	f.Start = func() *Aggregate {
		add, total := start()
		count := int64(0)
		return &Aggregate{
			Add: func(arguments row) error {
				if f.TakesNulls || !arguments[0].IsNull() {
					count++
					add(arguments)
				}
				_, err := c.outcome(value.Value{})
				return err
			},
			Result: func() (value.Value, error) {
				if count == 0 {
					return value.Value{}, nil
				}
				return c.outcome(total(count))
			},
		}
	}
	return f
}

// keep accounts for memory that an aggregate holds. SQLite sorts the rows into groups, so it has one group at a time.
func (c *Catalog) keep(size *int64, bytes int) {
	if *size += int64(bytes); *size > c.maxAggregate {
		c.check(ErrMemory)
	}
}

// valueBytes is the memory of a value without its text.
const valueBytes = 48

// Moving returns an aggregate for a window whose frame loses rows. It keeps the frame, and starts over after a loss, since a float or a
// scale cannot be taken back.
func (c *Catalog) Moving(f *Function) *Function {
	moving := *f
	moving.Name += " moving"
	moving.Start = func() *Aggregate {
		var frame []row
		var size int64
		state, added := f.Start(), 0
		account := func(r row, sign int) {
			for _, v := range r {
				c.keep(&size, sign*(valueBytes+len(v.Text)))
			}
		}
		return &Aggregate{
			Add: func(arguments row) error {
				r := make(row, len(arguments))
				for i, v := range arguments {
					r[i] = v.Clone()
				}
				frame = append(frame, r)
				account(r, 1)
				_, err := c.outcome(value.Value{})
				return err
			},
			Remove: func() {
				if account(frame[0], -1); added > 0 {
					state, added = f.Start(), 0
				}
				frame = frame[1:]
			},
			Result: func() (value.Value, error) {
				for ; added < len(frame); added++ {
					if err := state.Add(frame[added]); err != nil {
						return value.Value{}, err
					}
				}
				return state.Result()
			},
		}
	}
	return &moving
}

// WithArguments returns an aggregate whose arguments after the first are fixed. SQLite allows DISTINCT only with one.
func WithArguments(f *Function, name string, rest row) *Function {
	return &Function{Name: name, Params: f.Params[:1], Result: f.Result, Start: func() *Aggregate {
		state := *f.Start()
		add := state.Add
		state.Add = func(arguments row) error { return add(slices.Concat(arguments, rest)) }
		return &state
	}}
}

// Single returns the aggregate that gives a subquery its value. SQLite would take the first of several rows.
func (c *Catalog) Single(t value.Type) *Function {
	f := c.aggregate("single", t, func() (func(row), func(int64) value.Value) {
		var only *value.Value
		return func(v row) {
			if only != nil {
				c.fail("a subquery that is used as a value has more than one row")
			}
			only = new(v[0].Clone())
		}, func(int64) value.Value { return *only }
	}, t)
	f.TakesNulls = true
	return f
}

// Shared returns the aggregate for a column of a table whose key is in GROUP BY. That key is only what its records say, so this checks it.
func (c *Catalog) Shared(t value.Type, column string) *Function {
	f := c.aggregate("shared "+column, t, func() (func(row), func(int64) value.Value) {
		var first *value.Value
		return func(v row) {
			if first == nil {
				first = new(v[0].Clone())
			} else if *first != v[0] {
				c.fail("the column %s has several values for one key of its table; write it in GROUP BY, or in an aggregate such as min(%[1]s)", column)
			}
		}, func(int64) value.Value { return *first }
	}, t)
	f.TakesNulls = true
	return f
}

// reduce returns the fold that combines values of a codec, and then makes a result of the total.
func reduce[T any](in codec[T], combine func(total, next T) T, result func(total T, count int64) value.Value) fold {
	return func() (func(row), func(int64) value.Value) {
		var total T
		hasBegun := false
		return func(v row) {
			if next := in.get(v[0]); hasBegun {
				total = combine(total, next)
			} else {
				total, hasBegun = next, true
			}
		}, func(count int64) value.Value { return result(total, count) }
	}
}

// sumOfIntegers adds in 64 bits as long as they suffice.
func (c *Catalog) sumOfIntegers(result func(total decimal, count int64) value.Value) fold {
	return func() (func(row), func(int64) value.Value) {
		large, small := apd.New(0, 0), int64(0)
		return func(v row) {
			n := v[0].Int
			if small+n > small != (n > 0) {
				large, small = c.sum(large, apd.New(small, 0)), 0
			}
			small += n
		}, func(count int64) value.Value { return result(c.sum(large, apd.New(small, 0)), count) }
	}
}

func addSum[T any](c *Catalog, t codec[T], plus func(a, b T) T) {
	c.register(c.aggregate("sum", t.typ, reduce(t, plus, func(total T, _ int64) value.Value { return t.put(total) }), t.typ))
}

func (c *Catalog) addAggregates() {
	addSum(c, c.numeric, c.sum)
	addSum(c, c.float, c.floatPlus)
	addSum(c, c.floating(value.Float4), func(a, b float64) float64 { return c.bounded(float64(float32(a+b)), a, b) })
	addSum(c, c.interval, c.spanSum)
	total := func(total decimal, _ int64) value.Value { return c.numeric.put(total) }
	mean := func(total decimal, count int64) value.Value { return c.numeric.put(c.divide(total, apd.New(count, 0))) }
	c.register(c.aggregate("sum", value.Numeric, c.sumOfIntegers(total), value.Int8))
	for _, t := range []value.Type{value.Int2, value.Int4} {
		c.register(c.aggregate("sum", value.Int8, reduce(c.int8, c.plus, func(total, _ int64) value.Value { return value.OfInt(total) }), t))
	}
	for _, t := range []value.Type{value.Int2, value.Int4, value.Int8} {
		c.register(c.aggregate("avg", value.Numeric, c.sumOfIntegers(mean), t))
	}
	c.register(c.aggregate("avg", value.Numeric, reduce(c.numeric, c.sum, mean), value.Numeric))
	c.register(c.aggregate("avg", value.Float8, reduce(c.float, c.floatPlus, func(total float64, count int64) value.Value {
		return value.OfFloat(total / float64(count))
	}), value.Float8))
	c.register(c.aggregate("avg", value.Interval, reduce(c.interval, c.spanSum, func(total value.Span, count int64) value.Value {
		return value.OfSpan(c.divideSpan(total, float64(count)))
	}), value.Interval))
	for _, t := range []codec[string]{c.text, c.bytes} {
		c.register(c.aggregate("string_agg", t.typ, c.joined(t), t.typ, t.typ))
	}
	c.addStatistics()
}

func (c *Catalog) joined(t codec[string]) fold {
	return func() (func(row), func(int64) value.Value) {
		var text []byte
		hasBegun := false
		return func(v row) {
			if hasBegun {
				text = append(text, v[1].Text...)
			}
			text, hasBegun = append(text, v[0].Text...), true
			c.fits(float64(len(text)))
		}, func(int64) value.Value { return t.put(string(text)) }
	}
}

func (c *Catalog) jsonAggregate(name string, result, t value.Type) *Function {
	f := c.aggregate(name, result, func() (func(row), func(int64) value.Value) {
		var text []byte
		return func(v row) {
			text = c.appendJSON(append(text, ", "...), t, v[0])
			c.fits(float64(len(text)))
		}, func(int64) value.Value { return value.OfText("[" + string(text[2:]) + "]") }
	}, t)
	f.TakesNulls = true
	return f
}
