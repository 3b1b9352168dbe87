package catalog

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstream/weir/connect/plugin"
)

// config returns the values whose keys start with prefix, with the prefix removed.
func (c *Catalog) config(values map[string]string, prefix string, keys []plugin.Key) plugin.Config {
	below := map[string]string{}
	for name, value := range values {
		if rest, ok := strings.CutPrefix(name, prefix); ok {
			below[rest] = value
		}
	}
	return plugin.NewConfig(keys, below)
}

// nullKey decides whether a null becomes the default of its field.
const nullKey = "replace.null.with.default"

// inherit returns the keys of a converter or a transform, with the connector's value of [nullKey] as their default if the connector
// declares it. Their own default is Kafka Connect's, true, with which a copy would get a value where its source has null.
func (c *Catalog) inherit(values map[string]string, keys []plugin.Key) []plugin.Key {
	isNullKey := func(k plugin.Key) bool { return k.Name == nullKey }
	connector, i := c.Connector(values["connector.class"]), slices.IndexFunc(keys, isNullKey)
	if connector == nil || i < 0 || !slices.ContainsFunc(connector.Keys, isNullKey) {
		return keys
	}
	keys = slices.Clone(keys)
	keys[i].Default = strconv.FormatBool(plugin.NewConfig(connector.Keys, values).Flag(nullKey))
	return keys
}

// decimalKey decides whether JSON has decimals as numbers or as bytes.
const decimalKey = "decimal.format"

// inheritDecimals returns the keys of a converter, with the default of [decimalKey] that a connector chooses by declaring that key. It
// applies only without schemas, where bytes lack their scale: 19.99 and 199.9 are both "B88=". Some consumers of Debezium's classes
// decode those, so such a connector has no default until it sets one of the two keys.
func (c *Catalog) inheritDecimals(values map[string]string, keys []plugin.Key, own plugin.Config) []plugin.Key {
	isDecimalKey := func(k plugin.Key) bool { return k.Name == decimalKey }
	class := strings.ToLower(strings.TrimSpace(values["connector.class"]))
	connector, i := c.Connector(values["connector.class"]), slices.IndexFunc(keys, isDecimalKey)
	if connector == nil || i < 0 || !slices.ContainsFunc(connector.Keys, isDecimalKey) || own.String("schemas.enable") == "" || own.Flag("schemas.enable") {
		return keys
	}
	keys = slices.Clone(keys)
	switch set := plugin.NewConfig(connector.Keys, values); {
	case set.Has(decimalKey):
		keys[i].Default = set.String(decimalKey)
	case strings.HasSuffix(class, "cdc"):
		keys[i].Default = "NUMERIC"
	case !set.Has("decimal.handling.mode"):
		keys[i].Default = ""
	}
	return keys
}

// Converters serialize and deserialize the key, value and headers of records.
type Converters struct{ Key, Value, Header plugin.Converter }

// Converters creates the converters of a task. The connector's configuration takes precedence over the worker's.
func (c *Catalog) Converters(connector, worker map[string]string) (Converters, error) {
	if own := c.Connector(connector["connector.class"]); own != nil && own.Converters != nil {
		worker = own.Converters(plugin.NewConfig(own.Keys, connector))
	}
	var converters Converters
	for _, part := range []struct {
		key, fallback string
		use           plugin.Use
		to            *plugin.Converter
	}{
		{"key.converter", "org.apache.kafka.connect.json.JsonConverter", plugin.ForKey, &converters.Key},
		{"value.converter", "org.apache.kafka.connect.json.JsonConverter", plugin.ForValue, &converters.Value},
		{"header.converter", "org.apache.kafka.connect.storage.SimpleHeaderConverter", plugin.ForHeader, &converters.Header},
	} {
		values := connector
		if values[part.key] == "" {
			values = worker
		}
		class := values[part.key]
		if class == "" {
			class = part.fallback
		}
		format := c.Format(class)
		if format == nil {
			return converters, fmt.Errorf("%s=%s: there is no such converter. %s", part.key, class, c.ConverterChoices())
		}
		keys := c.inheritDecimals(connector, c.inherit(connector, format.Keys), c.config(values, part.key+".", format.Keys))
		converter, err := format.New(c.config(values, part.key+".", keys), part.use)
		if err != nil {
			return converters, fmt.Errorf("%s: %w", part.key, err)
		}
		*part.to = converter
	}
	return converters, nil
}

// Stage is one transform and its optional predicate.
type Stage struct {
	Name, Class string
	Apply       plugin.Transform
	predicate   plugin.Predicate // nil to transform all records
	negate      bool
}

// Stages creates the transforms of a task, in order.
func (c *Catalog) Stages(values map[string]string) ([]Stage, error) {
	var stages []Stage
	for _, name := range split(values["transforms"]) {
		prefix := "transforms." + name + "."
		transformation := c.Transformation(values[prefix+"type"])
		if transformation == nil {
			return nil, fmt.Errorf("%stype=%s: there is no such transform", prefix, values[prefix+"type"])
		}
		apply, err := transformation.New(c.config(values, prefix, c.inherit(values, transformation.Keys)))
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
			if stage.predicate, err = condition.New(c.config(values, below, condition.Keys)); err != nil {
				return nil, fmt.Errorf("predicate %s: %w", p, err)
			}
		}
		stages = append(stages, stage)
	}
	return stages, nil
}

// Process applies the transform to a record that satisfies the predicate. It returns nil if the record is dropped.
func (s *Stage) Process(r *plugin.Record) (*plugin.Record, error) {
	if s.predicate != nil && s.predicate(r) == s.negate {
		return r, nil
	}
	return s.Apply(r)
}
