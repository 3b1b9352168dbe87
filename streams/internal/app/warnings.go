package app

import (
	"context"
	"fmt"
	"hash/crc32"
	"log/slog"
	"maps"
	"slices"
	"sync"

	"github.com/weirstream/weir/internal/streamsmeta/appreport"
	"github.com/weirstream/weir/internal/streamsmeta/topology/saved"
)

// Warnings implements streams.App.Warnings.
func (a *App) Warnings() []appreport.Warning { return a.warnings.list() }

// recordStore is the topology topic. [upgrade.Guard] implements it.
type recordStore interface {
	Records(ctx context.Context) (saved.Records, error)
	Put(ctx context.Context, values map[string]any) error
}

// warnings holds the warnings of an application, one for each code and topic. They are about damage that a restart does not
// repair, so they are saved in the topology topic, until a reset deletes that or the user accepts the ID.
type warnings struct {
	log    *slog.Logger
	accept []string

	mu      sync.Mutex
	byKey   map[string]appreport.Warning
	unsaved map[string]any // nil deletes a key
}

func newWarnings(log *slog.Logger, accept []string) *warnings {
	return &warnings{log: log, accept: accept, byKey: map[string]appreport.Warning{}, unsaved: map[string]any{}}
}

// eventID returns an ID for Config.AcceptChanges. It changes with event, so that accepting one event hides no later one.
func eventID(code, topic, event string) string {
	return fmt.Sprintf("%s@%08x", topic, crc32.ChecksumIEEE([]byte(code+event)))
}

// lasting returns a warning with its ID.
func lasting(code, topic, event, message string) appreport.Warning {
	id := eventID(code, topic, event)
	return appreport.Warning{Code: code, Topic: topic, ID: id, Message: fmt.Sprintf("%s; to dismiss this, add %q to Config.AcceptChanges", message, id)}
}

func warningKey(code, topic string) string { return saved.WarningPrefix + code + "/" + topic }

// add logs and keeps a warning, unless it is accepted or its code and topic have one.
func (s *warnings) add(w appreport.Warning) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.keep(w) {
		s.unsaved[warningKey(w.Code, w.Topic)] = w
	}
}

func (s *warnings) keep(w appreport.Warning) bool {
	key := warningKey(w.Code, w.Topic)
	if _, known := s.byKey[key]; known || s.accepts(w.ID) {
		return false
	}
	s.byKey[key] = w
	s.log.Warn(w.Message, slog.String("code", w.Code), slog.String("topic", w.Topic)) //nolint:sloglint // the status shows the same text
	return true
}

func (s *warnings) accepts(id string) bool { return slices.Contains(s.accept, id) }

func (s *warnings) has(code, topic string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, ok := s.byKey[warningKey(code, topic)]
	return ok
}

func (s *warnings) list() []appreport.Warning {
	s.mu.Lock()
	defer s.mu.Unlock()
	return appreport.MergeWarnings(slices.Collect(maps.Values(s.byKey)))
}

// load adds the warnings of earlier runs and other instances. The next save deletes those that are accepted.
func (s *warnings) load(ctx context.Context, store recordStore) error {
	records, err := store.Records(ctx)
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, w := range records.Warnings() {
		if key := warningKey(w.Code, w.Topic); !s.keep(w) && s.accepts(w.ID) && s.unsaved[key] == nil {
			s.unsaved[key] = nil
		}
	}
	return err
}

// save writes the changes since the last successful call.
func (s *warnings) save(ctx context.Context, store recordStore) error {
	s.mu.Lock()
	values := maps.Clone(s.unsaved)
	s.mu.Unlock()
	if len(values) == 0 {
		return nil
	}
	if err := store.Put(ctx, values); err != nil {
		return fmt.Errorf("save warnings: %w", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.unsaved, func(key string, v any) bool {
		written, ok := values[key]
		return ok && written == v
	})
	return nil
}
