package transform

import (
	"slices"

	"github.com/weirstream/weir/connect/plugin"
)

// dropHeaders is the DropHeaders transform, which removes headers by name.
func dropHeaders() plugin.Transformation {
	return plugin.Transformation{
		Class: classPrefix + "DropHeaders",
		Keys:  []plugin.Key{{Name: "headers", Type: plugin.Items, Required: true, Importance: plugin.High, Doc: "Headers to remove."}},
		New: func(c plugin.Config) (plugin.Transform, error) {
			names := c.List("headers")
			return func(r *plugin.Record) (*plugin.Record, error) {
				kept := make([]plugin.Header, 0, len(r.Headers))
				for _, h := range r.Headers {
					if !slices.Contains(names, h.Name) {
						kept = append(kept, h)
					}
				}
				r.Headers = kept
				return r, nil
			}, nil
		},
	}
}
