package fastjson

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"
	"time"
)

// checkNormalize compares Normalize and Clone with encoding/json, and reports whether they took v. Its hidden fields must be zero.
func checkNormalize[T any](t *testing.T, v T) bool {
	t.Helper()
	c := For[T]()
	if c.Plan == nil {
		return false
	}
	got, size, ok := c.Normalize(v)
	if !ok {
		return false
	}
	var want T
	encoded, err := json.Marshal(v)
	if err != nil || json.Unmarshal(encoded, &want) != nil || len(encoded) > 6*size {
		t.Fatalf("%+v has the size %d, and the encoding %s: %v", v, size, encoded, err)
	}
	clone := c.Clone(got)
	for _, own := range []*T{&got, &clone} {
		if again, _ := json.Marshal(*own); !reflect.DeepEqual(*own, want) || string(again) != string(encoded) {
			t.Fatalf("%s became %s:\n got %+v\nwant %+v", encoded, again, *own, want)
		}
		overwrite(reflect.ValueOf(own).Elem())
	}
	if again, _ := json.Marshal(v); string(again) != string(encoded) {
		t.Fatalf("%s shares memory with its copy, and became %s", encoded, again)
	}
	return true
}

// overwrite zeroes all memory that v refers to.
func overwrite(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			overwrite(v.Elem())
		}
	case reflect.Slice, reflect.Array:
		for i := range v.Len() {
			overwrite(v.Index(i))
		}
	case reflect.Map:
		for _, elem := range v.Seq2() {
			overwrite(elem)
		}
		v.Clear()
	case reflect.Struct:
		for f, member := range v.Fields() {
			if f.IsExported() {
				overwrite(member)
			}
		}
	default:
	}
	if v.CanSet() {
		v.SetZero()
	}
}

func TestNormalizeTakesOrdinaryValues(t *testing.T) {
	values := []record{
		{T: time.Now(), TP: new(time.Now().In(time.FixedZone("x", 3600))), TZ: time.Time{}.Local()}, //nolint:gosmopolitan // it is zero too
		{Octets: []octet{}, M: map[label]string{}, Floats: [][]float64{{}, nil}, Raw: make([]byte, 1000, 2000)},
	}
	for _, in := range plain {
		v, _ := For[record]().Decode([]byte(in))
		values = append(values, v)
	}
	for _, v := range values {
		if !checkNormalize(t, v) {
			t.Errorf("%+v was not taken", v)
		}
	}
}

func TestNormalizeRefusesWhatEncodingChanges(t *testing.T) {
	type outer struct {
		Inner struct {
			List []int `json:",omitempty"`
		} `json:",omitzero"`
	}
	cycle, becomesZero := &record{}, outer{}
	cycle.Next, becomesZero.Inner.List = cycle, []int{}
	if checkNormalize(t, cycle) || checkNormalize(t, record{PP: new(*int)}) || checkNormalize(t, becomesZero) {
		t.Error("a value was taken")
	}
	if For[record]().Plan.Copies() || For[[]record]().Plan.Copies() || For[any]().Plan.Copies() || !For[[]pageView]().Plan.Copies() {
		t.Error("only types whose fields are all encoded can be copied")
	}
}

func TestNormalizedValueHoldsNoMoreThanItsSize(t *testing.T) {
	type sparse struct {
		Text   map[string]string
		Counts [512]int64 `json:",omitzero"`
	}
	c, line := For[[]sparse](), strings.Repeat("x", 1<<16)
	v := []sparse{{Text: map[string]string{line[:8]: line[:8]}}, {}}
	for range 2 {
		var size int
		if v, size, _ = c.Normalize(v); 2*size < len(v)*8*512 {
			t.Errorf("the size is %d", size)
		}
		for key, value := range v[0].Text {
			if at := reflect.ValueOf(line).Pointer(); reflect.ValueOf(key).Pointer() == at || reflect.ValueOf(value).Pointer() == at {
				t.Error("a part of a string keeps all of it in memory")
			}
		}
	}
}
