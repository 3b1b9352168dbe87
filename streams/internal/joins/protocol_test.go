package joins

import (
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

// TestInnerJoinConvergesWhateverTheDelays changes one left row, whose value is its foreign key, and two right rows.
func TestInnerJoinConvergesWhateverTheDelays(t *testing.T) {
	for seed := range testkit.Size[uint64](30_000, 200_000) {
		rng, rights := rand.New(rand.NewPCG(seed, 0)), map[string]*rightTask{"a": {}, "b": {}}
		var left, result string
		f := Foreign[string, string, string, string]{Key: serde.String(), Left: serde.String(), Foreign: serde.String()}
		e, extract := op.NewEnv(leftHost{}), func(_, value string) (string, bool) { return value, true }
		send := func(r processor.Record[string, Subscription[string]]) error {
			rights[r.Key].subscriptions = append(rights[r.Key].subscriptions, r.Value)
			return nil
		}
		requests := f.NewRequests(e)
		subscribe := Subscribe(e, "subscribe", f, extract, false, requests, send)
		resolve := Resolve(e, "resolve", f, func(string, int64) (string, int64, bool, error) { return left, 0, left != "", nil },
			func(_, l string, _ bool, r string, _ bool) string { return l + r },
			Resubscriber[string, string, string]{Requests: requests, Extract: extract, Next: send},
			func(r processor.Record[string, string]) error { result = r.Value; return nil })
		deliver := func(r *rightTask, subscription bool) (err error) {
			if subscription && len(r.subscriptions) > 0 {
				r.receive()
			} else if !subscription && len(r.responses) > 0 {
				response := r.responses[0]
				r.responses = r.responses[1:]
				err = resolve(processor.Record[string, Response[string]]{Value: response})
			}
			return err
		}
		for step := range 400 {
			var err error
			switch r, action := rights[[]string{"a", "b"}[rng.IntN(2)]], rng.IntN(12); {
			case action < 6 || step >= 30:
				err = deliver(r, action%3 > 0)
			case action < 9:
				change := op.Change[string]{New: []string{"", "a", "b"}[rng.IntN(3)], Old: left, HasOld: left != ""}
				left = change.New
				err = subscribe(processor.Record[string, op.Change[string]]{Value: change, NullValue: left == ""})
			case action < 11:
				if r.row = []string{"", "1", "2"}[rng.IntN(3)]; r.subscriber != nil {
					r.respond(r.subscriber, r.row)
				}
			default: // a restart
				clear(requests.byRow)
				requests.pinned = 0
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		want := ""
		if left != "" && rights[left].row != "" {
			want = left + rights[left].row
		}
		if result != want {
			t.Fatalf("seed %d: the result is %q, want %q", seed, result, want)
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
				Requests: f.NewRequests(e), Extract: func(_, value string) (string, bool) { return value, true },
				Next: func(r processor.Record[string, Subscription[string]]) error { sent = r; return nil },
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
