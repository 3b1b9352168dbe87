package sink

import (
	"context"
	"log/slog"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/changeevent"
	"github.com/weirstream/weir/connect/connectors/sql/internal/codes"
	"github.com/weirstream/weir/connect/connectors/sql/internal/report"
	"github.com/weirstream/weir/connect/plugin"
)

// resolveEmptyTables is resolveRows for the tables that were dropped or emptied while the task did not run.
func (s *sink) resolveEmptyTables(ctx context.Context) error {
	checked := map[string]bool{}
	for _, c := range s.report.Conditions.All() {
		if !codes.IsAboutRows(c.Code) || checked[c.Table] {
			continue
		}
		checked[c.Table] = true
		if name := database.ParseTable(c.Table); s.catalog.LacksRows(ctx, name) {
			if err := s.catalog.ResolveRows(ctx, name); err != nil {
				return err
			}
		}
	}
	return nil
}

// reportSkipped reports that an event is skipped. pending reports whether earlier rows are planned but not written.
func (s *sink) reportSkipped(ctx context.Context, from *plugin.Record, e *changeevent.Event, reason string, pending bool) error {
	if reason != skipsTruncate && reason != skipsDelete {
		if s.report.IsFirst(database.Table{}, from.Topic, reason) {
			s.log.Warn("records of this kind are skipped", slog.String("topic", from.Topic), slog.String("reason", reason))
		}
		return nil
	}
	if e.Op == changeevent.Tombstone && len(s.names.SourceFields) > 0 { // only the delete event before it names the table
		return nil
	}
	t, err := s.namer.tableOf(ctx, from, e)
	if err != nil {
		return ignoreRecordFault(err)
	}
	if reason == skipsTruncate && !pending && s.ledger.partitionsOf(from) == 1 && s.catalog.LacksRows(ctx, t) {
		return nil
	}
	if code := codes.RowsNotDeleted; s.report.IsFirst(t, "", code) {
		s.report.Conditions.Raise(plugin.TaskCondition{
			Code: code, Table: report.TableName(t),
			Text: "The rows that were removed from the source of topic " + from.Topic + " stay in its table: " + reason + ".",
		})
	}
	return nil
}

// notesKey is where the state of format a50876c4 has notes about written rows.
const notesKey = "notes about written rows"

// convertNotes turns those notes into conditions, once.
func (s *sink) convertNotes(ctx context.Context) error {
	var notes []struct {
		Table database.Table `json:"table"`
		Text  string         `json:"text"`
	}
	if err := s.loadState(ctx, notesKey, &notes); err != nil || len(notes) == 0 {
		return err
	}
	byWords := map[string]string{
		skipsTruncate: codes.RowsNotDeleted, skipsDelete: codes.RowsNotDeleted, " has less precision ": codes.ValuesRounded, " stores text such ": codes.ValuesRounded,
		" may lack long values": codes.LongValueMissing, " was added without ": codes.RowsAwaited, " has the collation ": codes.KeyCollation,
		" takes bytes, ": codes.EncodingUnclear, " looks like the base64 ": codes.EncodingUnclear,
	}
	for _, n := range notes {
		text, _, _ := strings.Cut(n.Text, "; ") // the remedy follows
		text, _, _ = strings.Cut(text, ". Set ")
		c := plugin.TaskCondition{Table: report.TableName(n.Table), Text: "The " + text + "."}
		if rest, found := strings.CutPrefix(text, "column "); found {
			c.Column, _, _ = strings.Cut(rest, " of table ")
		}
		for words, code := range byWords {
			if c.Code = code; strings.Contains(text, words) {
				s.report.Conditions.Raise(c)
			}
		}
	}
	return s.saveState(ctx, notesKey, notes[:0])
}
