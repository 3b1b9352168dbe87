package mongodb_test

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math"
	"reflect"
	"strings"
	"testing"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/weirstream/weir/internal/schema/bsonjson"
	"github.com/weirstream/weir/schema/data"
	"github.com/weirstream/weir/schema/mongodb"
	"github.com/weirstream/weir/streams/serde"
)

type everything struct {
	ID      bson.ObjectID `bson:"_id"`
	Long    int64
	Price   bson.Decimal128
	At, Far time.Time
	Date    bson.DateTime
	Bytes   []byte
	Ratio   float64
	Note    *string
	Counts  map[string]int32
	Rest    map[string]string `bson:",inline"`
}

func sample() everything {
	price, _ := bson.ParseDecimal128("12345678901234567890123456789012.50")
	return everything{
		bson.ObjectID{1, 2, 11: 3},
		math.MaxInt64 - 1, price, time.UnixMilli(-1).UTC(), time.Date(12000, 1, 1, 0, 0, 0, 0, time.UTC), 5,
		[]byte{0, 255},
		math.Inf(-1), new("é\n\""),
		map[string]int32{"b": 1, "a": 2, "c": 3},
		map[string]string{"z": "1", "y": "2", "x": "3"},
	}
}

// converted returns a document in each format, as each converter writes it.
func converted(document []byte) (records []string) {
	text := base64.StdEncoding.EncodeToString(document)
	records = []string{string(document), `"` + text + `"`, `{"schema":{"type":"bytes","optional":false},"payload":"` + text + `"}`}
	for _, f := range []bsonjson.Format{bsonjson.Legacy, bsonjson.Canonical, bsonjson.Simplified} {
		text := string(f.AppendDocument(nil, document))
		quoted, _ := json.Marshal(text)
		records = append(records, text, string(quoted), `{"schema":{"type":"string","optional":false},"payload":`+string(quoted)+"}",
			`{"payload": `+string(quoted)+`, "schema": {"type": "string"}}`, `{"schema":null,"payload":`+string(quoted)+"}")
	}
	return records
}

func wantDecoded[T any](t *testing.T, s serde.Serde[T], record string, want T) {
	t.Helper()
	for range 2 { // the second time with the schema of the first
		b := []byte(record)
		got, err := s.Decode("", b)
		if clear(b); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%q:\ngot  %+v, %v\nwant %+v", record, got, err, want)
		}
	}
}

func TestFormatsAndConverters(t *testing.T) {
	t.Parallel()
	want, documents := sample(), mongodb.Serde[everything]()
	for _, document := range []any{
		want,
		bson.M{"_id": bson.M{"_data": "82"}, "operationType": "insert", "fullDocument": want},
		bson.M{"_id": bson.M{"_id": want.ID, "copyingData": true}, "fullDocument": want},
	} {
		for _, record := range converted(marshal(t, document)) {
			wantDecoded(t, documents, record, want)
		}
	}
	for _, record := range converted(marshal(t, bson.M{"_id": want.ID, "region": "eu"})) {
		wantDecoded(t, mongodb.Key[bson.ObjectID](), record, want.ID)
	}
}

func TestDefaultSchema(t *testing.T) {
	t.Parallel()
	tb := newTable[struct{ A map[string][]int }](t)
	const record = `{"_id":"{\"_data\": \"82\"}","operationType":%q,"fullDocumentBeforeChange":null,"fullDocument":%s,"ns":{"db":"d","coll":"c"},
		"to":null,"documentKey":"{\"_id\": 1}","updateDescription":%s,"clusterTime":"{\"$timestamp\": {\"t\": 7, \"i\": 1}}"}`
	wantError(t, tb.pipe(`{"documentKey._id": "1"}`, fmt.Sprintf(record, "insert", `"{\"a\": {\"x.y\": [1, 2, 3]}}"`, "null")), "")
	wantError(t, tb.pipe(`{"documentKey": "{\"_id\": 1}"}`, fmt.Sprintf(record, "update", "null", `{"updatedFields":"{\"a.x.y.0\": 5}","removedFields":[],
		"truncatedArrays":[{"field":"a.x.y","newSize":2}],"disambiguatedPaths":"{\"a.x.y.0\": [\"a\", \"x.y\", 0], \"a.x.y\": [\"a\", \"x.y\"]}"}`)), "")
	if got := fmt.Sprint(tb.rows); got != "map[1:{map[x.y:[5 2]]}]" {
		t.Error(got)
	}
	c, err := mongodb.Serde[mongodb.Change[bson.M]]().Decode("", fmt.Appendf(nil, record, "delete", "null", "null"))
	if err != nil || c.Time.Unix() != 7 || c.Database != "d" || c.Collection != "c" {
		t.Error(c, err)
	}
}

func TestPayloadWithASchema(t *testing.T) {
	t.Parallel()
	const record = `{"schema":{"type":"struct","fields":[{"field":"a","type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"}},
		{"field":"b","type":"int64","name":"org.apache.kafka.connect.data.Timestamp"},{"field":"c","type":"array","items":{"type":"int16","optional":true}},
		{"field":"d","type":"map","keys":{"type":"string"},"values":{"type":"boolean"}},{"field":"e","type":"int64"},{"field":"f","type":"double"},
		{"field":"g","type":"string"},{"field":"h","type":"bytes"}]},"payload":{"a":"BOI=","b":5,"c":[1,null],"d":{"k":true},"e":1,"f":2,"g":"x","h":"AQ=="}}`
	price, _ := bson.ParseDecimal128("12.50")
	wantDecoded(t, mongodb.Serde[bson.M](), record, bson.M{
		"a": price, "b": bson.DateTime(5), "c": bson.A{int32(1), nil}, "d": bson.D{{Key: "k", Value: true}}, "e": int64(1), "f": 2.0, "g": "x",
		"h": bson.Binary{Data: []byte{1}},
	})
}

// read decodes a JSON value into a field of type T, and returns the result or the error as text.
func read[T any](value string) string {
	row, err := mongodb.Serde[struct{ F T }]().Decode("", []byte(`{"f": `+value+"}"))
	if err != nil {
		_, text, _ := strings.Cut(err.Error(), "error decoding key f")
		return "error" + text
	}
	return fmt.Sprint(row.F)
}

func TestValuesFitOrFail(t *testing.T) {
	t.Parallel()
	for i, c := range [][2]string{
		{read[int64](`2.0`), "2"},
		{read[int64](`2.5`), "error"},
		{read[int64](`9223372036854775808.0`), "error: 9.223372036854776e+18 does not fit int64"},
		{read[int64](`-1e19`), "error"},
		{read[uint64](`9223372036854775808.0`), "error"},
		{read[int8](`128`), "error"},
		{read[int](`"1.00000000000000000001"`), "error"},
		{read[int](`"null"`), "error"},
		{read[[]int64](`["1", "{\"$numberLong\": \"9007199254740993\"}"]`), "[1 9007199254740993]"},
		{read[float64](`9007199254740992`), "9.007199254740992e+15"},
		{read[float64](`9007199254740993`), "error: 9007199254740993 does not fit float64"},
		{read[float64](`9223372036854775807`), "error"},
		{read[float64](`{"$numberDecimal": "0.1"}`), "error"},
		{read[float64](`"0.10000000000000000001"`), "error"},
		{read[float64](`"NaN"`), "NaN"},
		{read[float32](`16777217`), "error"},
		{read[bool](`1`), "true"},
		{read[bool](`2`), "error: 2 does not fit bool"},
		{read[string](`{"$oid": "010200000000000000000003"}`), "error: cannot decode an ObjectId into a string; use bson.ObjectID"},
		{read[bson.ObjectID](`"twelve bytes"`), "error"},
		{read[bson.ObjectID](`"{\"$oid\": \"010200000000000000000003\"}"`), `ObjectID("010200000000000000000003")`},
		{read[[]byte](`"not base64"`), "error"},
		{read[[2]byte](`"AQI="`), "[1 2]"},
		{read[struct{ A int }](`"{\"a\": 1}"`), "{1}"},
		{read[data.Decimal](`{"$numberDecimal": "-12.50"}`), "-12.50"},
		{read[data.Decimal](`{"$numberDecimal": "1E+3"}`), "1000"},
		{read[data.Decimal](`"1E+3"`), "1000"},
		{read[data.Decimal](`"{\"$numberDecimal\": \"1.50\"}"`), "1.50"},
		{read[data.Decimal](`"{\"$numberLong\": \"7\"}"`), "7"},
		{read[data.Decimal](`9007199254740993`), "9007199254740993"},
		{read[data.Decimal](`null`), "0"},
		{read[*data.Decimal](`null`), "<nil>"},
		{read[data.Decimal](`0.1`), "error: cannot decode double into a decimal"},
		{read[data.Decimal](`{"$numberDecimal": "NaN"}`), "error: NaN does not fit data.Decimal; use bson.Decimal128"},
		{read[data.Decimal](`"BOI="`), `error: cannot decode the string "BOI=" into a decimal; through JsonConverter, a decimal needs schemas.enable=true`},
		{read[bson.Decimal128](`"1.00000000000000000000000000000000001"`), "error"},
		{read[bson.Decimal128](`"NaN"`), "NaN"},
		{read[time.Time](`5`), "1970-01-01 00:00:00.005 +0000 UTC"},
		{read[time.Time](`"{\"$date\": 5}"`), "1970-01-01 00:00:00.005 +0000 UTC"},
		{read[time.Time](`{"$timestamp": {"t": 5, "i": 1}}`), "1970-01-01 00:00:05 +0000 UTC"},
		{read[time.Time](`"soon"`), "error"},
		{read[time.Time](`true`), "error"},
		{read[bson.DateTime](`"2025-03-01T09:00:00.0001Z"`), "error"},
	} {
		if got, want := c[0], c[1]; got != want && (want != "error" || !strings.HasPrefix(got, "error: ")) {
			t.Errorf("case %d: got %s, want %s", i, got, want)
		}
	}
}

func TestInvalidRecords(t *testing.T) {
	t.Parallel()
	var deep any = 1
	for range 300 {
		deep = bson.M{"a": deep}
	}
	for record, want := range map[string]string{
		"text": "neither JSON nor BSON", `"text"`: "is not a document", "[1]": "is not a document", "": "the delete event has no full document",
		"\x10\x00\x00\x00\x03a\x00\x08\x00\x00\x00\x10b\x00\x00\x00": "invalid BSON", string(marshal(t, deep)): "nested too deeply",
		`{"schema": {"type": "x"}, "payload": 1}`:                  "x",
		`{'schema': {"type": "string"}, "payload": 1}`:             "invalid JSON",
		`{"schema": {"type": "string"}, "payload": null}`:          "null for a required",
		`{"_id": "1", "operationType": null, "documentKey": null}`: "output.schema.infer.value",
		token:                                   "has no operationType",
		update(""):                              "read the topic with mongodb.Change",
		event("insert", `"fullDocument": "{",`): "fullDocument: ",
		`{"schema": {"type": "map", "keys": {"type": "int8"}, "values": {"type": "int8"}}, "payload": [[1, 2]]}`: "keys are not strings",
	} {
		_, err := mongodb.Serde[bson.M]().Decode("", []byte(record))
		wantError(t, err, want)
	}
	for record, want := range map[string]string{
		event("delete", `"wallTime": true,`): "the time of the event", event("delete", `"fullDocumentBeforeChange": {"n": "x"},`): "fullDocumentBeforeChange: ",
		token: "has no operationType",
	} {
		_, err := mongodb.Serde[mongodb.Change[struct{ N int }]]().Decode("", []byte(record))
		wantError(t, err, want)
	}
}

func TestKeys(t *testing.T) {
	t.Parallel()
	type compound struct {
		A struct{ X int }
		B string `bson:",omitempty"`
		C int    `bson:",omitempty"`
	}
	wantDecoded(t, mongodb.Key[any](), `{"_id": 1}`, any(int64(1)))
	wantDecoded(t, mongodb.Key[any](), `{"_id": null}`, nil)
	wantDecoded(t, mongodb.Key[string](), `{"fullDocument": {"_id": "{\"a\": 1}"}}`, `{"a": 1}`)
	wantDecoded(t, mongodb.Key[bson.ObjectID](), `{"fullDocument._id": "{\"$oid\": \"010200000000000000000003\"}"}`, sample().ID)
	wantDecoded(t, mongodb.Key[compound](), `{"_id": {"a": {"x": 1}, "c": 2}}`, compound{A: struct{ X int }{1}, C: 2})
	wantDecoded(t, mongodb.Key[compound](), `{"documentKey._id": {"a": "{\"x\": 1}", "c": "2"}}`, compound{A: struct{ X int }{1}, C: 2})
	for record, want := range map[string]string{
		`{"id": 1}`: "has no _id", `{"_id": null}`: "is null", `{"_id": 1}`: "cannot decode", `{"_id": "{\"_data\": \"82\"}"}`: "resume token",
		`{"_id": {"a": {"x": 1, "y": 2}}}`: `the _id {"a": {"x": 1, "y": 2}} would become {"a": {"x": 1}}`,
		`{"_id": {"c": 2, "a": {"x": 1}}}`: "same order", `{"_id": {"a": {"x": 1}, "c": 0}}`: "would become",
	} {
		_, err := mongodb.Key[compound]().Decode("", []byte(record))
		wantError(t, err, want)
	}
	if key := mongodb.Key[int64](); !key.SameEncoding(mongodb.Key[int64]()) || key.SameEncoding(mongodb.Serde[int64]()) {
		t.Error("SameEncoding is wrong")
	}
}

// write returns the encoding of a value, or the error.
func write[T any](s mongodb.Codec[T], v T) string {
	b, err := s.Append([]byte("> "), "", v)
	if err != nil {
		return err.Error()
	}
	return string(b)
}

func TestWriting(t *testing.T) {
	t.Parallel()
	documents, long := mongodb.Serde[bson.M](), data.NewDecimal(1, 0).Div(data.NewDecimal(3, 0), 40)
	for _, c := range [][2]string{
		{write(mongodb.Serde[everything](), sample()), `{"a": {"$numberInt": "2"}, "b": {"$numberInt": "1"}, "c": {"$numberInt": "3"}}, "x": "3", "y": "2", "z": "1"}`},
		{write(documents, bson.M{"d": data.NewDecimal(1250, 2), "n": int64(1), "z": data.Decimal{}}), `> {"d": {"$numberDecimal": "12.50"}, "n": {"$numberLong": "1"}, "z": {"$numberDecimal": "0"}}`},
		{write(documents, bson.M{"t": time.Unix(0, 1_999_999)}), `{"t": {"$date": {"$numberLong": "1"}}}`},
		{write(documents, bson.M{"d": long, "e": 1}), "does not fit the 34 digits"},
		{write(documents, bson.M{"ref": bson.D{{Key: "$ref", Value: "c"}, {Key: "$id", Value: "x"}}}), `{"ref": {"$ref": "c", "$id": "x"}}`},
		{write(documents, bson.M{"list": bson.A{bson.M{"$numberLong": "1"}}}), `a field such as "$numberLong" for the name of a type`},
		{write(documents, bson.M{"text": "\xff"}), "not valid UTF-8"},
		{write(mongodb.Key[data.Decimal](), data.NewDecimal(1500, 3)), `{"_id": {"$numberDecimal": "1.5"}}`},
		{write(mongodb.Key[time.Time](), time.Unix(0, 1)), "has milliseconds"},
	} {
		if !strings.Contains(c[0], c[1]) {
			t.Errorf("got %s, want %s", c[0], c[1])
		}
	}
	wantDecoded(t, mongodb.Serde[everything](), strings.TrimPrefix(write(mongodb.Serde[everything](), sample()), "> "), sample())
}

func TestStoredValuesAreExact(t *testing.T) {
	t.Parallel()
	type row struct {
		At           []time.Time
		Numbers      []data.Decimal
		FullDocument string `bson:"fullDocument"`
	}
	third := data.NewDecimal(1, 0).Div(data.NewDecimal(3, 0), 40)
	want := row{[]time.Time{time.Unix(1, 1).UTC(), time.Unix(1, 0).UTC()}, []data.Decimal{third, data.NewDecimal(1, 0).Round(40), data.NewDecimal(5, 1)}, "x"}
	stored, _ := mongodb.Serde[row]().Lossless().(mongodb.Codec[row])
	b, err := stored.Append(nil, "", want)
	got, decodeErr := stored.Decode("", b)
	if err != nil || decodeErr != nil || fmt.Sprint(got) != fmt.Sprint(want) {
		t.Error(got, err, decodeErr)
	}
}

func TestChangesAreWrittenAsEvents(t *testing.T) {
	t.Parallel()
	changes := mongodb.Serde[mongodb.Change[bson.M]]()
	const record = `{"operationType": "update", "ns": {"db": "d", "coll": "c"}, "wallTime": {"$date": {"$numberLong": "5"}}, "documentKey": {"_id": "k"}, ` +
		`"updateDescription": {"updatedFields": {"a": "b"}}, "fullDocument": null, "fullDocumentBeforeChange": {"a": "a"}}`
	c, err := changes.Decode("", []byte(record))
	if got := write(changes, c); err != nil || got != "> "+record {
		t.Error(got, err)
	}
	got := write(changes, mongodb.Change[bson.M]{Op: mongodb.Insert, After: &bson.M{"a": "b"}})
	if !strings.HasSuffix(got, `"fullDocument": {"a": "b"}}`) {
		t.Error(got)
	}
}

func FuzzChange(f *testing.F) {
	for _, record := range converted(marshal(f, bson.M{"operationType": "update", "ns": bson.M{}, "updateDescription": bson.M{
		"updatedFields": bson.M{"a.1": 1}, "removedFields": bson.A{"b.c"}, "truncatedArrays": bson.A{bson.M{"field": "a", "newSize": 0}},
	}})) {
		f.Add([]byte(record))
	}
	changes, old := mongodb.Serde[mongodb.Change[bson.M]](), marshal(f, bson.M{"a": bson.A{1}, "b": bson.M{"c": 1}})
	f.Fuzz(func(t *testing.T, record []byte) {
		c, err := changes.Decode("", record)
		if err != nil {
			return
		}
		if document, err := c.ApplyEncoded(old); err == nil && document != nil && bson.Raw(document).Validate() != nil {
			t.Errorf("invalid document %q", document)
		}
	})
}

func BenchmarkDecode(b *testing.B) {
	changes := mongodb.Serde[mongodb.Change[everything]]()
	record := []byte(converted(marshal(b, bson.M{"_id": bson.M{"_data": "82"}, "operationType": "insert", "fullDocument": sample()}))[5])
	b.ReportAllocs()
	for b.Loop() {
		if _, err := changes.Decode("", record); err != nil {
			b.Fatal(err)
		}
	}
}
