package schemaclient

import (
	"fmt"

	"github.com/weirstream/weir/internal/schema/schemaformat"
)

// Strategy is a rule that names the subject of a record.
type Strategy int

// The subject strategies, as in Confluent's serializers.
const (
	TopicName       Strategy = iota // <topic>-key or <topic>-value
	RecordName                      // the full name of the schema
	TopicRecordName                 // <topic>-<full name>
	Associated                      // the subject that the registry associates with the topic, or else as TopicName
)

// Options holds the settings that all serdes and converters share. The zero value registers the schemas of values under
// the name of their topic.
type Options struct {
	Key        bool
	Strategy   Strategy
	LookupOnly bool // never register
	Latest     bool // write with the latest version of the subject
	ID         int  // write with this schema, unless 0
	Normalize  bool
}

// Apply returns the result of a list of schema.Option.
func Apply[O ~func(*Options)](opts []O) Options {
	var o Options
	for _, opt := range opts {
		opt(&o)
	}
	return o
}

// WithKey returns a copy of the options that is for keys, or for values.
func (o Options) WithKey(key bool) Options {
	o.Key = key
	return o
}

// Header returns the name of the record header that may hold the schema id.
func (o Options) Header() string {
	if o.Key {
		return schemaformat.KeyHeader
	}
	return schemaformat.ValueHeader
}

// Subject returns the subject for the records of a topic whose schema has the given full name.
func (o Options) Subject(topic, name string) (string, error) {
	switch {
	case o.Strategy == TopicName && o.Key:
		return topic + "-key", nil
	case o.Strategy == TopicName:
		return topic + "-value", nil
	case name == "":
		return "", fmt.Errorf("the subject strategy needs a schema with a name, and that for topic %s has none; use TopicNameStrategy", topic)
	case o.Strategy == RecordName:
		return name, nil
	}
	return topic + "-" + name, nil
}
