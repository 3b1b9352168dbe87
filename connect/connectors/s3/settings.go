package s3

import (
	"errors"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/connectors/s3/internal/format"
	"github.com/weirstream/weir/connect/connectors/s3/internal/partitioner"
	"github.com/weirstream/weir/connect/convert"
	"github.com/weirstream/weir/connect/plugin"
)

// maxViews counts the keys, the headers and the values.
const maxViews = 3

// view is a part of the records that is written to objects of its own.
type view struct {
	format    format.Format
	extension string
	of        func(*plugin.Record) plugin.Value
}

// settings is the parsed configuration, except for that of the bucket.
type settings struct {
	names      *partitioner.Partitioner
	views      []view // the values come last
	tombstones string // behavior.on.null.values
	flushSize  int
	maxBytes   int64
	interval   time.Duration // rotate.interval.ms
	schedule   time.Duration // rotate.schedule.interval.ms
	// followsRetention says that the latter is not set, so that each topic's retention decides.
	followsRetention bool
}

func newSettings(c plugin.Config) (*settings, error) {
	names, err := partitioner.New(c)
	if err != nil {
		return nil, err
	}
	s := &settings{
		names: names, tombstones: strings.ToLower(strings.TrimSpace(c.String("behavior.on.null.values"))),
		flushSize: int(c.Int("flush.size")), maxBytes: c.Int("s3.buffer.bytes"),
		interval: c.Duration("rotate.interval.ms"), schedule: c.Duration(scheduleKey), followsRetention: !c.Has(scheduleKey),
	}
	if s.tombstones == "write" && !c.Flag("store.kafka.keys") {
		return nil, errors.New("behavior.on.null.values=write writes the keys of tombstones; set store.kafka.keys=true")
	}
	for _, v := range []struct {
		enabled            bool
		key, column, infix string
		of                 func(*plugin.Record) plugin.Value
	}{
		{c.Flag("store.kafka.keys"), "keys.format.class", "key", ".keys", func(r *plugin.Record) plugin.Value { return r.Key }},
		{c.Flag("store.kafka.headers"), "headers.format.class", "headers", ".headers", headerView()},
		{true, "format.class", "value", "", func(r *plugin.Record) plugin.Value { return r.Value }},
	} {
		if !v.enabled {
			continue
		}
		f, err := format.New(c, v.key, v.column)
		if err != nil {
			return nil, err
		}
		s.views = append(s.views, view{format: f, extension: v.infix + f.Extension(), of: v.of})
	}
	return s, nil
}

// headerView returns a function that lists the headers of a record, with their values as text.
func headerView() func(*plugin.Record) plugin.Value {
	text := &plugin.Schema{Kind: plugin.String}
	schema := &plugin.Schema{Kind: plugin.List, Elem: &plugin.Schema{
		Kind: plugin.Object, Fields: []plugin.Field{{Name: "key", Schema: text}, {Name: "value", Schema: text.OrNull()}},
	}}
	return func(r *plugin.Record) plugin.Value {
		list := make([]any, len(r.Headers))
		for i, h := range r.Headers {
			var value any
			if !h.Value.IsNull() {
				value = convert.Text(h.Value)
			}
			list[i] = plugin.Struct{h.Name, value}
		}
		return plugin.Value{Schema: schema, Data: list}
	}
}

// deadline returns when objects that are opened now are due by the clock, or zero if they never are.
func (s *settings) deadline(now time.Time) (due time.Time) {
	if s.schedule > 0 {
		year, month, day := now.In(s.names.Zone()).Date()
		midnight := time.Date(year, month, day, 0, 0, 0, 0, s.names.Zone())
		due = midnight.Add(now.Sub(midnight).Truncate(s.schedule) + s.schedule)
		if tomorrow := midnight.AddDate(0, 0, 1); due.After(tomorrow) {
			due = tomorrow
		}
	}
	if end := now.Add(s.interval); s.interval > 0 && s.names.UsesClock() && (due.IsZero() || end.Before(due)) {
		return end
	}
	return due
}
