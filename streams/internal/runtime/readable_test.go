package runtime

import (
	"testing"

	"github.com/weirstream/weir/streams/processor"
)

func TestOnlyAStandbyThatHasCaughtUpIsReadable(t *testing.T) {
	inBubble(t, func(b *fixture) {
		readable := func(store string) (found bool) {
			must(t, b.w.Readable(store, func(_ TaskID, standby bool, _ processor.Stores) error {
				found = standby
				return nil
			}))
			return found
		}
		b.idle()
		b.writeChangelog(1, 2, 3)
		b.setStandbys(firstTask(), nil)
		if !readable("counts") || readable("other") {
			t.Error("want the standby for its own store only")
		}
		b.locked(func() {
			for _, r := range b.w.order[0].restores {
				r.next-- // as before the last fetch
			}
		})
		if readable("counts") {
			t.Error("a standby that is still filling is readable")
		}
	})
}
