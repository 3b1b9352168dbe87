package sink

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/weirstream/weir/connect/connectors/internal/notes"
	"github.com/weirstream/weir/connect/connectors/mongodb/internal/client"
	"github.com/weirstream/weir/connect/connectors/mongodb/internal/sink/mapping"
	"github.com/weirstream/weir/connect/internal/sinkstate"
)

const (
	notesKey = "mongodb notes" // the value has one on each line
	maxNotes = 100
)

// status has the notes of a task. Those about a collection's documents outlast restarts, until the sink finds that it was dropped,
// or the connector's offsets are reset.
type status struct {
	notes   *notes.Notes
	kept    map[string]bool
	changes map[string]bool // the notes to add to the connector's state, and with false to remove from it

	lastNamespace mapping.Namespace // most records repeat the latest note
	lastText      string
}

func (s *status) show(text string) { s.notes.Set(notes.Key{Kind: text}, text) }

func prefixOf(n mapping.Namespace) string { return strings.ReplaceAll(n.String(), "\n", " ") + " " }

func (s *status) keep(n mapping.Namespace, text string) {
	if s.lastNamespace == n && s.lastText == text {
		return
	}
	s.lastNamespace, s.lastText = n, text
	if text = strings.ReplaceAll(prefixOf(n)+text, "\n", " "); !s.kept[text] && len(s.kept) < maxNotes {
		s.kept[text], s.changes[text] = true, true
	}
	s.show(text)
}

func (s *status) about(n mapping.Namespace) []string {
	prefix := prefixOf(n)
	return slices.DeleteFunc(slices.Collect(maps.Keys(s.kept)), func(text string) bool { return !strings.HasPrefix(text, prefix) })
}

func (s *status) forget(n mapping.Namespace) {
	s.lastText = ""
	for _, text := range s.about(n) {
		delete(s.kept, text)
		s.changes[text] = false
		s.notes.Set(notes.Key{Kind: text}, "")
	}
}

func loadNotes(ctx context.Context, state sinkstate.Store) (map[string]bool, error) {
	lines, err := state.Get(ctx, notesKey)
	stored := map[string]bool{}
	for text := range strings.Lines(lines) {
		stored[strings.TrimSuffix(text, "\n")] = true
	}
	return stored, err
}

// UseState implements sinkstate.User.
func (s *sink) UseState(ctx context.Context, state sinkstate.Store) (err error) {
	s.state = state
	if s.status.kept, err = loadNotes(ctx, state); err != nil {
		return err
	}
	for text := range s.status.kept {
		database, _, _ := strings.Cut(text, ".")
		names, err := s.server.database(database).ListCollectionNames(ctx, bson.D{})
		if err != nil {
			return fmt.Errorf("list the collections of %s: %w", database, client.Explain(err))
		}
		if slices.ContainsFunc(names, func(name string) bool {
			return strings.HasPrefix(text, prefixOf(mapping.Namespace{Database: database, Collection: name}))
		}) {
			s.status.show(text)
		} else {
			delete(s.status.kept, text)
			s.status.changes[text] = false
		}
	}
	return s.status.save(ctx, state)
}

// note adds a write's warning to the status. A skipped write adds none if its collection does not exist.
func (s *sink) note(ctx context.Context, w *write) error {
	if w.Note == "" {
		return nil
	}
	if w.Kind == mapping.Skip {
		if t, err := s.server.describe(ctx, w.Namespace, mapping.TimeSeries{}); err != nil || !t.exists {
			return err
		}
	}
	s.status.keep(w.Namespace, w.Note)
	return nil
}

// save must precede the commit of the offsets, after which the records are not read again.
func (s *status) save(ctx context.Context, state sinkstate.Store) error {
	if len(s.changes) == 0 || state == nil {
		return nil
	}
	stored, err := loadNotes(ctx, state) // other tasks add theirs
	if err != nil {
		return err
	}
	maps.Copy(stored, s.changes)
	maps.DeleteFunc(stored, func(_ string, kept bool) bool { return !kept })
	if err := state.Set(ctx, notesKey, strings.Join(slices.Sorted(maps.Keys(stored)), "\n")); err != nil {
		return err
	}
	clear(s.changes)
	return nil
}
