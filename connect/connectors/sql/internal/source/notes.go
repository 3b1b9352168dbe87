package source

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
)

// notes are the current reasons why a task may miss or repeat rows. Each is logged when it appears, and stays in the
// task status until it is cleared.
type notes struct {
	log    *slog.Logger
	status func(bytes int64, note string) // may be nil
	texts  map[noteKey]string
}

// noteKey identifies a note; table is "" for a note about the server.
type noteKey struct{ table, kind string }

func newNotes(log *slog.Logger, status func(int64, string)) *notes {
	return &notes{log: log, status: status, texts: map[noteKey]string{}}
}

// set replaces the note on a subject; "" clears it.
func (n *notes) set(key noteKey, text string) {
	before := n.texts[key]
	if before == text {
		return
	}
	if delete(n.texts, key); text != "" {
		n.texts[key] = text
	}
	if before == "" {
		n.log.Warn("the source cannot guarantee that it sends each row once", slog.String("reason", text))
	}
	if n.status != nil {
		n.status(0, strings.Join(n.all(), ". "))
	}
}

// all returns the first few notes, and the number of the others.
func (n *notes) all() []string {
	const maxShown = 3
	texts := slices.Sorted(maps.Values(n.texts))
	if len(texts) > maxShown {
		texts = append(texts[:maxShown], fmt.Sprintf("the task's log has %d more warnings", len(texts)-maxShown))
	}
	return texts
}
