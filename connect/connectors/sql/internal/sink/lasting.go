package sink

import (
	"context"
	"slices"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/internal/notes"
)

// A note about rows that were written wrongly, or not at all, is still true after a restart. Such notes are kept in the connector's
// state until their table is dropped or emptied, or a reset of the offsets writes the rows again.

const (
	lastingKey = "notes about written rows" // the value is [lastingNotes.all] as JSON
	maxLasting = 32                         // the status shows only the first few
)

type lastingNote struct {
	Table database.Table `json:"table"`
	Key   notes.Key      `json:"key"`
	Text  string         `json:"text"`
}

type lastingNotes struct {
	all     []lastingNote
	unsaved bool
}

// keepNote makes a note outlast the task.
func (s *sink) keepNote(n lastingNote) {
	if l := &s.lasting; len(l.all) < maxLasting && !slices.Contains(l.all, n) {
		l.all, l.unsaved = append(l.all, n), true
	}
}

// forgetNotes removes the lasting notes about a table that has no rows.
func (s *sink) forgetNotes(t database.Table) {
	s.lasting.all = slices.DeleteFunc(s.lasting.all, func(n lastingNote) bool {
		if n.Table == t {
			s.notes.Set(n.Key, "")
			s.lasting.unsaved = true
			clear(s.warned) // so that the new rows can get the note again
		}
		return n.Table == t
	})
}

// saveNotes stores the lasting notes if they have changed.
func (s *sink) saveNotes(ctx context.Context) error {
	if !s.lasting.unsaved {
		return nil
	}
	err := s.saveState(ctx, lastingKey, s.lasting.all)
	s.lasting.unsaved = err != nil
	return err
}

// restoreNotes puts the notes of earlier runs into the status.
func (s *sink) restoreNotes(ctx context.Context) error {
	if err := s.loadState(ctx, lastingKey, &s.lasting.all); err != nil {
		return err
	}
	for _, n := range slices.Clone(s.lasting.all) {
		if s.lacksRows(ctx, n.Table) {
			s.forgetNotes(n.Table)
			continue
		}
		s.notes.Set(n.Key, n.Text+" (found before the last restart; this note stays until the table is dropped, "+
			"or the connector's offsets are reset)")
	}
	return s.saveNotes(ctx)
}

// lacksRows reports whether a table is known to be missing or empty.
func (s *sink) lacksRows(ctx context.Context, name database.Table) bool {
	if columns, err := s.db.Columns(ctx, s.db, s.storedTable(name)); err != nil || len(columns) == 0 {
		return err == nil
	}
	found, err := queryText(ctx, s.db, "SELECT count(*) FROM (SELECT 1 AS one FROM "+database.Quoted(s.db, name)+" LIMIT 1) head")
	return err == nil && found == "0"
}
