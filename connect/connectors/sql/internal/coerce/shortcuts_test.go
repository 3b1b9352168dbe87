package coerce

import (
	"fmt"
	"math"
	"math/big"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/slab"
)

func TestSmallDecimalsConvertAsOthers(t *testing.T) {
	for _, declared := range []string{"numeric(4,2)", "numeric(2,2)", "numeric(3,-1)", "numeric(2,4)", "numeric(30,3)", "numeric", "money"} {
		c := NewColumn(PostgreSQL, Description{Declared: declared}, time.UTC)
		for _, n := range []int64{0, 1, -1, 10, 99, -100, 9999, 10000, 12345, math.MinInt64, math.MaxInt64} {
			for scale := -3; scale < 7; scale++ {
				v := value{Type: Decimal, data: plugin.Decimal{Unscaled: big.NewInt(n), Scale: scale}}
				if got, want := fmt.Sprintln(toDecimal(c, v)), fmt.Sprintln(toAnyDecimal(c, v)); got != want {
					t.Errorf("%v in %s: got %s, want %s", v.data, declared, got, want)
				}
			}
		}
	}
}

func TestTimestampsFollowTheirLayout(t *testing.T) {
	for _, layout := range []string{dateLayout, timestampLayout, timestampLayout + "Z"} {
		for _, offset := range []int{0, 3600, -12345, -30} {
			for year, nanos := range map[int]int{1: 0, 999: 1, 2026: 120_000_000, 9999: 999_999_999, 10000: 0} {
				at := time.Date(year, 2, 3, 4, 5, 0, nanos, time.FixedZone("", offset))
				if got, err := new(Column).formatTimestamp(at, layout); got != at.Format(layout) || err != nil {
					t.Errorf("got %s, %v; want %s", got, err, at.Format(layout))
				}
			}
		}
	}
}

func FuzzUsualValuesConvertAsOthers(f *testing.F) {
	for _, n := range []int64{
		0, 1, -1, 10, 100, -1250, 9999, 10000, 1 << 15, 1 << 31, 1767225600123, -62135596800001, 253402300799999, 253402300800000, math.MinInt64,
	} {
		for scale, text := range []string{"", "abc", "abcd", "é ", "\xff"} {
			f.Add(n, int8(scale-1), text)
		}
	}
	var columns []*Column
	for declared := range strings.SplitSeq(`smallint|integer|bigint|oid|numeric|numeric(4,2)|numeric(2,2)|numeric(3,-1)|numeric(30,3)|money|real|`+
		`double precision|boolean|text|character(3)|name|"char"|uuid|json|text[]|date|time without time zone|timestamp without time zone|`+
		`timestamp with time zone|timestamp(0) with time zone`, "|") {
		for _, zone := range []*time.Location{time.UTC, time.FixedZone("east", 3600)} {
			columns = append(columns, NewColumn(PostgreSQL, Description{Declared: declared}, zone))
		}
	}
	var values slab.Values
	f.Fuzz(func(t *testing.T, n int64, scale int8, text string) {
		values.BeginRow(0)
		for _, data := range []any{
			n, int32(n), math.Float64frombits(uint64(n)), float64(n) / 10, n > 0, text,
			plugin.Decimal{Unscaled: big.NewInt(n), Scale: int(scale)},
			time.UnixMilli(n), time.Unix(0, n).In(time.FixedZone("west", -60)),
		} {
			for _, s := range []*plugin.Schema{nil, {Name: plugin.TimestampName}, {Name: plugin.DateName}} {
				for _, c := range columns {
					got := c.ConvertUsual(&values, s, data)
					if got == nil {
						continue
					}
					if want, rounded, err := c.Convert(s, data); got != want || rounded || err != nil || c.Respells(data, got) || c.Shortens(data) {
						t.Errorf("%v in %s is %#v; want %#v, %v, %v", data, c.Declared, got, want, rounded, err)
					}
				}
			}
		}
	})
}
