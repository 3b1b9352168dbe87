package rows_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/weirstream/weir/registry/registrytest"
	"github.com/weirstream/weir/schema"
	"github.com/weirstream/weir/schema/avro"
	"github.com/weirstream/weir/schema/data"
	"github.com/weirstream/weir/schema/jsonschema"
	"github.com/weirstream/weir/schema/protobuf"
	"github.com/weirstream/weir/schema/rows"
)

type rowFormat = func(*schema.Client, ...schema.Option) rows.Option

// readsBack writes a row with the latest schema of the topic t, and reads it as an Out. After an exclamation mark, want
// is a part of the error.
func readsBack[Out, In any](t *testing.T, format rowFormat, client *schema.Client, v In, want string) {
	t.Helper()
	record, err := rows.Serde[In](format(client, schema.UseLatest())).Append(nil, "t", v)
	if want, fails := strings.CutPrefix(want, "!"); fails || err != nil {
		if !fails || err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: got the error %v, want %s", v, err, want)
		}
		return
	}
	if got, err := rows.Serde[Out](format(client)).Decode("t", record); err != nil || fmt.Sprint(got) != want {
		t.Errorf("%v: got %v, %v; want %s", v, got, err, want)
	}
}

// convertsTo is readsBack with the schema of Out as the latest.
func convertsTo[Out, In any](t *testing.T, format rowFormat, v In, want string) {
	t.Helper()
	client := registrytest.New().Client()
	if _, err := rows.Serde[Out](format(client)).Append(nil, "t", *new(Out)); err != nil {
		t.Fatal(err)
	}
	readsBack[Out](t, format, client, v, want)
}

type (
	plainRow[T any]  struct{ V T }
	millisRow[T any] struct {
		V T `row:",millis"`
	}
	microsRow[T any] struct {
		V T `row:",micros"`
	}
	secondsRow[T any] struct {
		V T `row:",seconds"`
	}
	dateRow[T any] struct {
		V T `row:",date"`
	}
	centsRow[T any] struct {
		V T `row:",scale=2,precision=4"`
	}
)

func TestRegisteredUnitsAndScales(t *testing.T) {
	t.Parallel()
	type instant = time.Time
	const text = "2023-11-14 22:13:20 +0000 UTC"
	at, price := time.Unix(1700000000, 0), data.NewDecimal(199, 1)
	for name, f := range map[string]rowFormat{"avro": avro.Rows, "protobuf": protobuf.Rows, "json": jsonschema.Rows} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			convertsTo[microsRow[instant]](t, f, millisRow[instant]{at}, "{"+text+"}")
			convertsTo[millisRow[instant]](t, f, secondsRow[instant]{at}, "{"+text+"}")
			convertsTo[millisRow[*instant]](t, f, plainRow[instant]{at}, "{"+text+"}")
			convertsTo[plainRow[instant]](t, f, microsRow[instant]{at}, "{"+text+"}")
			convertsTo[microsRow[[]instant]](t, f, plainRow[[]instant]{[]instant{at}}, "{["+text+"]}")
			convertsTo[microsRow[map[int]instant]](t, f, plainRow[map[int]instant]{map[int]instant{1: at}}, "{map[1:"+text+"]}")
			convertsTo[microsRow[instant]](t, f, plainRow[instant]{at.Add(1)}, "!truncate it")
			convertsTo[microsRow[instant]](t, f, plainRow[time.Duration]{1}, "!cannot be written")
			convertsTo[plainRow[time.Duration]](t, f, millisRow[time.Duration]{time.Hour}, "{1h0m0s}")
			convertsTo[centsRow[data.Decimal]](t, f, plainRow[data.Decimal]{price}, "{19.90}")
			convertsTo[centsRow[data.Decimal]](t, f, plainRow[string]{"19.99"}, "{19.99}")
			convertsTo[centsRow[map[string]data.Decimal]](t, f, plainRow[map[string]int]{map[string]int{"a": 3}}, "{map[a:3.00]}")
			convertsTo[centsRow[data.Decimal]](t, f, plainRow[string]{"12345.67"}, "!4 digits")
			convertsTo[centsRow[data.Decimal]](t, f, centsRow[data.Decimal]{data.NewDecimal(100, 0)}, "!4 digits")
			convertsTo[plainRow[data.Decimal]](t, f, centsRow[data.Decimal]{price}, "{19.90}")
			convertsTo[plainRow[string]](t, f, centsRow[data.Decimal]{price}, "{19.90}")
		})
	}
}

func TestRegisteredInfinityAndPlaceholders(t *testing.T) {
	t.Parallel()
	type instant = time.Time
	never := time.UnixMilli(9223372036825200000).UTC()
	var placeholder []int32
	for _, b := range []byte("__debezium_unavailable_value") {
		placeholder = append(placeholder, int32(b))
	}
	for _, f := range []rowFormat{avro.Rows, protobuf.Rows, jsonschema.Rows} {
		want := fmt.Sprint(plainRow[instant]{never})
		convertsTo[microsRow[instant]](t, f, plainRow[instant]{never}, want)
		convertsTo[plainRow[instant]](t, f, dateRow[instant]{never}, want)
		convertsTo[dateRow[instant]](t, f, millisRow[instant]{never}, want)
		convertsTo[millisRow[instant]](t, f, microsRow[instant]{never}, want)
		convertsTo[centsRow[[]data.Decimal]](t, f, plainRow[[]int32]{placeholder}, "!did not change")
		convertsTo[centsRow[[]*data.Decimal]](t, f, plainRow[[]int32]{placeholder}, "!did not change")

		serde := rows.Serde[rows.Change[dateRow[[]instant]]](f(registrytest.New().Client()))
		update := rows.Change[dateRow[[]instant]]{Op: rows.Update, After: &dateRow[[]instant]{}, Unchanged: []string{"V"}}
		record, err := serde.Append(nil, "t", update)
		if err != nil {
			t.Fatal(err)
		}
		if c, err := serde.Decode("t", record); err != nil || !c.NeedsOld() {
			t.Errorf("an unchanged array of dates: got %+v, %v", c, err)
		}
	}
}

func rewritten[Out, In any](t *testing.T, v In) Out {
	t.Helper()
	record, err := rows.Serde[In]().Append(nil, "t", v)
	if err != nil {
		t.Fatal(err)
	}
	out, err := rows.Serde[Out]().Decode("t", record)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func TestWrittenTimesKeepTheirMeaning(t *testing.T) {
	t.Parallel()
	at := time.Unix(1700000000, 0)
	if got := rewritten[millisRow[time.Time]](t, secondsRow[time.Time]{at}); !got.V.Equal(at) {
		t.Errorf("seconds with the tag millis: got %v", got.V)
	}
	if got := rewritten[microsRow[time.Duration]](t, millisRow[time.Duration]{time.Hour}); got.V != time.Hour {
		t.Errorf("milliseconds with the tag micros: got %v", got.V)
	}
	type clock struct {
		V time.Time `row:",time"`
	}
	endOfDay := rewritten[clock](t, microsRow[time.Duration]{24 * time.Hour})
	if got := rewritten[plainRow[time.Duration]](t, endOfDay); got.V != 24*time.Hour {
		t.Errorf("24:00: got %v", got.V)
	}
}

// clientWith returns the client of a new registry in which the topic t has the given schema.
func clientWith(t *testing.T, kind, text string) *schema.Client {
	t.Helper()
	r, response := registrytest.New(), httptest.NewRecorder()
	body, _ := json.Marshal(map[string]string{"schema": text, "schemaType": kind})
	request := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/subjects/t-value/versions", bytes.NewReader(body))
	request.Header.Set("Content-Type", "application/json")
	if r.ServeHTTP(response, request); response.Code != http.StatusOK {
		t.Fatal(response.Body)
	}
	return r.Client()
}

func TestRegisteredTypesOfOtherWriters(t *testing.T) {
	t.Parallel()
	type (
		span    = plainRow[time.Duration]
		instant = plainRow[time.Time]
		price   = plainRow[data.Decimal]
	)
	client := clientWith(t, "AVRO", `{"type":"record","name":"R",
		"fields":[{"name":"v","type":{"type":"long","logicalType":"time-micros"}}]}`)
	readsBack[span](t, avro.Rows, client, span{9 * time.Hour}, "{9h0m0s}")
	readsBack[span](t, avro.Rows, client, instant{}, `!field "v"`)

	client = clientWith(t, "PROTOBUF", `syntax = "proto3"; import "google/protobuf/timestamp.proto";
		message M { google.protobuf.Timestamp v = 1; }`)
	readsBack[instant](t, protobuf.Rows, client, instant{time.Unix(0, 1)}, "{1970-01-01 00:00:00.000000001 +0000 UTC}")
	readsBack[instant](t, protobuf.Rows, client, span{}, "!field v")

	client = clientWith(t, "JSON", `{"type":"object","required":["v"],"properties":{"v":{"type":"number"}}}`)
	readsBack[price](t, jsonschema.Rows, client, price{data.NewDecimal(1999, 2)}, "{19.99}")
	client = clientWith(t, "JSON", `{"type":"object","properties":{"v":{"oneOf":[{"type":"boolean"},
		{"type":"integer","title":"io.debezium.time.MicroTimestamp"}]}}}`)
	record, err := rows.Serde[instant](jsonschema.Rows(client, schema.UseLatest())).Append(nil, "t", instant{time.Unix(1, 0)})
	if !bytes.HasSuffix(record, []byte(`{"v":1000000}`)) {
		t.Errorf("into a union: got %q, %v", record, err)
	}
	readsBack[instant](t, jsonschema.Rows, client, span{}, "!field v")
}

// numbersOf writes a row with a new client, and returns its schema id and the numbers of its fields.
func numbersOf[T any](t *testing.T, r *registrytest.Registry) string {
	t.Helper()
	record, err := rows.Serde[T](protobuf.Rows(r.Client())).Append(nil, "t", *new(T))
	if err != nil {
		t.Fatal(err)
	}
	m, err := protobuf.Serde[*dynamicpb.Message](r.Client()).Decode("t", record)
	if err != nil {
		t.Fatal(err)
	}
	text := fmt.Sprint("id ", record[4], ":")
	for fields, i := m.Descriptor().Fields(), 0; i < fields.Len(); i++ {
		f := fields.Get(i)
		if text += fmt.Sprint(" ", f.Name(), "=", f.Number()); f.Message() != nil {
			fields, i = f.Message().Fields(), -1
		}
	}
	return text
}

func TestProtobufColumnsKeepTheirNumbers(t *testing.T) {
	t.Parallel()
	type (
		first   = plainRow[struct{ A, B, C string }]
		dropped = plainRow[struct{ B string }]
		added   = plainRow[struct{ D, B string }]
	)
	r := registrytest.New()
	for range 2 { // a restart finds the same schemas
		got := []string{numbersOf[first](t, r), numbersOf[dropped](t, r), numbersOf[added](t, r)}
		if want := "id 1: v=1 a=1 b=2 c=3, id 2: v=1 b=2, id 3: v=1 d=4 b=2"; strings.Join(got, ", ") != want {
			t.Errorf("got %q, want %s", got, want)
		}
	}
}

func TestProtobufColumnsWithMessagesComeAndGo(t *testing.T) {
	t.Parallel()
	type (
		inner = struct{ X, Y int }
		first struct {
			A map[string]inner
			S string
			B inner
		}
		dropped struct{ B inner }
		added   struct {
			S int
			C struct{ Z bool }
			B inner
		}
	)
	r := registrytest.New()
	for range 2 {
		got := []string{numbersOf[first](t, r), numbersOf[dropped](t, r), numbersOf[added](t, r)}
		if want := "id 1: a=1 key=1 value=2 x=1 y=2, id 2: b=3 x=1 y=2, id 3: s=4 c=5 z=1"; strings.Join(got, ", ") != want {
			t.Errorf("got %q, want %s", got, want)
		}
	}
}

func TestColumnThatTheRegisteredSchemaLacksIsAnError(t *testing.T) {
	t.Parallel()
	type registered struct {
		ID     int64
		UserID *string `row:"userId"`
	}
	type written struct {
		ID     int64
		UserID *string
	}
	for _, format := range []rowFormat{avro.Rows, protobuf.Rows, jsonschema.Rows} {
		convertsTo[registered](t, format, written{1, new("ann")}, "!user_id")
	}
}

func TestRecordOfAUnionIsNotGuessed(t *testing.T) {
	t.Parallel()
	type Deleted struct {
		ID int64 `avro:"id"`
	}
	client := clientWith(t, "AVRO", `[{"type":"record","name":"shop.Created","fields":[{"name":"id","type":"long"}]},
		{"type":"record","name":"shop.Deleted","fields":[{"name":"id","type":"long"}]}]`)
	readsBack[Deleted](t, avro.Rows, client, Deleted{7}, "!several records")
	_, err := avro.Serde[Deleted](client, schema.UseLatest()).Append(nil, "t", Deleted{7})
	if err == nil || !strings.Contains(err.Error(), "could be shop.Created or shop.Deleted") {
		t.Errorf("avro.Serde: got the error %v", err)
	}
	record, err := rows.Serde[Deleted](avro.Rows(client, schema.UseLatest()), rows.Name("shop.Deleted")).Append(nil, "t", Deleted{7})
	if !bytes.HasSuffix(record, []byte{2, 14}) { // branch 1, and 7
		t.Errorf("with a name: got %x, %v", record, err)
	}
}

func TestOwnSchemaAndMapsDoNotGuessTheRecordOfAUnion(t *testing.T) {
	t.Parallel()
	type object = map[string]any
	type row struct {
		ID int64 `avro:"id"`
	}
	const text = `[{"type":"record","name":"Created","fields":[{"name":"id","type":"long"}]},
		{"type":"record","name":"Deleted","fields":[{"name":"id","type":"long"}]}]`
	client := clientWith(t, "AVRO", text)
	structs, maps := avro.SerdeWithSchema[row](client, text), avro.Serde[any](client, schema.UseLatest())
	if b, err := structs.Append(nil, "t", row{7}); err == nil {
		t.Errorf("a struct is written as %x", b)
	}
	if b, err := maps.Append(nil, "t", object{"id": 7}); err == nil {
		t.Errorf("a map is written as %x", b)
	}
	record, err := maps.Append(nil, "t", object{"Deleted": object{"id": 7}})
	if !bytes.HasSuffix(record, []byte{2, 14}) { // branch 1, and 7
		t.Errorf("a wrapped map: got %x, %v", record, err)
	}
	if got, err := structs.Decode("t", record); err != nil || got.ID != 7 {
		t.Errorf("read %v, %v", got, err)
	}
}

func TestRowMustNameItsMessageOfAProtobufFile(t *testing.T) {
	t.Parallel()
	type row struct{ A string }
	client := clientWith(t, "PROTOBUF", `syntax = "proto3"; package shop;
		message M { string a = 1; message N { string a = 2; } } message N { string a = 1; }`)
	readsBack[row](t, protobuf.Rows, client, row{"a"}, "!does not name a message")
	readsBack[row](t, protobuf.Rows, clientWith(t, "PROTOBUF", `syntax = "proto3"; enum E { X = 0; }`), row{"a"}, "!declares no message")
	second := "\x02\x02\x0a\x01a" // the indexes of the message, and the field
	for name, want := range map[string]string{"shop.N": second, "N": second, "shop.M.N": "\x04\x00\x00\x12\x01a", "other.N": ""} {
		record, err := rows.Serde[row](protobuf.Rows(client, schema.UseLatest()), rows.Name(name)).Append(nil, "t", row{"a"})
		if (err != nil) != (want == "") || !bytes.HasSuffix(record, []byte(want)) {
			t.Errorf("%s: got %x, %v", name, record, err)
		}
	}
}

func TestTwoValuesOfAOneofAreAnError(t *testing.T) {
	t.Parallel()
	type row struct{ A, B *string }
	client := clientWith(t, "PROTOBUF", `syntax = "proto3"; message M { oneof x { string a = 1; string b = 2; } }`)
	readsBack[struct{ A *string }](t, protobuf.Rows, client, row{B: new("b")}, "{<nil>}")
	readsBack[row](t, protobuf.Rows, client, row{new("a"), new("b")}, "!oneof x")
}
