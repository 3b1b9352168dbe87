package distinct

import (
	"math"
	"strconv"
	"testing"

	"github.com/axiomhq/hyperloglog"
)

func TestSketchStaysSmallAfterManySmallMerges(t *testing.T) {
	const merges, each = 200, 100
	var e Estimate
	for i := range merges {
		partial := hyperloglog.New14()
		for j := range each {
			partial.Insert([]byte(strconv.Itoa(i*each + j)))
		}
		var err error
		if e, err = e.merge(partial, i > 0); err != nil || len(e.sketch) > denseBytes {
			t.Fatalf("merge %d: %d bytes, %v", i, len(e.sketch), err)
		}
		if want := float64((i + 1) * each); math.Abs(float64(e.Count)/want-1) > 0.025 {
			t.Fatalf("the estimate is %d, want about %v", e.Count, want)
		}
	}
}

func TestCorruptEstimatesAreRefused(t *testing.T) {
	if _, err := (EstimateSerde{}).Decode("", []byte{1}); err == nil {
		t.Error("one byte was decoded")
	}
	if _, err := (Estimate{sketch: []byte{1}}).merge(hyperloglog.New14(), true); err == nil {
		t.Error("a truncated sketch was merged")
	}
	if _, _, err := cutMember([]byte{5, 'a'}); err == nil {
		t.Error("a truncated set was read")
	}
}
