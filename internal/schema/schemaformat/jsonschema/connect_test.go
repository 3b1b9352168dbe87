package jsonschema

import (
	"fmt"
	"math"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/schema/data"
)

func of(k data.Kind) *data.Schema { return &data.Schema{Kind: k} }

func row(s *data.Schema) *data.Schema {
	return &data.Schema{Kind: data.Object, Name: "Row", Fields: []data.Field{{Name: "z", Schema: s}, {Name: "a/b c", Schema: of(data.Bool)}}}
}

var money = &data.Schema{Kind: data.Bytes, Name: data.DecimalName, Version: 1, Params: map[string]string{"scale": "2"}}

func decode(t *testing.T, text, payload string, o ConnectOptions) (data.Value, error) {
	t.Helper()
	read, err := parse(t, text).Decoder(o)
	if err != nil {
		return data.Value{}, err
	}
	return read([]byte(q(payload)))
}

func TestConnectRoundTrip(t *testing.T) {
	t.Parallel()
	union := &data.Schema{Kind: data.Object, Name: unionName, Optional: true, Fields: []data.Field{
		{Name: unionName + ".field.0", Schema: of(data.String).OrNull()}, {Name: unionName + ".field.1", Schema: of(data.Int32).OrNull()},
	}}
	for _, c := range []struct {
		schema *data.Schema
		v      any
		json   string
	}{
		{of(data.Int8), int8(-8), `-8`},
		{of(data.Int16), int16(300), `300`},
		{of(data.Int32).OrNull(), nil, `null`},
		{of(data.Int64), int64(math.MaxInt64), `9223372036854775807`},
		{of(data.Float32), float32(0.1), `0.1`},
		{of(data.Float64), 1e300, `1.0E300`},
		{&data.Schema{Kind: data.String, Optional: true, Doc: "d", Default: "x"}, "é\n", `'é\n'`},
		{&data.Schema{Kind: data.String, Params: map[string]string{enumParam: "", enumParam + ".A": "A"}}, "A", `'A'`},
		{of(data.Bytes), []byte{255}, `'/w=='`},
		{money, data.NewDecimal(-129, 2), `'/38='`},
		{money.OrNull(), data.NewDecimal(128, 2), `'AIA='`},
		{&data.Schema{Kind: data.Int32, Name: data.DateName}, time.Unix(-86400, 0).UTC(), `-1`},
		{&data.Schema{Kind: data.Int32, Name: data.TimeName}, time.UnixMilli(5).UTC(), `5`},
		{&data.Schema{Kind: data.Int64, Name: data.TimestampName}, time.UnixMilli(1e12).UTC(), `1000000000000`},
		{&data.Schema{Kind: data.List, Elem: of(data.Bool).OrNull()}, []any{true, nil}, `[true,null]`},
		{&data.Schema{Kind: data.Map, Key: of(data.String), Elem: of(data.Int8)}, map[string]any{"k": int8(1)}, `{'k':1}`},
		{&data.Schema{Kind: data.Map, Key: of(data.String).OrNull(), Elem: of(data.Int8)}, map[string]any{"k": int8(1)}, `[{'key':'k','value':1}]`},
		{&data.Schema{Kind: data.Map, Key: of(data.Int8), Elem: of(data.Bool)}, []data.Entry{{Key: int8(1), Value: true}}, `[{'key':1,'value':true}]`},
		{row(of(data.Int8)).OrNull(), data.Struct{int8(1), false}, `{'z':1,'a/b c':false}`},
		{of(data.Object), data.Struct{}, `{}`},
		{union, data.Struct{nil, int32(1)}, `1`},
	} {
		for _, o := range []ConnectOptions{{}, {Closed: true, NumericDecimals: true}} {
			s, v := row(c.schema), data.Struct{c.v, true}
			text, err := FromConnect(s, o)
			wantError(t, err, "")
			payload, err := o.Append(nil, s, v)
			if want := q(`{'z':` + c.json + `,'a/b c':true}`); err != nil || !o.NumericDecimals && string(payload) != want {
				t.Errorf("got %s, %v; want %s", payload, err, want)
			}
			wantError(t, parse(t, text).Validate(payload), "")
			if got, err := decode(t, text, string(payload), o); err != nil || !got.Schema.Equal(s) || !reflect.DeepEqual(got.Data, v) {
				t.Errorf("%s with %s: got %v, %v", payload, text, got.Data, err)
			}
		}
	}
}

func TestConnectSchemaText(t *testing.T) {
	t.Parallel()
	got, _ := FromConnect(row(of(data.Int16).OrNull()), ConnectOptions{})
	want := q(`{'type':'object','title':'Row','properties':{'z':{'connect.index':0,'oneOf':[{'type':'null'},` +
		`{'type':'integer','connect.type':'int16'}]},'a/b c':{'type':'boolean','connect.index':1}}}`)
	if got != want {
		t.Errorf("got %s", got)
	}
}

func TestForeignSchemas(t *testing.T) {
	t.Parallel()
	const id = `'properties':{'id':{'type':'integer'}}`
	for _, c := range [][3]string{
		{`{'properties':{'b':{'type':'string'},'a':{'type':['null','number']},'c':{'type':'integer','default':3}}}`, `{'a':1.5}`, `[<nil> 1.5 3]`},
		{`{'$ref':'#/definitions/a','definitions':{'a':{` + id + `}}}`, `{'id':1.0}`, `[1]`},
		{`{'allOf':[{` + id + `},{'properties':{'b':{'enum':['x']}}}]}`, `{'id':1,'b':'x'}`, `[1 x]`},
		{`{` + id + `,'oneOf':[{'properties':{'b':{'type':'string'}}}]}`, `{'id':1,'b':'x'}`, `[1 x]`},
		{`{'properties':{'next':{'$ref':'#'},'any':{},'o':{'type':'object'}}}`, `{'next':{'any':1},'any':[2],'o':{}}`, `[{"any":1} [2] {}]`},
		{`{'type':['string','integer']}`, `'x'`, `[<nil> x]`},
		{`{'enum':['x',1]}`, `1`, `[<nil> 1]`},
		{`{'type':'array','items':[{'type':'string'}]}`, `['a',1]`, `["a" 1]`},
		{`{'type':'object'}`, `{'a':[1,0.5,0.12345678901234567890]}`, `map[a:[1 0.5 0.12345678901234567890]]`},
	} {
		if got, err := decode(t, c[0], c[1], ConnectOptions{}); err != nil || fmt.Sprint(got.Data) != c[2] {
			t.Errorf("%s with %s: got %v, %v", c[1], c[0], got.Data, err)
		}
	}
}

func TestNullAndDefault(t *testing.T) {
	t.Parallel()
	s := row(&data.Schema{Kind: data.String, Optional: true, Default: "x"})
	text, _ := FromConnect(s, ConnectOptions{})
	for o, want := range map[ConnectOptions]any{{}: "x", {KeepNulls: true}: nil} {
		payload, _ := o.Append(nil, s, data.Struct{nil, true})
		got, err := decode(t, text, `{'z':null,'a/b c':true}`, o)
		if z, _ := got.Field("z"); err != nil || z.Data != want || strings.Contains(string(payload), "null") != o.KeepNulls {
			t.Errorf("%+v: wrote %s, read %v, %v", o, payload, got.Data, err)
		}
	}
	_, err := decode(t, text, `{}`, ConnectOptions{OptionalUnlessRequired: true})
	wantError(t, err, "")
}

func TestValuesThatBreakTheirSchema(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		schema            *data.Schema
		v                 any
		write, json, read string
	}{
		{of(data.Int8), nil, "not optional", `null`, "null or missing"},
		{of(data.Int8), "x", "Go type string", `128`, "range of int8"},
		{of(data.String), 1, "Go type int", `1`, "JSON integer"},
		{of(data.Float64), math.NaN(), "no number NaN", `'x'`, "JSON string"},
		{money, data.NewDecimal(1, 3), "2 digits", `0.001`, "2 digits"},
		{&data.Schema{Kind: data.Bytes, Name: data.DecimalName}, data.Decimal{}, "scale", `'!'`, "base64"},
		{row(money), data.Struct{}, "0 fields", `[]`, "JSON array"},
		{&data.Schema{Kind: data.List, Elem: money}, []any{1}, "Go type int", `[true]`, "item 0"},
	} {
		_, err := ConnectOptions{}.Append(nil, row(c.schema), data.Struct{c.v, true})
		wantError(t, err, c.write)
		wantError(t, err, "field z: ")
		text, _ := FromConnect(row(c.schema), ConnectOptions{})
		_, err = decode(t, text, `{'z':`+c.json+`}`, ConnectOptions{})
		wantError(t, err, c.read)
		wantError(t, err, "field z: ")
	}
	_, err := FromConnect(row(&data.Schema{Kind: data.Int8, Default: "x"}), ConnectOptions{})
	wantError(t, err, "field z: invalid default")
	_, err = decode(t, `{'type':['string','integer']}`, `true`, ConnectOptions{})
	wantError(t, err, "no branch")

	doubling := `{'$ref':'#/definitions/0','definitions':{`
	for i := range 40 {
		doubling += fmt.Sprintf(`'%d':{'properties':{'a':{'$ref':'#/definitions/%d'},'b':{'$ref':'#/definitions/%[2]d'}}},`, i, i+1)
	}
	_, err = decode(t, doubling+`'40':{}}}`, `{}`, ConnectOptions{})
	wantError(t, err, "spelled out")
}
