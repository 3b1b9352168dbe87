package untyped

import (
	"encoding/json"
	"fmt"
	"math"
	"reflect"
	"testing"

	"github.com/weirstream/weir/streams/serde"
)

type order struct {
	ID    int      `json:"id"`
	Price float64  `json:"price"`
	Items []string `json:"items"`
}

// TestPlannedJSONEqualsItsSerde decodes into the same variable each time, also after the fast path has given up halfway.
func TestPlannedJSONEqualsItsSerde(t *testing.T) {
	typed, a := serde.JSON[order](), new(Arena)
	s := SerdeOf(typed)
	if _, ok := s.Coder.(*plannedJSON); !ok {
		t.Fatalf("the coder is a %T", s.Coder)
	}
	for _, in := range []string{`{"id":1,"items":["a"]}`, `{}`, `{"id":2,"items":["\ud800"]}`, `{"price":3}`, `{"id":4,"items":5}`, `null`} {
		want, wantErr := typed.Decode("", []byte(in))
		v, err := s.Decode(a, "", []byte(in), nil)
		if !reflect.DeepEqual(Get[order](v), want) || fmt.Sprint(err) != fmt.Sprint(wantErr) {
			t.Errorf("%s: got %+v, %v; want %+v, %v", in, Get[order](v), err, want, wantErr)
		}
		a.Release(0)
	}
	for _, v := range []Value{{}, Set(s.Type.New(), order{Items: []string{"\xff"}}), Set(s.Type.New(), order{ID: 1, Price: math.NaN()})} {
		want, wantErr := json.Marshal(Get[order](v))
		if got, err := s.Append([]byte("x"), "", v); string(got) != "x"+string(want) || (err == nil) != (wantErr == nil) {
			t.Errorf("got %s, %v; want x%s, %v", got, err, want, wantErr)
		}
	}
}

func TestPlannedCopiesShareNoSlice(t *testing.T) {
	s, a := SerdeOf(serde.JSON[order]()), new(Arena)
	given := Set(s.Type.New(), order{Items: []string{"a"}})
	normal, _, ok := s.Copier.Normalize(a, given)
	clone := s.Copier.Clone(a, normal)
	Get[order](given).Items[0], Get[order](clone).Items[0] = "given", "clone"
	if got := Get[order](normal); !ok || !reflect.DeepEqual(got, order{Items: []string{"a"}}) {
		t.Errorf("got %+v, %t", got, ok)
	}
}
