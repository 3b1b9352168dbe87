package decode

import (
	"math"
	"reflect"
	"testing"
	"time"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/internal/schema/fill"
)

func TestDefaultsSurviveAsText(t *testing.T) {
	r := Decoder{zone: time.UTC}
	for _, c := range []struct {
		kind       string
		data, want any
		inSchema   bool
	}{
		{"float", float32(0.1), float32(0.1), true},
		{"double", math.Inf(1), math.Inf(1), false},
		{"time", "01:02:03", time.Unix(3723, 0).UTC(), true},
		{"date", "0000-00-00", nil, false},
	} {
		f := r.Field(database.Column{Kind: c.kind})
		r.SetDefault(&f, c.data)
		if got, _ := fill.Get(f.Schema); !reflect.DeepEqual(got, c.want) || (f.Schema.Default != nil) != c.inSchema {
			t.Errorf("%v: got %v, %+v", c, got, f.Schema)
		}
	}
}
