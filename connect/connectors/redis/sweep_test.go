package redis

import (
	"fmt"
	"slices"
	"testing"

	"github.com/weirstream/weir/connect/plugin"
)

func TestEffectOfARecord(t *testing.T) {
	t.Parallel()
	row := map[string]any{"a": "1", "b": nil, "long": "__debezium_unavailable_value"}
	for _, c := range []struct {
		settings string
		value    any
		want     string
	}{
		{"type=hash", row, "true [a b]"}, {"type=hash", nil, "false []"}, {"type=hash hash.mode=replace", row, "false []"}, {"type=string", "x", "false []"},
	} {
		m, err := newMapping(configOf(c.settings))
		if err != nil {
			t.Fatal(err)
		}
		e := (&sink{mapping: m}).EffectOf(&plugin.Record{Topic: "t", Key: plugin.Value{Data: "k"}, Value: plugin.Value{Data: c.value}})
		if slices.Sort(e.Sets); e.Row == "" || fmt.Sprint(e.Partial, e.Sets) != c.want {
			t.Errorf("%s, %v: got %+v, want %s", c.settings, c.value, e, c.want)
		}
	}
}
