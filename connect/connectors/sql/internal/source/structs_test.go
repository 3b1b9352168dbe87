package source

import (
	"fmt"
	"testing"
	"time"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/connectjson"
	"github.com/weirstream/weir/schema/data"
	"github.com/weirstream/weir/schema/rows"
)

// received returns what rows.Serde reads from a value that JsonConverter wrote.
func received[T any](t *testing.T, v plugin.Value) T {
	t.Helper()
	record, _ := connectjson.Codec{}.AppendSchema([]byte(connectjson.BeforeSchema), v.Schema)
	record, _ = connectjson.Codec{}.Append(append(record, connectjson.BeforePayload...), v.Schema, v.Data)
	row, err := rows.Serde[T]().Decode("t", append(record, '}'))
	if err != nil {
		t.Fatal(err)
	}
	return row
}

func TestRowsBecomeStructs(t *testing.T) {
	t.Parallel()
	type order struct {
		Total, Ratio data.Decimal
		Paid         bool
		Day, Clock   time.Time
		PlacedAt     time.Time `row:",micros"`
		Note         *string
	}
	_, url := newTestDB(t, "CREATE TABLE orders (id INTEGER PRIMARY KEY, total DECIMAL(10,2), ratio NUMERIC, paid BOOLEAN, "+
		"day DATE, clock TIME, PLACED_AT TIMESTAMP, note TEXT)",
		"INSERT INTO orders VALUES (7, 19.99, 0.125, 1, '2026-01-02', '01:02:03', '2026-01-02 03:04:05.678', NULL)")
	const want = "7 {19.99 0.125 true 2026-01-02 00:00:00 +0000 UTC 1970-01-01 01:02:03 +0000 UTC 2026-01-02 03:04:05.678 +0000 UTC <nil>}"
	for _, setting := range []string{
		"numeric.mapping=none", "numeric.mapping=best_fit", "timestamp.granularity=micros_long", "timestamp.granularity=micros_string",
		"timestamp.granularity=nanos_iso_datetime_string",
	} {
		w := newWorker(t, url, "mode=bulk", "key.mode=primary_key", "table.whitelist=orders", setting)
		b, err := w.step(w.open())
		if err != nil || len(b.Records) != 1 {
			t.Fatalf("%s: %+v, %v", setting, b, err)
		}
		if got := fmt.Sprint(received[int64](t, b.Records[0].Key), received[order](t, b.Records[0].Value)); got != want {
			t.Errorf("%s: got %s, want %s", setting, got, want)
		}
	}
}
