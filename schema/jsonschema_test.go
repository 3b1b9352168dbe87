package schema_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/registry/registrytest"
	"github.com/weirstream/weir/schema"
	"github.com/weirstream/weir/schema/data"
	"github.com/weirstream/weir/schema/jsonschema"
)

type Order struct {
	ID   int64   `json:"id"`
	Note *string `json:"note"`
}

func Example_jsonSchemaSerde() {
	orders := jsonschema.Serde[Order](registrytest.New().Client())
	record, _ := orders.Append(nil, "orders", Order{ID: 7})
	fmt.Printf("%x %s\n", record[:5], record[5:])
	_, err := orders.Decode("orders", append(record[:5], `{"key":7}`...))
	fmt.Println(err)
	// Output:
	// 0000000001 {"id":7,"note":null}
	// read schema_test.Order: missing property 'id': correct the field's json tag or type, or make it a pointer
}

func Example_jsonSchemaSerdeWithSchema() {
	orders := jsonschema.SerdeWithSchema[Order](registrytest.New().Client(), `{"properties": {"id": {"type": "integer", "minimum": 1}}}`)
	_, err := orders.Append(nil, "orders", Order{})
	fmt.Println(err)
	// Output: write schema_test.Order: the record does not match its JSON Schema: at '/id': minimum: got 0, want 1
}

func wantError(t *testing.T, err error, want string) {
	t.Helper()
	if want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
		t.Errorf("got error %v, want %q", err, want)
	}
}

type audit struct {
	By   string
	Note int `json:"note"`
}

type everything struct {
	audit
	*Order
	By       bool
	At       time.Time
	Price    data.Decimal
	Count    *int `json:",string"`
	Ratio    float32
	Bytes    []byte
	Pair     [2]uint8
	Tags     map[string][]string `json:"tags,omitempty"`
	Raw      json.RawMessage
	Any      any
	Children []*everything
	Skipped  func() `json:"-"`
}

func TestJSONSchemaValuesMatchTheDerivedSchema(t *testing.T) {
	t.Parallel()
	client := registrytest.New().Client()
	small := everything{At: time.Unix(1, 0).UTC(), Price: data.NewDecimal(150, 2), Raw: json.RawMessage(`1`)}
	full := small
	full.Order, full.Count, full.Bytes, full.Any = &Order{ID: 1}, new(3), []byte{1}, "<a>"
	full.Tags, full.Children = map[string][]string{"a": {"b"}, "c": nil}, []*everything{&small, nil}
	// With UseLatest, the serde validates what it writes against the schema that the first one registered.
	for _, opts := range [][]schema.Option{nil, {schema.UseLatest()}} {
		s := jsonschema.Serde[everything](client, opts...)
		for _, v := range []everything{small, full} {
			record, err := s.Append(nil, "t", v)
			wantError(t, err, "")
			if got, err := s.Decode("t", record); err != nil || !reflect.DeepEqual(got, v) {
				t.Errorf("%s: got %+v, %v", record, got, err)
			}
		}
	}
	_, err := jsonschema.Serde[Order](client, schema.UseLatest()).Append(nil, "t", Order{})
	wantError(t, err, "missing properties")
}

func TestJSONSchemaEvolution(t *testing.T) {
	t.Parallel()
	type first struct {
		ID int64 `json:"id"`
	}
	type third struct {
		Order
		Count int `json:"count"`
	}
	client := registrytest.New().Client()
	old, err := jsonschema.Serde[first](client).Append(nil, "t", first{7})
	wantError(t, err, "")
	updated, err := jsonschema.Serde[Order](client).Append(nil, "t", Order{8, new("x")})
	wantError(t, err, "")
	_, err = jsonschema.Serde[third](client).Append(nil, "t", third{})
	wantError(t, err, "count")

	if got, err := jsonschema.Serde[Order](client).Decode("t", old); err != nil || got != (Order{ID: 7}) {
		t.Errorf("got %v, %v", got, err)
	}
	if got, err := jsonschema.Serde[first](client).Decode("t", updated); err != nil || got.ID != 8 {
		t.Errorf("got %v, %v", got, err)
	}
	if got, err := jsonschema.SerdeWithSchema[third](client, `{"properties":{"count":{"default":2}}}`).Decode("t", old); err != nil || got.Count != 2 {
		t.Errorf("got %v, %v", got, err)
	}
}

func TestJSONSchemaNamesOfFields(t *testing.T) {
	t.Parallel()
	type nested struct {
		Orders []*Order `json:"orders"`
		Count  int      `json:"count"`
	}
	type untagged struct {
		Orders []*struct{ ID int }
		Count  int
	}
	client := registrytest.New().Client()
	record, _ := jsonschema.Serde[nested](client).Append(nil, "t", nested{[]*Order{{ID: 7}}, 1})
	if got, err := jsonschema.Serde[untagged](client).Decode("t", record); err != nil || got.Orders[0].ID != 7 || got.Count != 1 {
		t.Errorf("got %v, %v", got, err)
	}
	_, err := jsonschema.Serde[struct{ Other *int }](client).Decode("t", record)
	wantError(t, err, `none of the fields ["Other"]`)
}

func TestJSONSchemaErrors(t *testing.T) {
	t.Parallel()
	registry := registrytest.New()
	s := jsonschema.Serde[Order](registry.Client())
	record, _ := s.Append(nil, "t", Order{})
	for payload, want := range map[string]string{`{"id":null}`: "/id", `{"id":"7"}`: "/id", `{"id":1e30}`: "id", `null`: "want object", `{`: "not JSON"} {
		_, err := s.Decode("t", append(record[:5:5], payload...))
		wantError(t, err, want)
	}
	got, err := s.DecodeWithHeaders("t", []byte(`{"id":3}`), func(key string) []byte { return map[string][]byte{"__value_schema_id": record[:5]}[key] })
	if err != nil || got.ID != 3 {
		t.Errorf("with the id in a header: got %v, %v", got, err)
	}
	_, err = s.Decode("t", []byte(`{"id":1}`))
	wantError(t, err, "magic")
	_, err = jsonschema.Serde[struct{ C chan int }](registry.Client()).Decode("t", record)
	wantError(t, err, "field C")
	_, err = jsonschema.SerdeWithSchema[Order](registry.Client(), `{"type":"x"}`).Append(nil, "t", Order{})
	wantError(t, err, "invalid JSON Schema")

	registry.SetDown(true)
	_, writeErr := s.Append(nil, "other", Order{})
	_, readErr := jsonschema.Serde[Order](registry.Client()).Decode("t", record)
	if !errors.Is(writeErr, schema.ErrUnavailable) || !errors.Is(readErr, schema.ErrUnavailable) {
		t.Errorf("got %v and %v", writeErr, readErr)
	}
}

func TestJSONSchemaGivenSchemaWithAReference(t *testing.T) {
	t.Parallel()
	_, err := jsonschema.SerdeWithSchema[any](registrytest.New().Client(), `{"$ref":"money.json"}`).Append(nil, "t", 1)
	if err == nil || !strings.Contains(err.Error(), "use jsonschema.Serde with schema.UseLatest") {
		t.Errorf("got %v", err)
	}
}
