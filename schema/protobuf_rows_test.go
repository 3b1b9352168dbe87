package schema_test

import (
	"fmt"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/weirstream/weir/registry/registrytest"
	"github.com/weirstream/weir/schema"
	"github.com/weirstream/weir/schema/data"
	"github.com/weirstream/weir/schema/protobuf"
	"github.com/weirstream/weir/schema/rows"
)

func Example_protobufRows() {
	type Order struct {
		ID       int64
		Total    data.Decimal `row:"total,scale=2"`
		PlacedAt time.Time
		Note     *string
	}
	client := registrytest.New().Client()
	orders := rows.Serde[Order](protobuf.Rows(client))

	total, _ := data.ParseDecimal("12.50")
	record, _ := orders.Append(nil, "orders", Order{ID: 1, Total: total, PlacedAt: time.Date(2026, 1, 2, 3, 4, 5, 6e6, time.UTC)})
	fmt.Println(orders.Decode("orders", record))
	// Output: {1 12.50 2026-01-02 03:04:05.006 +0000 UTC <nil>} <nil>
}

func TestProtobufRowsReadOtherProducers(t *testing.T) {
	t.Parallel()
	client := registrytest.New().Client()
	m := dynamic(t, `import "google/protobuf/wrappers.proto"; import "google/protobuf/timestamp.proto";
		import "confluent/type/decimal.proto";
		message M { google.protobuf.Int32Value count = 1; oneof o { string a = 2; string b = 3; } google.protobuf.Timestamp at = 4;
		confluent.type.Decimal price = 5; }`)
	const text = `{"count": 0, "a": "x", "at": "2026-01-02T03:04:05.000006Z", "price": {"value": "BNI=", "scale": 3}}`
	if err := protojson.Unmarshal([]byte(text), m); err != nil {
		t.Fatal(err)
	}
	record := must(protobuf.Serde[proto.Message](client).Append(nil, "t", m))
	type row struct {
		Count int
		A     string
		B     *string
		At    time.Time
		Price data.Decimal
	}
	got := must(rows.Serde[row](protobuf.Rows(client)).Decode("t", record))
	if fmt.Sprint(got) != "{0 x <nil> 2026-01-02 03:04:05.000006 +0000 UTC 1.234}" {
		t.Errorf("got %v", got)
	}
	wantFailure(t, "Missing")(rows.Serde[struct{ Missing int }](protobuf.Rows(client)).Decode("t", record))
	wantFailure(t, "99")(rows.Serde[row](protobuf.Rows(client)).Decode("t", []byte{0, 0, 0, 0, 99, 0}))
	wantFailure(t, "array of arrays")(rows.Serde[struct{ A [][]int }](protobuf.Rows(client)).Append(nil, "u", struct{ A [][]int }{}))
}

func TestProtobufMapEntryWithASecondKey(t *testing.T) {
	t.Parallel()
	client := registrytest.New().Client()
	messages := protobuf.Serde[*dynamicpb.Message](client)
	record := must(messages.Append(nil, "t", dynamic(t, `message M { map<string, int32> m = 1; }`)))
	record = append(record, 0x0a, 5, 0x0a, 1, 'a', 0x08, 1)
	if _, err := messages.Decode("t", record); err == nil {
		t.Error("the serde read the record")
	}
	if _, err := rows.Serde[map[string]any](protobuf.Rows(client)).Decode("t", record); err == nil {
		t.Error("typed rows read the record")
	}
}

func TestProtobufRowsForKey(t *testing.T) {
	t.Parallel()
	type key struct{ ID data.Decimal }
	client := registrytest.New().Client()
	want := must(rows.Serde[key](protobuf.Rows(client), rows.ForKey()).Append(nil, "t", key{data.NewDecimal(15, 1)}))
	keys := rows.Serde[key](protobuf.Rows(client, schema.ForKey(), schema.LookupOnly()))
	if got, err := keys.Append(nil, "t", key{data.NewDecimal(150, 2)}); err != nil || string(got) != string(want) {
		t.Errorf("wrote %x, %v; want %x", got, err, want)
	}
	headers := map[string][]byte{"__value_schema_id": want[:6]}
	if _, err := keys.DecodeWithHeaders("t", []byte(`{"id":1}`), func(name string) []byte { return headers[name] }); err != nil {
		t.Errorf("a JSON key beside a value with a schema id: %v", err)
	}
}

func TestProtobufRowsReadNilCollectionsAsEmpty(t *testing.T) {
	t.Parallel()
	type row struct {
		List  []string
		Map   map[string]int64
		Bytes []byte
	}
	s := rows.Serde[row](protobuf.Rows(registrytest.New().Client()))
	if got := must(s.Decode("t", must(s.Append(nil, "t", row{})))); got.List == nil || got.Map == nil || got.Bytes != nil {
		t.Errorf("got %#v", got)
	}
}
