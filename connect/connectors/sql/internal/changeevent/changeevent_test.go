package changeevent

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/retype"
	"github.com/weirstream/weir/internal/schema/toast"
)

// The values that postgres-cdc sends are tested against real servers in conformance/databases. These are the other sources' values,
// extensions, and malformed records.
func TestConvert(t *testing.T) {
	t.Parallel()
	const pg, my = database.PostgreSQL, database.MySQL
	named := func(name string, fields ...string) *plugin.Schema {
		s := &plugin.Schema{Name: prefix + name}
		for _, f := range fields {
			s.Fields = append(s.Fields, plugin.Field{Name: f})
		}
		return s
	}
	geometry := named("data.geometry.Geometry", "wkb", "srid")
	for _, c := range []struct {
		db           database.Kind
		schema       *plugin.Schema
		data         any
		column, want string
	}{
		{pg, nil, int64(1), "date", "1970-01-02 00:00:00"},
		{pg, nil, int64(1) << 40, "date", "too large"},
		{pg, named("time.MicroTimestamp"), int64(infiniteTime), "timestamp", "infinity"},
		{my, named("time.MicroTimestamp"), int64(math.MinInt64), "datetime", "no infinite dates"},
		{my, named("time.MicroTime"), int64(-30*time.Hour-time.Second/2) / 1000, "time", "-30:00:00.5"},
		{my, named("time.MicroTime"), int64(math.MaxInt64), "time", "beyond 838 hours"},
		{pg, named("time.MicroDuration"), int64(1500), "time without time zone", "00:00:00.0015"},
		{pg, named("time.MicroDuration"), int64(-1), "interval", "-1 microseconds"},
		{pg, named("time.NanoDuration"), int64(1500), "interval", "1.500 microseconds"},
		{pg, named("time.NanoDuration"), int64(1500), "bigint", "1500"},
		{pg, retype.Counting("duration", time.Millisecond), int64(2), "interval", "2000 microseconds"},
		{pg, retype.Counting("duration", time.Second), int64(math.MaxInt64), "time", "beyond 838 hours"},
		{pg, retype.Counting("timestamp", time.Second), int64(61), "timestamptz", "1970-01-01 00:01:01"},
		{pg, retype.Counting("timestamp", time.Second), int64(math.MaxInt64), "timestamptz", "infinity"},
		{my, named("time.ZonedTime"), "01:00:00+02:00", "time", "23:00:00"},
		{my, named("time.Year"), int32(2026), "year", "2026"},
		{pg, named("time.ZonedTimestamp"), "2026-01-01T01:00:00.5+02:00", "timestamp", "2025-12-31 23:00:00.5"},
		{pg, named("time.IsoDate"), "2026-02-29Z", "date", "2026-02-29Z"},
		{pg, named("data.VariableScaleDecimal"), plugin.Struct{int32(1), []byte{0xff}}, "numeric", "-0.1"},
		{pg, named("data.VariableScaleDecimal"), plugin.Struct{int32(math.MinInt32), []byte{1}}, "numeric", "malformed"},
		{pg, named("data.Json"), `{"a":"\"","b":null}`, "hstore", `"a"=>"\"","b"=>NULL`},
		{my, &plugin.Schema{Kind: plugin.List, Elem: named("time.Date")}, []any{int32(20516), nil}, "json", "[2026-03-04 00:00:00 +0000 UTC <nil>]"},
		{my, &plugin.Schema{Kind: plugin.List, Elem: named("time.MicroTimestamp")}, []any{int64(math.MaxInt64)}, "json", "[infinity]"},
		{pg, named("data.Json"), `[]`, "hstore", "want a JSON object"},
		{pg, named("data.Json"), `{"a":1}`, "hstore", "holds text"},
		{pg, geometry, plugin.Struct{[]byte{1, 1, 0, 0, 0, 9}, int32(4326)}, "geometry", "0101000020e610000009"},
		{my, geometry, plugin.Struct{[]byte{1, 1}, int32(2)}, "geometry", "[2 0 0 0 1 1]"},
		{pg, geometry, plugin.Struct{[]byte{1}, nil}, "geometry", "malformed"},
		{pg, geometry, plugin.Struct{[]byte{1}, nil}, "box", "malformed"},
	} {
		got, err := Types{Database: c.db}.Convert(c.schema, c.data, c.column)
		if text := fmt.Sprint(got); err == nil && !strings.HasPrefix(text, c.want) || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%v into %s: got %s, %v; want %s", c.data, c.column, text, err, c.want)
		}
	}
}

func TestPlaceholderMatchesNoOrdinaryValue(t *testing.T) {
	t.Parallel()
	p, err := toast.NewPlaceholder(toast.DefaultPlaceholder)
	if err != nil {
		t.Fatal(err)
	}
	for _, data := range []any{
		"", toast.DefaultPlaceholder + " ",
		[]byte{},
		[]any{},
		[]any{nil},
		[]any{toast.DefaultPlaceholder, "a"},
		[]any{plugin.Struct{0.0}},
		make([]any, len(toast.DefaultPlaceholder)),
		map[string]any{"value": map[string]any{}},
		plugin.Struct{[]any{}},
		plugin.Decimal{},
		math.NaN(),
	} {
		if p.Matches(nil, data) {
			t.Errorf("%#v matches the placeholder", data)
		}
	}
	if off, _ := toast.NewPlaceholder(""); off.Matches(nil, "") {
		t.Error("an empty placeholder matches")
	}
}
