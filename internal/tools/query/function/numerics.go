package function

import (
	"errors"
	"math"
	"strconv"

	"github.com/cockroachdb/apd/v3"

	"github.com/weirstream/weir/internal/tools/query/value"
)

type decimal = *value.Decimal

// A result that is not exact has at least minDigits significant digits, but no larger scale than maxScale.
const (
	minDigits = 16
	maxScale  = 1000
)

var errDomain = errors.New("the argument of a root, a logarithm or a power is out of its domain")

func scaleOf(d decimal) int64 { return max(-int64(d.Exponent), 0) }

// magnitude returns the power of ten of the first digit.
func magnitude(d decimal) int64 { return d.NumDigits() + int64(d.Exponent) - 1 }

// scaleFor returns the scale of a result with about some digits before its point.
func scaleFor(digits int64, arguments ...decimal) int64 {
	scale := minDigits - digits
	for _, d := range arguments {
		scale = max(scale, scaleOf(d))
	}
	return min(scale, maxScale)
}

// A rounding reports whether a quotient with a remainder grows away from zero.
type rounding func(isNegative, isHalf bool) bool

func halfUp(_, isHalf bool) bool       { return isHalf }
func towardZero(_, _ bool) bool        { return false }
func downward(isNegative, _ bool) bool { return isNegative }
func upward(isNegative, _ bool) bool   { return !isNegative }

func shifted(n *apd.BigInt, digits int64) *apd.BigInt {
	var power apd.BigInt
	return power.Mul(n, power.Exp(apd.NewBigInt(10), apd.NewBigInt(max(digits, 0)), nil))
}

// quotient divides by a number other than zero.
func quotient(a, b decimal, scale int64, grows rounding) decimal {
	shift := scale + int64(a.Exponent) - int64(b.Exponent)
	q, divisor := &value.Decimal{Negative: a.Negative != b.Negative, Exponent: int32(-scale)}, shifted(&b.Coeff, -shift)
	var rest apd.BigInt
	if q.Coeff.QuoRem(shifted(&a.Coeff, shift), divisor, &rest); rest.Sign() != 0 && grows(q.Negative, rest.Add(&rest, &rest).Cmp(divisor) >= 0) {
		q.Coeff.Add(&q.Coeff, apd.NewBigInt(1))
	}
	return q
}

func rescale(d decimal, scale int64, grows rounding) decimal {
	return quotient(d, apd.New(1, 0), min(max(scale, -value.MaxDigits-1), value.MaxDigits+1), grows)
}

// firstGroup returns the place and the value of the first digit in base 10,000, in which PostgreSQL estimates the size of a result.
func firstGroup(d decimal) (place, digit int64) {
	if d.IsZero() {
		return 0, 0
	}
	place = magnitude(d) >> 2
	return place, rescale(d, -4*place, towardZero).Coeff.Int64()
}

func (c *Catalog) nonzero(d decimal) decimal {
	if d.IsZero() {
		c.check(errDivisionByZero)
		return apd.New(1, 0)
	}
	return d
}

func (c *Catalog) divide(a, b decimal) decimal {
	placeA, digitA := firstGroup(a)
	placeB, digitB := firstGroup(b)
	if digitA <= digitB {
		placeA--
	}
	return quotient(a, c.nonzero(b), scaleFor(4*(placeA-placeB), a, b), halfUp)
}

// operation is one of package apd, of which some ignore their second operand.
type operation func(context *apd.Context, result, a, b decimal) (apd.Condition, error)

// compute keeps some significant digits, or with 0 all.
func (c *Catalog) compute(op operation, digits int64, a, b decimal) decimal {
	var result value.Decimal
	context := apd.BaseContext
	context.Precision = uint32(digits)
	if _, err := op(&context, &result, a, b); err != nil || result.Form != apd.Finite {
		c.check(value.ErrOverflow)
		return apd.New(1, 0)
	}
	return &result
}

func (c *Catalog) sum(a, b decimal) decimal        { return c.compute((*apd.Context).Add, 0, a, b) }
func (c *Catalog) difference(a, b decimal) decimal { return c.compute((*apd.Context).Sub, 0, a, b) }
func (c *Catalog) product(a, b decimal) decimal    { return c.compute((*apd.Context).Mul, 0, a, b) }

func (c *Catalog) addNumerics() {
	n := c.numeric
	add2(c, "+", n, n, n, c.sum)
	add2(c, "-", n, n, n, c.difference)
	add2(c, "*", n, n, n, c.product)
	add2(c, "/", n, n, n, c.divide)
	add2(c, "div", n, n, n, func(a, b decimal) decimal { return quotient(a, c.nonzero(b), 0, towardZero) })
	add2(c, "%", n, n, n, func(a, b decimal) decimal {
		return c.difference(a, c.product(b, quotient(a, c.nonzero(b), 0, towardZero)))
	})
	c.alias("%", "mod")
	add1(c, "+", n, n, func(d decimal) decimal { return d })
	add1(c, "-", n, n, func(d decimal) decimal { return d.Neg(d) })
	add1(c, "abs", n, n, func(d decimal) decimal { return d.Abs(d) })
	add1(c, "sign", n, n, func(d decimal) decimal { return apd.New(int64(d.Sign()), 0) })
	add1(c, "scale", n, c.int4, scaleOf)
	add1(c, "trim_scale", n, n, func(d decimal) decimal { d.Reduce(d); return d })
	for name, grows := range map[string]rounding{"round": halfUp, "trunc": towardZero, "floor": downward, "ceil": upward} {
		add1(c, name, n, n, func(d decimal) decimal { return rescale(d, 0, grows) })
		if name == "round" || name == "trunc" {
			add2(c, name, n, c.int8, n, func(d decimal, scale int64) decimal { return rescale(d, scale, grows) })
		}
	}
	add1(c, "sqrt", n, n, func(d decimal) decimal {
		place, _ := firstGroup(d)
		return c.root(d, scaleFor(2*place+1, d))
	})
	add1(c, "exp", n, n, c.exponential)
	add1(c, "ln", n, n, func(d decimal) decimal {
		scale := scaleFor(c.digitsOfLogarithm(d), d)
		return rescale(c.logarithm(d, scale), scale, halfUp)
	})
	add2(c, "log", n, n, n, c.logarithmTo)
	add1(c, "log10", n, n, func(d decimal) decimal { return c.logarithmTo(apd.New(10, 0), d) })
	add2(c, "power", n, n, n, c.power)
}

func (c *Catalog) root(d decimal, scale int64) decimal {
	if d.Sign() < 0 {
		c.check(errDomain)
		return d
	}
	result := &value.Decimal{Exponent: int32(-scale - 1)}
	result.Coeff.Sqrt(&rescale(d, 2*(scale+1), towardZero).Coeff)
	return rescale(result, scale, halfUp)
}

// spareDigits are computed beyond those of a result that is rounded.
const spareDigits = 25

// log10E has the digits with which PostgreSQL estimates.
const log10E = 0.434294481903252

// approximate returns a float for estimates.
func approximate(d decimal) float64 {
	f, _ := strconv.ParseFloat(d.Text('e'), 64)
	return f
}

func approximateLog10(d decimal) float64 {
	mantissa := *d
	mantissa.Negative, mantissa.Exponent = false, int32(1-d.NumDigits())
	return math.Log10(approximate(&mantissa)) + float64(magnitude(d))
}

// grown returns a power or an exponential with about some digits before its point.
func (c *Catalog) grown(op operation, digits float64, a, b decimal) decimal {
	if digits > maxScale {
		c.fail("a power of numerics has more than %d digits; cast to double precision", maxScale)
		return a
	}
	scale := scaleFor(int64(max(digits, -2*maxScale)), a, b)
	if digits < -maxScale-2 {
		return apd.New(0, int32(-scale))
	}
	return rescale(c.compute(op, int64(max(digits, 0))+scale+spareDigits, a, b), scale, halfUp)
}

func (c *Catalog) exponential(d decimal) decimal {
	exp := func(context *apd.Context, result, a, _ decimal) (apd.Condition, error) { return context.Exp(result, a) }
	return c.grown(exp, approximate(d)*log10E, d, d)
}

func (c *Catalog) power(base, exponent decimal) decimal {
	isWhole := rescale(exponent, 0, towardZero).Cmp(exponent) == 0
	switch {
	case base.IsZero() && exponent.Sign() < 0, base.Sign() < 0 && !isWhole:
		c.check(errDomain)
		return base
	case exponent.IsZero():
		return rescale(apd.New(1, 0), scaleFor(0, base, exponent), halfUp)
	case base.IsZero() && isWhole:
		return apd.New(0, int32(-scaleFor(0, base, exponent)))
	case base.IsZero():
		return apd.New(0, -minDigits)
	}
	return c.grown((*apd.Context).Pow, c.digitsOfPower(base, exponent, isWhole), base, exponent)
}

// digitsOfPower estimates the power of ten of a power. The result's scale depends on it, so it has the errors of PostgreSQL's estimate:
// unless the exponent is an integer of 32 bits, that comes from a logarithm with 8 digits, and may be just below 1 for 100 ^ 0.5.
func (c *Catalog) digitsOfPower(base, exponent decimal, isWhole bool) float64 {
	if n := approximate(exponent); isWhole && math.MinInt32 <= n && n <= math.MaxInt32 {
		return n * approximateLog10(base)
	}
	base = new(value.Decimal).Abs(base)
	scale := max(8-c.digitsOfLogarithm(base), 0)
	logarithm := rescale(c.logarithm(base, 8), scale, halfUp)
	return approximate(rescale(c.product(logarithm, exponent), scale, halfUp)) * log10E
}

// digitsOfLogarithm estimates the power of ten of a natural logarithm.
func (c *Catalog) digitsOfLogarithm(d decimal) int64 {
	switch excess := c.difference(d, apd.New(1, 0)); {
	case d.Sign() <= 0, excess.IsZero():
		return 0
	case new(value.Decimal).Abs(excess).Cmp(apd.New(1, -1)) <= 0:
		return magnitude(excess)
	}
	return int64(math.Log10(math.Abs(approximateLog10(d) * math.Ln10)))
}

func (c *Catalog) logarithm(d decimal, scale int64) decimal {
	if d.Sign() <= 0 {
		c.check(errDomain)
		return apd.New(1, 0)
	}
	return c.compute(func(context *apd.Context, result, a, _ decimal) (apd.Condition, error) { return context.Ln(result, a) }, scale+spareDigits, d, d)
}

func (c *Catalog) logarithmTo(base, d decimal) decimal {
	digits := c.digitsOfLogarithm(d) - c.digitsOfLogarithm(base)
	scale := scaleFor(digits, base, d)
	precise := scale + min(max(digits, 0), maxScale)
	return quotient(c.logarithm(d, precise), c.nonzero(c.logarithm(base, precise)), scale, halfUp)
}
