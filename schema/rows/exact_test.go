package rows_test

import (
	"reflect"
	"testing"
	"time"

	"github.com/weirstream/weir/internal/schema/exact"
	"github.com/weirstream/weir/schema/data"
	"github.com/weirstream/weir/schema/rows"
)

func TestExactValuesArePreferred(t *testing.T) {
	type row struct {
		PlacedAt time.Time     `row:",millis"`
		Born     time.Time     `row:",date"`
		Opens    time.Duration `row:",millis"`
		Span     time.Duration `row:",micros"`
		Total    *data.Decimal
		Millis   int64
	}
	const lossy = `{"placed_at":1123,"born":0,"opens":1123,"span":5,"total":0.1,"millis":1123}`
	values := map[string]string{
		"placed_at": "1970-01-01T00:00:01.123456Z", "born": "0000-00-00", "opens": "00:00:01.123456", "span": "P1M",
		"total": "0.10000000000000000001", "millis": "1970-01-01T00:00:01.123456Z", "unread": "1",
	}
	total, _ := data.ParseDecimal(values["total"])
	want := row{PlacedAt: time.UnixMicro(1123456).UTC(), Opens: 1123456 * time.Microsecond, Span: 5 * time.Microsecond, Total: &total, Millis: 1123}
	headers := func(name, record string) func(string) []byte {
		return func(key string) []byte {
			if key != name {
				return nil
			}
			return []byte(exact.Seal(exact.Format(values), []byte(record)))
		}
	}
	if got, err := rows.Serde[row]().DecodeWithHeaders("t", []byte(lossy), headers(exact.Row, lossy)); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v", got, err)
	}
	plain, err := rows.Serde[row]().DecodeWithHeaders("t", []byte(lossy), headers(exact.Row, "another record"))
	if err != nil || !plain.PlacedAt.Equal(time.UnixMilli(1123)) {
		t.Errorf("got %+v, %v with the header of another record", plain, err)
	}
	const update, deletion = `{"op":"u","before":` + lossy + `,"after":` + lossy + `}`, `{"op":"d","before":` + lossy + `,"after":null}`
	for _, c := range []struct {
		record, header string
		before, after  *row
	}{{update, exact.Row, &plain, &want}, {update, exact.Before, &want, &plain}, {deletion, exact.Row, &want, nil}} {
		got, err := rows.Serde[rows.Change[row]]().DecodeWithHeaders("t", []byte(c.record), headers(c.header, c.record))
		if err != nil || !reflect.DeepEqual(got.Before, c.before) || !reflect.DeepEqual(got.After, c.after) {
			t.Errorf("%s with %s: got %+v and %+v, %v", c.record, c.header, got.Before, got.After, err)
		}
	}
}
