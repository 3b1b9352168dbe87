package convert

import (
	"fmt"
	"math"
	"math/big"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/connectjson"
	"github.com/weirstream/weir/internal/schema/connecttext"
	"github.com/weirstream/weir/internal/schema/retype"
)

// converter creates the converter with the given simple class name.
func converter(t *testing.T, class string, settings map[string]string) plugin.Converter {
	t.Helper()
	for _, f := range Formats() {
		if !strings.HasSuffix(f.Class, "."+class) {
			continue
		}
		c, err := f.New(plugin.NewConfig(f.Keys, settings), plugin.ForValue)
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	t.Fatalf("no converter %s", class)
	return nil
}

func diffData(a, b any) string {
	return cmp.Diff(a, b, cmp.Comparer(func(a, b *big.Int) bool { return a.Cmp(b) == 0 }),
		cmp.Comparer(func(a, b float64) bool { return a == b || a != a && b != b }))
}

// order returns a struct with a field of every type.
func order() plugin.Value {
	null := func(k plugin.Kind) *plugin.Schema { return &plugin.Schema{Kind: k, Optional: true} }
	s := &plugin.Schema{Kind: plugin.Object, Name: "order", Version: 2, Fields: []plugin.Field{
		{Name: "id", Schema: &plugin.Schema{Kind: plugin.Int64}},
		{Name: "small", Schema: &plugin.Schema{Kind: plugin.Int8, Default: int8(7), Doc: "with a default"}},
		{Name: "note \"x\"", Schema: null(plugin.String)},
		{Name: "price", Schema: &plugin.Schema{Kind: plugin.Bytes, Name: plugin.DecimalName, Version: 1, Params: map[string]string{"scale": "2"}}},
		{Name: "at", Schema: &plugin.Schema{Kind: plugin.Int64, Name: plugin.TimestampName, Version: 1}},
		{Name: "on", Schema: &plugin.Schema{Kind: plugin.Int32, Name: plugin.DateName, Version: 1}},
		{Name: "raw", Schema: null(plugin.Bytes)},
		{Name: "ratio", Schema: null(plugin.Float64)},
		{Name: "tags", Schema: &plugin.Schema{Kind: plugin.List, Elem: null(plugin.String)}},
		{Name: "byName", Schema: &plugin.Schema{Kind: plugin.Map, Key: &plugin.Schema{Kind: plugin.String}, Elem: &plugin.Schema{Kind: plugin.Int32}}},
		{Name: "byID", Schema: &plugin.Schema{Kind: plugin.Map, Key: &plugin.Schema{Kind: plugin.Int32}, Elem: &plugin.Schema{Kind: plugin.Bool}}},
	}}
	return plugin.Value{Schema: s, Data: plugin.Struct{
		int64(math.MaxInt64), int8(-1), "ümlaut\n\x01",
		plugin.Decimal{Unscaled: big.NewInt(-129), Scale: 2},
		time.UnixMilli(1_700_000_000_123).UTC(), time.Unix(-86400, 0).UTC(),
		[]byte{0, 255},
		math.Inf(-1),
		[]any{"a", nil},
		map[string]any{"b": int32(2), "a": int32(1)},
		[]plugin.Entry{{Key: int32(1), Value: true}},
	}}
}

const orderPayload = `{"id":9223372036854775807,"small":-1,"note \"x\"":"ümlaut\n\u0001","price":"/38=","at":1700000000123,"on":-1,` +
	`"raw":"AP8=","ratio":"-Infinity","tags":["a",null],"byName":{"a":1,"b":2},"byID":[[1,true]]}`

func TestJSONKeepsEveryType(t *testing.T) {
	c := converter(t, "JsonConverter", nil)
	text, err := c.Encode("", order())
	if err != nil {
		t.Fatal(err)
	}
	if got := string(text); !strings.HasSuffix(got, `,"payload":`+orderPayload+"}") ||
		!strings.HasPrefix(got, `{"schema":{"type":"struct","fields":[{"type":"int64","optional":false,"field":"id"},`+
			`{"type":"int8","optional":false,"doc":"with a default","default":7,"field":"small"},`) ||
		!strings.Contains(got, `{"type":"bytes","optional":false,"name":"org.apache.kafka.connect.data.Decimal","version":1,"parameters":{"scale":"2"},"field":"price"}`) {
		t.Errorf("got %s", got)
	}
	back, err := c.Decode("", text)
	if err != nil {
		t.Fatal(err)
	}
	if !back.Schema.Equal(order().Schema) {
		t.Errorf("the schema was decoded as %+v", back.Schema)
	}
	if d := diffData(order().Data, back.Data); d != "" {
		t.Error(d)
	}
}

// Strings are escaped as in Kafka Connect, so that records with the same key go to the same partition.
func TestJSONStringsMatchJava(t *testing.T) {
	c := converter(t, "JsonConverter", map[string]string{"schemas.enable": "false"})
	text, err := c.Encode("", plugin.Value{Data: "ü \b\f\n\r\t\x1f\x7f \" \\ / \u2028 🥊"})
	if want := `"ü \b\f\n\r\t\u001F` + "\x7f" + ` \" \\ / ` + "\u2028" + ` \uD83E\uDD4A"`; err != nil || string(text) != want {
		t.Errorf("got %s, %v, want %s", text, err, want)
	}
}

func TestJSONWithoutSchemas(t *testing.T) {
	c := converter(t, "JsonConverter", map[string]string{"schemas.enable": "false"})
	text, err := c.Encode("", order())
	if err != nil || string(text) != orderPayload {
		t.Errorf("%v, got %s", err, text)
	}
	for text, want := range map[string]any{
		`{"a":1,"b":[1.5,null,true],"c":18446744073709551616}`: map[string]any{
			"a": int64(1), "b": []any{1.5, nil, true},
			"c": plugin.Decimal{Unscaled: new(big.Int).Lsh(big.NewInt(1), 64)},
		},
		`null`: nil,
		`"x"`:  "x",
	} {
		v, err := c.Decode("", []byte(text))
		if err != nil {
			t.Errorf("%s: %v", text, err)
		}
		if d := diffData(want, v.Data); d != "" {
			t.Errorf("%s: %s", text, d)
		}
	}
}

func TestJSONRejectsInvalidOrLossyData(t *testing.T) {
	schema := func(s string) string { return `{"schema":` + s + `,"payload":` }
	for text, want := range map[string]string{
		`{"a":1}`:                             "schemas.enable=false",
		`[1]`:                                 "schemas.enable=false",
		`{"schema":null,"payload":1,"x":2}`:   "schemas.enable=false",
		`{"a":`:                               "invalid JSON",
		`{"schema":null,"payload":1} 2`:       "invalid JSON",
		schema(`{"type":"int8"}`) + `300}`:    "not a valid int8",
		schema(`{"type":"int32"}`) + `1.5}`:   "not a valid int32",
		schema(`{"type":"int32"}`) + `"1"}`:   `"1" does not match the schema type integer`,
		schema(`{"type":"string"}`) + `null}`: "null for a required string",
		schema(`{"type":"boolean"}`) + `1}`:   "1 does not match the schema type boolean",
		schema(`{"type":"what"}`) + `1}`:      "unknown type",
		schema(`{"type":"struct"}`) + `{}}`:   "struct without fields",
		schema(`{"type":"array"}`) + `[]}`:    "array without items",
		schema(`{"type":"map"}`) + `{}}`:      "map without keys",
		schema(`{"type":"bytes"}`) + `"%"}`:   "illegal base64",
		schema(`1`) + `1}`:                    "want an object",
		schema(`{"type":"float"}`) + `"x"}`:   "does not match the schema type number",
		schema(`{"type":"float"}`) + `1e99}`:  "not a valid float32",
		schema(`{"type":"bytes","name":"`+plugin.DecimalName+`"}`) + `"AQ=="}`: "not a decimal",
	} {
		if _, err := converter(t, "JsonConverter", nil).Decode("", []byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
	one := &plugin.Schema{Kind: plugin.Object, Fields: []plugin.Field{{Name: "a", Schema: &plugin.Schema{Kind: plugin.String}}}}
	for want, v := range map[string]plugin.Value{
		"field a: null":             {Schema: one, Data: plugin.Struct{nil}},
		"does not match its schema": {Schema: one, Data: plugin.Struct{}},
		"not a Connect data type":   {Data: struct{}{}},
		"more than the 1 decimal":   {Schema: &plugin.Schema{Kind: plugin.Bytes, Name: plugin.DecimalName, Params: map[string]string{"scale": "1"}}, Data: plugin.Decimal{Unscaled: big.NewInt(125), Scale: 2}},
		"has no scale":              {Schema: &plugin.Schema{Kind: plugin.Bytes, Name: plugin.DecimalName, Params: map[string]string{"scale": "x"}}, Data: plugin.Decimal{Unscaled: big.NewInt(1)}},
		"outside of 1970-01-01":     {Schema: &plugin.Schema{Kind: plugin.Int32, Name: plugin.TimeName}, Data: time.UnixMilli(-1)},
		"the schema type int32":     {Schema: &plugin.Schema{Kind: plugin.Int32}, Data: time.UnixMilli(-1)},
	} {
		if _, err := converter(t, "JsonConverter", nil).Encode("", v); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

func TestJSONNullsAndDefaults(t *testing.T) {
	withDefault := &plugin.Schema{Kind: plugin.Int32, Optional: true, Default: int32(5)}
	for _, c := range []struct {
		settings map[string]string
		v        plugin.Value
		want     string
	}{
		{nil, plugin.Value{Schema: &plugin.Schema{Kind: plugin.String, Optional: true}}, `{"schema":{"type":"string","optional":true},"payload":null}`},
		{nil, plugin.Value{Schema: withDefault}, `{"schema":{"type":"int32","optional":true,"default":5},"payload":5}`},
		{map[string]string{"replace.null.with.default": "false"}, plugin.Value{Schema: &plugin.Schema{Kind: plugin.Int32, Default: int32(5)}}, `{"schema":{"type":"int32","optional":false,"default":5},"payload":5}`},
		{map[string]string{"replace.null.with.default": "false"}, plugin.Value{Schema: withDefault}, `{"schema":{"type":"int32","optional":true,"default":5},"payload":null}`},
		{nil, plugin.Value{Data: "x"}, `{"schema":null,"payload":"x"}`},
		{nil, plugin.Value{}, ""},
	} {
		got, err := converter(t, "JsonConverter", c.settings).Encode("", c.v)
		if err != nil || string(got) != c.want || (got == nil) != (c.want == "") {
			t.Errorf("%v, got %s, want %s", err, got, c.want)
		}
	}
}

// Each value of Protobuf's decimal has its own scale, and the schema need not have one.
func TestJSONKeepsADecimalWithoutAScale(t *testing.T) {
	c := converter(t, "JsonConverter", nil)
	want := plugin.Value{
		Schema: &plugin.Schema{Kind: plugin.Bytes, Name: plugin.DecimalName},
		Data:   plugin.Decimal{Unscaled: bigInt("-123456789012345678901234567890"), Scale: 4},
	}
	text, err := c.Encode("t", want)
	if err != nil || !strings.HasSuffix(string(text), `"payload":-12345678901234567890123456.7890}`) {
		t.Fatalf("wrote %s, %v", text, err)
	}
	if got, err := c.Decode("t", text); err != nil || diffData(want, got) != "" {
		t.Errorf("read %v, %v", got, err)
	}
}

func TestDecimalBytesAreTwosComplement(t *testing.T) {
	s := &plugin.Schema{Params: map[string]string{"scale": "0"}}
	for n, want := range map[int64][]byte{0: {0}, 1: {1}, 127: {127}, 128: {0, 128}, -1: {255}, -128: {128}, -129: {255, 127}, 65535: {0, 255, 255}} {
		got, err := connectjson.DecimalBytes(s, plugin.Decimal{Unscaled: big.NewInt(n)})
		if d := cmp.Diff(want, got); d != "" || err != nil {
			t.Errorf("%d: %v %s", n, err, d)
		}
		if back := retype.DecimalOf(got, 0); back.Unscaled.Int64() != n {
			t.Errorf("%d was decoded as %v", n, back)
		}
	}
}

func TestStringConverterMatchesJava(t *testing.T) {
	c := converter(t, "StringConverter", nil)
	for want, v := range map[string]plugin.Value{
		"Struct{line=a,n=1.0}": {Schema: &plugin.Schema{Kind: plugin.Object, Fields: []plugin.Field{{Name: "line"}, {Name: "none"}, {Name: "n"}}}, Data: plugin.Struct{"a", nil, 1.0}},
		"{a=1, b=[true, x]}":   {Data: map[string]any{"a": int64(1), "b": []any{true, "x"}}},
		"1.0E10":               {Data: 1e10},
		"0.001":                {Data: float32(0.001)},
		"1.5E-4":               {Data: 0.00015},
	} {
		if got, err := c.Encode("", v); err != nil || string(got) != want {
			t.Errorf("%v, got %s, want %s", err, got, want)
		}
	}
	latin := converter(t, "StringConverter", map[string]string{"converter.encoding": "ISO-8859-1"})
	got, err := latin.Encode("", plugin.Value{Data: "ü"})
	if err != nil || string(got) != "\xfc" {
		t.Errorf("%v, got %x", err, got)
	}
	if back, err := latin.Decode("", got); err != nil || back.Data != "ü" {
		t.Errorf("%v, %v", back, err)
	}
	if _, err := latin.Encode("", plugin.Value{Data: "漢"}); err == nil {
		t.Error("a character was lost")
	}
}

func TestNumbersAndBytes(t *testing.T) {
	for class, data := range map[string]any{
		"BooleanConverter": true, "ShortConverter": int16(-2), "IntegerConverter": int32(-2), "LongConverter": int64(-2),
		"FloatConverter": float32(1.5), "DoubleConverter": 1.5, "ByteArrayConverter": []byte{1},
	} {
		c := converter(t, class, nil)
		text, err := c.Encode("", plugin.Value{Data: data})
		if err != nil {
			t.Errorf("%s: %v", class, err)
		}
		if back, err := c.Decode("", text); err != nil || cmp.Diff(data, back.Data) != "" {
			t.Errorf("%s: %v was decoded as %v, %v", class, data, back.Data, err)
		}
		if null, err := c.Decode("", nil); err != nil || null.Data != nil {
			t.Errorf("%s: null was decoded as %v, %v", class, null.Data, err)
		}
		if _, err := c.Encode("", plugin.Value{Data: "text"}); err == nil {
			t.Errorf("%s wrote a string", class)
		}
		if _, err := c.Decode("", []byte("text of another length")); err == nil && class != "ByteArrayConverter" {
			t.Errorf("%s read a string", class)
		}
	}
}

func TestInfer(t *testing.T) {
	for text, want := range map[string]any{
		"": "", "null": nil, "true": true, " 12 ": int8(12), "-300": int16(-300), "70000": int32(70000), "5000000000": int64(5e9),
		"1.5": float32(1.5), "3.14159265358979": 3.14159265358979, "0x1": "0x1", "hello, world": "hello, world", `"q"`: `"q"`,
		"123456789012345678901234567890": plugin.Decimal{Unscaled: bigInt("123456789012345678901234567890")},
		"2026-01-31":                     time.Date(2026, 1, 31, 0, 0, 0, 0, time.UTC),
		"12:30:00.000Z":                  time.Date(1970, 1, 1, 12, 30, 0, 0, time.UTC),
		"2026-01-31T12:30:00.500Z":       time.Date(2026, 1, 31, 12, 30, 0, 5e8, time.UTC),
		"[1, 300]":                       []any{int16(1), int16(300)},
		`["a","b\"c"]`:                   []any{"a", `b"c`},
		`{"a":1,"b":null}`:               map[string]any{"a": int8(1), "b": nil},
		"{1:true}":                       []plugin.Entry{{Key: int8(1), Value: true}},
		"[1,":                            "[1,",
		"[a]":                            "[a]",
		"[]":                             []any{},
		strings.Repeat("[", 1000):        strings.Repeat("[", 1000),
	} {
		if d := diffData(want, connecttext.Infer(text).Data); d != "" {
			t.Errorf("%.40q: %s", text, d)
		}
	}
}

func bigInt(text string) *big.Int {
	n, _ := new(big.Int).SetString(text, 10)
	return n
}

func FuzzHeaderRoundTrip(f *testing.F) {
	f.Add(`{"a":[1,2.5,"x"]}`)
	f.Add("2026-01-31")
	f.Add("")
	f.Add("1969-12-31")
	f.Add("1E20A")
	c := &headerConverter{inferred: map[string]plugin.Value{}}
	f.Fuzz(func(t *testing.T, text string) {
		v, err := c.Decode("", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		if v.Data == nil {
			return
		}
		written, err := c.Encode("", v)
		if err != nil {
			t.Fatal(err)
		}
		again, err := c.Decode("", written)
		if d := diffData(v.Data, again.Data); err != nil || d != "" {
			t.Errorf("%q was written as %q: %v %s", text, written, err, d)
		}
	})
}

func TestRepeatedHeadersAreIndependent(t *testing.T) {
	t.Parallel()
	c := converter(t, "SimpleHeaderConverter", nil)
	texts := []string{"shop", "0", "true", "[1,2]", `{"a":1}`, strings.Repeat("x", maxInferredBytes+1)}
	for i := range 2 * maxInferred {
		for _, text := range append(texts, fmt.Sprint(i)) {
			got, err := c.Decode("h", []byte(text))
			if diff := diffData(connecttext.Infer(text), got); diff != "" || err != nil {
				t.Fatal(text, err, diff)
			}
			switch data := got.Data.(type) {
			case []any:
				clear(data)
			case map[string]any:
				clear(data)
			}
		}
	}
	if n := len(c.(*headerConverter).inferred); n > maxInferred {
		t.Errorf("it keeps %d values", n)
	}
}
