package httpsource

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/weirstream/weir/connect/plugin"
)

func TestMemoryEqualsAMapThroughAbortsAndRestarts(t *testing.T) {
	const window = 30 * time.Second
	for seed := range uint64(4) {
		random, now := rand.New(rand.NewPCG(seed, 0)), time.UnixMilli(1_700_000_000_000)
		offsets, model := map[any]map[string]any{}, map[digest]use{}
		commit := func(p plugin.Position) { offsets[p.Partition["page"]] = p.Offset }
		load := func() *memory {
			return must(loadMemory(window, func(partition map[string]any) map[string]any { return offsets[partition["page"]] }))
		}
		m := load()
		for range 300 {
			now = now.Add(time.Duration(random.IntN(2000)) * time.Millisecond)
			var added []entry
			for _, n := range random.Perm(2000)[:random.IntN(200)>>random.IntN(6)] {
				key := digest{uint64(n)}
				want, isKnown := model[key]
				isKnown = isKnown && now.Sub(time.UnixMilli(want.At)) < window
				if got, ok := m.find(key, now); ok != isKnown || ok && got != want {
					t.Fatalf("seed %d: key %d is %v, %t, want %v, %t", seed, n, got, ok, want, isKnown)
				}
				if !isKnown {
					added = append(added, entry{key, use{random.Uint64(), now.UnixMilli()}})
				}
			}
			if pages := m.plan(added); random.IntN(5) > 0 {
				for _, p := range pages {
					commit(p.position())
					m.store(p)
				}
				for _, e := range added {
					model[e.Key] = e.Use
				}
			}
			emptied := m.expire(now)
			if random.IntN(20) == 0 {
				m = load()
				continue
			}
			for _, p := range emptied {
				commit(p)
			}
		}
		if m.expire(now.Add(window)); len(offsets) > 40 || m.size != 0 || len(m.uses) > 0 {
			t.Errorf("seed %d: %d pages, and %d entries and %d keys after the window", seed, len(offsets), m.size, len(m.uses))
		}
	}
}

func TestTheStoredFormOfAKey(t *testing.T) {
	p := page{entries: []entry{{digestOf([]byte("abc")), use{Body: 1, At: 2}}}}.position()
	if got, want := p.Offset["keys"], "ungWv48Bz+pBQUDeXa4iIwAAAAAAAAABAAAAAAAAAAI="; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
