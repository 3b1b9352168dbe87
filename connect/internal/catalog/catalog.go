// Package catalog looks up a worker's plugins by name, validates connector configurations, and builds
// the converters and transforms that they specify.
package catalog

import (
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/convert"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/connect/transform"
)

// Catalog holds the plugins of a worker. It is immutable.
type Catalog struct {
	Connectors []plugin.Connector
	Formats    []plugin.Format
	Transforms []plugin.Transformation
	Predicates []plugin.Condition
}

// New returns a catalog with the given connectors and converters, and the built-in converters, transforms and predicates.
func New(connectors []plugin.Connector, formats ...plugin.Format) *Catalog {
	formats = slices.Concat(convert.Formats(), formats)
	return &Catalog{Connectors: connectors, Formats: formats, Transforms: transform.All(), Predicates: transform.Predicates()}
}

// Connector finds a connector by its connector.class value.
func (c *Catalog) Connector(class string) *plugin.Connector {
	return find(c.Connectors, class, connectorNames)
}

// Format finds a converter.
func (c *Catalog) Format(class string) *plugin.Format {
	return find(c.Formats, class, formatNames)
}

// ConverterChoices lists the supported converters, for the error about an unknown one.
func (c *Catalog) ConverterChoices() string {
	return "Supported converters: " + shortNames(c.Formats, func(f *plugin.Format) string { return f.Class }) +
		". CloudEvents is not supported."
}

func shortNames[T any](all []T, class func(*T) string) string {
	var names []string
	for i := range all {
		name, _, _ := strings.Cut(shortName(class(&all[i])), "$")
		names = append(names, name)
	}
	slices.Sort(names)
	return strings.Join(slices.Compact(names), ", ")
}

// Transformation finds a transform.
func (c *Catalog) Transformation(class string) *plugin.Transformation {
	return find(c.Transforms, class, transformNames)
}

// Condition finds a predicate.
func (c *Catalog) Condition(class string) *plugin.Condition {
	return find(c.Predicates, class, predicateNames)
}

func connectorNames(x *plugin.Connector) []string { return append([]string{x.Class}, x.Aliases...) }

func formatNames(x *plugin.Format) []string { return append([]string{x.Class}, x.Aliases...) }

func transformNames(x *plugin.Transformation) []string {
	return append([]string{x.Class}, x.Aliases...)
}

func predicateNames(x *plugin.Condition) []string { return append([]string{x.Class}, x.Aliases...) }

// find matches a fully qualified class name, a simple name, or a simple name without its Connector or Converter suffix:
// FileStreamSource for org.apache.kafka.connect.file.FileStreamSourceConnector.
func find[T any](all []T, class string, names func(*T) []string) *T {
	class = strings.TrimSpace(class)
	if class == "" {
		return nil
	}
	for _, matches := range []func(name string) bool{
		func(name string) bool { return name == class },
		func(name string) bool { return shortName(name) == class },
		func(name string) bool {
			short := shortName(name)
			return strings.TrimSuffix(short, "Connector") == class || strings.TrimSuffix(short, "Converter") == class
		},
	} {
		for i := range all {
			if slices.ContainsFunc(names(&all[i]), matches) {
				return &all[i]
			}
		}
	}
	return nil
}

func shortName(class string) string { return class[strings.LastIndexByte(class, '.')+1:] }

// Kind returns the connector type as Kafka Connect names it.
func Kind(c *plugin.Connector) string {
	switch {
	case c == nil:
		return "unknown"
	case c.Source != nil:
		return "source"
	}
	return "sink"
}
