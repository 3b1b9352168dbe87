package transform

import (
	"slices"

	"github.com/weirstream/weir/connect/plugin"
)

// hasHeaderKey is the HasHeaderKey predicate, which matches records that have the named header.
func hasHeaderKey() plugin.Condition {
	return plugin.Condition{
		Class: predicatePrefix + "HasHeaderKey",
		Keys:  []plugin.Key{{Name: "name", Required: true, Doc: "Name of the header."}},
		New: func(c plugin.Config) (plugin.Predicate, error) {
			name := c.String("name")
			return func(r *plugin.Record) bool {
				return slices.ContainsFunc(r.Headers, func(h plugin.Header) bool { return h.Name == name })
			}, nil
		},
	}
}
