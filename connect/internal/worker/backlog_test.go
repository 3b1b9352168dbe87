package worker

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/internal/catalog"
	"github.com/weirstream/weir/internal/member"
)

// TestOthersLearnOfABacklog looks at what a worker tells the others of what a system keeps for a
// task: the first word, a note as soon as there is one, and now and then how much it is.
func TestOthersLearnOfABacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		settings, _, err := NewSettings("test", nil)
		if err != nil {
			t.Fatal(err)
		}
		log := slog.New(slog.DiscardHandler)
		var told []string
		w := &Worker{
			Options: Options{Catalog: catalog.New(nil), Name: "here"}, settings: settings, known: newKnowledge(log),
			send: func(r *kgo.Record) { told = append(told, string(r.Value)) },
		}
		w.crew.Store(&member.Membership{})
		tell := w.backlog(t.Context(), piece{"cdc", 0}, log)
		for n := range int64(13) { // two minutes
			tell(100+n, "")
			time.Sleep(10 * time.Second)
		}
		tell(500, "it is much")
		tell(600, "it is much")
		tell(7, "")
		want := []string{`"bytes":100}`, `"bytes":106}`, `"bytes":112}`, `"bytes":500,"note":"it is much"`, `"bytes":7}`}
		if len(told) != len(want) {
			t.Fatalf("told %q, want %q", told, want)
		}
		for i := range want {
			if !strings.Contains(told[i], want[i]) {
				t.Errorf("told %s, want %s", told[i], want[i])
			}
		}
		if b := w.tallies.of(piece{"cdc", 0}).backlog.Load(); b.Bytes != 7 {
			t.Error(b)
		}
	})
}
