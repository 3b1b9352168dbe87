package connectjson

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/weirstream/weir/internal/schema/slab"
)

const (
	testSchema = `{"type":"struct","optional":true,"fields":[{"type":"int64","field":"a"},{"type":"string","optional":true,"field":"b"},` +
		`{"type":"int32","default":7,"field":"c"},{"type":"double","optional":true,"field":"d"},` +
		`{"type":"bytes","optional":true,"name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"},"field":"e"},` +
		`{"type":"int64","optional":true,"name":"org.apache.kafka.connect.data.Timestamp","field":"f"},` +
		`{"type":"int32","optional":true,"name":"org.apache.kafka.connect.data.Date","field":"g"},{"type":"boolean","optional":true,"field":"j"},` +
		`{"type":"struct","optional":true,"fields":[{"type":"array","items":{"type":"boolean"},"field":"i"}],"field":"h"}]}`
	testPayload = `{"a":1,"b":"x","c":2,"d":1.5,"e":"BNI=","f":1700000000000,"g":3,"j":true,"h":{"i":[true,false]}}`
)

// readPlainly reads an envelope with encoding/json alone.
func readPlainly(c Codec, text []byte) (v any, t Template, ok bool) {
	schema, payload, _ := Split(text)
	s, schemaErr := c.ReadSchema(schema)
	v, err := parseAny(payload)
	if err != nil || schemaErr != nil {
		return nil, t, false
	}
	v, err = c.typed(s, v)
	return v, c.TemplateOf(text, payload, s), err == nil
}

func FuzzScanner(f *testing.F) {
	values := strings.Fields(`null true tru false 0 -0 01 - +1 1. .5 1.0 1e3 1E+2 1e 1e999 2147483648 9223372036854775808 0x1 1_0 -9223372036854775808 -2147483648 "gAAAAAAAAAA=" "AQAAAAAAAAAA" "AQ\nID" truefalse
		"" "NaN" "BNI=" "/w==" "B" "é" "\u00e9\n\"" "\ud800" "\x" "\ [] [1,] [,1] [1[2]] {} {,} {"i":[]} {"i":[],} {"i":[],"i":[true]} {"i"} 1,"a":2 1}`)
	values = append(values, "", " 1 ", "1 2", "1\x00", "\"\xff\"", "\"\t\"", strings.Repeat("[", 40)+strings.Repeat("]", 40))
	for _, v := range values {
		f.Add(v)
		for _, old := range []string{`1`, `"x"`, `2`, `1.5`, `"BNI="`, `1700000000000`, `3`, `true`, `{"i":[true,false]}`} {
			f.Add(strings.Replace(testPayload, ":"+old, ":"+v, 1))
		}
	}
	f.Add(`{"b":"x","a":1,"z":0}`)
	f.Add(`{"\ta":"\nb"}`)
	f.Add(testPayload + `,"more":1`)
	c, prefix := Codec{Defaults: true}, `{"schema": `+testSchema+`, "payload": `
	_, template, _ := readPlainly(c, []byte(prefix+testPayload+"}\n"))
	if _, ok := template.Read([]byte(prefix + testPayload + "}")); !ok {
		f.Fatal("the template does not read its own envelope")
	}
	prepared := template
	prepared.Prepare(&slab.Values{})
	f.Fuzz(func(t *testing.T, payload string) {
		got, err := Parse([]byte(payload))
		want, wantErr := parseAny([]byte(payload))
		if !reflect.DeepEqual(got, want) || fmt.Sprint(err) != fmt.Sprint(wantErr) {
			t.Errorf("Parse(%q) = %#v, %v; want %#v, %v", payload, got, err, want, wantErr)
		}
		text := []byte(prefix + payload + "}")
		want, _, valid := readPlainly(c, text)
		got, ok := template.Read(text)
		fast, fastOK := prepared.Read(text)
		clear(text) // the results must not share it
		if fastOK != ok || ok && !reflect.DeepEqual(fast, got) && !strings.Contains(fmt.Sprint(got), "NaN") {
			t.Errorf("%q: the prepared template gives %#v, %v; want %#v, %v", payload, fast, fastOK, got, ok)
		}
		if ok && (!valid || !reflect.DeepEqual(got, want) && !strings.Contains(fmt.Sprint(want), "NaN")) {
			t.Errorf("%q: got %#v, want %#v (valid: %v)", payload, got, want, valid)
		}
	})
}

func TestEnvelopesWithoutTemplate(t *testing.T) {
	for _, text := range []string{
		`{"payload":null,"schema":null}`,
		`{"payload":1,"schema":{"type":"int8"}}`,
		`{"schema":{"type":"struct","fields":[{"type":"int8","field":"a"},{"type":"int8","field":"a"}]},"payload":{"a":1,"a":2}}`,
	} {
		_, template, valid := readPlainly(Codec{}, []byte(text))
		if _, ok := template.Read([]byte(text)); ok || !valid {
			t.Errorf("%s: read %v, valid %v", text, ok, valid)
		}
	}
}
