package sink

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/notes"
	"github.com/weirstream/weir/connect/connectors/mongodb/internal/sink/mapping"
	"github.com/weirstream/weir/connect/internal/sinkstate"
)

const (
	notesKey = "mongodb notes" // the value has one on each line
	maxNotes = 100
)

// status has the notes of a task. Those about written documents outlast restarts, until the connector's offsets are reset.
type status struct {
	notes  *notes.Notes
	stored map[string]bool
	last   mapping.Write // has the namespace and the text of the latest note, which most records repeat
	dirty  bool          // the state of the connector lacks some of stored
}

func (s *status) show(text string) { s.notes.Set(notes.Key{Kind: text}, text) }

func (s *status) keep(n mapping.Namespace, text string) {
	if s.last.Namespace == n && s.last.Note == text {
		return
	}
	s.last.Namespace, s.last.Note = n, text
	if text = strings.ReplaceAll(n.String(), "\n", " ") + " " + text; !s.stored[text] && len(s.stored) < maxNotes {
		s.stored[text], s.dirty = true, true
		s.show(text)
	}
}

// UseState implements sinkstate.User.
func (s *sink) UseState(ctx context.Context, state sinkstate.Store) error {
	s.state = state
	return s.status.load(ctx, state)
}

func (s *status) load(ctx context.Context, state sinkstate.Store) error {
	lines, err := state.Get(ctx, notesKey)
	for text := range strings.SplitSeq(lines, "\n") {
		if text != "" {
			s.stored[text] = true
			s.show(text)
		}
	}
	return err
}

// save must precede the commit of the offsets, after which the records are not read again.
func (s *status) save(ctx context.Context, state sinkstate.Store) error {
	if !s.dirty || state == nil {
		return nil
	}
	err := s.load(ctx, state) // other tasks add theirs
	if err == nil {
		err = state.Set(ctx, notesKey, strings.Join(slices.Sorted(maps.Keys(s.stored)), "\n"))
	}
	s.dirty = err != nil
	return err
}
