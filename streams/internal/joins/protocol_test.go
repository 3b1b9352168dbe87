package joins

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/weirstream/weir/internal/testing/testkit"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/processor"
	"github.com/weirstream/weir/streams/serde"
)

// leftHost is the host of a left table's task, of which the join needs next to nothing.
type leftHost struct{ processor.Host }

func (leftHost) ApplicationID() string    { return "app" }
func (leftHost) TaskID() processor.TaskID { return processor.TaskID{} }
func (leftHost) Drop(string)              {}

// rightTask is the task of one right row. It reads and writes its topics at a pace of its own.
type rightTask struct {
	row           string // empty if there is none
	subscriber    *Subscription[string]
	subscriptions []Subscription[string]
	responses     []Response[string]
}

func (r *rightTask) respond(s *Subscription[string], value string) {
	r.responses = append(r.responses, Response[string]{hash: s.hash, hasHash: s.hasHash, value: value, hasValue: value != ""})
}

func (r *rightTask) receive() {
	s := r.subscriptions[0]
	r.subscriptions, r.subscriber = r.subscriptions[1:], nil
	switch s.instruction {
	case unsubscribe:
	case unsubscribeAndRespond:
		r.respond(&s, "")
	case respondAlways, respondIfPresent:
		if r.subscriber = &s; r.row != "" || s.instruction == respondAlways {
			r.respond(&s, r.row)
		}
	}
}

// oneGroup is a store with the rows of one key.
type oneGroup map[string]string

func (oneGroup) Select(string, int64) error { return nil }

func (g oneGroup) Get(name []byte) ([]byte, bool, error) {
	value, ok := g[string(name)]
	return []byte(value), ok, nil
}

func (g oneGroup) Put(name, value []byte, _ int64) (bool, error) {
	g[string(name)] = string(value)
	return true, nil
}

func (g oneGroup) Delete(name []byte, _ int64) error {
	delete(g, string(name))
	return nil
}

// oneRowJoin is an inner join of one left row, whose value starts with its foreign key, and two right rows.
type oneRowJoin struct {
	rng          *rand.Rand
	rightTasks   map[string]*rightTask
	requests     *Requests[string]
	subscribe    op.Next[string, op.Change[string]]
	resolve      op.Next[string, Response[string]]
	left, result string
}

func newOneRowJoin(seed uint64, versions oneGroup) *oneRowJoin {
	f := Foreign[string, string, string, string]{Key: serde.String(), Left: serde.String(), Foreign: serde.String()}
	e, extract := op.NewEnv(leftHost{}), func(_, value string) (string, bool) { return value[:1], true }
	j := &oneRowJoin{rng: rand.New(rand.NewPCG(seed, 0)), rightTasks: map[string]*rightTask{"a": {}, "b": {}}, requests: f.NewRequests(e)}
	send := func(r processor.Record[string, Subscription[string]]) error {
		j.rightTasks[r.Key].subscriptions = append(j.rightTasks[r.Key].subscriptions, r.Value)
		return nil
	}
	pending := Pending[string, string]{Requests: j.requests}
	if versions != nil {
		pending.Versions = &Versions[string, string]{rows: versions, left: serde.String()}
	}
	j.subscribe = Subscribe(e, "subscribe", f, extract, false, pending, send)
	j.resolve = Resolve(e, "resolve", f, func(string, int64) (string, int64, bool, error) { return j.left, 0, j.left != "", nil },
		func(_, l string, _ bool, r string, _ bool) string { return l + r },
		Resubscriber[string, string, string]{Pending: pending, Extract: extract, Next: send},
		func(r processor.Record[string, string]) error { j.result = r.Value; return nil })
	return j
}

func (j *oneRowJoin) pick(from ...string) string { return from[j.rng.IntN(len(from))] }

// step does something at random, or only delivers a message if nothing may change.
func (j *oneRowJoin) step(mayChange bool, left, right string) (err error) {
	switch r, action := j.rightTasks[j.pick("a", "b")], j.rng.IntN(12); {
	case action < 6 || !mayChange:
		if action%3 > 0 && len(r.subscriptions) > 0 {
			r.receive()
		} else if action%3 == 0 && len(r.responses) > 0 {
			err = j.resolve(processor.Record[string, Response[string]]{Value: r.responses[0]})
			r.responses = r.responses[1:]
		}
	case action < 9:
		change := op.Change[string]{New: left, Old: j.left, HasOld: j.left != ""}
		j.left = left
		err = j.subscribe(processor.Record[string, op.Change[string]]{Value: change, NullValue: left == ""})
	case action < 11:
		if r.row = right; r.subscriber != nil {
			r.respond(r.subscriber, r.row)
		}
	default: // a restart
		clear(j.requests.byRow)
		j.requests.pinned = 0
	}
	return err
}

func TestInnerJoinConvergesWhateverTheDelays(t *testing.T) {
	for seed := range testkit.Size[uint64](30_000, 200_000) {
		versions := []oneGroup{nil, {}}[seed%2]
		j := newOneRowJoin(seed, versions)
		for step := range 400 {
			if err := j.step(step < 30, j.pick("", "a", "b"), j.pick("", "1", "2")); err != nil {
				t.Fatal(err)
			}
		}
		want := ""
		if j.left != "" && j.rightTasks[j.left].row != "" {
			want = j.left + j.rightTasks[j.left].row
		}
		if j.result != want || len(versions) > 0 {
			t.Fatalf("seed %d: the result is %q, want %q; %d rows of versions remain", seed, j.result, want, len(versions))
		}
	}
}

// TestResultIsNeverOlderThanAResponse checks what lets a window close: when a response has been read, its version or a later one counts.
func TestResultIsNeverOlderThanAResponse(t *testing.T) {
	for seed := range testkit.Size[uint64](3000, 30_000) {
		j, steps, answered := newOneRowJoin(seed, oneGroup{}), map[uint64]int{}, 0
		j.rightTasks["a"].row, j.rightTasks["b"].row = ".", "."
		resolve := j.resolve
		j.resolve = func(r processor.Record[string, Response[string]]) error {
			answered = max(answered, steps[r.Value.hash[0]])
			return resolve(r)
		}
		for step := 100; step < 300; step++ {
			row := fmt.Sprint(j.pick("a", "b"), step)
			steps[murmur3([]byte(row))[0]] = step
			if err := j.step(step < 160, row, "."); err != nil {
				t.Fatal(err)
			}
			if answered > 0 && (j.result == "" || j.result[1:4] < fmt.Sprint(answered)) {
				t.Fatalf("seed %d: the result is %q after the response to step %d", seed, j.result, answered)
			}
		}
	}
}

// After a restart, a deletion may be that of the row's foreign key, or of a former one.
func TestRepeatedSubscriptionTakesTheTimeOfADeletionOnlyWithoutAMatch(t *testing.T) {
	const rowTime, deletionTime = 100, 103
	for row, want := range map[string]int64{"": deletionTime, "1": rowTime} {
		f := Foreign[string, string, string, string]{Key: serde.String(), Left: serde.String(), Foreign: serde.String()}
		e := op.NewEnv(leftHost{})
		var sent processor.Record[string, Subscription[string]]
		var results []int64
		resolve := Resolve(e, "resolve", f, func(string, int64) (string, int64, bool, error) { return "a", rowTime, true, nil },
			func(_, l string, _ bool, r string, _ bool) string { return l + r },
			Resubscriber[string, string, string]{
				Pending: Pending[string, string]{Requests: f.NewRequests(e)},
				Extract: func(_, value string) (string, bool) { return value, true },
				Next:    func(r processor.Record[string, Subscription[string]]) error { sent = r; return nil },
			},
			func(r processor.Record[string, string]) error { results = append(results, r.Timestamp); return nil })
		err := resolve(processor.Record[string, Response[string]]{Value: Response[string]{hasHash: true}, Timestamp: deletionTime})
		if err == nil {
			response := Response[string]{hash: sent.Value.hash, hasHash: true, value: row, hasValue: row != ""}
			err = resolve(processor.Record[string, Response[string]]{Value: response, Timestamp: sent.Timestamp})
		}
		if err != nil || len(results) != 1 || results[0] != want {
			t.Errorf("right row %q: got results at %v and %v, want one at %d", row, results, err, want)
		}
	}
}
