package function

import (
	"errors"
	"math"

	"github.com/weirstream/weir/internal/tools/query/value"
)

var errDivisionByZero = errors.New("division by zero; nullif(DIVISOR, 0) makes the result null")

// exact returns a result of integers, unless it has overflown.
func (c *Catalog) exact(n int64, ok bool) int64 {
	if !ok {
		c.fail("bigint out of range; cast to numeric")
	}
	return n
}

func (c *Catalog) plus(a, b int64) int64  { return c.exact(a+b, a+b > a == (b > 0)) }
func (c *Catalog) minus(a, b int64) int64 { return c.exact(a-b, a-b < a == (b > 0)) }

func (c *Catalog) times(a, b int64) int64 {
	return c.exact(a*b, a == 0 || a*b/a == b && (a != -1 || b != math.MinInt64))
}

func (c *Catalog) divisor(n int64) int64 {
	if n == 0 {
		c.check(errDivisionByZero)
		return 1
	}
	return n
}

func (c *Catalog) addIntegers() {
	for _, t := range []value.Type{value.Int2, value.Int4, value.Int8} {
		n := c.integer(t)
		add2(c, "+", n, n, n, c.plus)
		add2(c, "-", n, n, n, c.minus)
		add2(c, "*", n, n, n, c.times)
		add2(c, "/", n, n, n, func(a, b int64) int64 { return c.exact(a/c.divisor(b), a != math.MinInt64 || b != -1) })
		add2(c, "%", n, n, n, func(a, b int64) int64 { return a % c.divisor(b) })
		add2(c, "&", n, n, n, func(a, b int64) int64 { return a & b })
		add2(c, "|", n, n, n, func(a, b int64) int64 { return a | b })
		add2(c, "#", n, n, n, func(a, b int64) int64 { return a ^ b })
		add1(c, "~", n, n, func(a int64) int64 { return ^a })
		add1(c, "+", n, n, func(a int64) int64 { return a })
		add1(c, "-", n, n, func(a int64) int64 { return c.minus(0, a) })
		add1(c, "abs", n, n, func(a int64) int64 { return max(a, c.minus(0, a)) })
	}
}
