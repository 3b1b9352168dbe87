package statestore_test

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/weirstream/weir/statestore"
)

type sortedSet = interface {
	Put(key, value []byte) error
	Delete(key []byte) error
	Min() (key, value []byte, ok bool)
}

type sorting interface {
	SortedSet(number byte) (sortedSet, error)
	ScanByTime(from, to, spacing int64) func() (*storedRow, bool, error)
}

// setDB counts the writes to a DB, and can make them or its scans fail.
type setDB struct {
	statestore.DB
	applies          int
	applyErr, getErr error
}

func (d *setDB) Apply(b *statestore.Batch, positions map[string]int64) error {
	if d.applies++; d.applyErr != nil {
		return d.applyErr
	}
	return d.DB.Apply(b, positions)
}

func (d *setDB) Range(from, to []byte, order statestore.Order) iter.Seq2[statestore.Pair, error] {
	if d.getErr != nil {
		return func(yield func(statestore.Pair, error) bool) { yield(statestore.Pair{}, d.getErr) }
	}
	return d.DB.Range(from, to, order)
}

func (d *setDB) spilled() (n int) {
	for range d.DB.Range([]byte("\xffe"), []byte("\xfff"), statestore.Ascending) {
		n++
	}
	return n
}

func openSorting(t *testing.T, spec statestore.Spec) (*setDB, statestore.Store, sorting) {
	t.Helper()
	db := &setDB{DB: memory(t)}
	s := open(t, db, spec, nil)
	db.applies = 0
	return db, s, s.(sorting)
}

func TestSortedSetEqualsAMap(t *testing.T) {
	t.Parallel()
	db, _, s := openSorting(t, statestore.Spec{Name: "s"})
	set, model, rnd, most := succeed(s.SortedSet(0)), map[string]string{}, rand.New(rand.NewPCG(1, 2)), 0
	for step := 0; step < 3000 || len(model) > 0; step++ {
		key, kind := fmt.Sprint(rnd.IntN(600)), rnd.IntN(5)
		if step >= 3000 || kind == 0 && len(model) > 0 {
			key, kind = slices.Min(slices.Collect(maps.Keys(model))), 0
		}
		var err error
		if kind < 2 {
			delete(model, key)
			err = set.Delete([]byte(key))
		} else {
			model[key] = fmt.Sprint(step, strings.Repeat(".", 30_000))
			err = set.Put([]byte(key), []byte(model[key]))
		}
		first, value, ok := set.Min()
		if err != nil || ok != (len(model) > 0) ||
			ok && (string(first) != slices.Min(slices.Collect(maps.Keys(model))) || string(value) != model[string(first)]) {
			t.Fatalf("step %d: the first of %d entries is %q=%.8q: %v", step, len(model), first, value, err)
		}
		most = max(most, db.spilled())
	}
	if most < 150 || db.spilled() != 0 {
		t.Errorf("the DB had at most %d entries, and has %d at the end", most, db.spilled())
	}
}

// fillSet adds entries of a total size to a set.
func fillSet(set sortedSet, size int) (err error) {
	for i := 0; i < size>>16 && err == nil; i++ {
		err = set.Put(fmt.Appendf(nil, "%04d", i), make([]byte, 1<<16))
	}
	return err
}

func TestSortedSetUsesTheDBOnlyWhileItIsLarge(t *testing.T) {
	t.Parallel()
	db, _, s := openSorting(t, statestore.Spec{Name: "s"})
	set := succeed(s.SortedSet(0))
	if err := fillSet(set, 1<<20); err != nil || db.applies > 0 {
		t.Fatalf("a small set made %d writes: %v", db.applies, err)
	}
	if err := fillSet(set, 8<<20); err != nil || db.spilled() < 80 {
		t.Fatalf("the DB has %d of 128 entries: %v", db.spilled(), err)
	}
	if succeed(s.SortedSet(1)); db.spilled() == 0 {
		t.Error("another set has deleted the entries")
	}
	if _, _, ok := succeed(s.SortedSet(0)).Min(); ok || db.spilled() > 0 {
		t.Errorf("%d entries have outlived their set", db.spilled())
	}
}

func TestSortedSetReportsTheErrorsOfItsDB(t *testing.T) {
	t.Parallel()
	broken := errors.New("broken")
	for _, writes := range []bool{true, false} {
		db, _, s := openSorting(t, statestore.Spec{Name: "s"})
		set := succeed(s.SortedSet(0))
		err := fillSet(set, 4<<20)
		if writes {
			db.applyErr = broken
		} else {
			db.getErr = broken
		}
		for key, _, ok := set.Min(); ok && err == nil; key, _, ok = set.Min() {
			err = set.Delete(key)
		}
		wantErr(t, "Delete", err, broken)
		_, err = s.SortedSet(0)
		wantErr(t, "SortedSet", err, broken)
		if !writes {
			continue
		}
		wantErr(t, "Put", fillSet(succeed(s.SortedSet(1)), 4<<20), broken)
	}
}

func TestScanByTime(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		kind    statestore.Kind
		spacing int64
		spills  bool
	}{
		"a window in each segment": {statestore.KindWindow, 100, false},
		"many windows":             {statestore.KindWindow, 1, true},
		"sessions":                 {statestore.KindSession, 1, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db, raw, s := openSorting(t, statestore.Spec{
				Name: "s", Kind: c.kind, RetentionMs: 1000, SegmentMs: 100, Held: true, Timestamped: c.kind == statestore.KindWindow,
			})
			all := putLargeRows(t, db, raw, c.spacing)
			want := slices.DeleteFunc(all, func(r storedRow) bool { return r.End < 20 || r.End > 250 })
			slices.SortFunc(want, func(a, b storedRow) int {
				return cmp.Or(cmp.Compare(a.End, b.End), cmp.Compare(a.Start, b.Start), bytes.Compare(a.Key, b.Key))
			})
			_, _, _ = s.ScanByTime(0, 99, c.spacing)() // is abandoned
			next, spilled := s.ScanByTime(20, 250, c.spacing), false
			for more := true; more; {
				var r *storedRow
				var err error
				if r, more, err = next(); err != nil {
					t.Fatal(err)
				}
				if r == nil {
					continue
				}
				if w := want[0]; r.Start != w.Start || r.End != w.End || !bytes.Equal(r.Key, w.Key) || !bytes.Equal(r.Value, w.Value) {
					t.Fatalf("got %q from %d to %d, want %q from %d to %d", r.Key, r.Start, r.End, w.Key, w.Start, w.End)
				}
				want, spilled = want[1:], spilled || len(want)%50 == 0 && db.spilled() > 0
			}
			if len(want) > 0 || spilled != c.spills || db.spilled() > 0 {
				t.Errorf("%d rows are missing; spilled is %v, and %d entries are left", len(want), spilled, db.spilled())
			}
		})
	}
}

// putLargeRows fills three segments, each with more than one step of a scan reads. Most rows are applied.
func putLargeRows(t *testing.T, db statestore.DB, s statestore.Store, spacing int64) (rows []storedRow) {
	t.Helper()
	rnd, c := rand.New(rand.NewPCG(3, 4)), faultyCodec{}
	for i := range 3000 {
		key, value := fmt.Sprint(rnd.IntN(50), "\x00", i), fmt.Sprint(i, strings.Repeat(".", i%2*20_000))
		start := rnd.Int64N(300) / spacing * spacing
		end := start
		if s.Spec().Kind == statestore.KindWindow {
			succeed(succeed(statestore.AsWindow(s, c, c)).Put(key, start, value, start))
		} else {
			start -= rnd.Int64N(3)
			succeed(succeed(statestore.AsSession(s, c, c)).Put(key, start, end, value))
		}
		rows = append(rows, storedRow{Key: []byte(key), Value: []byte(value), Start: start, End: end})
		if i == 2500 {
			var b statestore.Batch
			err := s.Flush()
			s.Pending(&b)
			if err := errors.Join(err, db.Apply(&b, nil)); err != nil {
				t.Fatal(err)
			}
		}
	}
	return rows
}

func TestScanByTimeReportsDamage(t *testing.T) {
	t.Parallel()
	for _, row := range []string{"\x00\x00\x00\x01\x00\x00\x00\x00short", "\x00\x00\x00\x01\x00\x00\x01"} {
		db, raw, s := openSorting(t, statestore.Spec{Name: "s", Kind: statestore.KindWindow, RetentionMs: 1000, SegmentMs: 1, Held: true})
		succeed(succeed(statestore.AsWindow(raw, faultyCodec{}, faultyCodec{})).Put("k", 999, "v", 999))
		var b statestore.Batch
		b.Put([]byte(row), nil)
		if err := db.Apply(&b, nil); err != nil {
			t.Fatal(err)
		}
		_, _, err := s.ScanByTime(0, 999, 1)()
		wantErr(t, row, err, statestore.ErrCorrupt)
	}
}
