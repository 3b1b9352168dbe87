package sink

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors/sql/internal/database"
	"github.com/weirstream/weir/connect/internal/sinkstate"
	"github.com/weirstream/weir/connect/plugin"
)

// Earlier releases put the topic into table.name.format and nothing else, whatever the class and the other keys
// said. A connector that ran then keeps those tables. A newer one must never get them: for the topic
// db.public.orders the former name is public.orders, which can be the table that the changes come from.
//
// Offsets alone cannot tell the two apart, because every connector has them after its first batch. So the first task
// that runs with today's names stores which topics had offsets before it, and later tasks go by that. Every sink does so,
// because a later configuration may rename its tables. [sink.replacesKey] uses the history too.

// Keys in the connector's [sinkstate.Store].
const (
	historyKey = "topics with former table names"
	choiceKey  = "keeps former table " // and its name; the value is "true" or "false"
)

// history is what a connector did before it first ran with today's names.
type history struct {
	Format string   `json:"format"` // with another one, the former names are not those that were written
	Topics []string `json:"topics"` // that had offsets

	store      sinkstate.Store // nil outside of a worker
	subscribed *regexp.Regexp  // the topics that the connector reads
}

// readHistory starts the history with the offsets in the database.
func (s *sink) readHistory(ctx context.Context, c plugin.Config) error {
	topics := c.List("topics")
	for i := range topics {
		topics[i] = regexp.QuoteMeta(topics[i])
	}
	s.history.Format = s.names.format
	s.history.subscribed, _ = wholeMatch(strings.Join(append(topics, c.String("topics.regex")), "|")) // the worker has checked it
	if !s.once {
		return nil
	}
	rows, err := s.db.QueryContext(ctx, "SELECT DISTINCT topic FROM "+offsetsTable+" WHERE connector = "+s.db.Holder(1), s.connector)
	s.history.Topics, err = database.Collect(rows, err, func(r *sql.Rows, topic *string) error { return r.Scan(topic) })
	return s.db.Explain(err, offsetsRights, database.Table{Name: offsetsTable})
}

// UseState implements [sinkstate.User]. The offsets are read before the stored history. Offsets of another task of
// today are therefore never seen without the history that this task stored before it wrote them.
func (s *sink) UseState(ctx context.Context, store sinkstate.Store) (err error) {
	h := &s.history
	h.store = store
	if !s.once {
		if h.Topics, err = store.GroupTopics(ctx); err != nil {
			return err
		}
	}
	stored, err := store.Get(ctx, historyKey)
	if err != nil {
		return err
	}
	resumed := h.Topics
	if stored != "" && len(resumed) == 0 && s.once { // without rows in weir_offsets it goes on from the group's offsets
		if resumed, err = store.GroupTopics(ctx); err != nil {
			return err
		}
	}
	if stored != "" && len(resumed) > 0 { // without any offsets the connector starts over
		return json.Unmarshal([]byte(stored), h)
	}
	given, err := store.Get(ctx, sinkstate.UserOffsets)
	if err != nil {
		return err
	}
	if given != "" {
		h.Topics = nil
	}
	text, err := json.Marshal(h)
	if err != nil || string(text) == stored {
		return err
	}
	return store.Set(ctx, historyKey, string(text))
}

// covers reports whether the connector may have written records of a topic. One that it does not read got its name
// from a transform, and nothing tells which topic its records came from.
func (h *history) covers(format, topic string) bool {
	if len(h.Topics) == 0 || format != h.Format {
		return false
	}
	return slices.Contains(h.Topics, topic) || h.subscribed == nil || !h.subscribed.MatchString(topic)
}

// upgraded returns the table that a topic goes to: today's, or the one that the connector wrote before.
func (s *sink) upgraded(ctx context.Context, topic string, today database.Table, envelope bool) (database.Table, error) {
	former := s.names.former(topic)
	if former == today || !s.names.renames() || len(s.names.sourceFields) > 0 || !s.history.covers(s.names.format, topic) {
		return today, nil
	}
	keep, err := s.keepsFormer(ctx, former, today, envelope)
	if err != nil {
		return today, fmt.Errorf("find out whether the connector wrote the table %s: %w", former, err)
	}
	if !keep {
		return today, nil
	}
	s.log.Warn("the connector keeps writing the table that it wrote before; a new connector would use another name. "+
		"To switch, stop the connector and rename the table",
		slog.String("topic", topic), slog.String("table", former.String()), slog.String("new_name", today.String()))
	return former, nil
}

// keepsFormer decides once for each table, so that tables which others create later do not change the choice.
func (s *sink) keepsFormer(ctx context.Context, former, today database.Table, envelope bool) (keep bool, err error) {
	store, key, choice := s.history.store, choiceKey+database.QuotedName(former), ""
	if store != nil {
		if choice, err = store.Get(ctx, key); err != nil || choice == "false" {
			return false, err
		}
	}
	if keep, err = s.choose(ctx, former, today, choice == "true", envelope); err != nil {
		return false, err
	}
	if store == nil || fmt.Sprint(keep) == choice {
		return keep, nil
	}
	return keep, store.Set(ctx, key, fmt.Sprint(keep))
}

// choose reports whether the former table is the right one, given the tables that exist.
func (s *sink) choose(ctx context.Context, former, today database.Table, kept, envelope bool) (bool, error) {
	hasFormer, err := s.exists(ctx, former)
	if err != nil {
		return false, err
	}
	hasToday, err := s.exists(ctx, today)
	switch stored := s.history.store != nil; {
	case err != nil:
		return false, err
	case kept: // a table that was dropped is created again, and one that was renamed is followed
		return hasFormer || !hasToday, nil
	case envelope: // earlier releases could not write those
		return false, nil
	case s.once && stored:
		return hasFormer, nil
	default: // the offsets can be those of Debezium's own sink, which wrote today's table
		return hasFormer && (!hasToday || stored && strings.EqualFold(former.String(), today.String())), nil
	}
}

func (s *sink) exists(ctx context.Context, t database.Table) (bool, error) {
	columns, err := s.db.Columns(ctx, s.db, s.storedTable(t))
	return len(columns) > 0, err
}
