package query

import (
	"context"
	"testing"
)

func TestAnEmptyPageFromAStandbyMakesALookupStale(t *testing.T) {
	t.Parallel()
	for _, rows := range [][]Row[string, int]{nil, {{Key: "a"}}} {
		pages := map[string]Page[string, int]{"": {Next: "more", Stale: true}, "more": {Rows: rows}}
		got, err := firstRow(t.Context(), Range[string]{}, func(_ context.Context, r Range[string]) (Page[string, int], error) {
			return pages[r.Cursor], nil
		})
		if err != nil || !got.Stale || got.Found != (len(rows) > 0) {
			t.Errorf("got %+v, %v", got, err)
		}
	}
}
