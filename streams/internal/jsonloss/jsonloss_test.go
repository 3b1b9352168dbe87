package jsonloss

import (
	"encoding/json"
	"math/big"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"
)

type (
	private struct{ a, b int }
	mixed   struct {
		A int
		b int
	}
	public   struct{ A, B int }
	Opaque   struct{ n int }
	promoted struct{ public }
	shadowed struct {
		*public
		A int
	}
	skipped struct {
		A int
		B int `json:"-"`
	}
	tree struct {
		Children []*tree
		note     string
	}
	list    []list
	stamped struct {
		time.Time
		Name string
	}
	ownStamp  stamped
	ownByPtr  stamped
	writeOnly struct{ n int }
)

func (s ownStamp) MarshalJSON() ([]byte, error)  { return json.Marshal([]any{s.Time, s.Name}) }
func (s *ownByPtr) MarshalJSON() ([]byte, error) { return json.Marshal([]any{s.Time, s.Name}) }
func (w writeOnly) MarshalJSON() ([]byte, error) { return json.Marshal(w.n) }

func TestOfType(t *testing.T) {
	for _, c := range []struct {
		value any
		paths string
		empty bool
	}{
		{value: struct{}{}},
		{value: map[string]struct{}{}},
		{value: time.Time{}},
		{value: struct{ At *time.Time }{}},
		{value: netip.Addr{}},
		{value: json.RawMessage{}},
		{value: new(big.Int)},
		{value: []big.Int{}},
		{value: promoted{}},
		{value: skipped{}},
		{value: list{}},
		{value: ownStamp{}},
		{value: &ownByPtr{}},
		{value: struct{ time.Time }{}},
		{value: struct{ _ int }{}},
		{private{}, "a b", true},
		{&private{}, "a b", true},
		{map[string][]private{}, "a b", true},
		{struct{ Opaque }{Opaque{n: 1}}, "n", true},
		{big.Int{}, "neg abs", true},
		{mixed{}, "b", false},
		{struct{ X, Y private }{}, "X.a X.b Y.a Y.b", false},
		{struct{ M map[string][2]*mixed }{}, "M.b", false},
		{shadowed{}, "A", false},
		{tree{}, "note", false},
		{stamped{}, "Name", false},
		{writeOnly{}, ".", false},
		{map[string]any{}, ".", false},
	} {
		r := OfType(reflect.TypeOf(c.value), false)
		var paths []string
		for _, f := range r.Fields {
			paths = append(paths, max(f.Path, "."))
		}
		if got := strings.Join(paths, " "); got != c.paths || r.Empty != c.empty {
			t.Errorf("%T: got %v and empty %t, want %q and %t", c.value, r.Fields, r.Empty, c.paths, c.empty)
		}
	}
	if r := OfType(reflect.TypeFor[skipped](), true); len(r.Fields) != 1 || r.Empty {
		t.Errorf("an ignored field of a key: %+v", r)
	}
}

func TestCheck(t *testing.T) {
	var checker Checker
	for _, c := range []struct {
		value any
		want  string
	}{
		{mixed{A: 1}, ""},
		{mixed{b: 1}, "field b is not exported"},
		{private{a: 1, b: 0}, "field a is not exported"},
		{skipped{B: 1}, "field B has the tag"},
		{shadowed{A: 1}, ""},
		{shadowed{public: &public{B: 1}}, ""},
		{shadowed{public: &public{A: 1}}, "field A has the same JSON name"},
		{tree{Children: []*tree{nil, {note: "x"}}}, "field Children.note is not exported"},
		{stamped{Time: time.Unix(1, 0)}, ""},
		{stamped{Name: "x"}, "field Name is left out"},
		{struct{ N big.Int }{*big.NewInt(1)}, "only through a pointer"},
		{&struct{ N big.Int }{*big.NewInt(1)}, ""},
		{struct{ N int64 }{1<<53 + 1}, ""},
		{map[string]any{"a": int64(1 << 53), "b": nil}, ""},
		{map[string]any{"a": []int64{-1<<53 - 1}}, "it has -9007199254740993 in an interface"},
		{[]any{mixed{b: 1}}, "field b is not exported"},
		{[]string{"\ufffd"}, ""},
		{map[string]int{"\xff": 1}, "not valid UTF-8"},
	} {
		err := checker.Check(reflect.ValueOf(c.value))
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%#v: got %v, want %q", c.value, err, c.want)
		}
	}
}
