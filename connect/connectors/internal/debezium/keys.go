package debezium

import (
	"regexp"
	"strings"

	"github.com/weirstream/weir/connect/plugin"
)

// The headings under which tools show the keys.
const (
	GroupDatabase = "Database"
	GroupTables   = "Tables"
	GroupRecords  = "Records"
	GroupSlot     = "Replication slot"
	GroupSnapshot = "Snapshot"
)

// In gives keys their heading.
func In(group string, all ...plugin.Key) []plugin.Key {
	for i := range all {
		all[i].Group = group
	}
	return all
}

// TableKeys choose tables, columns and messages.
func TableKeys() []plugin.Key {
	list := func(name, doc string) plugin.Key {
		return plugin.Key{Name: name, Type: plugin.Items, Doc: doc, Refuse: RefuseRegexes}
	}
	return In(GroupTables, []plugin.Key{
		list("schema.include.list", "Regular expressions of the schemas to read; all if it is empty."),
		list("schema.exclude.list", "Regular expressions of schemas to leave out."),
		list("table.include.list", "Regular expressions of the tables to read, as schema.table; all if it is empty."),
		list("table.exclude.list", "Regular expressions of tables to leave out."),
		list("column.include.list", "Regular expressions of the columns that records have, as schema.table.column; all if it is empty."),
		list("column.exclude.list", "Regular expressions of columns to leave out."),
		{Name: "message.key.columns", Doc: "Columns that make up keys where the primary key does not: schema.table:a,b; the tables are separated by semicolons.", Refuse: refuseKeyColumns},
		list("message.prefix.include.list", "Regular expressions of the prefixes of messages that programs write with pg_logical_emit_message; all if it is empty."),
		list("message.prefix.exclude.list", "Regular expressions of prefixes to leave out."),
	}...)
}

// RefuseTopic says why a name cannot be part of a topic's.
func RefuseTopic(name string) string {
	if !regexp.MustCompile(`^[a-zA-Z0-9._-]{1,200}$`).MatchString(name) {
		return "a topic's name has letters, digits, dots, underscores and dashes"
	}
	return ""
}

// RefuseRegexes says why a text is not a list of regular expressions.
func RefuseRegexes(list string) string {
	if _, err := expressions(list); err != nil {
		return "want regular expressions without look-around and references back, separated by commas: " + err.Error()
	}
	return ""
}

// RefuseOperations says why a text is not a list of operations.
func RefuseOperations(list string) string {
	for item := range strings.SplitSeq(list, ",") {
		if item = strings.TrimSpace(item); item != "none" && (len(item) != 1 || !strings.Contains("cudt", item)) {
			return "want some of c, u, d and t, or none"
		}
	}
	return ""
}

func refuseKeyColumns(text string) string {
	if _, err := NewKeyColumns(text); err != nil {
		return err.Error()
	}
	return ""
}
