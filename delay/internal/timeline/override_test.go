package timeline

import (
	"encoding/binary"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// TestOverridesOfAnOlderIndexAreParsed covers rows that were written before DeferredFrom existed.
func TestOverridesOfAnOlderIndexAreParsed(t *testing.T) {
	at := recordPos{log: 1, offset: 2}
	for _, want := range []Override{
		{Due: 5, Until: 9},
		{Due: 5, Outcome: Sent},
		{Due: 5, Outcome: Replaced}, // 8 bytes, like a timestamp
		{Due: 5, Until: 9, DeferredFrom: 1_800_000_000_000},
	} {
		want.Log, want.Offset = at.log, at.offset
		row := binary.BigEndian.AppendUint64(nil, uint64(want.Due))
		row = append(binary.BigEndian.AppendUint64(row, uint64(want.Until)), want.Outcome...)
		if want.DeferredFrom != 0 {
			row = want.row()
		}
		if got, err := parseOverride(at, row); err != nil || !cmp.Equal(*got, want) {
			t.Errorf("%+v, %v; want %+v", got, err, want)
		}
	}
}
