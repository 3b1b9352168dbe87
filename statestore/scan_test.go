package statestore_test

import (
	"bytes"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/weirstream/weir/statestore"
)

type storedRow = statestore.Row[[]byte, []byte]

type scanner interface {
	Scan(first, last []byte, since, until int64, start []byte, order statestore.Order, f func([]byte, *storedRow) bool) error
}

type lister = func(statestore.Order) iter.Seq2[statestore.Row[string, string], error]

func succeed[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// filled returns a store with random rows, some of them applied or expired, and the function that lists them.
func filled(t *testing.T, kind statestore.Kind, key func() []byte, rnd *rand.Rand) (scanner, lister) {
	t.Helper()
	spec := statestore.Spec{Name: "s", Kind: kind, RetentionMs: 80, WindowSizeMs: 5, Timestamped: kind != statestore.KindSession}
	if kind == statestore.KindWindow || kind == statestore.KindSession {
		spec.SegmentMs = 25
	}
	db, c := memory(t), faultyCodec{}
	s := open(t, db, spec, nil)
	var all lister
	for i := range int64(100) {
		switch k, v := string(key()), fmt.Sprint(i); kind {
		case statestore.KindKeyValue:
			typed := succeed(statestore.AsKeyValue(s, c, c))
			all = succeed(typed.All, typed.PutAt(k, v, i))
		case statestore.KindWindow:
			typed := succeed(statestore.AsWindow(s, c, c))
			succeed(typed.Put(k, i, v, i))
			all = typed.All
		case statestore.KindSession:
			typed := succeed(statestore.AsSession(s, c, c))
			succeed(typed.Put(k, i-rnd.Int64N(i+1), i, v))
			all = typed.All
		case statestore.KindVersioned:
			typed := succeed(statestore.AsVersioned(s, c, c))
			_, _, err := typed.Put(k, v, i)
			all = succeed(typed.All, err)
		}
		if i == 60 {
			var b statestore.Batch
			succeed(0, s.Flush())
			s.Pending(&b)
			succeed(0, db.Apply(&b, nil))
		}
	}
	return s.(scanner), all
}

// A scan that is stopped and resumed after each call returns what a filter over all rows does.
func TestScanResumes(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	keys := []string{"", "\x00", "a", "a\x00", "a\x00b", "ab", "b", "\xff", "\xff\xff"}
	key := func() []byte { return append([]byte{}, keys[rnd.IntN(len(keys))]...) }
	bound := func() []byte { return [][]byte{nil, key(), key()}[rnd.IntN(3)] }
	for kind := statestore.KindKeyValue; kind <= statestore.KindVersioned; kind++ {
		s, all := filled(t, kind, key, rnd)
		for range 300 {
			first, last, since, order := bound(), bound(), rnd.Int64N(100)-10, statestore.Order(rnd.IntN(2) == 0)
			until := since + rnd.Int64N(100)
			var want, got []string
			for r, err := range all(order) {
				at, timed := map[statestore.Kind]int64{statestore.KindWindow: r.Start, statestore.KindSession: r.End}[kind]
				if succeed(r.Key, err) >= string(first) && (last == nil || r.Key <= string(last)) && (!timed || since <= at && at <= until) {
					want = append(want, fmt.Sprintf("%q=%s %d %d %d", r.Key, r.Value, r.Start, r.End, r.Timestamp))
				}
			}
			var start []byte
			for more := true; more; {
				more = false
				succeed(0, s.Scan(first, last, since, until, start, order, func(at []byte, r *storedRow) bool {
					if start != nil && bytes.Equal(at, start) {
						return true
					}
					if start, more = append([]byte{}, at...), true; r != nil {
						got = append(got, fmt.Sprintf("%q=%s %d %d %d", r.Key, r.Value, r.Start, r.End, r.Timestamp))
					}
					return false
				}))
			}
			if !slices.Equal(got, want) {
				t.Fatalf("%s, keys %q to %q, times %d to %d, descending %v:\ngot  %q\nwant %q", kind, first, last, since, until, order, got, want)
			}
		}
	}
}

func TestScanSeeksPastOtherKeys(t *testing.T) {
	s := open(t, memory(t), statestore.Spec{Name: "s", Kind: statestore.KindWindow, RetentionMs: statestore.Forever}, nil)
	windows := succeed(statestore.AsWindow(s, faultyCodec{}, faultyCodec{}))
	for i := range 900 {
		succeed(windows.Put(fmt.Sprint("k", i%30), int64(i/30), "v", 0))
	}
	for _, order := range []statestore.Order{statestore.Ascending, statestore.Descending} {
		calls := 0
		err := s.(scanner).Scan([]byte("k15"), []byte("k15"), 10, 10, nil, order, func([]byte, *storedRow) bool { calls++; return true })
		if calls > 5 || err != nil {
			t.Errorf("%d calls for one row: %v", calls, err)
		}
	}
	succeed(0, s.Close())
	if err := s.(scanner).Scan(nil, nil, -1, 99, nil, statestore.Ascending, nil); err != nil && !errors.Is(err, statestore.ErrClosed) {
		t.Errorf("a closed store: %v", err)
	}
}

// rangeCounter counts the iterations over a DB.
type rangeCounter struct {
	statestore.DB
	ranges int
}

func (c *rangeCounter) Range(from, to []byte, order statestore.Order) iter.Seq2[statestore.Pair, error] {
	c.ranges++
	return c.DB.Range(from, to, order)
}

func TestScanOfOneKeyDoesNotIterate(t *testing.T) {
	db := &rangeCounter{DB: memory(t)}
	s, key, found := open(t, db, statestore.Spec{Name: "s"}, nil), []byte("k"), ""
	succeed(0, succeed(statestore.AsKeyValue(s, faultyCodec{}, faultyCodec{})).PutAt("k", "v", 0))
	db.ranges = 0
	err := s.(scanner).Scan(key, key, 0, 0, nil, statestore.Descending, func(_ []byte, r *storedRow) bool {
		found += string(r.Value)
		return true
	})
	if found != "v" || db.ranges > 0 || err != nil {
		t.Errorf("found %q with %d iterations: %v", found, db.ranges, err)
	}
	succeed(0, s.Close())
	if err := s.(scanner).Scan(key, key, 0, 0, nil, statestore.Ascending, nil); !errors.Is(err, statestore.ErrClosed) {
		t.Errorf("a closed store: %v", err)
	}
}
