package transform

import (
	"errors"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/plugin"
)

// insertField is the InsertField transform, which adds record metadata or a static value as fields.
func insertField() []plugin.Transformation {
	const suffixDoc = " End the name with ! for a required field, with ? for an optional one, which is the default."
	keys := []plugin.Key{
		{Name: "topic.field", Doc: "Field for the topic." + suffixDoc},
		{Name: "partition.field", Doc: "Field for the partition." + suffixDoc},
		{Name: "offset.field", Doc: "Field for the offset (sinks only)." + suffixDoc},
		{Name: "timestamp.field", Doc: "Field for the record timestamp." + suffixDoc},
		{Name: "static.field", Doc: "Field for a static value." + suffixDoc},
		{Name: "static.value", Doc: "The static value."},
		replaceNullKey(),
	}
	return keyAndValue("InsertField", keys, func(c plugin.Config) (valueFunc, error) {
		x := inserter{defaults: c.Flag("replace.null.with.default"), schemas: schemaCache{}}
		fixed := c.String("static.value")
		x.add(c.String("topic.field"), plugin.Schema{Kind: plugin.String}, func(r *plugin.Record) any { return r.Topic })
		x.add(c.String("partition.field"), plugin.Schema{Kind: plugin.Int32}, func(r *plugin.Record) any {
			if r.Partition == plugin.AnyPartition {
				return nil
			}
			return r.Partition
		})
		x.add(c.String("offset.field"), plugin.Schema{Kind: plugin.Int64}, func(r *plugin.Record) any { return r.Offset })
		x.add(c.String("timestamp.field"), plugin.Schema{Kind: plugin.Int64, Name: plugin.TimestampName, Version: 1}, func(r *plugin.Record) any {
			if r.Time.IsZero() {
				return nil
			}
			return r.Time
		})
		x.add(c.String("static.field"), plugin.Schema{Kind: plugin.String}, func(*plugin.Record) any { return fixed })
		if len(x.new) == 0 {
			return nil, errors.New("no field to insert; set topic.field, partition.field, offset.field, timestamp.field or static.field")
		}
		if c.Has("static.field") && !c.Has("static.value") {
			return nil, errors.New("static.field needs static.value")
		}
		return x.apply, nil
	})
}

type insertion struct {
	field plugin.Field
	value func(*plugin.Record) any
}

type inserter struct {
	new      []insertion
	defaults bool
	schemas  schemaCache
}

func (x *inserter) add(name string, s plugin.Schema, value func(*plugin.Record) any) {
	if name == "" {
		return
	}
	required := strings.HasSuffix(name, "!")
	s.Optional = !required
	name = strings.TrimRight(name, "!?")
	x.new = append(x.new, insertion{field: plugin.Field{Name: name, Schema: &s}, value: value})
}

func (x *inserter) apply(r *plugin.Record, v plugin.Value) (plugin.Value, error) {
	if v.Data == nil {
		return v, nil
	}
	data, object, err := fields(v)
	if err != nil {
		return v, err
	}
	if object != nil {
		for _, n := range x.new {
			if value := n.value(r); value != nil {
				object[n.field.Name] = schemalessTime(value)
			}
		}
		return plugin.Value{Data: object}, nil
	}
	s, err := x.schemas.get(v.Schema, func() (*plugin.Schema, error) {
		all := slices.Clone(v.Schema.Fields)
		for _, n := range x.new {
			all = append(all, n.field)
		}
		return withFields(v.Schema, all), nil
	})
	next := make(plugin.Struct, 0, len(s.Fields))
	for i := range data {
		next = append(next, fieldOf(v.Schema, data, i, x.defaults))
	}
	for _, n := range x.new {
		next = append(next, n.value(r))
	}
	return plugin.Value{Schema: s, Data: next}, err
}
