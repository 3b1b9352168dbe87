package sink

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/changeevent"
	"github.com/weirstream/weir/connect/plugin"
)

// naming derives the name of a table from a record.
type naming struct {
	format       string
	sourceFields []string          // fields of the change event's source that the format uses
	underscores  bool              // dots of the topic become underscores
	normalize    bool              // all other non-alphanumeric characters become underscores too
	mapped       map[string]string // tables by topic
	fold         bool              // names are folded to lower case, like unquoted names in PostgreSQL

	// unsupported has the settings that would change names, and have no effect. A new configuration is refused for them.
	unsupported []plugin.Problem
}

func newNaming(c plugin.Config, debezium bool) (n naming, problems []plugin.Problem) {
	refuse := func(key, text string) { n.unsupported = append(n.unsupported, plugin.Problem{Key: key, Text: text}) }
	n = naming{format: c.String("table.name.format"), underscores: debezium, normalize: c.Flag("table.name.normalize"), fold: debezium}
	switch quote := enumValue(c, "quote.sql.identifiers"); quote {
	case "":
	case "never", "false", "always", "true":
		n.fold = quote == "never" || quote == "false"
	default:
		refuse("quote.sql.identifiers", "want always, never, true or false")
	}
	switch strategy(c, "collection") {
	case "", "defaultcollection", "defaulttable":
	case "passthroughcollection":
		n.underscores = false
	default:
		refuse("collection.naming.strategy", "Java classes cannot be loaded; remove the key, and use table.name.format or RegexRouter")
	}
	if !slices.Contains([]string{"", "defaultcolumn"}, strategy(c, "column")) {
		refuse("column.naming.strategy", "Java classes cannot be loaded; remove the key, and rename fields with the transform ReplaceField")
	}
	n.mapped = map[string]string{}
	for _, entry := range c.List("topics.to.tables.mapping") {
		topic, table, _ := strings.Cut(entry, ":")
		if table = strings.TrimSpace(table); table == "" {
			refuse("topics.to.tables.mapping", fmt.Sprintf("%q is not topic:table", entry))
			continue
		}
		n.mapped[strings.TrimSpace(topic)] = table
	}
	for _, match := range regexp.MustCompile(`\$\{source\.([^}]*)}`).FindAllStringSubmatch(n.format, -1) {
		if !debezium {
			text := "only " + debeziumClass + " fills in " + match[0]
			problems = append(problems, plugin.Problem{Key: "table.name.format", Text: text, Warning: true})
			continue
		}
		n.sourceFields = append(n.sourceFields, match[1])
	}
	return n, problems
}

// strategy returns the class that names collections or columns, in lower case and without its package and NamingStrategy.
func strategy(c plugin.Config, of string) string {
	class := enumValue(c, of+".naming.strategy")
	return strings.TrimSuffix(class[strings.LastIndexByte(class, '.')+1:], "namingstrategy")
}

// renames reports whether any table name can differ from the one that [naming.legacyTable] returns.
func (n *naming) renames() bool { return n.underscores || n.normalize || n.fold || len(n.mapped) > 0 }

// legacyTable returns the table name used by earlier releases, which only substituted the topic.
func (n *naming) legacyTable(topic string) database.Table {
	return database.ParseTable(strings.ReplaceAll(n.format, "${topic}", topic))
}

// appendKey appends everything that an event's table name depends on, for use as a cache key.
func (n *naming) appendKey(key []byte, topic string, e *changeevent.Event) []byte {
	key = append(key, topic...)
	for _, name := range n.sourceFields {
		field, _ := e.Source.Field(name)
		text, _ := field.Data.(string)
		key = append(append(key, 0), text...)
	}
	return key
}

// table returns the table for an event. Any error is a record error.
func (n *naming) table(topic string, e *changeevent.Event) (database.Table, error) {
	if name, ok := n.mapped[topic]; ok {
		return database.ParseTable(n.foldUnquoted(name)), nil
	}
	if n.underscores {
		topic = strings.ReplaceAll(topic, ".", "_")
	}
	// Text from a record must not terminate the name or select a schema, so its dots and quotes are replaced by
	// private-use characters while the name is parsed.
	hide := strings.NewReplacer(".", "\ue000", `"`, "\ue001", "`", "\ue002")
	show := strings.NewReplacer("\ue000", ".", "\ue001", `"`, "\ue002", "`")
	pairs := []string{"${topic}", topic}
	for _, name := range n.sourceFields {
		field, _ := e.Source.Field(name)
		text, _ := field.Data.(string)
		if text == "" {
			return database.Table{}, fmt.Errorf("the record has no text in source.%s, which table.name.format uses; "+
				"send whole change events, without ExtractNewRecordState, or use ${topic}", name)
		}
		pairs = append(pairs, "${source."+name+"}", hide.Replace(text))
	}
	name := strings.NewReplacer(pairs...).Replace(n.format)
	if n.normalize {
		name = regexp.MustCompile(`\W`).ReplaceAllString(name, "_")
	}
	t := database.ParseTable(n.foldUnquoted(name))
	return database.Table{Schema: show.Replace(t.Schema), Name: show.Replace(t.Name)}, nil
}

// origin returns the parts of an event that its table's name is derived from, or "" if the user has chosen the table.
func (n *naming) origin(topic string, e *changeevent.Event) string {
	if _, mapped := n.mapped[topic]; mapped {
		return ""
	}
	if !strings.Contains(n.format, "${topic}") {
		topic = ""
	}
	return strings.TrimPrefix(strings.ReplaceAll(string(n.appendKey(nil, topic, e)), "\x00", "/"), "/")
}

// claimTable returns an error if two names, such as a.b_c and a_b.c or Users and users, lead to one table, and their rows could
// replace each other.
func (s *sink) claimTable(ctx context.Context, t database.Table, from *plugin.Record, e *changeevent.Event) (err error) {
	name, target, ignoresCase := s.names.origin(from.Topic, e), database.QuotedName(t), s.db.Kind == database.SQLite
	if name == "" {
		return nil
	}
	if s.db.Kind.IsMySQL() {
		if err := s.db.QueryRowContext(ctx, "SELECT @@lower_case_table_names > 0").Scan(&ignoresCase); err != nil {
			return err
		}
	}
	if ignoresCase {
		target = strings.ToLower(target)
	}
	other, err := s.claims.Claim(ctx, target+" by "+s.names.format, name, from.Origin.SourceTopic)
	switch {
	case err != nil:
		return err
	case other != "":
		return s.shareTable(t, from, other, name, true)
	case isCaptured(from, e) && e.Op != changeevent.Tombstone && from.Origin.SourceTopic != "":
		return s.claimForSource(ctx, t, target, from, e)
	}
	return nil
}

// claimForSource detects that the table's name leaves out what distinguishes two captured tables, such as their schemas. That may be
// meant to merge shards, so the task stops only if the format has left it out, and earlier releases have not merged the topics.
func (s *sink) claimForSource(ctx context.Context, t database.Table, target string, from *plugin.Record, e *changeevent.Event) error {
	name := from.Origin.SourceTopic
	if e.Envelope {
		name = string(e.AppendTable(nil))
	}
	other, err := s.claims.Claim(ctx, target+" from its source", name, from.Origin.SourceTopic)
	if err != nil || other == "" {
		return err
	}
	merged, key := false, mergedKey+target
	if err := s.loadState(ctx, key, &merged); err != nil {
		return err
	}
	if !merged && slices.Contains(s.history.resumed, from.Origin.SourceTopic) {
		if merged, err = true, s.saveState(ctx, key, true); err != nil {
			return err
		}
	}
	return s.shareTable(t, from, other, name, !merged && len(s.names.sourceFields) > 0 && from.Topic == from.Origin.SourceTopic)
}

// mergedKey is followed by a table. The value is true if an earlier release has written several source tables into it.
const mergedKey = "merges sources into "

// shareTable stops the task if it may and rows could replace each other, and otherwise raises a condition.
func (s *sink) shareTable(t database.Table, from *plugin.Record, first, second string, mayStop bool) error {
	problem := "is the table of both " + first + " and " + second
	if !mayStop || (s.keys.mode == noKey || s.keys.mode == kafkaKey || s.mode == insert && !s.deletes) && !s.truncates {
		s.raise(tableShared, t, "", problem+", which comes as topic "+from.Topic)
		return nil
	}
	return migrationError{fmt.Errorf("rows would replace each other: table %s %s; name a table for topic %s in topics.to.tables.mapping, "+
		"which may be the same one", t, problem, from.Topic)}
}

// foldUnquoted folds a qualified name, except for the parts that the user wrote in quotes.
func (n *naming) foldUnquoted(name string) string {
	parts := strings.Split(name, `"`)
	for i := 0; i < len(parts); i += 2 {
		parts[i] = n.folded(parts[i])
	}
	return strings.Join(parts, `"`)
}

func (n *naming) foldedAll(names []string) []string {
	folded := make([]string, len(names))
	for i, name := range names {
		folded[i] = n.folded(name)
	}
	return folded
}

// folded returns a name as the server would read it without quotes. PostgreSQL folds ASCII letters only.
func (n *naming) folded(name string) string {
	if !n.fold {
		return name
	}
	return strings.Map(func(r rune) rune {
		if r >= 'A' && r <= 'Z' {
			return r + 'a' - 'A'
		}
		return r
	}, name)
}
