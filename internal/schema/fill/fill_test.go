package fill

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/weirstream/weir/connect/plugin"
)

func TestValuesComeBack(t *testing.T) {
	for _, v := range []plugin.Value{
		{Schema: &plugin.Schema{Kind: plugin.Int32, Default: int32(5)}},
		{Schema: &plugin.Schema{Kind: plugin.String}, Data: "null"},
		{Schema: &plugin.Schema{Kind: plugin.Float32}, Data: float32(0.1)},
		{Schema: &plugin.Schema{Kind: plugin.Float64}, Data: math.Inf(1)},
		{Schema: &plugin.Schema{Kind: plugin.Int64, Name: plugin.TimestampName}, Data: time.Unix(0, 0).UTC()},
		{Schema: &plugin.Schema{Kind: plugin.List, Elem: &plugin.Schema{Kind: plugin.String}}, Data: []any{"a"}},
	} {
		if _, ok := Get(v.Schema); ok || !Set(v.Schema, v.Data) {
			t.Errorf("%v cannot be set", v.Data)
		}
		if got, ok := Get(v.Schema); !ok || fmt.Sprintf("%#v", got) != fmt.Sprintf("%#v", v.Data) {
			t.Errorf("%v came back as %v, %v", v.Data, got, ok)
		}
	}
}

func TestValuesOfAnotherType(t *testing.T) {
	s := &plugin.Schema{Kind: plugin.String}
	if Set(s, struct{}{}) || !Set(s, "a") {
		t.Fatal("want only the text to be set")
	}
	s.Kind = plugin.Int32
	if got, ok := Get(s); ok {
		t.Errorf("got %v", got)
	}
}
