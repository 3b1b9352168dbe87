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
	texts  map[subject]string
}

// subject identifies a note; table is "" for a note about the server.
type subject struct{ table, topic string }

func newNotes(log *slog.Logger, status func(int64, string)) *notes {
	return &notes{log: log, status: status, texts: map[subject]string{}}
}

// set replaces the note on a subject; "" clears it.
func (n *notes) set(about subject, text string) {
	before := n.texts[about]
	if before == text {
		return
	}
	if delete(n.texts, about); text != "" {
		n.texts[about] = text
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
