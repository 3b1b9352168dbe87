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

// TestOthersLearnOfProgress looks at what a worker tells the others: a word now and then while
// the work goes on, one when it is over, and none about what takes no time.
func TestOthersLearnOfProgress(t *testing.T) {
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
		tell := w.progress(t.Context(), piece{"load", 0}, log)
		tell("orders", 1, 1)
		for done := range int64(250) {
			time.Sleep(100 * time.Millisecond)
			tell("orders", done, 250)
		}
		tell("orders", 250, 250)
		tell("orders", 250, 250)
		want := []string{`"done":99,"total":250`, `"done":199,"total":250`, `"state":"RUNNING"`}
		if len(told) != len(want) || strings.Contains(told[2], "progress") {
			t.Fatalf("told %q, want %q", told, want)
		}
		for i := range want {
			if !strings.Contains(told[i], want[i]) {
				t.Errorf("told %s, want %s", told[i], want[i])
			}
		}
	})
}
