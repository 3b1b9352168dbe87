package rowcodec

import (
	"database/sql"
	"encoding/json"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/schema/data"
)

var types = flag.Uint64("types", 200, "the number of random struct types")

type audit struct{ By string }

// enriched embeds a struct that has no columns and is not exported.
type enriched struct {
	audit `row:"-"`
	ID    int64
}

// open keeps the members that it has no field for, as structs for JSON documents often do.
type open struct {
	Rest map[string]int `json:"-"`
	ID   int
}

func (o open) MarshalJSON() ([]byte, error)  { return json.Marshal(o.Rest) }
func (o *open) UnmarshalJSON(b []byte) error { return json.Unmarshal(b, &o.Rest) }

// public has a column that its JSON leaves out.
type public struct {
	Cost int64 `row:"cost" json:"-"`
	n    int
}

func (p public) MarshalJSON() ([]byte, error)  { return json.Marshal(p.n) }
func (p *public) UnmarshalJSON(b []byte) error { return json.Unmarshal(b, &p.n) }

// samples holds lists of values of one type. dynamic is a list of values for an interface.
var (
	dynamic = []any{
		nil, "", "\xff", int64(1<<53 + 1), 1.0, int16(-1),
		[]byte{},
		[]any(nil),
		[]any{nil, true},
		map[string]any{"$int64": 1},
		data.NewDecimal(150, 2), time.Unix(1, 2).UTC(),
	}
	samples = []any{
		dynamic,
		[]bool{false, true},
		[]int8{0, math.MinInt8},
		[]int64{0, math.MinInt64, math.MaxInt64},
		[]uint64{0, math.MaxUint64},
		[]float32{0, 0.1, math.MaxFloat32},
		[]float64{0, 1e21, math.SmallestNonzeroFloat64, math.Inf(-1)},
		[]string{"", "null", "\x00\"\\\u2028\ufffd😀", "a\xff"},
		[][]byte{nil, {}, {0, 200}, []byte("text")},
		[]json.RawMessage{nil, []byte("null"), []byte(`{ "a": 1 }`)},
		[]time.Time{{}, time.Unix(-1, 1).UTC(), time.Date(12345, 1, 2, 3, 4, 5, 6, time.UTC), time.Date(0, 1, 1, 0, 0, 0, 0, time.UTC)},
		[]time.Duration{0, 1, math.MinInt64, math.MaxInt64},
		[]data.Decimal{data.NewDecimal(-1500, 3), data.NewDecimal(math.MaxInt64, 40)},
		[]sql.NullString{{}, {Valid: true}},
		[]sql.Null[[]byte]{{}, {V: []byte{}, Valid: true}},
		[]sql.NullTime{{}, {Valid: true}},
		[]netip.Addr{{}, netip.IPv6Loopback()},
		[]enriched{{}, {audit{"Ann"}, 1}},
		[]open{{}, {map[string]int{"a": 1}, 2}},
		[]public{{}, {1, 2}},
	}
)

// shapes generates types and their values.
type shapes struct {
	*rand.Rand
	names int
}

func (g *shapes) typ(depth int) reflect.Type {
	if depth == 0 {
		return reflect.TypeOf(samples[g.IntN(len(samples))]).Elem()
	}
	switch inner := g.typ(g.IntN(depth)); g.IntN(6) {
	case 0:
		return reflect.PointerTo(inner)
	case 1:
		return reflect.SliceOf(inner)
	case 2:
		return reflect.ArrayOf(2, inner)
	case 3:
		return reflect.MapOf([]reflect.Type{reflect.TypeFor[string](), reflect.TypeFor[int64]()}[g.IntN(2)], inner)
	}
	return g.record(depth - 1)
}

// record returns a struct. Its first column is never null, because an embedded pointer is nil if all its columns are.
func (g *shapes) record(depth int) reflect.Type {
	g.names++
	id := g.names
	fields := []reflect.StructField{{Name: fmt.Sprint("ID", id), Type: reflect.TypeFor[int64]()}}
	for i := range 1 + g.IntN(3) {
		tags := []string{"", "", `row:"-"`, `row:"-"`, `json:"-"`, `row:"cN" json:"-"`, `json:"jN,omitempty"`, `row:",optional"`}
		tag := strings.ReplaceAll(tags[g.IntN(len(tags))], "N", fmt.Sprint(id, "x", i))
		f := reflect.StructField{Name: fmt.Sprint("F", id, "x", i), Type: g.typ(g.IntN(depth + 1)), Tag: reflect.StructTag(tag)}
		if tag == `row:"-"` {
			f.Name = []string{"Url", "URL", "UrL"}[i] // these would be the same column
		}
		if depth > 0 && g.IntN(4) == 0 {
			if f.Anonymous, f.Type = true, g.record(depth-1); g.IntN(2) == 0 {
				f.Type = reflect.PointerTo(f.Type)
			}
		}
		fields = append(fields, f)
	}
	return reflect.StructOf(fields)
}

// fill sets all that is to be kept. A pointer to a null is a null, as in encoding/json.
func (g *shapes) fill(v reflect.Value) {
	t := v.Type()
	for _, list := range samples {
		if list := reflect.ValueOf(list); list.Type().Elem() == t {
			v.Set(list.Index(g.IntN(list.Len())))
			return
		}
	}
	if t.Kind() == reflect.Struct {
		for f, field := range v.Fields() {
			if f.Tag != `json:"-"` {
				g.fill(field)
			}
		}
	} else if t.Kind() == reflect.Array || g.IntN(4) > 0 {
		g.fillContainer(v)
	}
}

func (g *shapes) value(t reflect.Type) reflect.Value {
	v := reflect.New(t).Elem()
	g.fill(v)
	return v
}

func (g *shapes) fillContainer(v reflect.Value) {
	switch t, n := v.Type(), g.IntN(3); t.Kind() {
	case reflect.Pointer:
		if elem := g.value(t.Elem()); !isNull(elem, new(lossless).layoutOf(t.Elem())) {
			v.Set(elem.Addr())
		}
	case reflect.Map:
		v.Set(reflect.MakeMap(t))
		for range n {
			v.SetMapIndex(g.value(t.Key()), g.value(t.Elem()))
		}
	default:
		if t.Kind() == reflect.Slice {
			v.Set(reflect.MakeSlice(t, n, n))
		}
		for i := range v.Len() {
			g.fill(v.Index(i))
		}
	}
}

func checkStored(t *testing.T, seed uint64, c *Codec, v reflect.Value) {
	t.Helper()
	got := reflect.New(v.Type())
	b, err := c.AppendLossless(nil, v)
	if err == nil {
		err = c.Decode("t", b, nil, got.UnsafePointer())
	}
	if err != nil || !reflect.DeepEqual(got.Elem().Interface(), v.Interface()) {
		t.Errorf("seed %d: %s is read as\n%+v, %v; want\n%#v", seed, b, got.Elem(), err, v)
	}
}

func TestLosslessKeepsRandomRows(t *testing.T) {
	t.Parallel()
	read := 0
	for seed := uint64(0); seed < *types && !t.Failed(); seed++ {
		g := &shapes{Rand: rand.New(rand.NewPCG(seed, 0))}
		typ := g.record(g.IntN(4))
		c := New(typ, false, nil)
		for range 4 {
			v, row := g.value(typ), reflect.New(typ)
			checkStored(t, seed, c, v)
			// Not every type and value has a record, but whatever is read from one has to be stored.
			if record, err := c.Append(nil, "t", v); err == nil && c.Decode("t", record, nil, row.UnsafePointer()) == nil {
				checkStored(t, seed, c, row.Elem())
				read++
			}
		}
	}
	if t.Logf("%d rows were read from records", read); read == 0 {
		t.Fail()
	}
}
