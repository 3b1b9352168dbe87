package schema

import "github.com/weirstream/weir/internal/schema/schemaclient"

// Option configures a serde. Without options, a serde is for values, and registers its schema under <topic>-value.
type Option func(*schemaclient.Options)

// Strategy is a rule that names the subject under which a serde registers its schema.
type Strategy int

// The subject strategies, with the names that they have in Confluent's serializers.
const (
	// TopicNameStrategy names the subject <topic>-key or <topic>-value. It is the default.
	TopicNameStrategy = Strategy(schemaclient.TopicName)
	// RecordNameStrategy uses the full name of the record or message, or the title of a JSON Schema.
	RecordNameStrategy = Strategy(schemaclient.RecordName)
	// TopicRecordNameStrategy names the subject <topic>-<full name>.
	TopicRecordNameStrategy = Strategy(schemaclient.TopicRecordName)
	// AssociatedNameStrategy uses the subject that the registry associates with the topic, or else [TopicNameStrategy].
	AssociatedNameStrategy = Strategy(schemaclient.Associated)
)

// ForKey makes a serde for keys. The schema id is part of a key's bytes, so such a serde returns an error if the key schema
// of a state store changes.
func ForKey() Option { return func(o *schemaclient.Options) { o.Key = true } }

// SubjectStrategy sets the rule that names subjects.
func SubjectStrategy(s Strategy) Option {
	return func(o *schemaclient.Options) { o.Strategy = schemaclient.Strategy(s) }
}

// LookupOnly makes it an error to write with a schema that is not registered yet, like auto.register.schemas=false.
func LookupOnly() Option { return func(o *schemaclient.Options) { o.LookupOnly = true } }

// UseLatest writes with the latest version of the subject and registers nothing, like use.latest.version=true. The version
// is the one that is the latest when the serde first writes to the subject.
func UseLatest() Option { return func(o *schemaclient.Options) { o.Latest = true } }

// UseID writes with the schema that has the given id and registers nothing, like use.schema.id. It overrides [UseLatest].
func UseID(id int) Option { return func(o *schemaclient.Options) { o.ID = id } }

// Normalize asks the registry to normalize the schema when it is registered or looked up, like normalize.schemas=true.
func Normalize() Option { return func(o *schemaclient.Options) { o.Normalize = true } }
