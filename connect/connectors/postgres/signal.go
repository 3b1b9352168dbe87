package postgres

import (
	"context"
	"log/slog"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/connectors/internal/debezium"
	"github.com/weirstream/weir/connect/connectors/postgres/change"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/catalog"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/client"
)

// request is a snapshot of a table that a signal asked for.
type request struct {
	table     string
	key       []string // of the last row that was read, nil for none
	columns   []string // of that key
	condition string   // of the rows that are wanted, or a SELECT statement
}

// signals is what a task knows of signals beside its position.
type signals struct {
	topic   *debezium.SignalTopic
	retryAt time.Time // no part is read before
}

// isStatement reports whether a signal's filter is a whole statement, as those of blocking snapshots are.
func isStatement(filter string) bool {
	return filter != "" && regexp.MustCompile(`(?i)^(select|with)\b`).MatchString(filter)
}

// signalRow carries out a row of the table with signals: an id, a type and data.
func (s *source) signalRow(ctx context.Context, t *change.Table, row []change.Cell) error {
	if !debezium.Enabled(s.Config, "source") {
		return nil
	}
	if len(row) < 3 {
		s.Log.Warn("a signal needs the columns id, type and data", slog.String("table", t.String()))
		return nil
	}
	return s.signal(ctx, debezium.Signal{ID: row[0].Text, Type: row[1].Text, Data: row[2].Text})
}

// between does what signals ask for between two transactions.
func (s *source) between(ctx context.Context) error {
	arrived, moved := s.signals.topic.Take()
	s.unsaved = s.unsaved || moved
	for _, signal := range arrived {
		if err := s.signal(ctx, signal); err != nil {
			return err
		}
	}
	if len(s.at.asked) == 0 {
		return nil
	}
	return s.parts(ctx)
}

// signal carries out a signal. One that is wrong is logged and skipped, because it would come again at each start.
func (s *source) signal(ctx context.Context, signal debezium.Signal) error {
	log := s.Log.With(slog.String("id", signal.ID), slog.String("type", signal.Type))
	c, err := signal.Command()
	if err != nil {
		log.Warn("a signal is skipped", slog.Any("error", err))
		return nil
	}
	log.Info("signal")
	switch signal.Type {
	case "execute-snapshot":
		return s.request(ctx, &c)
	case "stop-snapshot":
		s.at.asked = slices.DeleteFunc(slices.Clone(s.at.asked), func(r request) bool { return len(c.Tables) == 0 || c.Names(r.table) })
		s.part = nil
	case "pause-snapshot":
		s.at.resting = true
	case "resume-snapshot":
		s.at.resting = false
	case "log":
		log.Info("a signal says", slog.String("message", c.Message), slog.Uint64("lsn", s.at.commit))
	default:
		log.Warn("a signal is skipped: the types are execute-snapshot, stop-snapshot, pause-snapshot, resume-snapshot and log")
	}
	return nil
}

// request notes the tables that a signal wants to be read.
func (s *source) request(ctx context.Context, c *debezium.Command) error {
	tables, err := client.Ask(ctx, s.catalog.PublishedTables)
	if err != nil {
		return err
	}
	s.at.asked = slices.Clone(s.at.asked)
	for i := range tables {
		if name := tables[i].String(); c.Names(name) {
			r := request{table: name, condition: c.Filter(name)}
			if c.Blocking() && r.condition == "" {
				r.condition = s.Overrides.Of(name)
			}
			s.at.asked = append(s.at.asked, r)
		}
	}
	unknown := slices.DeleteFunc(slices.Clone(c.Tables), func(item string) bool {
		return slices.ContainsFunc(tables, func(p catalog.Published) bool { return debezium.Matches(item, p.String()) })
	})
	if len(unknown) > 0 || len(c.Tables) == 0 {
		s.Log.Warn("a signal asks for tables that the connector does not read; data-collections has names as schema.table",
			slog.Any("tables", unknown))
	}
	return nil
}

// late says that a snapshot, such as 10:20:10,14, does not see a transaction that the stream has
// told of already: it was committed, and others may still not see it for a moment. A row of
// before would then come behind its change.
func (s *source) late(snapshot string) bool {
	parts := strings.Split(snapshot, ":")
	if len(parts) != 3 {
		return false
	}
	end, _ := strconv.ParseUint(parts[1], 10, 64)
	open := map[uint32]bool{}
	for item := range strings.SplitSeq(parts[2], ",") {
		if xid, err := strconv.ParseUint(item, 10, 64); err == nil {
			open[uint32(xid)] = true
		}
	}
	return slices.ContainsFunc(s.recent[:min(s.transactionsRead, len(s.recent))], func(xid uint32) bool { return open[xid] || int32(xid-uint32(end)) >= 0 })
}

// signalInterval is how often an idle task checks for signals from the topic.
const signalInterval = 200 * time.Millisecond
