package retype

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/schema/data"
)

func TestPlan(t *testing.T) {
	t.Parallel()
	of := func(k data.Kind, name string) *data.Schema { return &data.Schema{Kind: k, Name: name} }
	debezium := func(k data.Kind, name string) *data.Schema { return of(k, debeziumTime+name) }
	decimal := func(scale, precision string) *data.Schema {
		return &data.Schema{Kind: data.Bytes, Name: data.DecimalName, Params: map[string]string{"scale": scale, precisionParam: precision}}
	}
	var (
		millis, micros = debezium(data.Int64, "Timestamp"), debezium(data.Int64, "MicroTimestamp")
		nanos, days    = debezium(data.Int64, "NanoTimestamp"), debezium(data.Int32, "Date")
		zoned, span    = debezium(data.String, "ZonedTimestamp"), debezium(data.Int64, "NanoDuration")
		connect, text  = of(data.Int64, data.TimestampName), of(data.String, "")
		variable       = &data.Schema{Kind: data.Object, Name: variableName, Fields: []data.Field{{Name: "scale"}, {Name: "value"}}}
		unchanged      = DecimalOf([]byte(Unavailable), 0)
		price          = data.NewDecimal(1999, 2)
	)
	for _, c := range []struct {
		from, to *data.Schema
		value    any
		want     string // the result, or after an exclamation mark a part of the error
	}{
		{micros, millis, int64(-3000), "-3"},
		{micros, millis, int64(-3001), "!truncate it"},
		{millis, nanos, int64(1 << 60), "!out of range"},
		{micros, millis, int64(latestMillis), "9223372036825200000"},
		{micros, days, int64(earliestMillis), "-2147472691"},
		{days, zoned, int32(latestDay), "infinity"},
		{micros, debezium(data.Int32, "Timestamp"), int64(latestMillis), "!infinite"},
		{span, debezium(data.Int64, "MicroDuration"), int64(latestMillis), "!too large"},
		{&data.Schema{Kind: data.Int64, Params: map[string]string{AvroParam: "local-timestamp-micros"}}, millis, int64(3000), "3"},
		{days, millis, int32(-1), "-86400000"},
		{millis, days, int64(86400000), "1"},
		{millis, days, int64(86400000) << 32, "!out of range"},
		{millis, days, true, "!Go type bool"},
		{Counting("timestamp", time.Second), connect, int64(1), "1970-01-01 00:00:01 +0000 UTC"},
		{connect, micros, time.UnixMicro(2500), "2000"},
		{zoned, millis, "1970-01-01T01:00:01+01:00", "1000"},
		{zoned, millis, "-infinity", "-9223372036832400000"},
		{zoned, millis, "+10000-01-01T00:00:00Z", "253402300800000"},
		{zoned, millis, "soon", "!ISO 8601"},
		{micros, zoned, int64(1), "1970-01-01T00:00:00.000001Z"},
		{span, debezium(data.Int32, "Time"), int64(time.Hour), "3600000"},
		{span, of(data.Int32, data.TimeName), int64(25 * time.Hour), "!25h0m0s does not fit"},
		{span, millis, nil, "!cannot be written"},
		{debezium(data.Int32, "Year"), days, nil, "!cannot be written"},
		{millis, decimal("0", ""), nil, "!cannot be written"},
		{of(data.Int64, ""), micros, int64(7), "7"},
		{micros, of(data.Int64, ""), int64(7), "7"},

		{decimal("2", ""), decimal("4", "6"), price, "19.9900"},
		{decimal("2", ""), decimal("4", "5"), price.Neg(), "!5 digits"},
		{decimal("2", ""), decimal("1", ""), price, "!1 decimal places"},
		{decimal("2", ""), decimal("", ""), price, "19.99"},
		{decimal("2", ""), decimal("2", "4"), data.Decimal{}, "0.00"},
		{decimal("2", ""), decimal("99999", ""), nil, "!beyond the limit"},
		{decimal("2", "1"), decimal("2", "1"), price, "19.99"},
		{variable, decimal("0", "4"), data.Struct{int32(0), []byte(Unavailable)}, unchanged.String()},
		{text, decimal("0", "4"), Unavailable, unchanged.String()},
		{decimal("0", ""), text, unchanged, Unavailable},
		{decimal("2", ""), text, price, "19.99"},
		{decimal("2", ""), variable, price, "[2 [7 207]]"},
		{decimal("2", ""), of(data.Bytes, ""), nil, "!cannot be written"},
		{of(data.Bytes, ""), decimal("2", ""), nil, "!cannot be written"},
		{text, decimal("3", ""), "19.99", "19.990"},
		{text, variable, "many", "!not a decimal"},
		{of(data.Int8, ""), decimal("1", ""), int8(3), "3.0"},
		{of(data.Float32, ""), decimal("2", ""), float32(19.99), "19.99"},
		{of(data.Float64, ""), decimal("2", ""), math.NaN(), "!not a decimal"},
		{variable, decimal("3", ""), data.Struct{int32(2), []byte{7, 207}}, "19.990"},
		{variable, decimal("3", ""), data.Struct{int32(1 << 30), []byte{1}}, "!beyond the limit"},
		{variable, decimal("3", ""), data.Struct{}, "!does not match"},
	} {
		got := c.value
		_, convert, err := Plan(c.from, c.to)
		if err == nil && convert != nil {
			got, err = convert(got)
		}
		if want, fails := strings.CutPrefix(c.want, "!"); fails != (err != nil) || fails && !strings.Contains(err.Error(), want) ||
			!fails && fmt.Sprint(got) != want {
			t.Errorf("%v from %s to %s: got %v, %v; want %s", c.value, c.from.Name, c.to.Name, got, err, c.want)
		}
	}
}
