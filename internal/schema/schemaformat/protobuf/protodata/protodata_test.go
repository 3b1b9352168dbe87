package protodata

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/internal/schema/schemaformat/protobuf"
	"github.com/weirstream/weir/schema/data"
)

func object(name string, pairs ...any) *data.Schema {
	s := &data.Schema{Kind: data.Object, Name: name}
	for i := 0; i < len(pairs); i += 2 {
		s.Fields = append(s.Fields, data.Field{Name: pairs[i].(string), Schema: pairs[i+1].(*data.Schema)})
	}
	return s
}

func of(k data.Kind) *data.Schema { return &data.Schema{Kind: k} }

func roundTrip(s *data.Schema, v any, o Options) (data.Value, error) {
	p, err := FromConnect(s, o)
	if err != nil {
		return data.Value{}, err
	}
	return through(p, s, v, o)
}

func through(p *protobuf.Schema, s *data.Schema, v any, o Options) (data.Value, error) {
	encode, err := NewEncoder(s, p.Main(), o)
	if err != nil {
		return data.Value{}, err
	}
	payload, err := encode(nil, v)
	if err != nil {
		return data.Value{}, err
	}
	return NewDecoder(p, o).Decode(payload)
}

func parse(t *testing.T, text string) *protobuf.Schema {
	t.Helper()
	p, err := protobuf.Parse(`syntax = "proto3"; import "confluent/type/decimal.proto"; import "google/type/date.proto";`+text, nil, false)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func TestEveryTypeSurvives(t *testing.T) {
	t.Parallel()
	price, _ := data.ParseDecimal("-1.28")
	for _, c := range []struct {
		schema *data.Schema
		value  any
	}{
		{of(data.Int8), int8(-8)},
		{of(data.Int16), int16(300)},
		{of(data.Int32), int32(0)},
		{of(data.Int64), int64(-1)},
		{of(data.Float32), float32(1.5)},
		{of(data.Float64), 2.5},
		{of(data.Bool), false},
		{of(data.String), ""},
		{of(data.Bytes), []byte{}},
		{&data.Schema{Kind: data.Bytes, Name: data.DecimalName, Params: map[string]string{"scale": "2", precisionParam: "9"}}, price},
		{&data.Schema{Kind: data.Int32, Name: data.DateName}, time.Date(1969, 2, 3, 0, 0, 0, 0, time.UTC)},
		{&data.Schema{Kind: data.Int32, Name: data.TimeName}, time.UnixMilli(86_400_000).UTC()},
		{&data.Schema{Kind: data.Int64, Name: data.TimestampName}, time.UnixMilli(-1001).UTC()},
		{&data.Schema{Kind: data.Int64, Name: "io.debezium.time.MicroTimestamp", Version: 1}, int64(5)},
		{object("io.debezium.data.VariableScaleDecimal", "scale", of(data.Int32)), data.Struct{int32(1)}},
		{&data.Schema{Kind: data.List, Elem: of(data.Int16)}, []any{int16(1)}},
		{&data.Schema{Kind: data.Map, Key: of(data.String), Elem: of(data.Bool)}, map[string]any{"a": true}},
		{&data.Schema{Kind: data.Map, Key: of(data.Int32), Elem: of(data.Bool)}, []data.Entry{{Key: int32(1), Value: true}}},
	} {
		if got, err := roundTrip(c.schema, c.value, Options{}); err != nil || !reflect.DeepEqual(got.Data, c.value) {
			t.Errorf("%v alone came back as %v, %v", c.value, got.Data, err)
		}
		row := object("my-db.1.Value", "a", c.schema, "b", c.schema.OrNull(), "c", c.schema.OrNull())
		want := data.Struct{c.value, c.value, nil}
		if c.schema.Kind == data.List || c.schema.Kind == data.Map {
			want[2] = c.value
		}
		for _, o := range []Options{{OptionalForNullable: true}, {WrapperForNullable: true}} {
			got, err := roundTrip(row, want, o)
			if err != nil || !reflect.DeepEqual(got.Data, want) || got.Schema.Name != row.Name {
				t.Fatalf("%+v: %v came back as %v, %v", o, want, got.Data, err)
			}
			s := got.Schema.Fields[1].Schema
			if s.Kind != c.schema.Kind || s.Name != c.schema.Name || s.Params[precisionParam] != c.schema.Params[precisionParam] {
				t.Errorf("%+v came back as %+v", c.schema, s)
			}
		}
	}
}

func TestConfluentDefaults(t *testing.T) {
	t.Parallel()
	value := object("Value", "id", of(data.Int32)).OrNull()
	s := object("", "before", value, "after", value, "n", of(data.Int64).OrNull(),
		"d", &data.Schema{Kind: data.Bool, Optional: true, Default: true})
	p, err := FromConnect(s, Options{})
	const want = "syntax = \"proto3\";\n\nmessage ConnectDefault1 {\n  Value before = 1;\n  Value after = 2;\n" +
		"  int64 n = 3;\n  bool d = 4;\n\n" +
		"  message Value {\n    int32 id = 1;\n  }\n}\n"
	if err != nil || p.Text() != want {
		t.Fatalf("got %v, %v", p, err)
	}
	for o, want := range map[Options]string{{}: "[<nil> <nil> 0 true]", {IgnoreDefaults: true, StructForNulls: true}: "[[0] [0] 0 false]"} {
		if got, err := roundTrip(s, make(data.Struct, 4), o); fmt.Sprint(got.Data) != want {
			t.Errorf("%+v: got %v, %v", o, got.Data, err)
		}
	}
}

func TestForeignSchema(t *testing.T) {
	t.Parallel()
	p := parse(t, `message M { uint32 u = 7; E e = 2; map<int32, M2> m = 3; oneof o { string s = 4; E f = 5; } }
		message M2 {} enum E { A = 0; B = 1; }`)
	payload, _ := p.FromJSON(nil, []byte(`{"u": 4294967295, "e": 9, "m": {"2": {}, "1": {}}, "f": "B"}`))
	for o, want := range map[Options]string{
		{}: "[[<nil> B] 4294967295 9 [{1 []} {2 []}]]",
		{FlattenUnions: true, IntForEnums: true, OptionalForNullable: true}: "[4294967295 9 [{1 []} {2 []}] <nil> 1]",
	} {
		v, err := NewDecoder(p, o).Decode(payload)
		if fmt.Sprint(v.Data) != want {
			t.Fatalf("%+v: got %v, %v", o, v.Data, err)
		}
		if again, err := roundTrip(v.Schema, v.Data, o); fmt.Sprint(again.Data) != want {
			t.Errorf("with a derived schema: %v, %v", again.Data, err)
		}
		if again, err := through(p, v.Schema, v.Data, o); fmt.Sprint(again.Data) != want {
			t.Errorf("with the first schema: %v, %v", again.Data, err)
		}
	}
}

func TestErrorsNameTheCause(t *testing.T) {
	t.Parallel()
	check := func(want string) func(data.Value, error) {
		return func(_ data.Value, err error) {
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		}
	}
	list, one := &data.Schema{Kind: data.List, Elem: of(data.Int32).OrNull()}, object("", "a", of(data.Int64))
	check("without a schema")(roundTrip(nil, 1, Options{}))
	check("field a b: a Protobuf name")(roundTrip(object("", "a b", list), nil, Options{}))
	check("cannot hold null")(roundTrip(object("", "a b", list), data.Struct{[]any{nil}}, Options{ScrubNames: true}))
	check("array of arrays")(roundTrip(&data.Schema{Kind: data.List, Elem: list}, nil, Options{}))
	check("field a: it is null")(roundTrip(one, data.Struct{nil}, Options{}))
	check("field a: a string does not fit")(roundTrip(one, data.Struct{"x"}, Options{}))
	check("no such field")(through(parse(t, "message M {}"), one, nil, Options{}))
	check("cannot be written as string")(through(parse(t, "message M { string a = 1; }"), one, nil, Options{}))
	check("out of range")(through(parse(t, "message M { uint32 a = 1; }"), one, data.Struct{int64(-1)}, Options{}))
	check("out of range")(through(parse(t, "message M { uint64 a = 1; }"), one, data.Struct{int64(-1)}, Options{}))
	var bomb strings.Builder
	for i := range 40 {
		fmt.Fprintf(&bomb, "message M%d { M%d a = 1; M%[2]d b = 2; }", i, i+1)
	}
	const meta = ` [(confluent.field_meta) = {params: [{key: "scale", value: "0"}, {key: "connect.type", value: "int8"}]}]; }`
	for _, c := range [][3]string{
		{"message Node { repeated Node children = 1; }", `{}`, "message Node is recursive"},
		{"message AEntry { int32 key = 1; repeated AEntry value = 2; }", `{}`, "message AEntry is recursive"},
		{bomb.String() + "message M40 {}", `{}`, "more than 50000 fields"},
		{"message M { google.type.Date d = 1; }", `{"d": {"year": 2026}}`, "not a whole date"},
		{"message M { confluent.type.Decimal d = 1; }", `{"d": {"scale": 2000000000}}`, "the limit"},
		{"message M { confluent.type.Decimal d = 1" + meta, `{"d": {"value": "AQ==", "scale": 1}}`, "round it"},
		{"message M { int32 d = 1" + meta, `{"d": 128}`, "out of range"},
		{"message M { uint64 n = 1; }", `{"n": "9223372036854775808"}`, "field n: 9223372036854775808 is out of range"},
		{"message M { repeated fixed64 n = 1; }", `{"n": ["18446744073709551615"]}`, "field n: 18446744073709551615 is out of range"},
	} {
		p := parse(t, c[0])
		payload, _ := p.FromJSON(nil, []byte(c[1]))
		check(c[2])(NewDecoder(p, Options{}).Decode(payload))
	}
}
