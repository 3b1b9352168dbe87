package timerqueue

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/weirstream/weir/statestore"
)

type raw struct{}

func (raw) Append(dst, b []byte) ([]byte, error) { return append(dst, b...), nil }
func (raw) Decode(b []byte) ([]byte, error)      { return slices.Clone(b), nil }

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func newQueue(t *testing.T) *Queue {
	t.Helper()
	db, err := statestore.Memory().Open("")
	must(t, err)
	t.Cleanup(func() { must(t, db.Close()) })
	store, err := statestore.Open(db, statestore.Spec{Name: "timers", Kind: statestore.KindKeyValue}, nil)
	must(t, err)
	rows, err := statestore.AsKeyValue(store, raw{}, raw{})
	must(t, err)
	return New(rows)
}

func drain(t *testing.T, q *Queue) (fired []string) {
	t.Helper()
	for {
		at, err := q.First()
		if must(t, err); at == Never {
			return fired
		}
		timer, ok, err := q.Peek()
		if must(t, err, q.Remove(timer)); ok {
			fired = append(fired, fmt.Sprintf("%s@%d", timer.Key, timer.At))
		}
	}
}

func TestTimersFireInOrderBeyondTheHead(t *testing.T) {
	const n = 5 * readAhead
	q := newQueue(t)
	_, err := q.First()
	must(t, err)
	want := make([]string, n)
	for i := range int64(n) {
		at := i * 7 % n
		want[at] = fmt.Sprintf("%d@%d", i, at)
		must(t, q.Set(fmt.Append(nil, i), nil, at+n, -1), q.Set(fmt.Append(nil, i), nil, at, -1))
	}
	if got := drain(t, q); !slices.Equal(got, want) {
		t.Errorf("fired %v", got)
	}
}

// A failure can leave the first row of a timer without the second. The replay then sets it for another time, and may cancel that.
func TestRowsOfAnInterruptedSetDoNotFire(t *testing.T) {
	q, a, b := newQueue(t), []byte("a"), []byte("b")
	must(t, q.Put(Timer{a, nil, 10, Never}), q.Put(Timer{b, nil, 10, Never}))
	must(t, q.Set(a, nil, 11, -1), q.Set(b, nil, 11, -1), q.Cancel(b, -1))
	if got := drain(t, q); !slices.Equal(got, []string{"a@11"}) {
		t.Errorf("fired %v", got)
	}
}

func TestCorruptRowsAreErrors(t *testing.T) {
	q, key := newQueue(t), []byte("a")
	must(t, q.rows.Put(q.rowKey(byKey, 0, key), []byte{1}), q.rows.Put(q.rowKey(byTime, 5, key), []byte{detached}), q.rows.Put([]byte{byTime}, []byte{0}))
	_, _, due := q.Due(key)
	_, _, get := q.Get(key, 5)
	_, first := q.First()
	for _, err := range []error{due, get, first} {
		if !errors.Is(err, statestore.ErrCorrupt) {
			t.Errorf("got %v", err)
		}
	}
}
