package debezium

import (
	"fmt"
	"strings"
	"unicode/utf16"

	"github.com/weirstream/weir/connect/plugin"
)

const (
	// NamingKey is the key that chooses how a table's topic is named.
	NamingKey = "topic.naming.strategy"
	// namingField is in the offsets of a connector whose topic names have escapes.
	namingField = "topic_naming"
)

// Strategies are the two classes of Debezium that name a topic after a table and its schema or database.
type Strategies struct{ Plain, Unicode string }

// NewStrategies returns the classes of a kind: "Schema" for PostgreSQL, and "Default" for MySQL.
func NewStrategies(kind string) Strategies {
	return Strategies{"io.debezium.schema." + kind + "TopicNamingStrategy", "io.debezium.schema." + kind + "UnicodeTopicNamingStrategy"}
}

// Key declares [NamingKey]. It accepts any class, so that a stored configuration keeps running and keeps its topics.
func (s Strategies) Key() plugin.Key {
	return plugin.Key{
		Name: NamingKey, Default: s.Plain, Group: GroupRecords, Importance: plugin.Low,
		Doc: "How topics are named. By default a character that Kafka does not allow becomes an underscore. With " + s.Unicode +
			", such characters and underscores become _u and their code.",
	}
}

// Check refuses another class in a new configuration.
func (s Strategies) Check(c plugin.Config) []plugin.Problem {
	if class := strings.TrimSpace(c.String(NamingKey)); class != "" && class != s.Plain && class != s.Unicode {
		text := fmt.Sprintf("want %s or %s; the transforms ByLogicalTableRouter and RegexRouter give other names", s.Plain, s.Unicode)
		return []plugin.Problem{{Key: NamingKey, Text: text}}
	}
	return nil
}

// Naming is how a task names the topics of tables.
type Naming struct {
	Escapes bool
	Problem string // for the status, if the configured class is not applied
}

// Naming returns the naming for a connector with an offset, which may be nil. One that has written without escapes keeps its topics.
func (s Strategies) Naming(c plugin.Config, offset map[string]any) Naming {
	switch class := strings.TrimSpace(c.String(NamingKey)); {
	case class == "" || class == s.Plain:
		return Naming{}
	case class != s.Unicode:
		return Naming{Problem: NamingKey + " has no effect, because its class is not supported."}
	case offset != nil && offset[namingField] == nil:
		return Naming{Problem: NamingKey + " is not applied, so that the connector keeps its topics. " +
			`To apply it, reset the offsets, or add "` + namingField + `": "unicode" to the offset.`}
	}
	return Naming{Escapes: true}
}

// AddTo adds the naming to an offset, and returns that.
func (n Naming) AddTo(offset map[string]any) map[string]any {
	if n.Escapes {
		offset[namingField] = "unicode"
	}
	return offset
}

// TableTopic returns the topic of a table in a schema or database.
func (e *Events) TableTopic(namespace, table string) string {
	if !e.Escapes {
		return e.Topic(e.Server, namespace, table)
	}
	var name strings.Builder
	for _, c := range utf16.Encode([]rune(strings.Join([]string{e.Server, namespace, table}, e.Delimiter))) {
		switch {
		case c == '.' || c == '-' || c < 0x80 && c != '_' && isWord(byte(c)):
			name.WriteByte(byte(c))
		case c <= 0xff: // Debezium pads only short codes
			fmt.Fprintf(&name, "_u00%x", c)
		default:
			fmt.Fprintf(&name, "_u%x", c)
		}
	}
	return e.Topic(name.String())
}

// CheckTopics returns an error if two tables, each named with its schema or database, would have the same topic.
func (s Strategies) CheckTopics(c plugin.Config, n Naming, tables []string) error {
	e := Events{Server: c.String("topic.prefix"), Delimiter: c.String("topic.delimiter"), Escapes: n.Escapes}
	byTopic := make(map[string]string, len(tables))
	for _, name := range tables {
		namespace, table, _ := strings.Cut(name, ".")
		topic := e.TableTopic(namespace, table)
		other, taken := byTopic[topic]
		if byTopic[topic] = name; !taken || other == name {
			continue
		}
		advice := "rename one, or exclude one in the table filters"
		if !n.Escapes {
			advice += ". Or set " + NamingKey + "=" + s.Unicode + ", and reset the connector's offsets"
		}
		return fmt.Errorf("tables %s and %s have the same topic, %s, where their rows would replace each other; %s", other, name, topic, advice)
	}
	return nil
}
