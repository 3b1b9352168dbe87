package runtime

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/weirstream/weir/streams/internal/graph"
)

// ordersOnly is a cluster whose only topic is orders.
type ordersOnly struct{ Admin }

func (ordersOnly) AllTopics(context.Context) (map[string]Topic, error) {
	return map[string]Topic{"orders": {}}, nil
}

func TestAMisspelledSourceGetsAHint(t *testing.T) {
	t.Parallel()
	for topic, want := range map[string]bool{"ordrs": true, "payments": false} {
		var log strings.Builder
		missing := &missingError{graph.ErrNoTopic, []string{"customers", topic}}
		err := missing.withHint(t.Context(), ordersOnly{})
		warnOfTypo(t.Context(), ordersOnly{}, slog.New(slog.NewTextHandler(&log, nil)), missing)
		for _, text := range []string{err.Error(), log.String()} {
			if strings.Contains(text, "did you mean orders?") != want || !errors.Is(err, graph.ErrNoTopic) {
				t.Errorf("%s: %q", topic, text)
			}
		}
	}
}
