package runtime

import "testing"

func TestASingleSourceIsNotPeekedAtUnderABacklog(t *testing.T) {
	for _, tc := range []struct {
		sources, polled int
		watched         bool
	}{{1, 100, false}, {1, 3, true}, {2, 100, true}} {
		inBubble(t, func(b *fixture) {
			b.start()
			b.settle()
			b.locked(func() {
				s := b.w.order[0]
				all := s.tps
				defer func() { s.tps = all }()
				s.tps = all[:tc.sources]
				s.task.SetEnd(all[0], 0, 5)
				b.w.awaitSources(t.Context(), []Fetched{{Messages: make([]Message, tc.polled)}})
				if watched := s.stalls[all[0]] != nil; watched != tc.watched {
					t.Errorf("%+v: watched is %t", tc, watched)
				}
			})
			b.end()
		})
	}
}
