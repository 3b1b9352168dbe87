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
	for _, keepDefaults := range []bool{true, false} {
		substitute, err := c.writer(withoutFills(s, keepDefaults))
		if err == nil {
			target, err = substitute.Target(ctx, topic)
		}
		if err == nil {
			w.substitutes[topic] = substitute
		}
		if !schemaclient.IsNoSchema(err) {
			return target, err
		}
	}
	return target, missing
}

// withoutFills returns a copy of a schema in which no field has the parameter for a default, nor a default unless keepDefaults is set.
func withoutFills(s *plugin.Schema, keepDefaults bool) *plugin.Schema {
	if s == nil {
		return nil
	}
	bare := *s
	if bare.Params, bare.Fields = maps.Clone(s.Params), nil; !keepDefaults {
		bare.Default = nil
	}
	if delete(bare.Params, schemaformat.DefaultParam); len(bare.Params) == 0 {
		bare.Params = nil
	}
	for _, f := range s.Fields {
		f.Schema = withoutFills(f.Schema, keepDefaults)
		bare.Fields = append(bare.Fields, f)
	}
	return &bare
}
