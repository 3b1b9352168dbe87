package sink

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/codes"
	"github.com/weirstream/weir/connect/internal/sinkstate"
	"github.com/weirstream/weir/connect/plugin"
)

// Earlier releases only substituted the topic into table.name.format, regardless of the class and the other keys. A
// connector that ran on such a release keeps writing to those legacy tables. A newer connector must never use them: for
// the topic db.public.orders the legacy name is public.orders, which may be the table that the changes come from.
//
// Offsets alone cannot distinguish the two cases, because every connector has offsets after its first batch. So the first
// task that runs with the current naming stores which topics already had offsets, and later tasks use that list. Every
// sink does this, because a later configuration may rename its tables. [sink.replacesKey] uses the history too.

// Keys in the connector's [sinkstate.Store].
const (
	historyKey = "topics with former table names"
	choiceKey  = "keeps former table " // followed by the table name; the value is "true" or "false"
)

// history records what a connector wrote before it first ran with the current naming.
type history struct {
	Format string   `json:"format"` // if the format changes, the legacy names no longer apply
	Topics []string `json:"topics"` // topics that had offsets

	store      sinkstate.Store // nil outside of a worker
	subscribed *regexp.Regexp  // the topics that the connector reads
	resumed    []string        // the topics that had offsets when this task started
}

// readHistory initializes the history from the offsets in the database.
func (s *sink) readHistory(ctx context.Context, c plugin.Config) error {
	s.history.Format = s.names.Format
	s.history.subscribed = sinkstate.Subscription(c.List("topics"), c.String("topics.regex"))
	if !s.exactlyOnce {
		return nil
	}
	rows, err := s.db.QueryContext(ctx, "SELECT DISTINCT topic FROM "+offsetsTable+" WHERE connector = "+s.db.Placeholder(1), s.connector)
	s.history.Topics, err = database.Collect(rows, err, func(r *sql.Rows, topic *string) error { return r.Scan(topic) })
	return s.db.Explain(err, offsetsPrivileges, database.Table{Name: offsetsTable})
}

// restoreHistory reads the offsets before the stored history. Another task stores the history before it writes offsets, so this task
// never sees those offsets without also seeing the history.
func (s *sink) restoreHistory(ctx context.Context) (err error) {
	h, store := &s.history, s.history.store
	if !s.exactlyOnce {
		if h.Topics, err = store.GroupTopics(ctx); err != nil {
			return err
		}
	}
	stored, err := store.Get(ctx, historyKey)
	if err != nil {
		return err
	}
	h.resumed = slices.Clone(h.Topics)
	if stored != "" && len(h.resumed) == 0 && s.exactlyOnce { // without rows in weir_offsets, it resumes from the group's offsets
		if h.resumed, err = store.GroupTopics(ctx); err != nil {
			return err
		}
	}
	if stored != "" && len(h.resumed) > 0 { // without any offsets the connector starts over
		return json.Unmarshal([]byte(stored), h)
	}
	userOffsets, err := store.Get(ctx, sinkstate.UserOffsets)
	if err != nil {
		return err
	}
	if userOffsets != "" {
		h.Topics = nil
	}
	text, err := json.Marshal(h)
	if err != nil || string(text) == stored {
		return err
	}
	return store.Set(ctx, historyKey, string(text))
}

// covers reports whether the connector may have written records for a topic. A topic that the connector does not
// subscribe to was named by a transform, so the original topic is unknown and is assumed to be covered.
func (h *history) covers(format, topic string) bool {
	if len(h.Topics) == 0 || format != h.Format {
		return false
	}
	return slices.Contains(h.Topics, topic) || h.subscribed == nil || !h.subscribed.MatchString(topic)
}

// resolveTable returns the table for a topic: the current name, or the legacy table that the connector wrote before.
func (s *sink) resolveTable(ctx context.Context, topic string, current database.Table, envelope bool) (database.Table, error) {
	legacy := s.names.LegacyTable(topic)
	if legacy == current || !s.names.Renames() || len(s.names.SourceFields) > 0 || !s.history.covers(s.names.Format, topic) {
		return current, nil
	}
	keep, err := s.keepsLegacy(ctx, legacy, current, envelope)
	if err != nil {
		return current, fmt.Errorf("check whether the connector wrote the table %s: %w", legacy, err)
	}
	if !keep {
		s.resolve(codes.LegacyTableName, legacy, "")
		return current, nil
	}
	s.raise(codes.LegacyTableName, legacy, "", "is written as before, but a new connector would write "+current.String())
	return legacy, nil
}

// keepsLegacy decides once per table and stores the choice, so that tables created later do not change it.
func (s *sink) keepsLegacy(ctx context.Context, legacy, current database.Table, envelope bool) (keep bool, err error) {
	store, key, choice := s.history.store, choiceKey+database.QuotedName(legacy), ""
	if store != nil {
		if choice, err = store.Get(ctx, key); err != nil || choice == "false" {
			return false, err
		}
	}
	if keep, err = s.chooseLegacy(ctx, legacy, current, choice == "true", envelope); err != nil {
		return false, err
	}
	if store == nil || fmt.Sprint(keep) == choice {
		return keep, nil
	}
	return keep, store.Set(ctx, key, fmt.Sprint(keep))
}

// chooseLegacy reports whether to use the legacy table, given the tables that exist.
func (s *sink) chooseLegacy(ctx context.Context, legacy, current database.Table, kept, envelope bool) (bool, error) {
	hasLegacy, err := s.exists(ctx, legacy)
	if err != nil {
		return false, err
	}
	hasCurrent, err := s.exists(ctx, current)
	switch stored := s.history.store != nil; {
	case err != nil:
		return false, err
	case kept: // a dropped table is re-created; a renamed one is used under its new name
		return hasLegacy || !hasCurrent, nil
	case envelope: // earlier releases could not write envelopes
		return false, nil
	case s.exactlyOnce && stored:
		return hasLegacy, nil
	default: // the offsets may be from Debezium's own sink, which wrote to the current name
		return hasLegacy && (!hasCurrent || stored && strings.EqualFold(legacy.String(), current.String())), nil
	}
}

func (s *sink) exists(ctx context.Context, t database.Table) (bool, error) {
	columns, err := s.db.Columns(ctx, s.db, s.storedTable(t))
	return len(columns) > 0, err
}
