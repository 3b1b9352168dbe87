package change

import (
	"errors"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/connectors/internal/debezium"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/table"
	"github.com/weirstream/weir/connect/plugin"
)

const timePrefix = "io.debezium.time."

var (
	errNoSuchDay   = unsendable("the calendar has no such day")
	errNotClock    = errors.New("the TIME is not a time of day; set time.precision.mode=adaptive_time_microseconds")
	errNanoseconds = errors.New("the year is out of range for nanoseconds; set time.precision.mode=microseconds")
	errZeroInKey   = errors.New("the date has a zero year, month or day, so different rows would get the same key; " +
		"name other columns in message.key.columns, or set errors.tolerance=all to skip such rows")
)

func temporalCodec(c *table.Column, mode string) codec {
	switch c.Type {
	case table.Year:
		return newCodec(plugin.Int32, timePrefix+"Year", asInteger[int32])
	case table.Time:
		return timeCodec(mode)
	case table.Date:
		return dateCodec(c, mode)
	case table.DateTime:
		return dateTimeCodec(c, mode)
	default:
		return formattedCodec(c, "ZonedTimestamp", strings.TrimSuffix("2006-01-02T15:04:05."+strings.Repeat("0", c.Scale), ".")+"Z07:00")
	}
}

// calendarCodec returns the codec for a type with a date. A zero date is null, or the epoch in a NOT NULL column.
func calendarCodec(c *table.Column, kind plugin.Kind, name string, convert func(time.Time) (any, error)) codec {
	return codec{debezium.Named(kind, name), func(cell table.Cell) (any, error) {
		if cell.IsZeroDate() {
			if c.Nullable {
				return nil, nil
			}
			return convert(time.Unix(0, 0).UTC())
		}
		t, ok := cell.Time()
		if !ok {
			return nil, errNoSuchDay
		}
		return convert(t)
	}}
}

// distinctDates returns the converter for a key column. It rejects dates such as 2020-00-00, which all become one value.
func distinctDates(c *table.Column, convert converter) converter {
	if c.Type != table.Date && c.Type != table.DateTime {
		return convert
	}
	return func(cell table.Cell) (any, error) {
		if cell.Number != 0 && cell.IsZeroDate() {
			return nil, errZeroInKey
		}
		return convert(cell)
	}
}

func formattedCodec(c *table.Column, name, layout string) codec {
	return calendarCodec(c, plugin.String, timePrefix+name, func(t time.Time) (any, error) { return t.Format(layout), nil })
}

func dateCodec(c *table.Column, mode string) codec {
	switch mode {
	case "connect":
		return calendarCodec(c, plugin.Int32, plugin.DateName, func(t time.Time) (any, error) { return t, nil })
	case "isostring":
		return formattedCodec(c, "IsoDate", "2006-01-02Z")
	}
	return calendarCodec(c, plugin.Int32, timePrefix+"Date", func(t time.Time) (any, error) { return int32(t.Unix() / 86400), nil })
}

func dateTimeCodec(c *table.Column, mode string) codec {
	switch {
	case mode == "connect":
		return calendarCodec(c, plugin.Int64, plugin.TimestampName, func(t time.Time) (any, error) { return t.Truncate(time.Millisecond), nil })
	case mode == "isostring":
		return formattedCodec(c, "IsoTimestamp", time.RFC3339Nano)
	case mode == "nanoseconds":
		return calendarCodec(c, plugin.Int64, timePrefix+"NanoTimestamp", func(t time.Time) (any, error) {
			if !time.Unix(0, t.UnixNano()).Equal(t) {
				return nil, errNanoseconds
			}
			return t.UnixNano(), nil
		})
	case mode != "microseconds" && c.Scale <= 3:
		return calendarCodec(c, plugin.Int64, timePrefix+"Timestamp", func(t time.Time) (any, error) { return t.UnixMilli(), nil })
	}
	return calendarCodec(c, plugin.Int64, timePrefix+"MicroTimestamp", func(t time.Time) (any, error) { return t.UnixMicro(), nil })
}

// timeCodec returns the codec for TIME, which ranges from -838 to 838 hours.
func timeCodec(mode string) codec {
	clock := func(kind plugin.Kind, name string, convert func(time.Time) any) codec {
		return codec{debezium.Named(kind, name), func(cell table.Cell) (any, error) {
			if cell.Number < 0 || cell.Number >= (24*time.Hour).Microseconds() {
				return nil, errNotClock
			}
			return convert(time.UnixMicro(cell.Number).UTC()), nil
		}}
	}
	switch mode {
	case "connect":
		return clock(plugin.Int32, plugin.TimeName, func(t time.Time) any { return t.Truncate(time.Millisecond) })
	case "isostring":
		return clock(plugin.String, timePrefix+"IsoTime", func(t time.Time) any { return t.Format("15:04:05.999999Z") })
	case "nanoseconds":
		return newCodec(plugin.Int64, timePrefix+"NanoTime", func(cell table.Cell) any { return cell.Number * 1000 })
	}
	return newCodec(plugin.Int64, timePrefix+"MicroTime", asInteger[int64])
}
