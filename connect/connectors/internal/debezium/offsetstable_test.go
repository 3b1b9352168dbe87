package debezium

import (
	"testing"

	"github.com/weirstream/weir/connect/plugin"
)

func TestOffsetsOfTheSinkAreCapturedOnlyByName(t *testing.T) {
	for list, want := range map[string]bool{"": false, `public\..*`: false, "public.orders,public.weir_offsets": true} {
		f, err := NewFilters(plugin.NewConfig(nil, map[string]string{"table.include.list": list}))
		if err != nil || f.IncludesTable("public", "weir_offsets") != want || f.IncludesTable("public", "weir_positions") || !f.IncludesTable("public", "orders") {
			t.Errorf("table.include.list=%s: error %v, or the offsets are included: %t", list, err, !want)
		}
	}
}
