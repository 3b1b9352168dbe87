package function

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"

	"github.com/weirstream/weir/internal/tools/query/value"
)

func isFinite(f float64) bool { return !math.IsInf(f, 0) && !math.IsNaN(f) }

// bounded returns a result, unless finite operands have made it infinite or NaN.
func (c *Catalog) bounded(result float64, operands ...float64) float64 {
	if !isFinite(result) && !slices.ContainsFunc(operands, func(f float64) bool { return !isFinite(f) }) {
		c.fail("a float is out of range, or an argument out of its domain")
	}
	return result
}

// scaled is [Catalog.bounded] for a result that is zero only if an operand is zero or infinite.
func (c *Catalog) scaled(result, a, b float64) float64 {
	if result == 0 && a != 0 && b != 0 && isFinite(a) && isFinite(b) {
		c.fail("a float is out of range: underflow")
	}
	return c.bounded(result, a, b)
}

func (c *Catalog) floatPlus(a, b float64) float64 { return c.bounded(a+b, a, b) }

func (c *Catalog) addFloats() {
	for _, f := range []codec[float64]{c.floating(value.Float4), c.float} {
		add2(c, "+", f, f, f, c.floatPlus)
		add2(c, "-", f, f, f, func(a, b float64) float64 { return c.bounded(a-b, a, b) })
		add2(c, "*", f, f, f, func(a, b float64) float64 { return c.scaled(a*b, a, b) })
		add2(c, "/", f, f, f, func(a, b float64) float64 {
			if b == 0 && !math.IsNaN(a) {
				c.check(errDivisionByZero)
			}
			return c.scaled(a/b, a, b)
		})
		add1(c, "+", f, f, func(a float64) float64 { return a })
		add1(c, "-", f, f, func(a float64) float64 { return -a })
		add1(c, "abs", f, f, math.Abs)
	}
	// With these, a real and another type of number give double precision.
	for _, name := range []string{"+", "-", "*", "/"} {
		wide := c.Find(name, []value.Type{value.Float8, value.Float8})
		for _, params := range [][]value.Type{{value.Float4, value.Float8}, {value.Float8, value.Float4}} {
			c.register(&Function{Name: name, Params: params, Result: value.Float8, Call: wide.Call})
		}
	}
	c.addMathematics()
}

func (c *Catalog) addMathematics() {
	f := c.float
	for name, compute := range map[string]func(float64) float64{
		"round": math.RoundToEven, "trunc": math.Trunc, "floor": math.Floor, "ceil": math.Ceil, "cbrt": math.Cbrt, "atan": math.Atan,
		"degrees": func(a float64) float64 { return a / (math.Pi / 180) }, "radians": func(a float64) float64 { return a * (math.Pi / 180) },
		"exp": func(a float64) float64 { return c.scaled(math.Exp(a), a, 1) },
	} {
		add1(c, name, f, f, func(a float64) float64 { return c.bounded(compute(a), a) })
	}
	for name, compute := range map[string]func(float64) float64{
		"sqrt": math.Sqrt, "ln": math.Log, "log10": log10, "sin": math.Sin, "cos": math.Cos, "tan": math.Tan, "asin": asin, "acos": acos,
	} {
		add1(c, name, f, f, func(a float64) float64 {
			result := c.bounded(compute(a), a)
			if math.IsNaN(result) && !math.IsNaN(a) {
				c.check(errDomain)
			}
			return result
		})
	}
	add1(c, "sign", f, f, func(a float64) float64 {
		if math.IsNaN(a) {
			return 0
		}
		return float64(cmp.Compare(a, 0))
	})
	add2(c, "atan2", f, f, f, math.Atan2)
	add2(c, "power", f, f, f, func(a, b float64) float64 {
		if a == 0 && b < 0 || a < 0 && math.Floor(b) != b && !math.IsNaN(b) {
			c.check(errDomain)
		}
		return c.scaled(pow(a, b), a, b)
	})
	add0(c, "pi", f, func() float64 { return math.Pi })
	add0(c, "random", f, rand.Float64).IsVolatile = true
	c.alias("power", "pow", "^")
	c.alias("ceil", "ceiling")
	c.alias("log10", "log")
}

// pow keeps 12 digits for any exponent. [math.Pow] multiplies, so its error grows with the exponent, but it is exact for the powers of two.
func pow(a, b float64) float64 {
	const maxExact = 1074
	result := math.Pow(a, b)
	if math.Abs(b) <= maxExact || result == 0 || !isFinite(result) || math.Abs(a) == 1 {
		return result
	}
	return math.Copysign(math.Exp(b*math.Log(math.Abs(a))), result)
}

// asin and acos keep their digits near 1, where those of package math subtract almost equal numbers.
func asin(a float64) float64 { return math.Atan2(a, math.Sqrt((1-a)*(1+a))) }
func acos(a float64) float64 { return 2 * math.Atan2(math.Sqrt(1-a), math.Sqrt(1+a)) }

// log10 is exact for the powers of ten, which that of package math is not.
func log10(a float64) float64 {
	result := math.Log10(a)
	if whole := math.Round(result); isFinite(whole) && math.Pow10(int(whole)) == a {
		return whole
	}
	return result
}
