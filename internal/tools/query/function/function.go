// Package function has the functions, operators and casts of queries, with PostgreSQL's meaning. SQLite's own are not offered.
package function

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/weirstream/weir/internal/tools/query/value"
)

// Function is one signature of a function or an operator. It has one of Call, Start and Rows.
type Function struct {
	Name   string
	Params []value.Type
	Result value.Type

	// Call computes a scalar. Unless it takes nulls, a null argument makes the result null without a call.
	Call                   func(arguments []value.Value) (value.Value, error)
	TakesNulls, IsVolatile bool

	// Start begins an aggregate of one group.
	Start func() *Aggregate

	// Rows begins a set of rows with these columns. After the last one, next returns nil.
	Rows    func(arguments []value.Value) (next func() ([]value.Value, error), err error)
	Columns []Column
}

// Column is a column of a set of rows. Without a name it has that of its table.
type Column struct {
	Name string
	Type value.Type
}

// ErrMemory means that a value or an aggregate needs more memory than it may take.
var ErrMemory = errors.New("a function has reached its limit of memory")

// Catalog has the functions of one query. Neither it nor they are safe for concurrent use.
type Catalog struct {
	now                    time.Time
	maxValue, maxAggregate int64 // in bytes
	byName                 map[string][]*Function
	zones                  map[string]*time.Location
	patterns               map[string]*pattern
	layouts                map[string]string

	// The running call sets these in place of results, so that most functions are plain ones of Go.
	err    error
	isNull bool

	bool              codec[bool]
	int4, int8        codec[int64]
	numeric           codec[*value.Decimal]
	float             codec[float64]
	text, bytes       codec[string]
	interval          codec[value.Span]
	date, stamp, zone codec[value.Value]
}

// NewCatalog returns the functions for a query that has started at a time. The limits are the bytes of a value and of an aggregate.
func NewCatalog(now time.Time, maxValue, maxAggregate int64) *Catalog {
	c := &Catalog{
		now: now, maxValue: maxValue, maxAggregate: maxAggregate, byName: map[string][]*Function{},
		zones: map[string]*time.Location{}, patterns: map[string]*pattern{}, layouts: map[string]string{},
		date: raw(value.Date), stamp: raw(value.Timestamp), zone: raw(value.TimestampTZ),
		bool:     codec[bool]{value.Bool, func(v value.Value) bool { return v.Int != 0 }, value.OfBool},
		text:     codec[string]{value.Text, func(v value.Value) string { return v.Text }, value.OfText},
		bytes:    codec[string]{value.Bytes, func(v value.Value) string { return v.Text }, value.OfBytes},
		interval: codec[value.Span]{value.Interval, value.Value.AsSpan, value.OfSpan},
	}
	c.int4, c.int8, c.float = c.integer(value.Int4), c.integer(value.Int8), c.floating(value.Float8)
	c.numeric = codec[*value.Decimal]{value.Numeric, value.Value.AsDecimal, func(d *value.Decimal) value.Value { return c.must(value.OfDecimal(d)) }}
	for _, add := range []func(){
		c.addIntegers, c.addNumerics, c.addFloats, c.addText, c.addBytes, c.addPatterns, c.addTimes, c.addIntervals,
		c.addFields, c.addFormats, c.addJSON, c.addAggregates, c.addSets,
	} {
		add()
	}
	return c
}

// Names returns the names of the functions and operators.
func (c *Catalog) Names() []string { return slices.Sorted(maps.Keys(c.byName)) }

// Named returns the signatures with a name. One that takes any types has no parameters here.
func (c *Catalog) Named(name string) []*Function { return c.byName[name] }

func (c *Catalog) check(err error) {
	if c.err == nil {
		c.err = err
	}
}

func (c *Catalog) fail(format string, args ...any) { c.check(fmt.Errorf(format, args...)) }

func (c *Catalog) must(v value.Value, err error) value.Value {
	c.check(err)
	return v
}

// fits reports whether a result may have a size.
func (c *Catalog) fits(bytes float64) bool {
	if bytes > float64(c.maxValue) {
		c.check(ErrMemory)
	}
	return c.err == nil
}

// outcome ends a call.
func (c *Catalog) outcome(v value.Value) (_ value.Value, err error) {
	if c.isNull {
		v = value.Value{}
	}
	err, c.err, c.isNull = c.err, nil, false
	return v, err
}

// codec converts between the forms of a type and the values of Go. Its put checks the range.
type codec[T any] struct {
	typ value.Type
	get func(value.Value) T
	put func(T) value.Value
}

func raw(t value.Type) codec[value.Value] {
	same := func(v value.Value) value.Value { return v }
	return codec[value.Value]{t, same, same}
}

func (c *Catalog) integer(t value.Type) codec[int64] {
	unused := 64 - t.Bits()
	return codec[int64]{t, func(v value.Value) int64 { return v.Int }, func(n int64) value.Value {
		if n<<unused>>unused != n {
			c.fail("%s out of range", t)
		}
		return value.OfInt(n)
	}}
}

func (c *Catalog) floating(t value.Type) codec[float64] {
	if t == value.Float8 {
		return codec[float64]{t, value.Value.AsFloat, value.OfFloat}
	}
	return codec[float64]{t, value.Value.AsFloat, func(f float64) value.Value {
		short := float64(float32(f))
		if math.IsInf(short, 0) && !math.IsInf(f, 0) || short == 0 && f != 0 {
			c.fail("real out of range")
		}
		return value.OfFloat(short)
	}}
}

func (c *Catalog) register(f *Function) *Function {
	c.byName[f.Name] = append(c.byName[f.Name], f)
	return f
}

func (c *Catalog) scalar(name string, result value.Type, call func([]value.Value) value.Value, params ...value.Type) *Function {
	return &Function{Name: name, Params: params, Result: result, Call: func(arguments []value.Value) (value.Value, error) { return c.outcome(call(arguments)) }}
}

func add0[R any](c *Catalog, name string, r codec[R], f func() R) *Function {
	return c.register(c.scalar(name, r.typ, func([]value.Value) value.Value { return r.put(f()) }))
}

func add1[A, R any](c *Catalog, name string, a codec[A], r codec[R], f func(A) R) {
	c.register(c.scalar(name, r.typ, func(v []value.Value) value.Value { return r.put(f(a.get(v[0]))) }, a.typ))
}

func add2[A, B, R any](c *Catalog, name string, a codec[A], b codec[B], r codec[R], f func(A, B) R) {
	c.register(c.scalar(name, r.typ, func(v []value.Value) value.Value { return r.put(f(a.get(v[0]), b.get(v[1]))) }, a.typ, b.typ))
}

func add3[A, B, C, R any](c *Catalog, name string, a codec[A], b codec[B], third codec[C], r codec[R], f func(A, B, C) R) {
	c.register(c.scalar(name, r.typ, func(v []value.Value) value.Value { return r.put(f(a.get(v[0]), b.get(v[1]), third.get(v[2]))) }, a.typ, b.typ, third.typ))
}

// addBoth adds an operator whose operands may change places.
func addBoth[A, B, R any](c *Catalog, name string, a codec[A], b codec[B], r codec[R], f func(A, B) R) {
	add2(c, name, a, b, r, f)
	add2(c, name, b, a, r, func(y B, x A) R { return f(x, y) })
}

// alias gives the functions that have a name so far further names.
func (c *Catalog) alias(name string, others ...string) {
	for _, other := range others {
		c.byName[other] = append(c.byName[other], c.byName[name]...)
	}
}

// cached returns the value for a key, and keeps it for the next row. A key may come from the rows, so only a few are kept.
func cached[T any](cache map[string]T, key string, load func(string) (T, error)) (v T, err error) {
	const maxEntries, maxKeyBytes = 32, 4096
	v, found := cache[key]
	switch {
	case found:
		return v, nil
	case len(key) > maxKeyBytes:
		return v, fmt.Errorf("%.40q… is longer than %d bytes", key, maxKeyBytes)
	case len(cache) == maxEntries:
		clear(cache)
	}
	key = value.OfText(key).Clone().Text
	if v, err = load(key); err == nil {
		cache[key] = v
	}
	return v, err
}
