// Package notes keeps the warnings in a task's status. Each is logged when it appears, and stays in the status until it is cleared.
package notes

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
)

// Notes are the current warnings of a task. They are not safe for concurrent use.
type Notes struct {
	log     *slog.Logger
	message string
	status  func(bytes int64, note string)
	texts   map[Key]string
}

// Key identifies a note. Table is "" for a note about the server.
type Key struct{ Table, Kind string }

// New returns an empty set of notes. A new note is logged as the reason of message. status is the task's Backlog function, or nil.
func New(log *slog.Logger, message string, status func(bytes int64, note string)) *Notes {
	return &Notes{log: log, message: message, status: status, texts: map[Key]string{}}
}

// Set replaces the note on a subject; "" clears it.
func (n *Notes) Set(key Key, text string) {
	before := n.texts[key]
	if before == text {
		return
	}
	if delete(n.texts, key); text != "" {
		n.texts[key] = text
	}
	if before == "" {
		n.log.Warn(n.message, slog.String("reason", text)) //nolint:sloglint // each connector passes a constant
	}
	if n.status != nil {
		n.status(0, strings.Join(n.All(), ". "))
	}
}

// All returns the first few notes, and the number of the others.
func (n *Notes) All() []string {
	const maxShown = 3
	texts := slices.Sorted(maps.Values(n.texts))
	if len(texts) > maxShown {
		texts = append(texts[:maxShown], fmt.Sprintf("the task's log has %d more warnings", len(texts)-maxShown))
	}
	return texts
}
