package dbtable

import (
	"slices"
	"testing"
)

func TestLargeValuesDoNotShareAStatement(t *testing.T) {
	c := &Change{Statement: &Statement{Params: make([]Param, 2)}}
	for _, size := range []int{1, maxBytes / 2, maxBytes / 2, 2 * maxBytes, 1, 1} {
		c.Rows, c.Values = c.Rows+1, append(c.Values, int64(7), make([]byte, size))
	}
	var got []int
	for row := 0; row < c.Rows; row += got[len(got)-1] {
		got = append(got, c.rowsThatFit(row, c.Rows-row))
	}
	if want := []int{2, 1, 1, 2}; !slices.Equal(got, want) {
		t.Errorf("got statements of %v rows, want %v", got, want)
	}
}
