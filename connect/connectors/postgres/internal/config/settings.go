// Package config parses the connector's configuration and opens database connections.
package config

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weirstream/weir/connect/connectors/internal/debezium"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/client"
	"github.com/weirstream/weir/connect/plugin"
)

// Settings is a parsed configuration.
type Settings struct {
	plugin.Config
	debezium.Filters
	OnNotice          pgconn.NoticeHandler // for all connections; may be nil
	Slot, Publication string
	Prefixes          debezium.Filter
	KeyColumns        debezium.KeyColumns
	Signals           string // the signal table
	MaxBatchSize      int    // maximum number of changes in a batch
	Edits             debezium.Edits
	Overrides         debezium.Overrides

	ancestors map[string][]string // by table
}

// New reads a configuration.
func New(c plugin.Config) (s *Settings, err error) {
	s = &Settings{
		Config: c, Slot: c.String("slot.name"), Publication: truncateName(c.String("publication.name")), ancestors: map[string][]string{},
		Signals: c.String("signal.data.collection"), MaxBatchSize: int(c.Int("max.batch.size")),
	}
	if err := rejectUnsafe(c); err != nil {
		return nil, err
	}
	if s.Overrides, err = debezium.NewOverrides(c); err != nil {
		return nil, err
	}
	if s.Filters, err = debezium.NewFilters(c); err != nil {
		return nil, err
	}
	if s.Prefixes, err = debezium.NewFilter(c, "message.prefix"); err != nil {
		return nil, err
	}
	if s.Edits, err = debezium.NewEdits(c); err != nil {
		return nil, err
	}
	s.KeyColumns, err = debezium.NewKeyColumns(c.String("message.key.columns"))
	return s, err
}

// maxNameLength is the server's limit on identifiers, in bytes.
const maxNameLength = 63

// truncateName truncates an identifier as the server does.
func truncateName(name string) string {
	if len(name) <= maxNameLength {
		return name
	}
	return strings.ToValidUTF8(name[:maxNameLength], "")
}

// Identity is a replica identity that the connector sets.
type Identity struct {
	Tables *regexp.Regexp
	Clause string // the text after REPLICA IDENTITY
}

// Identities reads replica.identity.autoset.values.
func Identities(text string) ([]Identity, error) {
	var all []Identity
	for item := range strings.SplitSeq(text, ",") {
		if item = strings.TrimSpace(item); item == "" {
			continue
		}
		name, value, _ := strings.Cut(item, ":")
		r, err := regexp.Compile("^(?i:" + name + ")$")
		if err != nil {
			return nil, err
		}
		word, index, _ := strings.Cut(strings.TrimSpace(value), " ")
		word = strings.ToUpper(word)
		switch {
		case word == "INDEX" && index != "":
			word = "USING INDEX " + client.Quote(strings.TrimSpace(index))
		case word != "DEFAULT" && word != "FULL" && word != "NOTHING":
			return nil, fmt.Errorf("%q: want schema.table: and DEFAULT, FULL, NOTHING or INDEX name", item)
		}
		all = append(all, Identity{r, word})
	}
	return all, nil
}

// Captures reports whether the table filters include a table.
func (s *Settings) Captures(schema, table string) bool {
	return !builtin(schema) && s.IncludesTable(schema, table)
}

func builtin(schema string) bool {
	return schema == "pg_catalog" || schema == "information_schema" || strings.HasPrefix(schema, "pg_toast") || strings.HasPrefix(schema, "pg_temp")
}

// SetAncestors records the tables that a table is a partition of or inherits from. A column that is hidden in an
// ancestor is hidden in the table too, because queries on the ancestor return the table's rows.
func (s *Settings) SetAncestors(table string, ancestors []string) { s.ancestors[table] = ancestors }

// ColumnNames returns the names that the configuration may have for a column.
func (s *Settings) ColumnNames(table, column string) []string {
	names := []string{table + "." + column}
	for _, ancestor := range s.ancestors[table] {
		names = append(names, ancestor+"."+column)
	}
	return names
}

// HeartbeatTopic returns the name of the heartbeat topic.
func (s *Settings) HeartbeatTopic() string {
	if name := s.String("topic.heartbeat.name"); name != "" {
		return name
	}
	return s.String("topic.heartbeat.prefix") + s.String("topic.delimiter") + s.String("topic.prefix")
}

// StatusInterval returns the interval between status updates to the server.
func (s *Settings) StatusInterval() time.Duration { return s.Duration("status.update.interval.ms") }

// OwnerComment returns the comment that marks a publication as created by this connector, which may then drop it.
func (s *Settings) OwnerComment() string { return "made by Weir for the connector " + s.String("name") }

// ReadsGenerated reports whether records have a generated column that is computed from some others of its table. It may reveal one that
// is hidden, so that takes the value true. An include list names what may be shown.
func (s *Settings) ReadsGenerated(table string, inputs []string) bool {
	isHidden := func(column string) bool {
		names := s.ColumnNames(table, column)
		return slices.ContainsFunc(names, s.Columns.Excludes) || s.Edits.ForColumn(names, -1) != nil
	}
	mode := s.String(GeneratedKey)
	return mode == "true" || mode == "auto" && !slices.ContainsFunc(inputs, isHidden)
}

// HidesColumns reports whether the configuration filters, masks or truncates any column.
func (s *Settings) HidesColumns() bool {
	return len(s.Edits) > 0 || s.Has("column.exclude.list") || s.Has("column.include.list")
}
