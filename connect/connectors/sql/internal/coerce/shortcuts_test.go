package coerce

import (
	"fmt"
	"math"
	"math/big"
	"testing"
	"time"

	"github.com/weirstream/weir/connect/plugin"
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
