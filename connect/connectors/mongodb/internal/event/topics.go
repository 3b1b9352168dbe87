package event

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"go.mongodb.org/mongo-driver/v2/x/bsonx/bsoncore"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/bsonjson"
)

// maxCached limits the caches of topic names and schemas. A full cache is emptied.
const maxCached = 1000

// topicNames names the topic of a namespace.
type topicNames struct {
	prefix, suffix, separator string
	exact                     map[string]string // by namespace, by database, or under *
	patterns                  []topicPattern
	cache                     map[string]string // by the bytes of an event's ns
}

type topicPattern struct {
	namespace *regexp.Regexp
	template  string
}

func newTopicNames(c plugin.Config) (*topicNames, error) {
	t := &topicNames{separator: c.String("topic.separator"), exact: map[string]string{}, cache: map[string]string{}}
	if prefix := strings.TrimSpace(c.String("topic.prefix")); prefix != "" {
		t.prefix = prefix + t.separator
	}
	if suffix := strings.TrimSpace(c.String("topic.suffix")); suffix != "" {
		t.suffix = t.separator + suffix
	}
	if strings.TrimSpace(c.String("topic.namespace.map")) == "" {
		return t, nil
	}
	pairs, err := ParseSetting(c.String("topic.namespace.map"))
	if err != nil {
		return nil, err
	}
	if pairs.Type != bsoncore.TypeEmbeddedDocument {
		return nil, errors.New(`want an object such as {"shop.orders": "orders"}`)
	}
	for pattern, name := range bsonjson.Elements(pairs.Data) {
		if err := t.add(string(pattern), name); err != nil {
			return nil, fmt.Errorf("%s: %w", pattern, err)
		}
	}
	return t, nil
}

func (t *topicNames) add(pattern string, value bsoncore.Value) error {
	name, isText := value.StringValueOK()
	expression, isRegex := strings.CutPrefix(pattern, "/")
	switch {
	case !isText:
		return errors.New("the topic must be a string")
	case !isRegex && strings.Contains(pattern, "/"):
		return errors.New("only a regular expression has a slash, at its start")
	case !isRegex:
		t.exact[pattern] = name
		return nil
	case strings.ContainsAny(t.expand(name, "", ""), "{}"):
		return errors.New("the variables are {db}, {sep}, {coll}, {sep_coll}, {coll_sep} and {sep_coll_sep}")
	}
	namespace, err := regexp.Compile("^(?:" + expression + ")$")
	if err == nil && name != "" {
		t.patterns = append(t.patterns, topicPattern{namespace, name})
	}
	return err
}

// of returns the topic for the field ns of an event, or "" if that names no database.
func (t *topicNames) of(namespace []byte) string {
	topic, known := t.cache[string(namespace)]
	if known {
		return topic
	}
	if database := bsonjson.Text(bsonjson.Field(namespace, "db")); len(database) > 0 {
		topic = t.name(string(database), string(bsonjson.Text(bsonjson.Field(namespace, "coll"))))
	}
	if len(t.cache) >= maxCached {
		clear(t.cache)
	}
	t.cache[string(namespace)] = topic
	return topic
}

// Topic returns the topic of a collection.
func (b *Builder) Topic(database, collection string) string {
	return b.topics.name(database, collection)
}

func (t *topicNames) name(database, collection string) string {
	return t.prefix + t.mapped(database, collection) + t.suffix
}

func (t *topicNames) mapped(database, collection string) string {
	namespace := database
	if collection != "" {
		namespace += "." + collection
	}
	if name := t.exact[namespace]; name != "" {
		return name
	}
	if name := t.exact[database]; name != "" {
		return t.expand("{db}{sep_coll}", name, collection)
	}
	for _, p := range t.patterns {
		if p.namespace.MatchString(namespace) {
			return t.expand(p.template, database, collection)
		}
	}
	if name := t.exact["*"]; name != "" {
		return name
	}
	return t.expand("{db}{sep_coll}", database, collection)
}

func (t *topicNames) expand(template, database, collection string) string {
	around := t.separator
	if collection == "" {
		around = ""
	}
	return strings.NewReplacer("{db}", database, "{sep}", t.separator, "{coll}", collection, "{sep_coll}", around+collection,
		"{coll_sep}", collection+around, "{sep_coll_sep}", around+collection+around).Replace(template)
}
