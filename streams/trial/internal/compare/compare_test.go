package compare

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/env"
)

func newComparison(t *testing.T, fs env.FS, o Options) *Comparison {
	t.Helper()
	var err error
	if o.File, err = fs.OpenFile("hashes", os.O_RDWR|os.O_CREATE, 0o600); err != nil {
		t.Fatal(err)
	}
	o.IsCurrent = func(Position) bool { return true }
	return New(o)
}

func bytesOf(n int) []byte {
	if n == 0 {
		return nil
	}
	return fmt.Append(nil, n)
}

// model counts with maps. The key and the value 0 are null.
func model(logs [2][][2]int, byKey bool) (counts [Kinds]int64) {
	balance, last := map[[2]int]int{}, [2]map[int]int{{}, {}}
	for side, log := range logs {
		for _, r := range log {
			if byKey && r[0] != 0 {
				last[side][r[0]] = r[1]
				last[1-side][r[0]] += 0
			} else if balance[r] += 1 - 2*side; side == 1 && balance[r] >= 0 {
				counts[Equal]++
			}
		}
	}
	for key, was := range last[0] {
		switch is := last[1][key]; {
		case was == is && was != 0:
			counts[Equal]++
		case was != is:
			balance[[2]int{key, was}], balance[[2]int{key, is}] = min(was, 1), -min(is, 1)
		}
	}
	left := map[int][2]int{}
	for r, n := range balance {
		left[r[0]] = [2]int{left[r[0]][0] + max(n, 0), left[r[0]][1] + max(-n, 0)}
	}
	for key, n := range left {
		changed := min(n[0], n[1]) * min(key, 1)
		counts[Changed], counts[Missing], counts[Added] = counts[Changed]+int64(changed), counts[Missing]+int64(n[0]-changed), counts[Added]+int64(n[1]-changed)
	}
	return counts
}

func TestCountsEqualThoseOfMaps(t *testing.T) {
	t.Parallel()
	for seed := range uint64(60) {
		rng := rand.New(rand.NewPCG(seed, 0))
		records, keys, values := 1+rng.IntN(2000), 1+rng.IntN(300), 1+rng.IntN(30)
		o := Options{ByKey: seed%2 == 0, Examples: 3, Memory: 64 << rng.IntN(14)}
		if seed < 2 {
			records, keys, o.Memory = 100_000, 50_000, 5<<20
		}
		c := newComparison(t, env.NewMemFS(), o)
		var logs [2][][2]int
		for side := range logs {
			for offset := range records {
				r := [2]int{rng.IntN(keys), rng.IntN(values)}
				logs[side] = append(logs[side], r)
				if err := c.Add(Side(side), &kgo.Record{Key: bytesOf(r[0]), Value: bytesOf(r[1]), Offset: int64(offset), Timestamp: time.UnixMilli(rng.Int64N(9))}); err != nil {
					t.Fatal(err)
				}
			}
		}
		got, err := c.Finish(t.Context())
		if want := model(logs, o.ByKey); err != nil || got.Counts != want {
			t.Fatalf("seed %d: got %v and %v, want %v", seed, got.Counts, err, want)
		}
		for kind := Changed; kind < Kinds; kind++ {
			if n := len(got.Examples[kind]); n > o.Examples || n == 0 && got.Counts[kind] > 0 {
				t.Errorf("seed %d: %d examples of %d rows of the kind %d", seed, n, got.Counts[kind], kind)
			}
		}
		for _, e := range got.Examples[Changed] {
			if was, is := logs[0][e.Production.Offset()], logs[1][e.Trial.Offset()]; was[0] != is[0] || was[1] == is[1] {
				t.Errorf("seed %d: %v has not changed to %v", seed, was, is)
			}
		}
	}
}

func TestFailures(t *testing.T) {
	t.Parallel()
	fs := env.NewMemFS()
	c := newComparison(t, fs, Options{Memory: 1 << 10})
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for i := range 1 << 16 {
		if err := c.Add(Trial, &kgo.Record{Key: bytesOf(i)}); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := c.Finish(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("after a cancellation: %v", err)
	}
	fs = env.NewMemFS()
	c = newComparison(t, fs, Options{})
	if fs.SetCapacity(1); !env.IsNoSpace(c.Add(Trial, &kgo.Record{})) {
		t.Error("want an error for a full disk")
	}
}
