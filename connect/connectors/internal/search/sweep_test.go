package search

import (
	"fmt"
	"slices"
	"testing"

	"github.com/weirstream/weir/connect/plugin"
)

func TestEffectOfARecord(t *testing.T) {
	t.Parallel()
	for method, want := range map[string]string{"insert": "false []", "upsert": "true [a b.c b.d]"} {
		r := &plugin.Record{Topic: "t", Key: plugin.Value{Data: "k"}, Value: plugin.Value{Data: `{"a":null,"b":{"c":1,"d":[{"e":2}]}}`}}
		e := openScripted(t, values{"write.method": method}).EffectOf(r)
		if slices.Sort(e.Sets); e.Row != "t/k" || fmt.Sprint(e.Partial, e.Sets) != want {
			t.Errorf("%s: got %+v, want %s", method, e, want)
		}
	}
}
