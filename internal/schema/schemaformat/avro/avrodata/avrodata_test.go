package avrodata

import (
	"encoding/binary"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/internal/schema/schemaformat"
	"github.com/weirstream/weir/internal/schema/schemaformat/avro"
	"github.com/weirstream/weir/schema/data"
)

func q(s string) string { return strings.ReplaceAll(s, "'", `"`) }

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func parse(text string) *avro.Schema { return must(avro.Parse(q(text), nil, true)) }

func record(fields string) *avro.Schema {
	return parse(`{'type':'record','name':'R','fields':[` + fields + `]}`)
}

func of(k data.Kind) *data.Schema { return &data.Schema{Kind: k} }

func object(name string, fields ...any) *data.Schema {
	s := &data.Schema{Kind: data.Object, Name: name}
	for i := 0; i < len(fields); i += 2 {
		s.Fields = append(s.Fields, data.Field{Name: fields[i].(string), Schema: fields[i+1].(*data.Schema)})
	}
	return s
}

func decimal(scale string) *data.Schema {
	return &data.Schema{Kind: data.Bytes, Name: data.DecimalName, Version: 1, Params: map[string]string{"scale": scale}}
}

func wantError(t *testing.T, err error, wants ...string) {
	t.Helper()
	for _, want := range wants {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got the error %.400v, want one with %q", err, want)
		}
	}
}

func TestEveryTypeComesBack(t *testing.T) {
	t.Parallel()
	logical := func(k data.Kind, name string) *data.Schema { return &data.Schema{Kind: k, Name: name, Version: 1} }
	intMap := func(elem data.Kind) *data.Schema {
		return &data.Schema{Kind: data.Map, Key: of(data.Int32), Elem: of(elem)}
	}
	for _, v := range []data.Value{
		{Schema: of(data.Int8), Data: int8(-128)},
		{Schema: of(data.Int16), Data: int16(300)},
		{Schema: of(data.Int32), Data: int32(-1)},
		{Schema: of(data.Int64), Data: int64(1 << 62)},
		{Schema: of(data.Float32), Data: float32(0.5)},
		{Schema: of(data.Float64), Data: 0.1},
		{Schema: of(data.Bool), Data: true},
		{Schema: &data.Schema{Kind: data.String, Name: "n", Version: 2, Doc: "d", Params: map[string]string{"p": "1"}}, Data: "é"},
		{Schema: of(data.Bytes), Data: []byte{0, 255}},
		{Schema: decimal("2"), Data: data.NewDecimal(-128, 2)},
		{Schema: logical(data.Int32, data.DateName), Data: time.Date(1969, 12, 31, 0, 0, 0, 0, time.UTC)},
		{Schema: logical(data.Int32, data.TimeName), Data: time.UnixMilli(5).UTC()},
		{Schema: logical(data.Int64, data.TimestampName), Data: time.UnixMilli(-5).UTC()},
		{Schema: &data.Schema{Kind: data.List, Elem: of(data.Int32).OrNull()}, Data: []any{nil, int32(1)}},
		{Schema: &data.Schema{Kind: data.Map, Key: of(data.String), Elem: of(data.Bool)}, Data: map[string]any{"a": true}},
		{Schema: object("", "a", intMap(data.Bool), "b", intMap(data.String)), Data: data.Struct{
			[]data.Entry{}, []data.Entry{{Key: int32(1), Value: "x"}},
		}},
		{Schema: object("my-db.1.order-lines", "a", object("long"), "b", object("long", "c", of(data.Bool))), Data: data.Struct{
			data.Struct{}, data.Struct{true},
		}},
		{Schema: object(unionName, "int", of(data.Int32).OrNull(), "string", of(data.String).OrNull()), Data: data.Struct{nil, "x"}},
	} {
		withDefault := *v.Schema
		if !isUnion(v.Schema) && v.Schema.Name != "" {
			withDefault.Default = v.Data
		}
		for _, v := range []data.Value{
			v,
			{Schema: object("R", "f", v.Schema.OrNull(), "g", v.Schema.OrNull()), Data: data.Struct{v.Data, nil}},
			{Schema: object("R", "f", &withDefault), Data: data.Struct{v.Data}},
		} {
			w := must(NewWriter(v.Schema, Options{}))
			payload := must(w.Append([]byte{7}, v.Data))[1:]
			got := must(must(NewReader(w.Schema(), Options{})).Read(payload))
			if !got.Schema.Equal(v.Schema) || !reflect.DeepEqual(got.Data, v.Data) {
				t.Errorf("%s: got %+v %v, want %+v %v", w.Schema().Text(), got.Schema, got.Data, v.Schema, v.Data)
			}
		}
	}
}

func TestValuesWithoutASchema(t *testing.T) {
	t.Parallel()
	want := map[string]any{"a": []any{nil, true, int64(1), 1.5, "s", []byte{1}}, "b": []data.Entry{{Key: int32(1), Value: float32(2)}}}
	w := must(NewWriter(nil, Options{}))
	got := must(must(NewReader(w.Schema(), Options{})).Read(must(w.Append(nil, want))))
	if got.Schema != nil || !reflect.DeepEqual(got.Data, want) {
		t.Errorf("got %v", got)
	}
	_, err := w.Append(nil, []any{time.Time{}})
	wantError(t, err, "needs a schema")
	_, err = NewWriterTo(nil, record(``), Options{})
	wantError(t, err, "without a schema")
}

func TestForeignSchemaIsWrittenBack(t *testing.T) {
	t.Parallel()
	s := record(`{'name':'e','type':{'type':'enum','name':'E','symbols':['B','A']},'default':'A','doc':'d'},` +
		`{'name':'u','type':['null','E','string',{'type':'fixed','name':'F','size':1}]},` +
		`{'name':'d','type':{'type':'fixed','name':'D','size':4,'logicalType':'decimal','precision':5,'scale':1}}`)
	const value = `{"e":"B","u":{"E":"A"},"d":-0.1}`
	o := Options{Enhanced: true}
	v := must(must(NewReader(s, o)).Read(must(s.FromJSON(nil, []byte(value)))))
	w := must(NewWriter(v.Schema, o))
	if got := must(w.Schema().ToJSON(nil, must(w.Append(nil, v.Data)))); string(got) != value {
		t.Errorf("got %s", got)
	}
	if e := w.Schema().Root().Fields[0]; e.Type.Symbols[0] != "B" || e.Default != "A" || *e.Doc != "d" {
		t.Errorf("got %s", w.Schema().Text())
	}
}

func TestFinerTimes(t *testing.T) {
	t.Parallel()
	s := parse(`{'type':'long','logicalType':'timestamp-micros'}`)
	for keep, want := range map[bool]string{false: "", true: "timestamp-micros"} {
		if got := must(NewReader(s, Options{KeepLogicalTypes: keep})).Schema().Params[logicalTypeParam]; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestNullTakesTheDefault(t *testing.T) {
	t.Parallel()
	s := object("R", "f", &data.Schema{Kind: data.Int32, Optional: true, Default: int32(7)})
	for keep, want := range map[bool]string{false: `{"f":7}`, true: `{"f":null}`} {
		w := must(NewWriter(s, Options{KeepNulls: keep}))
		if got := must(w.Schema().ToJSON(nil, must(w.Append(nil, data.Struct{nil})))); string(got) != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestColumnNames(t *testing.T) {
	t.Parallel()
	s := object("R", "unit price", of(data.Int32), "1é", of(data.Int32))
	_, err := NewWriter(s, Options{})
	wantError(t, err, `column "unit price"`, "scrub.invalid.names", "field.name.adjustment.mode")
	w := must(NewWriter(s, Options{ScrubNames: true}))
	got := must(w.Schema().ToJSON(nil, must(w.Append(nil, data.Struct{int32(1), int32(2)}))))
	if string(got) != `{"unit_price":1,"x1_C3_A9":2}` {
		t.Errorf("got %s", got)
	}
	_, err = NewWriter(object("R", "a-b", of(data.Int32), "a_b", of(data.Int32)), Options{ScrubNames: true})
	wantError(t, err, `"a-b" and "a_b"`)
}

func TestNewRequiredColumnIsNamed(t *testing.T) {
	t.Parallel()
	envelope := func(fields ...any) *avro.Schema {
		row := object("my-db.public.t.Value", fields...).OrNull()
		return must(ToAvro(object("my-db.public.t.Envelope", "before", row, "after", row), Options{}))
	}
	got := envelope("id", of(data.Int32), "region", of(data.String)).Reads(envelope("id", of(data.Int32)), schemaformat.Options{})
	if !strings.Contains(fmt.Sprint(got), "field 'before.region'") {
		t.Errorf("got %v", got)
	}
}

func TestWriteToAGivenSchema(t *testing.T) {
	t.Parallel()
	at := &data.Schema{Kind: data.Int64, Name: data.TimestampName}
	s := object("S", "dropped", of(data.Bool), "old", of(data.Int32), "at", at, "price", decimal("1"))
	target := record(`{'name':'price','type':{'type':'bytes','logicalType':'decimal','scale':3}},{'name':'added','type':'int','default':4},` +
		`{'name':'n','aliases':['old'],'type':['null','string','double']},` +
		`{'name':'at','type':{'type':'long','logicalType':'timestamp-micros'}}`)
	w := must(NewWriterTo(s, target, Options{}))
	payload := must(w.Append(nil, data.Struct{true, int32(2), time.UnixMilli(3), data.NewDecimal(15, 1)}))
	if got := must(target.ToJSON(nil, payload)); string(got) != `{"price":1.500,"added":4,"n":{"double":2},"at":3000}` {
		t.Errorf("got %s", got)
	}
	for field, want := range map[string]string{
		`{'name':'x','type':'int'}`:              `field "x": the Avro schema requires it`,
		`{'name':'old','type':'string'}`:         `field "old": a value of the type int32 cannot`,
		`{'name':'old','type':['null','bytes']}`: "no branch",
	} {
		_, err := NewWriterTo(s, record(field), Options{})
		wantError(t, err, want)
	}
	_, err := must(NewWriterTo(at, parse(`{'type':'long','logicalType':'timestamp-nanos'}`), Options{})).Append(nil, time.UnixMilli(1<<60))
	wantError(t, err, "does not fit")
}

func TestValuesThatDoNotFit(t *testing.T) {
	t.Parallel()
	enum := &data.Schema{Kind: data.String, Params: map[string]string{enumParam: "E", enumParam + ".A": "A"}}
	for _, c := range []struct {
		schema *data.Schema
		value  any
		want   string
	}{
		{of(data.Int32), nil, "not optional"},
		{of(data.Int32), "1", "Go type string"},
		{of(data.Int32), int64(1 << 40), "out of range"},
		{&data.Schema{Kind: data.Int32, Name: data.TimeName}, time.UnixMilli(-1), "time of day"},
		{decimal("1"), data.NewDecimal(125, 2), "decimal places"},
		{object("S"), data.Struct{1}, "1 values"},
		{enum, "B", "not a symbol"},
	} {
		_, err := must(NewWriter(object("R", "f", c.schema), Options{Enhanced: true})).Append(nil, data.Struct{c.value})
		wantError(t, err, `field "f"`, c.want)
	}
}

func TestSchemasThatDoNotMap(t *testing.T) {
	t.Parallel()
	loop := of(data.List)
	loop.Elem = loop
	for want, s := range map[string]*data.Schema{
		"parameter scale": decimal("x"), "unknown type": of(0), "lacks the type": of(data.List), "deeper": loop,
		"Go type string": {Kind: data.Int32, Default: "1"},
	} {
		_, err := NewWriter(s, Options{})
		wantError(t, err, want)
	}
	doubling := `{'type':'record','name':'T0','fields':[]}`
	for i := 1; i < 60; i++ {
		doubling = fmt.Sprintf(`{'type':'record','name':'T%d','fields':[{'name':'a','type':%s},{'name':'b','type':'T%d'}]}`, i, doubling, i-1)
	}
	for want, s := range map[string]*avro.Schema{
		"R is recursive":   record(`{'name':'next','type':['null','R']}`),
		"spelled out":      parse(doubling),
		"beyond the limit": parse(`{'type':'bytes','logicalType':'decimal','scale':2000000000}`),
		"full names":       parse(`[{'type':'fixed','name':'a.F','size':1},{'type':'fixed','name':'b.F','size':1}]`),
	} {
		_, err := NewReader(s, Options{})
		wantError(t, err, want)
	}
}

func TestBadPayloads(t *testing.T) {
	t.Parallel()
	for typ, want := range map[string]string{
		`'string'`: "only 0 bytes", `{'type':'array','items':'null'}`: "more than the record can hold",
		`{'type':'int','connect.type':'int8'}`: "out of range", `['null','int']`: "index",
	} {
		_, err := must(NewReader(record(`{'name':'f','type':`+typ+`}`), Options{})).Read(binary.AppendVarint(nil, 1<<30))
		wantError(t, err, `field "f"`, want)
	}
}
