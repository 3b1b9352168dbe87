package registered

import (
	"context"
	"maps"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/schemaclient"
	"github.com/weirstream/weir/internal/schema/schemaformat"
)

// target returns how values of a schema are written to a topic. A converter that may not register schemas also accepts the schema
// without its defaults, which is what earlier releases and Confluent's converters registered.
func (c *converter) target(ctx context.Context, topic string, s *plugin.Schema) (schemaclient.Target[Encode], error) {
	w, err := c.writer(s)
	if err != nil {
		return schemaclient.Target[Encode]{}, err
	}
	if substitute := w.substitutes[topic]; substitute != nil {
		return substitute.Target(ctx, topic)
	}
	target, missing := w.Target(ctx, topic)
	if missing == nil || !c.options.LookupOnly || !schemaclient.IsNoSchema(missing) {
		return target, missing
	}
	substitute, err := c.writer(withoutDefaults(s))
	if err == nil {
		target, err = substitute.Target(ctx, topic)
	}
	if schemaclient.IsNoSchema(err) {
		return target, missing
	} else if err == nil {
		w.substitutes[topic] = substitute
	}
	return target, err
}

// withoutDefaults returns a copy of a schema in which no field has a default.
func withoutDefaults(s *plugin.Schema) *plugin.Schema {
	if s == nil {
		return nil
	}
	bare := *s
	bare.Default, bare.Params, bare.Fields = nil, maps.Clone(s.Params), nil
	if delete(bare.Params, schemaformat.DefaultParam); len(bare.Params) == 0 {
		bare.Params = nil
	}
	for _, f := range s.Fields {
		f.Schema = withoutDefaults(f.Schema)
		bare.Fields = append(bare.Fields, f)
	}
	return &bare
}
