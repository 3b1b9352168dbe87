package joins

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/weirstream/weir/internal/testing/testkit"
	"github.com/weirstream/weir/streams/internal/op"
)

// crashingJoin is a [oneRowJoin] whose left task works at least once. A crash takes it back to its last commit, but the row and its
// versions may be ahead of that, and of each other: their changelogs are written separately.
type crashingJoin struct {
	*oneRowJoin

	versions oneGroup
	input    []string       // the versions of the left row; each starts with its foreign key
	steps    map[uint64]int // their indexes, by hash
	next     int            // in input
	sent     []int          // the versions that this run or a committed one has forwarded; a cache drops the others

	committed, committedSent int
	read                     map[string][]Response // since the commit, by right row
	history                  []leftState           // since the commit
}

type leftState struct {
	row      string
	versions oneGroup
}

func newCrashingJoin(seed uint64, versions int) *crashingJoin {
	c := &crashingJoin{versions: oneGroup{}, steps: map[uint64]int{}}
	c.oneRowJoin = newOneRowJoin(seed, c.versions)
	for i := range versions {
		row := fmt.Sprintf("%s%03d", c.pick("a", "b"), i)
		c.input, c.steps[murmur3([]byte(row))[0]] = append(c.input, row), i
	}
	for key, r := range c.rightTasks {
		r.row = key
	}
	c.commit()
	return c
}

func (c *crashingJoin) commit() {
	c.committed, c.committedSent, c.read = c.next, len(c.sent), map[string][]Response{}
	c.history = []leftState{{c.left, maps.Clone(c.versions)}}
}

// logged returns the versions that a crash may leave in their changelog. That gets the rows by descending key, and then the tombstones by
// ascending key.
func (c *crashingJoin) logged() oneGroup {
	rows, written := maps.Clone(c.history[0].versions), oneGroup{}
	for _, s := range c.history {
		maps.Copy(written, s.versions)
	}
	names := slices.Sorted(maps.Keys(written))
	records := c.rng.IntN(2*len(names) + 1)
	for _, name := range slices.Backward(names) {
		if records--; records >= 0 {
			rows[name] = written[name]
		}
	}
	for _, name := range names {
		if _, live := c.versions[name]; !live {
			if records--; records >= 0 {
				delete(rows, name)
			}
		}
	}
	return rows
}

func (c *crashingJoin) crash() {
	logged := c.logged()
	clear(c.versions)
	maps.Copy(c.versions, logged)
	for key, r := range c.rightTasks {
		r.responses = append(c.read[key], r.responses...)
	}
	c.left, c.next, c.sent = c.history[c.rng.IntN(len(c.history))].row, c.committed, c.sent[:c.committedSent]
	clear(c.requests.byRow)
	c.requests.pinned = 0
	c.commit()
}

// act does something at random, and reports whether that was a commit.
func (c *crashingJoin) act(mayCrash bool) (committed bool, err error) {
	defer c.values.Release(0)
	key := c.pick("a", "b")
	switch r, action := c.rightTasks[key], c.rng.IntN(20); {
	case action < 6 && len(r.subscriptions) > 0:
		r.receive()
	case action >= 6 && action < 12 && len(r.responses) > 0:
		response := r.responses[0]
		r.responses, c.read[key] = r.responses[1:], append(c.read[key], response)
		err = c.resolve(op.Record{Value: boxed(response)})
	case action >= 12 && action < 17 && c.next < len(c.input):
		c.next = min(c.next+1+c.rng.IntN(2), len(c.input))
		change := op.Record{Value: boxed(c.input[c.next-1]), Old: boxed(c.left), HasOld: c.left != ""}
		c.left, c.sent = c.input[c.next-1], append(c.sent, c.next-1)
		err = c.subscribe(change)
	case action == 17 && mayCrash:
		c.crash()
	case action > 17:
		c.commit()
		return true, nil
	}
	c.history = append(c.history, leftState{c.left, maps.Clone(c.versions)})
	return false, err
}

// due returns the last version that the watermark may have passed, or -1: no message for it or an earlier one is on its way.
func (c *crashingJoin) due() int {
	held := c.next
	for _, r := range c.rightTasks {
		for _, s := range r.subscriptions {
			held = min(held, c.steps[s.hash[0]])
		}
		for _, a := range r.responses {
			held = min(held, c.steps[a.hash[0]])
		}
	}
	if i, _ := slices.BinarySearch(c.sent, held); i > 0 {
		return c.sent[i-1]
	}
	return -1
}

func TestVersionsSurviveCrashes(t *testing.T) {
	for seed := range testkit.Size[uint64](1000, 60_000) {
		c := newCrashingJoin(seed, 20)
		for step := range 600 {
			committed, err := c.act(step < 100)
			switch {
			case err != nil:
				t.Fatal(err)
			case c.result != "" && c.result[:1] != c.result[4:]:
				t.Fatalf("seed %d: row %s is joined with row %s", seed, c.result[:4], c.result[4:])
			case committed && c.due() >= 0 && (c.result == "" || c.result[1:4] < c.input[c.due()][1:]):
				t.Fatalf("seed %d: the result is %q when the watermark passes %s", seed, c.result, c.input[c.due()])
			}
		}
		if want := c.left + c.left[:1]; c.result != want {
			t.Fatalf("seed %d: the result is %q, want %q", seed, c.result, want)
		}
	}
}
