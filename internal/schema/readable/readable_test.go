package readable_test

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/weirstream/weir/internal/schema/readable"
	"github.com/weirstream/weir/internal/schema/schemajson"
	"github.com/weirstream/weir/registry/registrytest"
)

func shown(t *testing.T, r *readable.Reader, data string, isKey bool) string {
	t.Helper()
	v, _ := r.Read(t.Context(), schemajson.Part{Data: []byte(data), IsKey: isKey})
	if v.Kind == readable.JSON && !json.Valid(v.Text) {
		t.Errorf("%q is read as invalid JSON: %s", data, v.Text)
	}
	return v.String()
}

func bigEndian(numbers ...int64) string {
	var b []byte
	for _, n := range numbers {
		b = binary.BigEndian.AppendUint64(b, uint64(n))
	}
	return string(b)
}

const (
	decimal = `"type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"}`
	uuid    = "\x12\x3e\x45\x67\xe8\x9b\x42\xd3\xa4\x56\x42\x66\x14\x17\x40\x00"
	tenAM   = 1767348000000 // 2026-01-02T10:00:00Z
)

func TestLogicalTypesInAnEnvelope(t *testing.T) {
	named := func(kind, name string) string { return fmt.Sprintf(`"type":%q,"name":%q`, kind, name) }
	const connect, debezium = "org.apache.kafka.connect.data.", "io.debezium."
	variable := named("struct", debezium+"data.VariableScaleDecimal") + `,"fields":[{"field":"scale","type":"int32"},{"field":"value","type":"bytes"}]`
	r := &readable.Reader{}
	for _, tc := range [][3]string{
		{decimal, `"M6o="`, `132.26`},
		{decimal, `"/w=="`, `-0.01`},
		{decimal, `132.260`, `132.260`},
		{decimal, `"not base64"`, `"not base64"`},
		{decimal, `""`, `""`},
		{decimal, `null`, `null`},
		{decimal, `"X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ=="`, `"__debezium_unavailable_value"`},
		{strings.Replace(decimal, `"2"`, `"2000000000"`, 1), `"M6o="`, `"M6o="`},
		{variable, `{"scale":3,"value":"M6o="}`, `13.226`},
		{variable, `{"scale":"x"}`, `{"scale":"x"}`},
		{named("int32", connect+"Date"), `-1`, `"1969-12-31"`},
		{named("int32", connect+"Time"), `45296789`, `"12:34:56.789"`},
		{named("int32", connect+"Time"), `86400000`, `"24:00:00"`},
		{named("int64", connect+"Timestamp"), `1767348000000`, `"2026-01-02T10:00:00.000Z"`},
		{named("int64", connect+"Timestamp"), `"soon"`, `"soon"`},
		{named("int32", debezium+"time.Date"), `20455`, `"2026-01-02"`},
		{named("int64", debezium+"time.Date"), `9000000000000000`, `9000000000000000`},
		{named("int64", debezium+"time.MicroTimestamp"), `-1`, `"1969-12-31T23:59:59.999999"`},
		{named("int64", debezium+"time.MicroTimestamp"), `9223372036825200000`, `"infinity"`},
		{named("int64", debezium+"time.NanoTimestamp"), `1767348000000000001`, `"2026-01-02T10:00:00.000000001"`},
		{named("int64", debezium+"time.MicroTime"), `-3600000000`, `"-1h0m0s"`},
		{named("int64", debezium+"time.MicroDuration"), `90000000`, `"1m30s"`},
		{named("int64", debezium+"time.MicroDuration"), `-9223372036854775808`, `-9223372036854775808`},
		{named("string", debezium+"time.ZonedTimestamp"), `"2026-01-02T11:00:00+01:00"`, `"2026-01-02T11:00:00+01:00"`},
		{named("string", debezium+"data.Json"), `"{\"a\": [1]}"`, `{"a":[1]}`},
		{named("string", debezium+"data.Json"), `"{"`, `"{"`},
		{`"type":"array","items":{` + decimal + `}`, `["AQ==", null]`, `[0.01,null]`},
		{`"type":"map","keys":{"type":"string"},"values":{` + decimal + `}`, `{"<\u00e9>":"AQ=="}`, `{"<é>":0.01}`},
		{`"type":"map","keys":{` + decimal + `},"values":{"type":"int8"}`, `[["AQ==",1],7]`, `[[0.01,1],7]`},
		{`"type":"struct","fields":[{"field":"a",` + decimal + `},{"field":"b","type":"int8"}]`, `{"x":"\ud800","b":1,"a":"AQ=="}`, `{"x":"\ud800","b":1,"a":0.01}`},
	} {
		for _, layout := range []string{`{"schema":{%s},"payload":%s}`, `{"schema":{%s},"payload":%s}`, "\ufeff{\r\n \"payload\": %[2]s,\r\n \"schema\": {%[1]s}\r\n}\r\n"} {
			if got := shown(t, r, fmt.Sprintf(layout, tc[0], tc[1]), false); got != tc[2] {
				t.Errorf("%s as %s: got %s, want %s", tc[1], tc[0], got, tc[2])
			}
		}
	}
}

func TestDataWithoutASchema(t *testing.T) {
	const start, end = "2026-01-02T10:00:00.000Z", "2026-01-02T10:00:01.000Z"
	for data, want := range map[string]string{
		"":                                       "",
		"plain text":                             "plain text",
		"\x1b[31mred\x1b[0m text":                `\x1b[31mred\x1b[0m text`,
		"caf\xe9 au lait":                        `caf\xe9 au lait`,
		"{\"x\":\"caf\xe9\"}":                    "{\"x\":\"caf\ufffd\"}",
		"abcd":                                   "abcd",
		"{\n \"a\": 1\n}":                        `{"a":1}`,
		`{"schema":"v1","payload":1}`:            `{"schema":"v1","payload":1}`,
		`{"schema":null,"payload":[1]}`:          `[1]`,
		`{"schema":null,"payload":1,"id":2}`:     `{"schema":null,"payload":1,"id":2}`,
		`{"schema":null,"payload":{}`:            `{"schema":null,"payload":{}`,
		"\xff\xff\xff\xfe":                       "-2",
		bigEndian(42):                            "42",
		bigEndian(tenAM):                         "1767348000000",
		bigEndian(int64(math.Float64bits(-1.5))): "-1.5",
		uuid:                                     "123e4567-e89b-42d3-a456-426614174000",
		"\x01\x02\x03":                           "0x010203",
		bigEndian(1, 2):                          "0x00000000000000010000000000000002",
		"DE" + bigEndian(tenAM):                  "DE@" + start,
		"DE" + bigEndian(0):                      "DE@1970-01-01T00:00:00.000Z",
		`{"c":"DE"}` + bigEndian(tenAM):          `{"c":"DE"}@` + start,
		bigEndian(7, tenAM):                      "7@" + start,
		uuid + bigEndian(tenAM):                  "123e4567-e89b-42d3-a456-426614174000@" + start,
		"\xff" + bigEndian(tenAM):                "0xff@" + start,
		"DE" + bigEndian(tenAM+1000, tenAM):      "DE@" + start + "/" + end,
		"DE" + bigEndian(tenAM) + "\x00\x00\x00\x05": "DE@" + start,
	} {
		if got := shown(t, &readable.Reader{}, data, true); got != want {
			t.Errorf("%q: got %s, want %s", data, got, want)
		}
	}
	if got := shown(t, &readable.Reader{}, "DE"+bigEndian(tenAM), false); !strings.HasPrefix(got, "0x") {
		t.Errorf("a value has a window: %s", got)
	}
}

func TestChangeEvents(t *testing.T) {
	for event, want := range map[string]string{
		`{"before":null,"after":{"id":1},"op":"c"}`:                                  `insert {"id":1}`,
		`{"after":{"id":1},"op":"r"}`:                                                `snapshot {"id":1}`,
		`{"before":{"id":1},"after":null,"op":"d"}`:                                  `delete {"id":1}`,
		`{"before":null,"after":{"id":1},"op":"u"}`:                                  `update {"id":1}`,
		`{"before":{"id":1,"n":null},"after":{"id":1,"n":2.50},"op":"u"}`:            `update {"id":1,"n":2.50}  n: null -> 2.50`,
		`{"before":{"t":"a"},"after":{"t":"__debezium_unavailable_value"},"op":"u"}`: `update {}  not sent: t`,
		`{"source":{},"op":"t"}`:                                                     `truncate`,
		`{"op":"u","before":"a","after":"b"}`:                                        `{"op":"u","before":"a","after":"b"}`,
		`{"op":"u","after":{"p":1},"reason":"audit"}`:                                `{"op":"u","after":{"p":1},"reason":"audit"}`,
		`{"op":"u","before":{"gone":2},"after":{},"ts_ms":1}`:                        `update {}  gone: 2 -> null`,
		`{"op":"t"}`: `{"op":"t"}`,
	} {
		if got := shown(t, &readable.Reader{}, event, false); got != want {
			t.Errorf("%s: got %s, want %s", event, got, want)
		}
	}
}

func FuzzRead(f *testing.F) {
	f.Add(`{"schema":{"type":"struct","fields":[{"field":"a",` + decimal + `}]},"payload":{"a":"AQ=="}}`)
	f.Add(`{"before":{"id":1},"after":{"id":2},"op":"u"}`)
	f.Add("DE" + bigEndian(tenAM))
	r := &readable.Reader{}
	f.Fuzz(func(t *testing.T, data string) {
		shown(t, r, data, true)
		v, _ := r.Read(t.Context(), schemajson.Part{Data: []byte(data)})
		var o readable.Object
		if r.Scan(&o, []byte(data)) && (v.Kind != readable.JSON || !bytes.Equal(o.Member("a"), readable.Member(v.Text, "a"))) {
			t.Errorf("%q is scanned as an object, and read as %q", data, v.Text)
		}
		if view := v.View(9); view != nil && (len(view.Text) > 9 || !utf8.ValidString(view.Text)) {
			t.Errorf("%q is cut to %q", data, view.Text)
		}
	})
}

func TestSchemasOfARegistry(t *testing.T) {
	registry := registrytest.New()
	server := httptest.NewServer(registry)
	defer server.Close()
	codec, err := schemajson.New(map[string]string{"schema.registry.url": server.URL}, os.ReadFile, nil)
	if err != nil {
		t.Fatal(err)
	}
	record := func(fieldType string) string {
		return `{"type":"record","name":"R","fields":[{"name":"f","type":` + fieldType + `}]}`
	}
	for i, tc := range [][4]string{
		{"AVRO", record(`{"type":"fixed","name":"U","size":16,"logicalType":"uuid"}`), `{"f":"0123456789abcdef"}`, `{"f":"30313233-3435-3637-3839-616263646566"}`},
		{"AVRO", record(`{"type":"long","logicalType":"local-timestamp-micros"}`), `{"f":1}`, `{"f":"1970-01-01T00:00:00.000001"}`},
		{"AVRO", record(`["null","int",{"type":"map","values":"double"}]`), `{"f":{"map":{"a":1e30}}}`, `{"f":{"a":1e+30}}`},
		{"AVRO", record(`{"type":"array","items":"bytes"}`), `{"f":["a"]}`, `{"f":["YQ=="]}`},
		{"AVRO", record(`["null","R"]`), `{"f":{"f":null}}`, `{"f":{"f":null}}`},
		{"PROTOBUF", `syntax = "proto3"; message M { map<int32, string> m = 1; float x = 2; }`, `{"m":{"1":"a"},"x":0.1}`, `{"m":{"1":"a"},"x":0.1}`},
		{"PROTOBUF", `syntax = "proto3"; message M { uint64 n = 1; }`, `{"n":"18446744073709551615"}`, `{"n":18446744073709551615}`},
		{"JSON", `{"type":"object","properties":{"a":{"type":"number"}}}`, `{"z":1,"a":1.50}`, `{"z":1,"a":1.50}`},
	} {
		subject := fmt.Sprint("s", i)
		body, _ := json.Marshal(map[string]string{"schemaType": tc[0], "schema": tc[1]})
		req := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/subjects/"+subject+"/versions", bytes.NewReader(body))
		req.Header.Set("Content-Type", "application/json")
		registry.ServeHTTP(httptest.NewRecorder(), req)
		e, err := codec.Encoder(t.Context(), subject, "", "")
		if err != nil {
			t.Fatal(err)
		}
		encoded, err := e.Encode([]byte(tc[2]))
		if got := shown(t, readable.NewReader(codec), string(encoded), false); got != tc[3] || err != nil {
			t.Errorf("%s: got %s, %v; want %s", tc[1], got, err, tc[3])
		}
	}
}
