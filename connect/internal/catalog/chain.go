package catalog

import (
	"fmt"
	"strings"

	"github.com/weirstream/weir/connect/plugin"
)

// config returns the values below a prefix.
func (c *Catalog) config(values map[string]string, prefix string, keys []plugin.Key) plugin.Config {
	below := map[string]string{}
	for name, value := range values {
		if rest, ok := strings.CutPrefix(name, prefix); ok {
			below[rest] = value
		}
	}
	return plugin.NewConfig(keys, below)
}

// Converters turn the parts of records into bytes and back.
type Converters struct{ Key, Value, Header plugin.Converter }

// Converters makes the converters of a task: those that the connector names, and else
// those of the worker.
func (c *Catalog) Converters(connector, worker map[string]string) (Converters, error) {
	var made Converters
	for _, part := range []struct {
		key, otherwise string
		use            plugin.Use
		to             *plugin.Converter
	}{
		{"key.converter", "org.apache.kafka.connect.json.JsonConverter", plugin.ForKey, &made.Key},
		{"value.converter", "org.apache.kafka.connect.json.JsonConverter", plugin.ForValue, &made.Value},
		{"header.converter", "org.apache.kafka.connect.storage.SimpleHeaderConverter", plugin.ForHeader, &made.Header},
	} {
		values := connector
		if values[part.key] == "" {
			values = worker
		}
		class := values[part.key]
		if class == "" {
			class = part.otherwise
		}
		format := c.Format(class)
		if format == nil {
			return made, fmt.Errorf("%s=%s: there is no such converter. %s", part.key, class, c.ConverterChoices())
		}
		converter, err := format.New(c.config(values, part.key+".", format.Keys), part.use)
		if err != nil {
			return made, fmt.Errorf("%s: %w", part.key, err)
		}
		*part.to = converter
	}
	return made, nil
}

// Stage is one transform and the records that it applies to.
type Stage struct {
	Name, Class string
	Apply       plugin.Transform
	only        plugin.Predicate // nil for all
	negate      bool
}

// Stages makes the transforms of a task, in their order.
func (c *Catalog) Stages(values map[string]string) ([]Stage, error) {
	var stages []Stage
	for _, name := range split(values["transforms"]) {
		prefix := "transforms." + name + "."
		transformation := c.Transformation(values[prefix+"type"])
		if transformation == nil {
			return nil, fmt.Errorf("%stype=%s: there is no such transform", prefix, values[prefix+"type"])
		}
		apply, err := transformation.New(c.config(values, prefix, transformation.Keys))
		if err != nil {
			return nil, fmt.Errorf("transform %s: %w", name, err)
		}
		stage := Stage{Name: name, Class: transformation.Class, Apply: apply, negate: strings.EqualFold(values[prefix+"negate"], "true")}
		if p := values[prefix+"predicate"]; p != "" {
			below := "predicates." + p + "."
			condition := c.Condition(values[below+"type"])
			if condition == nil {
				return nil, fmt.Errorf("%stype=%s: there is no such predicate", below, values[below+"type"])
			}
			if stage.only, err = condition.New(c.config(values, below, condition.Keys)); err != nil {
				return nil, fmt.Errorf("predicate %s: %w", p, err)
			}
		}
		stages = append(stages, stage)
	}
	return stages, nil
}

// Pass gives a record to the stage, which returns nil for one that it drops.
func (s *Stage) Pass(r *plugin.Record) (*plugin.Record, error) {
	if s.only != nil && s.only(r) == s.negate {
		return r, nil
	}
	return s.Apply(r)
}
