package schema_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/weirstream/weir/registry/registrytest"
	"github.com/weirstream/weir/schema"
	"github.com/weirstream/weir/schema/data"
	"github.com/weirstream/weir/schema/jsonschema"
	"github.com/weirstream/weir/schema/rows"
)

func Example_jsonSchemaRows() {
	type Payment struct {
		Amount data.Decimal `row:"amount,scale=2"`
		PaidAt time.Time    `row:"paid_at"`
		Note   *string      `row:"note"`
	}
	payments := rows.Serde[Payment](jsonschema.Rows(registrytest.New().Client()))
	record, _ := payments.Append(nil, "payments", Payment{Amount: data.NewDecimal(1250, 2), PaidAt: time.Unix(60, 0)})
	fmt.Println(payments.Decode("payments", record))
	// Output: {12.50 1970-01-01 00:01:00 +0000 UTC <nil>} <nil>
}

func TestJSONSchemaRowsReadTheRecordsOfOtherWriters(t *testing.T) {
	t.Parallel()
	type row struct {
		ID    int32          `row:"id"`
		Price data.Decimal   `row:"price"`
		At    time.Time      `row:"at"`
		Note  *string        `row:"note"`
		Ratio float64        `row:"ratio"`
		Extra map[string]int `row:"extra"`
	}
	client := registrytest.New().Client()
	record, err := jsonschema.SerdeWithSchema[any](client, `{"type":"object","properties":{"id":{"type":"integer"},"price":{"type":"number"},
		"at":{"type":"string","format":"date-time"},"note":{"type":"string"},"ratio":{"type":"number"},"extra":{"type":"object"}}}`,
	).Append(nil, "t", map[string]any{})
	wantError(t, err, "")
	s := rows.Serde[row](jsonschema.Rows(client, schema.UseLatest()))
	const payload = `{"id":1,"price":12345678901234567.89,"at":"2026-01-02T03:04:05Z","ratio":0.1,"extra":{"a":1}}`
	got, err := s.Decode("t", append(record[:5:5], payload...))
	if err != nil || fmt.Sprint(got) != "{1 12345678901234567.89 2026-01-02 03:04:05 +0000 UTC <nil> 0.1 map[a:1]}" {
		t.Errorf("got %v, %v", got, err)
	}
	_, err = s.Decode("t", record)
	wantError(t, err, "ID")
	_, err = s.Append(nil, "t", got)
	wantError(t, err, "does not match its JSON Schema")
}
