package retype

import (
	"bytes"
	"math/big"
	"strings"
	"testing"

	"github.com/weirstream/weir/schema/data"
)

func FuzzParseUnscaled(f *testing.F) {
	for text := range strings.SplitSeq("0 -0 1 -12.50 0.05 .5 5. - 1.2.3 1x50 +1 1e2 1_0 999999999999999999 9999999999999999999 NaN ", " ") {
		for scale := -1; scale < 4; scale++ {
			f.Add(text, scale)
		}
	}
	f.Fuzz(func(t *testing.T, text string, scale int) {
		if n, ok := ParseUnscaled(text, scale); ok {
			if want, err := data.ParseDecimal(text); err != nil || want.Scale != scale || want.Unscaled.Cmp(big.NewInt(n)) != 0 {
				t.Errorf("%q with scale %d is %d; want %v, %v", text, scale, n, want, err)
			}
		}
	})
}

func TestSmallNumbersHaveTheBytesOfLargeOnes(t *testing.T) {
	for shift := range 64 {
		for _, n := range []int64{1<<shift - 1, 1 << shift, -1 << shift, -1<<shift - 1} {
			raw := AppendSmallUnscaled(nil, n)
			if back, ok := SmallUnscaled(raw); !bytes.Equal(raw, TwosComplement(big.NewInt(n))) || back != n || !ok {
				t.Errorf("%d is written as %x, and read as %d", n, raw, back)
			}
		}
	}
}
