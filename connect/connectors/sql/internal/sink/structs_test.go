package sink

import (
	"testing"
	"time"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/connectjson"
	"github.com/weirstream/weir/schema/data"
	"github.com/weirstream/weir/schema/rows"
)

// written returns a Go value as a sink receives it from rows.Serde.
func written[T any](t *testing.T, v T, options ...rows.Option) plugin.Value {
	t.Helper()
	record, err := rows.Serde[T](options...).Append(nil, eventTopic, v)
	if err != nil {
		t.Fatal(err)
	}
	schema, payload, _ := connectjson.Split(record)
	s, _ := connectjson.Codec{}.ReadSchema(schema)
	value, err := connectjson.Codec{}.Read(s, payload)
	if err != nil {
		t.Fatal(err)
	}
	return plugin.Value{Schema: s, Data: value}
}

func TestStructsBecomeColumns(t *testing.T) {
	t.Parallel()
	type order struct {
		ID       int64
		Sum      data.Decimal
		Price    data.Decimal `row:",scale=2,precision=10"`
		PlacedAt time.Time
		Day      time.Time `row:",date"`
		Note     *string
	}
	at := time.Date(2026, 1, 2, 3, 4, 5, 678901000, time.UTC)
	row := order{1, data.NewDecimal(1250, 2), data.NewDecimal(999, 2), at, at, new("long")}
	update := row
	update.Price, update.Note = data.NewDecimal(1, 0), nil
	key := written(t, row.ID, rows.Column("id"))
	const columns = "db_main_orders(id,sum,price,placed_at,day,note): "

	e := newEventSink(t).start()
	e.mustWrite(&plugin.Record{Topic: eventTopic, Key: key, Value: written(t, row)})
	if got, want := e.dump(), columns+"1 12.50 9.99 2026-01-02 03:04:05.678901 2026-01-02 long"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	change := rows.Change[order]{Op: rows.Update, After: &update, Unchanged: []string{"Note"}}
	e.mustWrite(&plugin.Record{Topic: eventTopic, Offset: 1, Key: key, Value: written(t, change)})
	if got, want := e.dump(), columns+"1 12.50 1 2026-01-02 03:04:05.678901 2026-01-02 long"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestStructsKeepInfinity(t *testing.T) {
	t.Parallel()
	type period struct {
		ID    int64
		At    time.Time
		Day   time.Time `row:",date"`
		Milli time.Time `row:",millis"`
		Nano  time.Time `row:",nanos"`
	}
	row, err := rows.Serde[period]().Decode(eventTopic, []byte(
		`{"id":1,"at":"infinity","day":-2147472691,"milli":9223372036825200000,"nano":-9223372036854775000}`))
	if err != nil {
		t.Fatal(err)
	}
	row.At, row.Day, row.Milli, row.Nano = row.Day, row.Milli, row.Nano, row.At
	e := newEventSink(t).start()
	e.mustWrite(&plugin.Record{Topic: eventTopic, Key: written(t, row.ID, rows.Column("id")), Value: written(t, row)})
	if got, want := e.dump(), "db_main_orders(id,at,day,milli,nano): 1 -infinity infinity -infinity infinity"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
