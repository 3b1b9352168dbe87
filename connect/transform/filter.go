package transform

import "github.com/weirstream/weir/connect/plugin"

// filter is the Filter transform, which drops every record. It is meant to be used with a predicate.
func filter() plugin.Transformation {
	return plugin.Transformation{Class: classPrefix + "Filter", New: func(plugin.Config) (plugin.Transform, error) {
		return func(*plugin.Record) (*plugin.Record, error) { return nil, nil }, nil
	}}
}
