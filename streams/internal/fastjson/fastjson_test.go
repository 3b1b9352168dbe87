package fastjson

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"net/netip"
	"reflect"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

type (
	label string
	octet uint8

	base struct {
		ID   int64 `json:"id"`
		Kind label `json:"kind,omitempty"`
	}

	// record has every kind of field and tag option of the fast path.
	record struct {
		base
		S       string             `json:"s"`
		UpperS  string             `json:"S,omitempty"`
		B       bool               `json:"b,omitempty"`
		I       int                `json:"i,omitzero"`
		I8      int8               `json:"i8"`
		I16     int16              `json:"i16"`
		I32     int32              `json:"i32"`
		U       uint               `json:"u,omitempty"`
		U8      uint8              `json:"u8"`
		U16     uint16             `json:"u16"`
		U32     uint32             `json:"u32"`
		U64     uint64             `json:"u64"`
		F       float64            `json:"f,omitempty"`
		F32     float32            `json:"f32,omitzero"`
		T       time.Time          `json:"t,omitempty"` //nolint:modernize // users write this
		TZ      time.Time          `json:"tz,omitzero"`
		TP      *time.Time         `json:"tp,omitempty"`
		Raw     []byte             `json:"raw"`
		Octets  []octet            `json:"o,omitempty"`
		PP      **int              `json:"pp,omitzero"`
		Next    *record            `json:"n,omitempty"`
		List    []record           `json:"l,omitzero"`
		Floats  [][]float64        `json:"ff"`
		M       map[label]string   `json:"m,omitempty"`
		Records map[string]*record `json:"r,omitzero"`
		Bases   map[string]base    `json:"bb"`
		Inner   base               `json:"in,omitempty,omitzero"` //nolint:modernize // users write this
		Dash    int                `json:"-,"`                    //nolint:staticcheck // encoding/json accepts it
		Odd     int                `json:"_-.$@#:/ é,"`           //nolint:staticcheck // encoding/json accepts it
		Größe   int
		Number  json.Number `json:"num,omitempty"`
		Pair    [2]*int     `json:"pair,omitzero"`
		Grid    [1][2]octet `json:"grid,omitempty"`
		None    [0]int      `json:"none,omitempty"`
		Ignored func()      `json:"-"`
		hidden  any
	}

	tree   map[string]tree
	nested []nested

	pageView struct {
		User     string `json:"user"`
		Page     string `json:"page"`
		Referrer string `json:"referrer"`
		Status   int    `json:"status"`
		Bytes    int32  `json:"bytes"`
		Time     int64  `json:"time"`
	}
)

const view = `{"user":"user-012345","page":"/products/1234","referrer":"search","status":200,"bytes":5120,"time":1767225600000}`

// plain has inputs that the fast path of record must take.
var plain = []string{
	view, `null`, ` { } `, "{\n\t\"s\" : \"a\" ,\r\"i\" : -0 }\n",
	`{"id":-9223372036854775808,"kind":"k","s":"a","S":"b","b":true,"i":1,"i8":-128,"i16":32767,"i32":5,"u":1,"u8":255,"u16":2,"u32":3}`,
	`{"u64":18446744073709551615,"f":-1.5E+300,"f32":1e-7,"ff":[[0.1,-0,1e21,1e-400],[],null],"-":1,"_-.$@#:/ é":2,"GRÖßE":3}`,
	`{"t":"2026-01-02T03:04:05.06+01:30","tz":"0001-01-01T01:00:00+01:00","tp":"2026-01-02T03:04:05Z","raw":"YQ\n==","o":""}`,
	`{"pp":1,"n":{"n":{"s":"x"}},"l":[{"i":1},null,{}],"m":{"b":"\n","a\t":"<","":null},"r":{"a":null,"b":{"r":{}}},"in":{"id":1}}`,
	`{"s":"\"\\\/\b\f\n\r\t\u0000\u00e9\uD83D\ude00\ufffd\u2028é<>&","\u0069":1,"\u212aind":"Kelvin","ſ":"long s","ID":2,"hidden":1}`,
	`{"num":-1.50e+3,"pair":[1,null],"pair":[null,2],"grid":[[1,2]],"grid":[[null,3]],"grid":null,"none":[],"s":"a long one, é, with <tags> & \"quotes\""}`,
	`{"x":[1,-2.5e-3,true,false,null,"\n",{"a":{}},[]],"Ignored":1}`,
	`{"s":"a","s":null,"b":true,"b":false,"pp":1,"pp":null,"n":{"i":1},"n":{"u":2},"m":{"a":"1"},"m":{"b":"2"},"raw":"YQ==","raw":null}`,
	`{"bb":{"a":{"id":1},"b":{},"a":{"kind":"k"}},"t":"2026-01-02T03:04:05Z","t":null,"l":[{}],"l":null,"l":[],"m":{}}`,
}

var unusual = []string{
	``, ` `, `{}x`, "{}\x00", `{}{}`, `nul`, `nulll`, `{,}`, `{"s"}`, `{"s":"a",}`, `{"s":"a"`, `{"s":"a`, `{"s":"a\`, `{s:1}`, "\ufeff{}",
	`{"i":01}`, `{"i":-}`, `{"i":+1}`, `{"i":1.0}`, `{"i":1e2}`, `{"i":"1"}`, `{"i8":128}`, `{"u":-0}`, `{"id":9223372036854775808}`,
	`{"i8":-129}`, `{"u8":256}`, `{"id":-9223372036854775809}`, `{"id":20496382304121724020}`, `{"i":- 1}`, `{"i":-01}`, `1.5`, `01`,
	`{"u64":18446744073709551616}`, `{"f":1.}`, `{"f":.1}`, `{"f":1e}`, `{"f":1e+-1}`, `{"f":1e999}`, `{"f32":1e39}`, `{"f":NaN}`,
	`{"b":1}`, `{"b":truefalse}`, "{\"s\":\"\x01\"}", "{\"s\":\"\xff\"}", "{\"s\":\"\\n\xc3\"}", "{\"\xff\":1}", `{"s":"\'"}`, `{"s":"\u12`,
	`{"s":"\u12g4"}`, `{"s":"\ud800"}`, `{"s":"\ud800\u0041"}`, `{"s":"\udc00\ud800"}`, `{"x":"\q"}`, `{"x":[1,]}`, `{"x":[1}}`, `{"x":tru}`,
	`{"x":00}`, `{"x":{1:2}}`, `{"t":"2026"}`, `{"t":1}`, `{"t":"2026-01-02T03:04:05\u005a"}`, `{"t":"2026-01-02T03:04:05+24:00"}`,
	`{"raw":"YQ"}`, `{"raw":[1,2]}`, `{"l":[{"i":1}],"l":[{"u":2}]}`, `{"m":{"a":1}}`, `{"m":[]}`, `{"s":1,"i":2}`,
	`{"num":"1"}`, `{"num":"x"}`, `{"num":1.}`, `{"pair":[1]}`, `{"pair":[1,2,3]}`, `{"pair":[1,2],"pair":[]}`, `{"grid":["YQ=="]}`, `{"":1}`,
	`"a"`, `-12`, `0.000001`, `[[],[[]],null]`, `{"a":{"b":{}},"c":null}`, `"2026-01-02T03:04:05Z"`,
}

func checkEncode[T any](t *testing.T, v T) {
	t.Helper()
	want, wantErr := json.Marshal(v)
	got, err := For[T]().Append([]byte("before,"), v)
	if string(got) != "before,"+string(want) || fmt.Sprint(err) != fmt.Sprint(wantErr) {
		t.Fatalf("encode %T:\n got %s, %v\nwant %s, %v", v, got, err, want, wantErr)
	}
}

func checkDecode[T any](t *testing.T, in []byte) {
	t.Helper()
	var want T
	wantErr := json.Unmarshal(in, &want)
	reused := bytes.Clone(in)
	got, err := For[T]().Decode(reused)
	clear(reused)
	if !reflect.DeepEqual(got, want) || fmt.Sprint(err) != fmt.Sprint(wantErr) {
		t.Fatalf("decode %q as %T:\n got %+v, %v\nwant %+v, %v", in, got, got, err, want, wantErr)
	}
	checkEncode(t, got)
	checkNormalize(t, got)
}

func FuzzDecode(f *testing.F) {
	for _, in := range slices.Concat(plain, unusual) {
		f.Add([]byte(in))
	}
	f.Fuzz(func(t *testing.T, in []byte) {
		for _, check := range []func(*testing.T, []byte){
			checkDecode[record], checkDecode[*pageView], checkDecode[struct{}], checkDecode[tree], checkDecode[nested],
			checkDecode[string], checkDecode[int64], checkDecode[float32], checkDecode[time.Time], checkDecode[struct{ ID [1]int64 }],
		} {
			check(t, in)
		}
	})
}

// FuzzEncode covers the values that no input decodes to.
func FuzzEncode(f *testing.F) {
	for _, x := range []float64{0, math.Copysign(0, -1), 1e-6, 1e-7, 1e-10, 1e-100, 1e21, 1e100, math.NaN(), math.Inf(-1)} {
		for _, x := range []float64{x, math.Nextafter(x, 0)} {
			f.Add("a", math.Float64bits(x), math.Float32bits(float32(x)), int64(1), int32(0))
		}
	}
	for _, s := range []string{"\xff", "a\xe2\x80", "\ufffd\u2027\u2028\u2029\U0001f600", "\x00\x1f\x7f\b\f\"\\/<>&'"} {
		f.Add(s, uint64(0), uint32(0), int64(1e12), int32(3600))
		f.Add(s, uint64(0), uint32(0), int64(0), int32(24*3600))
	}
	f.Fuzz(func(t *testing.T, s string, f64 uint64, f32 uint32, n int64, zone int32) {
		x, y := math.Float64frombits(f64), math.Float32frombits(f32)
		checkEncode(t, s)
		checkEncode(t, []float64{x})
		checkEncode(t, map[string]float32{"": y})
		checkEncode(t, map[string]int64{s: n, s[len(s)/2:]: 1, s[:len(s)/2]: 2, "a": 3})
		checkEncode(t, record{S: s, Raw: []byte(s), F: x, F32: y, U64: f64, Inner: base{ID: n}, hidden: s})
		checkEncode(t, record{Number: json.Number(s)})
		at := time.Unix(n, int64(f32)).In(time.FixedZone(s, int(zone)))
		checkEncode(t, record{TZ: at})
		for _, v := range []record{{S: s}, {M: map[label]string{label(s): ""}}, {F: x, F32: y}, {Floats: [][]float64{{x}}}, {TZ: at}, {Number: json.Number(s)}} {
			checkNormalize(t, v)
		}
	})
}

// Without this test, a fast path that always gave up would pass the others.
func TestPlainValuesTakeTheFastPath(t *testing.T) {
	c := For[record]()
	for _, in := range plain {
		var v record
		decoded := c.Plan.Decode([]byte(in), &v)
		if _, encoded := c.Plan.Append(nil, &v); !decoded || !encoded {
			t.Errorf("%s: decoded %t, encoded %t", in, decoded, encoded)
		}
	}
}

func TestEveryTruncationAndDeletion(t *testing.T) {
	for _, in := range plain {
		for i := range len(in) {
			checkDecode[record](t, []byte(in[:i]))
			checkDecode[record](t, []byte(in[:i]+in[i+1:]))
		}
	}
}

func TestDepthAndCycles(t *testing.T) {
	for _, depth := range []int{maxDepth, maxDepth + 1, 10001} {
		arrays := strings.Repeat("[", depth) + strings.Repeat("]", depth)
		checkDecode[nested](t, []byte(arrays))
		checkDecode[record](t, []byte(`{"x":`+arrays+`}`))
	}
	r, m, s := &record{}, tree{}, nested{nil}
	r.Next, m["a"], s[0] = r, m, s
	checkEncode(t, r)
	checkEncode(t, m)
	checkEncode(t, s)
}

type (
	upper       string
	ownZero     int
	timePointer *time.Time
)

func (u *upper) UnmarshalText(b []byte) error { *u = upper(bytes.ToUpper(b)); return nil }

func (*ownZero) IsZero() bool { return true }

func checkSlow[T any](t *testing.T, in string) {
	t.Helper()
	if For[T]().Plan != nil {
		t.Errorf("%v has a fast path", reflect.TypeFor[T]())
	}
	checkDecode[T](t, []byte(in))
}

func TestOtherTypesHaveNoFastPath(t *testing.T) {
	checkSlow[any](t, `1`)
	checkSlow[chan int](t, `1`)
	checkSlow[json.RawMessage](t, `[ 1 ]`)
	checkSlow[[]*netip.Addr](t, `["::1"]`)
	checkSlow[map[int]int](t, `{"1":1}`)
	checkSlow[map[upper]int](t, `{"a":1}`)
	checkSlow[timePointer](t, `{}`)
	checkSlow[struct{ A upper }](t, `{"A":"a"}`)
	checkSlow[struct{ time.Time }](t, `{}`)
	checkSlow[struct{ *base }](t, `{"id":1}`)
	checkSlow[struct{ label }](t, `{"label":"a"}`)
	checkSlow[struct {
		base `json:"b"`
	}](t, `{"b":{"id":1}}`)
	checkSlow[struct {
		base
		Other int `json:"id"`
	}](t, `{"id":1}`)
	checkSlow[struct {
		A int `json:",string"`
	}](t, `{"A":"1"}`)
	checkSlow[struct {
		A int `json:"<"`
	}](t, `{"<":1}`)
	checkSlow[struct {
		A ownZero `json:",omitzero"`
	}](t, `{"A":1}`)
}

func TestPlanRefusesAnotherType(t *testing.T) {
	defer func() {
		if recover() == nil {
			t.Error("a value of another type was written")
		}
	}()
	For[pageView]().Plan.Decode([]byte(view), new(base))
}

// TestLayouts has the types whose sizes and offsets are unusual. The race detector checks each pointer.
func TestLayouts(t *testing.T) {
	type (
		small struct {
			A int8
			B uint16
			C bool
			D float32
		}
		last struct {
			small
			S    []small
			None struct{}
		}
	)
	checkDecode[[]last](t, []byte(`[{"A":-128,"B":65535,"C":true,"D":0.1,"S":[{"A":-1},{"B":1},{"C":true}],"None":{}},{},{"S":[]}]`))
	checkDecode[[]struct{}](t, []byte(`[{},null,{}]`))
	checkDecode[[][0]string](t, []byte(`[[],[]]`))
	checkDecode[map[string][3]int16](t, []byte(`{"a":[-32768,-1,32767]}`))
	checkDecode[*[]*[]string](t, []byte(`[["a"],null,[]]`))
}

func TestConcurrentCallsShareNothing(t *testing.T) {
	var wg sync.WaitGroup
	for i := range 4 {
		wg.Go(func() {
			c, in := For[map[string][]string](), fmt.Sprintf(`{"a":["\n%d"],"b%d":[]}`, i, i)
			for range 200 {
				v, err := c.Decode([]byte(in))
				if out, appendErr := c.Append(nil, v); err != nil || appendErr != nil || string(out) != in {
					t.Errorf("%s became %s: %v, %v", in, out, err, appendErr)
				}
			}
		})
	}
	wg.Wait()
}

func TestAllocations(t *testing.T) {
	if info, ok := debug.ReadBuildInfo(); ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		t.Skip("the race detector makes sync.Pool drop values")
	}
	in, dst := []byte(view), make([]byte, 0, 1024)
	if n := testing.AllocsPerRun(100, func() { For[pageView]().Decode(in) }); n != 3 {
		t.Errorf("Decode allocates %v times for 3 strings", n)
	}
	v := record{S: "<", TZ: time.Unix(1, 0), M: map[label]string{"a": "b", "c": "d"}, Next: &record{Raw: in}}
	if n := testing.AllocsPerRun(100, func() { For[record]().Append(dst, v) }); n != 0 {
		t.Errorf("Append allocates %v times", n)
	}
}

func BenchmarkPageView(b *testing.B) {
	standard := &Codec[pageView]{}
	for name, c := range map[string]*Codec[pageView]{"fast": For[pageView](), "standard": standard} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			in, dst := []byte(view), []byte(nil)
			for b.Loop() {
				v, _ := c.Decode(in)
				dst, _ = c.Append(dst[:0], v)
			}
		})
	}
}
