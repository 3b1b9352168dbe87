package bsonjson_test

import (
	"bytes"
	"math"
	"strings"
	"testing"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/weirstream/weir/internal/schema/bsonjson"
)

type sample struct {
	value                         any
	legacy, canonical, simplified string // "" repeats the text before it
}

func samples() []sample {
	id, _ := bson.ObjectIDFromHex("5f15aab12435743f9bd126a4")
	price, _ := bson.ParseDecimal128("-12.50")
	const oid = `{"$oid": "5f15aab12435743f9bd126a4"}`
	return []sample{
		{int32(-1), `-1`, `{"$numberInt": "-1"}`, `-1`},
		{int64(math.MaxInt64), `{"$numberLong": "9223372036854775807"}`, "", `9223372036854775807`},
		{1e7, `1.0E7`, `{"$numberDouble": "1.0E7"}`, `1.0E7`},
		{math.Copysign(0, -1), `-0.0`, `{"$numberDouble": "-0.0"}`, `-0.0`},
		{math.Float64frombits(0x7ff8 << 48), `NaN`, `{"$numberDouble": "NaN"}`, ""},
		{math.Inf(-1), `-Infinity`, `{"$numberDouble": "-Infinity"}`, ""},
		{price, `{"$numberDecimal": "-12.50"}`, "", `"-12.50"`},
		{id, oid, "", `"5f15aab12435743f9bd126a4"`},
		{"a\"\\\n\x00\x7fé\u0301\u2028😀\u00a0", `"a\"\\\n\u0000\u007fé\u0301\u2028\ud83d\ude00` + "\u00a0\"", "", ""},
		{bson.DateTime(120), `{"$date": 120}`, `{"$date": {"$numberLong": "120"}}`, `"1970-01-01T00:00:00.12Z"`},
		{bson.DateTime(253402300800000), `{"$date": 253402300800000}`, `{"$date": {"$numberLong": "253402300800000"}}`, `"+10000-01-01T00:00:00Z"`},
		{bson.Timestamp{T: math.MaxUint32, I: 2}, `{"$timestamp": {"t": 4294967295, "i": 2}}`, "", ""},
		{bson.Binary{Subtype: 0x8a, Data: []byte{1}}, `{"$binary": "AQ==", "$type": "8A"}`, `{"$binary": {"base64": "AQ==", "subType": "8A"}}`, `"AQ=="`},
		{bson.Binary{Subtype: 2, Data: []byte{1}}, `{"$binary": "AQ==", "$type": "02"}`, `{"$binary": {"base64": "AQ==", "subType": "02"}}`, `"AQ=="`},
		{bson.Regex{Pattern: "^a"}, `{"$regex": "^a", "$options": ""}`, `{"$regularExpression": {"pattern": "^a", "options": ""}}`, ""},
		{bson.Symbol("s"), `{"$symbol": "s"}`, "", `"s"`},
		{bson.JavaScript("f"), `{"$code": "f"}`, "", ""},
		{bson.CodeWithScope{Code: "f", Scope: bson.D{{Key: "a", Value: true}}}, `{"$code": "f", "$scope": {"a": true}}`, "", ""},
		{bson.DBPointer{DB: "a.b", Pointer: id}, `{"$dbPointer": {"$ref": "a.b", "$id": ` + oid + `}}`, "", `{"$ref": "a.b", "$id": "5f15aab12435743f9bd126a4"}`},
		{bson.A{bson.MinKey{}, bson.MaxKey{}, bson.Undefined{}, nil, bson.A{}, bson.D{}}, `[{"$minKey": 1}, {"$maxKey": 1}, {"$undefined": true}, null, [], {}]`, "", ""},
		{bson.D{{Key: "$regex", Value: "a"}}, `{"$regex": "a"}`, "", ""},
		{bson.D{{Key: "$date", Value: false}, {Key: "", Value: ""}}, `{"$date": false, "": ""}`, "", ""},
	}
}

func TestEveryTypeIsWrittenAndReadBack(t *testing.T) {
	for _, s := range samples() {
		document, err := bson.Marshal(bson.D{{Key: "v", Value: s.value}})
		if err != nil {
			t.Fatal(err)
		}
		want := ""
		for format, text := range []string{s.legacy, s.canonical, s.simplified} {
			if text != "" {
				want = `{"v": ` + text + `}`
			}
			if got := bsonjson.Format(format).AppendDocument(nil, document); string(got) != want {
				t.Errorf("format %d: got %s, want %s", format, got, want)
			}
			back, err := bsonjson.ParseString([]byte("x"), want)
			if err != nil || bsonjson.Format(format) != bsonjson.Simplified && !bytes.Equal(back[1:], document) {
				t.Errorf("%s is read as %v, %v", want, bson.Raw(back[1:]), err)
			}
		}
	}
}

func TestOldBinaryWithoutItsLength(t *testing.T) {
	got := bsonjson.Legacy.AppendDocument(nil, []byte{14, 0, 0, 0, 5, 'v', 0, 1, 0, 0, 0, 2, 1, 0})
	if want := `{"v": {"$binary": "AQ==", "$type": "02"}}`; string(got) != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestShellSyntax(t *testing.T) {
	for text, want := range map[string]string{
		`[{$match: {'a.b': /^x\/y/mi}},]`:              `[{"$match": {"a.b": {"$regex": "^x\\/y", "$options": "im"}}}]`,
		`ObjectId('5f15aab12435743f9bd126a4')`:         `{"$oid": "5f15aab12435743f9bd126a4"}`,
		`[ISODate("1970-01-02"), new Date(5)]`:         `[{"$date": 86400000}, {"$date": 5}]`,
		`{"$date": "1970-01-01T01:00:00.5+01:00"}`:     `{"$date": 500}`,
		`{"$date": "-0001-01-01T00:00:00Z"}`:           `{"$date": -62198755200000}`,
		`{"$date": "+10000-01-01T00:00:00Z"}`:          `{"$date": 253402300800000}`,
		`[NumberLong(1), NumberInt("2")]`:              `[{"$numberLong": "1"}, 2]`,
		`[NumberDecimal(1.5), 2147483648]`:             `[{"$numberDecimal": "1.5"}, {"$numberLong": "2147483648"}]`,
		`[Timestamp(1, 2), BinData(0, "AQ==")]`:        `[{"$timestamp": {"t": 1, "i": 2}}, {"$binary": "AQ==", "$type": "00"}]`,
		`[MinKey, MaxKey(), undefined]`:                `[{"$minKey": 1}, {"$maxKey": 1}, {"$undefined": true}]`,
		`UUID("00000000-0000-0000-0000-0000000000ff")`: `{"$binary": "AAAAAAAAAAAAAAAAAAAA/w==", "$type": "04"}`,
	} {
		if v, err := bsonjson.ParseValue([]byte(text)); err != nil {
			t.Errorf("%s: %v", text, err)
		} else if got := bsonjson.Legacy.AppendValue(nil, v); string(got) != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

func TestInvalidText(t *testing.T) {
	for text, want := range map[string]string{
		``: "want an object", `[]`: "want an object", `{} {}`: "text follows", `{"a": 1`: "want a name", `{"a" 1}`: "want a colon",
		`{"a": }`: "want a value", `{"a": nil}`: "want a value", `{"a": "b`: "does not end", `{"a": /b\`: "does not end",
		`{"a": "\q"}`: "escape", `{"a": "\ud83d"}`: "escape", "{\"a\": \"\xff\"}": "UTF-8", `{"a\u0000": 1}`: "zero byte",
		`{"a": 9223372036854775808}`: "64 bits", `{"a": 1e999}`: "64 bits", `{"a": {"$oid": "1"}}`: "$oid: want 24",
		`{"a": {"$uuid": "1"}}`: "32 hexadecimal", `{"a": {"$date": "today"}}`: "not a date", `{"a": {"$numberInt": "2147483648"}}`: "out of range",
		`{"a": {"$date": "+999999999-01-01T00:00:00Z"}}`: "not a date", `{"a": Timestamp(-1, 0)}`: "unsigned", `{"a": BinData(256, "")}`: "one byte",
		`{"a": {"$regex": "\u0000", "$options": ""}}`: "zero byte", `{"a": ObjectId()}`: "unexpected arguments",
		`{"a": ` + strings.Repeat("[", 1000): "levels",
	} {
		if _, err := bsonjson.ParseString(nil, text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.60s: got %v, want %q", text, err, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	for _, s := range samples() {
		f.Add([]byte(`{"v": ` + s.legacy + `}`))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		document, err := bsonjson.Parse(nil, text)
		if err != nil {
			return
		}
		if err := bson.Unmarshal(document, new(bson.D)); err != nil {
			t.Fatalf("%q gives invalid BSON: %v", text, err)
		}
		written := bsonjson.Canonical.AppendDocument(nil, document)
		if _, err := bsonjson.Parse(nil, written); err != nil {
			t.Fatalf("%q is written as %s: %v", text, written, err)
		}
	})
}
