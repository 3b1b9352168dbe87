package query

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math"
	"math/big"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
)

// row is what the test knows. Its encodings are written by hand, so they share nothing with the readers.
type row struct {
	n       int64
	cents   *int64   // the decimal amount
	micros  *big.Int // the decimal wide, which has up to 28 digits
	ratio   float64
	name    *string
	flag    bool
	at      time.Time
	city    string // within an object
	late    *int64 // only a later version of the schema has it
	version int
}

var names = []string{"", "a", "A", "a ", "ä", "O'Hara", `say "hi"`, "two\nlines", "=1+1", "NULL", "日本", "<b>"}

func maybe[T any](random *rand.Rand, value T) *T {
	if random.IntN(6) == 0 {
		return nil
	}
	return &value
}

var epoch = time.Date(2026, 10, 25, 0, 0, 0, 0, time.UTC)

func randomRow(random *rand.Rand, version int) row {
	micros := big.NewInt(random.Int64N(7) - 3)
	if random.IntN(3) > 0 { // most differ only in their last digits
		micros.Add(micros, new(big.Int).Mul(big.NewInt(random.Int64N(5)-2), new(big.Int).Exp(big.NewInt(10), big.NewInt(27), nil)))
	}
	if random.IntN(8) == 0 { // an integer that no float holds
		micros.Mul(big.NewInt(1<<53+random.Int64N(3)), big.NewInt(1e6))
	}
	r := row{
		n:     []int64{0, 1, 100, 1 << 53, math.MaxInt64 - 4, math.MinInt64}[random.IntN(6)] + random.Int64N(4),
		cents: maybe(random, random.Int64N(40_000)-10_000), micros: micros, ratio: float64(random.IntN(200)-50) / 8,
		name: maybe(random, names[random.IntN(len(names))]), flag: random.IntN(2) == 0, city: names[1+random.IntN(4)], version: version,
		at: epoch.Add(time.Duration(random.IntN(40))*30*time.Minute + time.Duration(random.IntN(2)*random.IntN(1000))*time.Millisecond),
	}
	if version > 0 {
		r.late = new(random.Int64N(3))
	}
	return r
}

func decimal(unscaled *big.Int, scale int) string {
	return new(big.Rat).SetFrac(unscaled, new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(scale)), nil)).FloatString(scale)
}

func twosComplement(n *big.Int) []byte {
	size := n.BitLen()/8 + 1
	return new(big.Int).Mod(n, new(big.Int).Lsh(big.NewInt(1), uint(8*size))).FillBytes(make([]byte, size))
}

func marshal(value any) []byte {
	text, _ := json.Marshal(value)
	return text
}

const sqlColumns = `"partition" INT, "offset" BIGINT, "timestamp" TIMESTAMPTZ, "key" VARCHAR, n BIGINT, amount DECIMAL(18,2), wide DECIMAL(38,6),
	ratio DOUBLE, name VARCHAR, flag BOOLEAN, seen TIMESTAMPTZ, place JSON, late BIGINT`

func sqlText(text string) string { return "'" + strings.ReplaceAll(text, "'", "''") + "'" }

// sql returns the values of the columns from n on.
func (r *row) sql() string {
	if r == nil {
		return strings.Repeat("NULL, ", 8) + "NULL"
	}
	amount, name, late := "NULL", "NULL", "NULL"
	if r.cents != nil {
		amount = sqlText(decimal(big.NewInt(*r.cents), 2))
	}
	if r.name != nil {
		name = sqlText(*r.name)
	}
	if r.late != nil {
		late = fmt.Sprint(*r.late)
	}
	return fmt.Sprintf("'%d', %s, '%s', '%v', %s, %t, '%s', %s, %s", r.n, amount, decimal(r.micros, 6), r.ratio, name, r.flag,
		r.at.Format(time.RFC3339Nano), sqlText(string(marshal(map[string]string{"city": r.city}))), late)
}

// format writes the records of one topic.
type format struct {
	name   string
	key    func(key string, version int) []byte
	encode func(r *row) []byte
}

var formatNames = []string{"json", "envelope", "events", "avro", "protobuf", "jsonschema"}

func (s *site) newFormat(t *testing.T, name, topic string) format {
	f := format{name: name, key: func(key string, _ int) []byte { return []byte(key) }}
	withSchema := func(kind string, schemas [2]string, encode func([]byte, *row) []byte) {
		prefixes := [2][]byte{s.register(t, topic+"-value", kind, schemas[0]), s.register(t, topic+"-value", kind, schemas[1])}
		f.encode = func(r *row) []byte { return encode(bytes.Clone(prefixes[r.version]), r) }
	}
	switch name {
	case "json":
		f.encode = func(r *row) []byte { return appendJSON(nil, r) }
	case "envelope":
		f.encode = func(r *row) []byte { return marshal(envelope{connectSchema(r.version), connectPayload(r)}) }
	case "events":
		f.key = func(key string, version int) []byte { // the bytes of a key change with its schema
			return marshal(envelope{map[string]any{"type": "string", "version": 1 + version}, key})
		}
		f.encode = func(r *row) []byte { return event("u", r) }
	case "avro":
		withSchema("AVRO", [2]string{fmt.Sprintf(avroSchema, ""), fmt.Sprintf(avroSchema, `,{"name":"late","type":["null","long"],"default":null}`)}, appendAvro)
	case "protobuf":
		withSchema("PROTOBUF", [2]string{fmt.Sprintf(protoSchema, ""), fmt.Sprintf(protoSchema, "optional int64 late = 9;")}, appendProtobuf)
	default:
		withSchema("JSON", [2]string{fmt.Sprintf(jsonSchema, ""), fmt.Sprintf(jsonSchema, `,"late":{"type":"integer"}`)}, appendJSON)
	}
	return f
}

// register returns the prefix of the records with a schema.
func (s *site) register(t *testing.T, subject, kind, schema string) []byte {
	response, err := http.Post(s.registry+"/subjects/"+subject+"/versions", "application/json",
		bytes.NewReader(marshal(map[string]string{"schemaType": kind, "schema": schema})))
	must(t, err)
	defer response.Body.Close()
	var result struct {
		ID      uint32
		Message string
	}
	if must(t, json.NewDecoder(response.Body).Decode(&result)); result.ID == 0 {
		t.Fatal(result.Message)
	}
	return binary.BigEndian.AppendUint32([]byte{0}, result.ID)
}

// appendJSON writes times with several offsets, and leaves out some of the nulls.
func appendJSON(dst []byte, r *row) []byte {
	fields := map[string]any{
		"n": r.n, "wide": json.Number(decimal(r.micros, 6)), "ratio": r.ratio, "name": r.name, "flag": r.flag,
		"seen": r.at.In(time.FixedZone("", int(r.n&3)*5400)), "place": map[string]string{"city": r.city},
	}
	if r.cents != nil {
		fields["amount"] = float64(*r.cents) / 100
	}
	if r.late != nil {
		fields["late"] = r.late
	}
	return append(dst, marshal(fields)...)
}

const jsonSchema = `{"type":"object","additionalProperties":false,"properties":{"n":{"type":"integer"},"amount":{"type":"number"},"wide":{"type":"number"},
	"ratio":{"type":"number"},"name":{"type":["null","string"]},"flag":{"type":"boolean"},"seen":{"type":"string","format":"date-time"},
	"place":{"type":"object","properties":{"city":{"type":"string"}}}%s}}`

type envelope struct {
	Schema  any `json:"schema"`
	Payload any `json:"payload"`
}

func field(name, kind string, more ...any) map[string]any {
	f := map[string]any{"field": name, "type": kind, "optional": true}
	for i := 0; i < len(more); i += 2 {
		f[more[i].(string)] = more[i+1]
	}
	return f
}

func connectSchema(version int) map[string]any {
	const decimalName = "org.apache.kafka.connect.data.Decimal"
	fields := []any{
		field("n", "int64"), field("amount", "bytes", "name", decimalName, "parameters", map[string]string{"scale": "2"}),
		field("wide", "bytes", "name", decimalName, "parameters", map[string]string{"scale": "6"}), field("ratio", "double"), field("name", "string"),
		field("flag", "boolean"), field("seen", "int64", "name", "org.apache.kafka.connect.data.Timestamp"),
		field("place", "struct", "fields", []any{field("city", "string")}), field("late", "int64"),
	}
	return field("after", "struct", "fields", fields[:8+version])
}

func connectPayload(r *row) map[string]any {
	payload := map[string]any{
		"n": r.n, "amount": nil, "wide": twosComplement(r.micros), "ratio": r.ratio, "name": r.name, "flag": r.flag, "seen": r.at.UnixMilli(),
		"place": map[string]string{"city": r.city},
	}
	if r.cents != nil {
		payload["amount"] = twosComplement(big.NewInt(*r.cents))
	}
	if r.late != nil {
		payload["late"] = r.late
	}
	return payload
}

// event returns a change event of MySQL.
func event(op string, r *row) []byte {
	before, after := connectSchema(r.version), connectSchema(r.version)
	before["field"] = "before"
	payload := map[string]any{"op": op, "source": map[string]string{"connector": "mysql"}, "before": nil, "after": nil}
	payload[map[string]string{"u": "after", "d": "before"}[op]] = connectPayload(r)
	fields := []any{before, after, field("op", "string"), field("source", "struct", "fields", []any{field("connector", "string")})}
	return marshal(envelope{field("", "struct", "fields", fields), payload})
}

const avroSchema = `{"type":"record","name":"Row","fields":[{"name":"n","type":"long"},
	{"name":"amount","type":["null",{"type":"bytes","logicalType":"decimal","precision":18,"scale":2}]},
	{"name":"wide","type":{"type":"bytes","logicalType":"decimal","precision":38,"scale":6}},{"name":"ratio","type":"double"},
	{"name":"name","type":["null","string"]},{"name":"flag","type":"boolean"},{"name":"seen","type":{"type":"long","logicalType":"timestamp-micros"}},
	{"name":"place","type":{"type":"record","name":"Place","fields":[{"name":"city","type":"string"}]}}%s]}`

func appendAvro(dst []byte, r *row) []byte {
	long := func(n int64) { dst = binary.AppendVarint(dst, n) }
	text := func(b []byte) { dst = append(binary.AppendVarint(dst, int64(len(b))), b...) }
	branch := func(isSet bool) bool {
		long(int64(protowire.EncodeBool(isSet)))
		return isSet
	}
	if long(r.n); branch(r.cents != nil) {
		text(twosComplement(big.NewInt(*r.cents)))
	}
	text(twosComplement(r.micros))
	if dst = binary.LittleEndian.AppendUint64(dst, math.Float64bits(r.ratio)); branch(r.name != nil) {
		text([]byte(*r.name))
	}
	dst = append(dst, byte(protowire.EncodeBool(r.flag)))
	long(r.at.UnixMicro())
	if text([]byte(r.city)); r.version > 0 && branch(true) {
		long(*r.late)
	}
	return dst
}

const protoSchema = `syntax = "proto3"; import "google/protobuf/timestamp.proto"; import "confluent/type/decimal.proto";
	message Row { int64 n = 1; confluent.type.Decimal amount = 2; confluent.type.Decimal wide = 3; double ratio = 4; optional string name = 5;
	bool flag = 6; google.protobuf.Timestamp seen = 7; Place place = 8; %s message Place { string city = 1; } }`

// appendProtobuf leaves out the zeros, as Protobuf's writers do.
func appendProtobuf(dst []byte, r *row) []byte {
	number := func(b []byte, tag protowire.Number, n int64) []byte {
		if n == 0 {
			return b
		}
		return protowire.AppendVarint(protowire.AppendTag(b, tag, protowire.VarintType), uint64(n))
	}
	text := func(b []byte, tag protowire.Number, value []byte) []byte {
		return protowire.AppendBytes(protowire.AppendTag(b, tag, protowire.BytesType), value)
	}
	if dst = number(append(dst, 0), 1, r.n); r.cents != nil {
		dst = text(dst, 2, number(text(nil, 1, twosComplement(big.NewInt(*r.cents))), 3, 2))
	}
	dst = text(dst, 3, number(text(nil, 1, twosComplement(r.micros)), 3, 6))
	if r.ratio != 0 {
		dst = protowire.AppendFixed64(protowire.AppendTag(dst, 4, protowire.Fixed64Type), math.Float64bits(r.ratio))
	}
	if r.name != nil {
		dst = text(dst, 5, []byte(*r.name))
	}
	dst = text(number(dst, 6, int64(protowire.EncodeBool(r.flag))), 7, number(number(nil, 1, r.at.Unix()), 2, int64(r.at.Nanosecond())))
	if dst = text(dst, 8, text(nil, 1, []byte(r.city))); r.late != nil {
		dst = protowire.AppendVarint(protowire.AppendTag(dst, 9, protowire.VarintType), uint64(*r.late))
	}
	return dst
}
