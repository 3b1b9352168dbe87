package sink

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/offsets"
	"github.com/weirstream/weir/connect/internal/sinkstate"
)

// choices are settings that the connector's state has, and its configuration lacks. Each lists the topics whose tables were written in
// another way than the configuration now means, and must go on so.
//
// The first task that misses a list stores the topics that have offsets by then, which for a new connector are none: those that a user
// has set do not count. Later tasks only obey it: every connector has offsets after its first batch, so those prove nothing later. A wrong
// guess would do harm. For the topic db.public.orders the plain name is public.orders, which may be the table that the changes come from.
type choices struct {
	plain       plainTopics
	keepMissing []string // a field that a record lacks keeps its column, although the record has an _id
	merge       []string // several source tables may share a table
}

// plainTopics are only substituted into table.name.format, whatever the class and the other keys say, and take a key column from
// the value.
type plainTopics struct {
	Format string   `json:"format"` // the choice lapses with another one
	Topics []string `json:"topics"`
}

// Keys in the connector's state. Their values are JSON.
const (
	plainKey       = "topics with former table names"
	plainTableKey  = "keeps former table " // followed by the plain name
	keepMissingKey = "topics that kept missing fields"
	mergeKey       = "topics that may share a table"
)

// loadChoices reads the offsets before the choices. Another task stores the choices before it writes offsets, so this task never sees
// those offsets without also seeing the choices. The plain topics are stored last, since they show that the connector has run.
func (nm *namer) loadChoices(ctx context.Context) error {
	written, err := nm.writtenTopics(ctx)
	if err != nil {
		return err
	}
	stored, err := nm.state.Get(ctx, plainKey)
	switch {
	case err != nil:
	case stored == "":
		var byUser string
		if byUser, err = nm.state.Get(ctx, sinkstate.UserOffsets); byUser != "" {
			written = nil
		}
	case len(written) == 0 && nm.exactlyOnce: // without rows in weir_offsets, it resumes from the group's offsets
		written, err = nm.state.GroupTopics(ctx)
	}
	if err != nil {
		return err
	}
	if nm.choices.keepMissing, err = nm.chooseOnce(ctx, keepMissingKey, written); err != nil {
		return err
	}
	if nm.choices.merge, err = nm.chooseOnce(ctx, mergeKey, written); err != nil {
		return err
	}
	if stored != "" && len(written) > 0 { // without any offsets the connector starts over
		return json.Unmarshal([]byte(stored), &nm.choices.plain)
	}
	nm.choices.plain = plainTopics{nm.names.Format, written}
	return nm.saveState(ctx, plainKey, nm.choices.plain)
}

// writtenTopics returns the topics that have offsets.
func (nm *namer) writtenTopics(ctx context.Context) ([]string, error) {
	if !nm.exactlyOnce {
		return nm.state.GroupTopics(ctx)
	}
	return offsets.Topics(ctx, nm.db, nm.connector)
}

// chooseOnce returns the stored list of a key. If there is none, it stores the written topics.
func (nm *namer) chooseOnce(ctx context.Context, key string, written []string) (topics []string, err error) {
	if err := nm.loadState(ctx, key, &topics); err != nil || topics != nil {
		return topics, err
	}
	return written, nm.saveState(ctx, key, append([]string{}, written...))
}

// isPlainTopic reports whether a topic is among the [plainTopics]. A topic that the connector does not subscribe to was named by a
// transform, so the original is unknown, and may be any of them.
func (nm *namer) isPlainTopic(topic string) bool {
	plain := &nm.choices.plain
	if len(plain.Topics) == 0 || plain.Format != nm.names.Format {
		return false
	}
	return slices.Contains(plain.Topics, topic) || nm.claims.Subscribed == nil || !nm.claims.Subscribed.MatchString(topic)
}

// mayMerge reports whether a topic may share a table: it is listed, or two topics with its table's name are.
func (nm *namer) mayMerge(topic string) bool {
	table := topic[max(strings.LastIndexByte(topic, '.'), 0):]
	alike := slices.DeleteFunc(slices.Clone(nm.choices.merge), func(other string) bool { return !strings.HasSuffix(other, table) })
	return len(alike) > 1 || slices.Contains(alike, topic)
}

// resolveTable returns the table for a topic: the configured one, or the one with the plain name.
func (nm *namer) resolveTable(ctx context.Context, topic string, configured database.Table, envelope bool) (database.Table, error) {
	plain := nm.names.PlainTable(topic)
	if plain == configured || !nm.names.Renames() || len(nm.names.SourceFields) > 0 || !nm.isPlainTopic(topic) {
		return configured, nil
	}
	keep, err := nm.keepsPlainTable(ctx, plain, configured, envelope)
	if err != nil {
		return configured, fmt.Errorf("check whether the connector wrote the table %s: %w", plain, err)
	}
	if !keep {
		return configured, nil
	}
	nm.log.Info("the connector's state names another table than its configuration; to switch, stop the connector and rename the table",
		slog.String("table", plain.String()), slog.String("configured", configured.String()))
	return plain, nil
}

// keepsPlainTable chooses by the tables that exist at a topic's first record, and stores the choice, so that tables created later do
// not change it. Only a user who renames the table does.
func (nm *namer) keepsPlainTable(ctx context.Context, plain, configured database.Table, envelope bool) (keep bool, err error) {
	key := plainTableKey + database.QuotedName(plain)
	stored, err := nm.state.Get(ctx, key)
	if err != nil || stored == "false" {
		return false, err
	}
	hasPlain, err := nm.catalog.Exists(ctx, plain)
	if err != nil {
		return false, err
	}
	hasConfigured, err := nm.catalog.Exists(ctx, configured)
	switch {
	case err != nil:
		return false, err
	case stored == "true" && (hasPlain || !hasConfigured): // a dropped table is re-created
		return true, nil
	case envelope: // no envelope was ever written under a plain name
	case nm.exactlyOnce:
		keep = hasPlain
	default: // the offsets may be from Debezium's own sink, which wrote the configured table
		keep = hasPlain && (!hasConfigured || strings.EqualFold(plain.String(), configured.String()))
	}
	return keep, nm.saveState(ctx, key, keep)
}
