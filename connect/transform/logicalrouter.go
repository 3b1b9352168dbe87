package transform

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/plugin"
)

// logicalRouter is Debezium's transform that routes the changes of several tables to one topic. It has two
// class names, which differ only in the default name of the field that is added to keys.
func logicalRouter(class, keyField string) plugin.Transformation {
	validate := func(v string) string { return errText(compile(v)) }
	return plugin.Transformation{
		Class: debezium + class,
		Keys: []plugin.Key{
			{Name: "topic.regex", Required: true, Importance: plugin.High, Doc: "Regex for the entire topic name.", Refuse: validate},
			{Name: "topic.replacement", Required: true, Importance: plugin.High, Doc: "New topic name; $1 is the first capture group."},
			{
				Name: "key.enforce.uniqueness", Type: plugin.Flag, Default: "true",
				Doc: "Whether keys get a field with the original topic, so that equal keys of different tables remain distinct.",
			},
			{Name: "key.field.name", Default: keyField, Importance: plugin.Low, Doc: "Name of that field."},
			{
				Name: "key.field.regex", Importance: plugin.Low, Doc: "Original topics for which key.field.replacement applies.",
				Refuse: validate,
			},
			{
				Name: "key.field.replacement", Importance: plugin.Low,
				Doc: "Value of that field instead of the topic; $1 is the first group.",
			},
			{
				Name: "schema.name.adjustment.mode", Default: "none", OneOf: []string{"none", "avro", "avro_unicode"},
				Importance: plugin.Low,
				Doc:        "How characters that Avro forbids are replaced in the new schema names.",
			},
			{
				Name: "logical.destination.cache.size", Aliases: []string{"logical.table.cache.size"}, Type: plugin.Whole,
				Importance: plugin.Low, Doc: "Size of the schema cache.", Ignored: "the cache has a fixed size",
			},
		},
		New: func(c plugin.Config) (plugin.Transform, error) {
			x, err := newTopicRouter(c)
			if err != nil {
				return nil, err
			}
			return func(r *plugin.Record) (*plugin.Record, error) {
				if err := x.apply(r); err != nil {
					return nil, fmt.Errorf("%s: %w", class, err)
				}
				return r, nil
			}, nil
		},
	}
}

type topicRouter struct {
	topic, origin rewrite
	keyField      string // "" if keys get no field
	adjustment    string
	routes        map[string]*route // keyed by original topic
}

// rewrite is a regular expression and its replacement. Without an expression it matches nothing.
type rewrite struct {
	regex       *regexp.Regexp
	replacement string
}

// route describes how the records of one topic are rerouted.
type route struct {
	topic           string // "" if they are not rerouted
	origin          any    // the string in the added key field, boxed once
	keys, envelopes schemaCache
}

func newTopicRouter(c plugin.Config) (*topicRouter, error) {
	x := &topicRouter{adjustment: strings.ToLower(strings.TrimSpace(c.String("schema.name.adjustment.mode"))), routes: map[string]*route{}}
	var err error
	if x.topic, err = newRewrite(c, "topic"); err != nil {
		return nil, err
	}
	if x.origin, err = newRewrite(c, "key.field"); err != nil {
		return nil, err
	}
	if c.Flag("key.enforce.uniqueness") {
		if x.keyField = c.String("key.field.name"); x.keyField == "" {
			return nil, errors.New("key.field.name is empty; name a field, or set key.enforce.uniqueness=false")
		}
	}
	return x, nil
}

// newRewrite reads the keys PREFIX.regex and PREFIX.replacement.
func newRewrite(c plugin.Config, prefix string) (rewrite, error) {
	expression, replacement := c.String(prefix+".regex"), c.String(prefix+".replacement")
	if strings.TrimSpace(expression) == "" {
		return rewrite{}, nil
	}
	if strings.TrimSpace(replacement) == "" {
		return rewrite{}, fmt.Errorf("%s.regex needs %[1]s.replacement", prefix)
	}
	regex, err := compile(expression)
	if err != nil {
		return rewrite{}, fmt.Errorf("%s.regex: %w", prefix, err)
	}
	if _, err := expand(replacement, regex, make([]string, regex.NumSubexp()+1)); err != nil {
		return rewrite{}, fmt.Errorf("%s.replacement: %w", prefix, err)
	}
	return rewrite{regex, replacement}, nil
}

// apply returns the replacement if text matches, and otherwise the fallback.
func (w rewrite) apply(text, fallback string) string {
	if w.regex == nil {
		return fallback
	}
	groups := w.regex.FindStringSubmatch(text)
	if groups == nil {
		return fallback
	}
	replaced, _ := expand(w.replacement, w.regex, groups) // newRewrite has checked the groups
	return replaced
}

func (x *topicRouter) apply(r *plugin.Record) error {
	to := x.routes[r.Topic]
	if to == nil {
		if len(x.routes) >= maxCachedSchemas {
			clear(x.routes)
		}
		to = &route{topic: x.topic.apply(r.Topic, ""), origin: x.origin.apply(r.Topic, r.Topic), keys: schemaCache{}, envelopes: schemaCache{}}
		x.routes[r.Topic] = to
	}
	if to.topic == "" {
		return nil
	}
	key, err := x.key(to, r.Key)
	if err != nil {
		return err
	}
	r.Topic, r.Key = to.topic, key
	if isChange(r.Value) && !r.Value.IsNull() {
		old := r.Value.Schema
		r.Value.Schema, err = to.envelopes.get(old, func() (*plugin.Schema, error) { return x.envelope(old, to.topic), nil })
	}
	return err
}

// key renames the schema of a key and adds the field with its origin.
func (x *topicRouter) key(to *route, key plugin.Value) (plugin.Value, error) {
	switch data := key.Data.(type) {
	case nil: // the table has no primary key
		return plugin.Value{}, nil
	case plugin.Struct:
		schema, err := to.keys.get(key.Schema, func() (*plugin.Schema, error) { return x.keySchema(key.Schema, to.topic) })
		if x.keyField != "" {
			data = append(slices.Clip(data), to.origin)
		}
		return plugin.Value{Schema: schema, Data: data}, err
	case map[string]any:
		if key.Schema == nil && x.keyField != "" {
			data = maps.Clone(data)
			data[x.keyField] = to.origin
			return plugin.Value{Data: data}, nil
		}
	}
	if x.keyField != "" {
		return key, fmt.Errorf("the key is %s and cannot take the field %s; set key.enforce.uniqueness=false", describe(key.Data),
			x.keyField)
	}
	return key, nil
}

func (x *topicRouter) keySchema(old *plugin.Schema, topic string) (*plugin.Schema, error) {
	s := x.renamed(old, topic+".Key")
	if x.keyField == "" {
		return s, nil
	}
	if old.Index(x.keyField) >= 0 {
		return nil, fmt.Errorf("the key already has a field %s; choose another key.field.name", x.keyField)
	}
	s.Fields = append(s.Fields, plugin.Field{Name: x.keyField, Schema: &plugin.Schema{Kind: plugin.String}})
	return s, nil
}

// envelope names the schemas of a change and of its rows after the new topic.
func (x *topicRouter) envelope(old *plugin.Schema, topic string) *plugin.Schema {
	s := x.renamed(old, topic+envelopeSuffix)
	for i, f := range s.Fields {
		if (f.Name == "before" || f.Name == "after") && f.Schema.Kind == plugin.Object {
			s.Fields[i].Schema = x.renamed(f.Schema, topic+".Value")
		}
	}
	return s
}

func (x *topicRouter) renamed(old *plugin.Schema, name string) *plugin.Schema {
	s := withFields(old, slices.Clone(old.Fields))
	s.Name, s.Optional = avroName(name, x.adjustment), old.Optional
	return s
}

// avroName replaces the characters that Avro forbids in a full name, as schema.name.adjustment.mode says.
func avroName(name, mode string) string {
	if mode != "avro" && mode != "avro_unicode" {
		return name
	}
	var out strings.Builder
	for i, r := range name {
		digit, letter := r >= '0' && r <= '9', strings.ContainsRune("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ_.", r)
		switch {
		case letter, digit && i > 0:
			out.WriteRune(r)
		case mode == "avro_unicode":
			fmt.Fprintf(&out, "_u%04x", r)
		case digit:
			out.WriteString("_" + string(r))
		default:
			out.WriteByte('_')
		}
	}
	return out.String()
}
