package schema_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"
	"time"

	lib "github.com/twmb/avro"

	"github.com/weirstream/weir/registry/registrytest"
	"github.com/weirstream/weir/schema"
	"github.com/weirstream/weir/schema/avro"
	"github.com/weirstream/weir/schema/data"
	"github.com/weirstream/weir/schema/rows"
)

// foreignRecord registers a schema as id 1 of a new registry, and returns a record that twmb/avro wrote with it.
func foreignRecord(t testing.TB, text string, v any) (*registrytest.Registry, []byte) {
	t.Helper()
	r, response := registrytest.New(), httptest.NewRecorder()
	body, _ := json.Marshal(map[string]string{"schema": text})
	request := httptest.NewRequestWithContext(t.Context(), "POST", "/subjects/t-value/versions", bytes.NewReader(body))
	request.Header.Set("Content-Type", "application/json")
	r.ServeHTTP(response, request)
	record, err := lib.MustParse(text).AppendEncode([]byte{0, 0, 0, 0, 1}, v)
	if err != nil || response.Code != 200 {
		t.Fatal(err, response.Body)
	}
	return r, record
}

func TestAvroRowsReadForeignRecords(t *testing.T) {
	t.Parallel()
	at := time.Unix(1700000000, 123456000).UTC()
	r, record := foreignRecord(t, `{"type":"record","name":"R","fields":[
		{"name":"skipped","type":{"type":"array","items":"string"}},
		{"name":"state","type":{"type":"enum","name":"S","symbols":["NEW","PAID"]}},
		{"name":"total","type":{"type":"fixed","name":"F","size":9,"logicalType":"decimal","precision":10,"scale":2}},
		{"name":"placedAt","type":[{"type":"long","logicalType":"timestamp-micros"},"null"]},
		{"name":"seen","type":{"type":"long","connect.name":"io.debezium.time.MicroTimestamp"}},
		{"name":"note","type":["null","string"]}]}`,
		map[string]any{"skipped": []string{"a"}, "state": "PAID", "total": big.NewRat(-25, 2), "placedAt": at, "seen": at.UnixMicro(), "note": nil})
	type flat struct {
		State          string
		Total          data.Decimal
		PlacedAt, Seen time.Time
		Note           *string
	}
	type withList struct {
		flat
		Skipped []string
	}
	option, want := avro.Rows(r.Client()), flat{"PAID", data.NewDecimal(-1250, 2), at, at, nil}
	serde := rows.Serde[flat](option)

	r.SetDown(true)
	if _, err := rows.Serde[flat](avro.Rows(r.Client())).Decode("t", record); !errors.Is(err, schema.ErrUnavailable) {
		t.Errorf("with the registry down: %v", err)
	}
	r.SetDown(false)
	if got, err := serde.Decode("t", record); err != nil || fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("got %v, %v", got, err)
	}
	if got, err := serde.DecodeWithHeaders("t", record[5:], func(string) []byte { return record[:5] }); err != nil || got.State != "PAID" {
		t.Errorf("with the id in a header: %v, %v", got, err)
	}
	if got, err := rows.Serde[withList](option).Decode("t", record); err != nil || fmt.Sprint(got.flat, got.Skipped) != fmt.Sprint(want, []string{"a"}) {
		t.Errorf("with a list: %v, %v", got, err)
	}
	if _, err := rows.Serde[struct{ Note string }](option).Decode("t", record); !strings.Contains(fmt.Sprint(err), "field Note") {
		t.Errorf("null in a string: %v", err)
	}
	if _, err := rows.Serde[struct{ State bool }](option).Decode("t", record); !strings.Contains(fmt.Sprint(err), "field State") {
		t.Errorf("an enum in a bool: %v", err)
	}
	for i := range record {
		if got, err := serde.Decode("t", record[:i]); err == nil {
			t.Errorf("the first %d bytes = %v", i, got)
		}
	}
}

func TestAvroRowsReadTheirOwnOutput(t *testing.T) {
	t.Parallel()
	type row struct {
		ID         int32
		Sum, Share data.Decimal
		Price      data.Decimal `row:",scale=2"`
		At         time.Time
		Day        time.Time `row:",date"`
		Ratio      float32
		OK         bool
		Body       string
	}
	client, day := registrytest.New().Client(), time.Unix(86400, 0).UTC()
	full := row{1, data.NewDecimal(-15, 1), data.NewDecimal(7, 30), data.NewDecimal(999, 2), day.Add(1), day, 0.5, true, "long"}
	partial := full
	partial.Body = ""
	for _, options := range [][]schema.Option{nil, {schema.UseLatest()}} {
		serde := rows.Serde[rows.Change[row]](avro.Rows(client, options...))
		for _, want := range []rows.Change[row]{
			{After: &full, Op: rows.Create, Source: rows.Source{Table: "t", Time: day}, Time: day},
			{After: &partial, Op: rows.Update, Unchanged: []string{"Body"}},
			{Before: &full, Op: rows.Delete},
		} {
			record, err := serde.Append(nil, "t", want)
			if err != nil {
				t.Fatal(err)
			}
			if got, err := serde.Decode("t", record); err != nil || !reflect.DeepEqual(got, want) {
				t.Errorf("got %+v, %v; want %+v", got, err, want)
			}
		}
	}
	keys := rows.Serde[data.Decimal](avro.Rows(client, schema.ForKey()), rows.Column("id"))
	a, _ := keys.Append(nil, "t", data.NewDecimal(15, 1))
	b, _ := keys.Append(nil, "t", data.NewDecimal(150, 2))
	if got, err := keys.Decode("t", b); err != nil || got.String() != "1.5" || !bytes.Equal(a, b) {
		t.Errorf("the keys %x and %x = %v, %v", a, b, got, err)
	}
	if _, err := rows.Serde[int](avro.Rows(client), rows.Column("a-b")).Append(nil, "u", 1); !strings.Contains(fmt.Sprint(err), "a-b") {
		t.Errorf("a column that Avro forbids: %v", err)
	}
}

func Example_avroRows() {
	type Order struct {
		ID    int64
		Total data.Decimal
	}
	client := registrytest.New().Client()
	keys := rows.Serde[int64](avro.Rows(client, schema.ForKey()))
	orders := rows.Serde[Order](avro.Rows(client))

	key, _ := keys.Append(nil, "orders", 7)
	value, _ := orders.Append(nil, "orders", Order{7, data.NewDecimal(1250, 2)})
	fmt.Println(keys.Decode("orders", key))
	fmt.Println(orders.Decode("orders", value))
	// Output:
	// 7 <nil>
	// {7 12.50} <nil>
}

// eightColumns has a total of type D, which is a decimal or a plain number.
type eightColumns[D any] struct {
	ID       int64     `avro:"id"       json:"id"`
	Customer int64     `avro:"customer" json:"customer"`
	Item     string    `avro:"item"     json:"item"`
	Quantity int32     `avro:"quantity" json:"quantity"`
	Total    D         `avro:"total"    json:"total"`
	Paid     bool      `avro:"paid"     json:"paid"`
	Note     *string   `avro:"note"     json:"note"`
	Placed   time.Time `avro:"placed"   json:"placed"`
}

// BenchmarkAvroRows compares typed rows with twmb/avro alone, and with encoding/json on the envelope and on its payload.
func BenchmarkAvroRows(b *testing.B) {
	b.Run("decimal", func(b *testing.B) {
		benchmarkRows[data.Decimal](b, `{"type":"bytes","logicalType":"decimal","precision":10,"scale":2}`, *big.NewRat(1999, 100))
	})
	b.Run("double", func(b *testing.B) { benchmarkRows[float64](b, `"double"`, 19.99) })
}

func benchmarkRows[Ours, Theirs any](b *testing.B, totalType string, total Theirs) {
	text := `{"type":"record","name":"Order","fields":[{"name":"id","type":"long"},{"name":"customer","type":"long"},
		{"name":"item","type":"string"},{"name":"quantity","type":"int"},{"name":"total","type":` + totalType + `},
		{"name":"paid","type":"boolean"},{"name":"note","type":["null","string"]},
		{"name":"placed","type":{"type":"long","logicalType":"timestamp-millis"}}]}`
	r, record := foreignRecord(b, text, &eightColumns[Theirs]{1234567, 4321, "keyboard", 3, total, true, new("leave at the door"), time.Now()})
	serde, alone := rows.Serde[eightColumns[Ours]](avro.Rows(r.Client())), lib.MustParse(text)
	row, _ := serde.Decode("t", record)
	envelope, _ := rows.Serde[eightColumns[Ours]]().Append(nil, "t", row)
	payload := envelope[bytes.LastIndex(envelope, []byte(`"payload":`))+len(`"payload":`) : len(envelope)-1]
	type raw = eightColumns[json.RawMessage]
	for _, c := range []struct {
		name   string
		decode func() error
	}{
		{"avro/rows", func() error { _, err := serde.Decode("t", record); return err }},
		{"avro/twmb", func() error { _, err := alone.Decode(record[5:], new(eightColumns[Theirs])); return err }},
		{"json/rows", func() error { _, err := serde.Decode("t", envelope); return err }},
		{"json/envelope", func() error { return json.Unmarshal(envelope, new(struct{ Payload raw })) }},
		{"json/payload", func() error { return json.Unmarshal(payload, new(raw)) }},
	} {
		b.Run(c.name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if err := c.decode(); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
