package transform

import "github.com/weirstream/weir/connect/plugin"

// recordIsTombstone is the RecordIsTombstone predicate, which matches records with a null value.
func recordIsTombstone() plugin.Condition {
	return plugin.Condition{Class: predicatePrefix + "RecordIsTombstone", New: func(plugin.Config) (plugin.Predicate, error) {
		return func(r *plugin.Record) bool { return r.Value.IsNull() }, nil
	}}
}
