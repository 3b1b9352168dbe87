package function

import (
	"cmp"
	"math"
	"slices"

	"github.com/cockroachdb/apd/v3"

	"github.com/weirstream/weir/internal/tools/query/value"
)

// spread says which of the four measures a function is.
type spread struct {
	lost   int64 // degrees of freedom
	isRoot bool
}

func (c *Catalog) addStatistics() {
	for name, s := range map[string]spread{"var_samp": {1, false}, "var_pop": {0, false}, "stddev_samp": {1, true}, "stddev_pop": {0, true}} {
		c.register(c.aggregate(name, value.Numeric, c.exactSpread(s, value.Value.AsDecimal), value.Numeric))
		for _, t := range []value.Type{value.Int2, value.Int4, value.Int8} {
			c.register(c.aggregate(name, value.Numeric, c.exactSpread(s, func(v value.Value) decimal { return apd.New(v.Int, 0) }), t))
		}
		c.addMoments(name, func(m *moments) float64 {
			variance := m.xx / (m.n - float64(s.lost))
			if c.isNull = m.n == float64(s.lost); s.isRoot {
				return math.Sqrt(variance)
			}
			return variance
		}, value.Float8)
	}
	c.alias("var_samp", "variance")
	c.alias("stddev_samp", "stddev")
	for name, result := range map[string]func(m *moments) float64{
		"covar_pop":      func(m *moments) float64 { return m.xy / m.n },
		"covar_samp":     func(m *moments) float64 { c.isNull = m.n < 2; return m.xy / (m.n - 1) },
		"corr":           func(m *moments) float64 { c.isNull = m.xx == 0 || m.yy == 0; return m.xy / math.Sqrt(m.xx*m.yy) },
		"regr_slope":     func(m *moments) float64 { c.isNull = m.xx == 0; return m.xy / m.xx },
		"regr_intercept": func(m *moments) float64 { c.isNull = m.xx == 0; return (m.y - m.x*m.xy/m.xx) / m.n },
	} {
		c.addMoments(name, result, value.Float8, value.Float8)
	}
	c.register(c.aggregate("median", value.Float8, c.percentile(func(row) float64 { return 0.5 }, 1), value.Float8))
	for _, name := range []string{"percentile_cont", "percentile_disc", "mode"} {
		c.byName[name] = nil
	}
}

func (c *Catalog) exactSpread(s spread, get func(value.Value) decimal) fold {
	return func() (func(row), func(int64) value.Value) {
		sum, squares := apd.New(0, 0), apd.New(0, 0)
		add := func(v row) {
			d := get(v[0])
			sum, squares = c.sum(sum, d), c.sum(squares, c.product(d, d))
		}
		return add, func(count int64) value.Value {
			n := apd.New(count, 0)
			excess := c.difference(c.product(n, squares), c.product(sum, sum))
			if c.isNull = count == s.lost; excess.Sign() <= 0 {
				return c.numeric.put(apd.New(0, 0))
			}
			variance := c.divide(excess, c.product(n, apd.New(count-s.lost, 0)))
			if s.isRoot {
				variance = c.root(variance, scaleOf(variance))
			}
			return c.numeric.put(variance)
		}
	}
}

// moments are the sums of pairs of floats, and of the products of their deviations, as Youngs and Cramer update them.
type moments struct {
	n, x, y, xx, yy, xy float64
}

func (m *moments) add(x, y float64) {
	m.n, m.x, m.y = m.n+1, m.x+x, m.y+y
	dx, dy, weight := float64(x*m.n)-m.x, float64(y*m.n)-m.y, 1/(m.n*max(m.n-1, 1)) // the first are 0, or NaN for a value that is not finite
	m.xx, m.yy, m.xy = m.xx+dx*dx*weight, m.yy+dy*dy*weight, m.xy+dx*dy*weight
}

// addMoments adds an aggregate of y and x, or of x alone.
func (c *Catalog) addMoments(name string, result func(*moments) float64, params ...value.Type) {
	c.register(c.aggregate(name, value.Float8, func() (func(row), func(int64) value.Value) {
		var m moments
		add := func(v row) {
			if x := v[len(v)-1]; !x.IsNull() {
				before := m.xx + m.yy
				m.add(x.AsFloat(), v[0].AsFloat())
				c.bounded(m.xx+m.yy, before, x.AsFloat(), v[0].AsFloat())
			}
		}
		return add, func(int64) value.Value {
			if m.n == 0 {
				return value.Value{}
			}
			return value.OfFloat(result(&m))
		}
	}, params...))
}

func (c *Catalog) fraction(v row) float64 {
	f := v[1].AsFloat()
	if v[1].IsNull() || !(0 <= f && f <= 1) {
		c.fail("a percentile must be between 0 and 1")
	}
	return f
}

// percentile interpolates between floats, which it keeps in a compact form.
func (c *Catalog) percentile(fraction func(row) float64, sign int) fold {
	return func() (func(row), func(int64) value.Value) {
		var all []float64
		var size int64
		var share float64
		add := func(v row) {
			all, share = append(all, v[0].AsFloat()), fraction(v)
			c.keep(&size, 8)
		}
		return add, func(count int64) value.Value {
			slices.SortFunc(all, func(a, b float64) int { return sign * cmp.Compare(-b, -a) }) // NaN is the largest
			low, weight := math.Modf(share * float64(count-1))
			if weight == 0 {
				return value.OfFloat(all[int(low)])
			}
			return value.OfFloat(all[int(low)] + weight*(all[int(low)+1]-all[int(low)]))
		}
	}
}

// OrderedSet returns an aggregate of WITHIN GROUP for values of a type, or nil. A fraction is its second argument. A sign of -1 sorts
// them in descending order.
func (c *Catalog) OrderedSet(name string, t value.Type, sign int) *Function {
	key := name + map[int]string{-1: " desc"}[sign]
	sorted := func(pick func(all []value.Value, share float64) value.Value, params ...value.Type) *Function {
		return c.aggregate(key, t, func() (func(row), func(int64) value.Value) {
			var all []value.Value
			var size int64
			var share float64
			add := func(v row) {
				if all = append(all, v[0].Clone()); len(v) > 1 {
					share = c.fraction(v)
				}
				c.keep(&size, valueBytes+len(v[0].Text))
			}
			return add, func(int64) value.Value {
				slices.SortStableFunc(all, func(a, b value.Value) int { return sign * t.Compare(a, b) })
				return pick(all, share)
			}
		}, params...)
	}
	switch {
	case name == "percentile_cont" && t == value.Interval:
		return sorted(c.interpolateSpans, t, value.Float8)
	case name == "percentile_cont" && t.Widens(value.Float8):
		return c.aggregate(key, value.Float8, c.percentile(c.fraction, sign), value.Float8, value.Float8)
	case name == "percentile_disc":
		return sorted(func(all []value.Value, share float64) value.Value {
			return all[max(int(math.Ceil(share*float64(len(all))))-1, 0)]
		}, t, value.Float8)
	case name == "mode":
		return sorted(func(all []value.Value, _ float64) value.Value { return mostFrequent(t, all) }, t)
	}
	return nil
}

func (c *Catalog) interpolateSpans(all []value.Value, share float64) value.Value {
	low, weight := math.Modf(share * float64(len(all)-1))
	if weight == 0 {
		return all[int(low)]
	}
	a, b := all[int(low)].AsSpan(), all[int(low)+1].AsSpan()
	return value.OfSpan(c.spanSum(a, c.scaleSpan(c.spanSum(b, a.Negate()), func(field float64) float64 { return field * weight })))
}

// mostFrequent returns the first of the longest runs.
func mostFrequent(t value.Type, sorted []value.Value) (best value.Value) {
	longest, start := 0, 0
	for i, v := range sorted {
		if t.Compare(v, sorted[start]) != 0 {
			start = i
		}
		if i-start+1 > longest {
			best, longest = sorted[start], i-start+1
		}
	}
	return best
}
