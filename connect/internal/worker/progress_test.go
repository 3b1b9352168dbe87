package worker

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/internal/catalog"
	"github.com/weirstream/weir/internal/kafka/member"
)

// TestProgressIsPublished checks when a worker publishes progress: periodically during an operation, once at its end, and
// never for an operation that finishes immediately.
func TestProgressIsPublished(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		settings, _, err := NewSettings("test", nil)
		if err != nil {
			t.Fatal(err)
		}
		log := slog.New(slog.DiscardHandler)
		var published []string
		w := &Worker{
			Options: Options{Catalog: catalog.New(nil), Name: "here"}, settings: settings, state: newClusterState(log),
			send: func(r *kgo.Record) { published = append(published, string(r.Value)) },
		}
		w.membership.Store(&member.Membership{})
		report := w.progress(t.Context(), workItem{"load", 0}, log)
		report("orders", 1, 1)
		for done := range int64(250) {
			time.Sleep(100 * time.Millisecond)
			report("orders", done, 250)
		}
		report("orders", 250, 250)
		report("orders", 250, 250)
		want := []string{`"done":99,"total":250`, `"done":199,"total":250`, `"state":"RUNNING"`}
		if len(published) != len(want) || strings.Contains(published[2], "progress") {
			t.Fatalf("published %q, want %q", published, want)
		}
		for i := range want {
			if !strings.Contains(published[i], want[i]) {
				t.Errorf("published %s, want %s", published[i], want[i])
			}
		}
	})
}
