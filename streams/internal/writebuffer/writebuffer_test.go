package writebuffer

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"
	"testing"

	"github.com/weirstream/weir/internal/testing/testkit"
	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/statestore/pebble"
	"github.com/weirstream/weir/statestore/storetest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// engine wraps another engine's databases in write buffers.
type engine struct {
	statestore.Engine
	pool *Pool
}

func (e engine) Open(dir string) (statestore.DB, error) {
	db, err := e.Engine.Open(dir)
	if err != nil {
		return nil, err
	}
	return e.pool.Wrap(db), nil
}

// A buffered database passes the engine test suite, with a large buffer and with a small one.
func TestBufferedDatabasePassesTheEngineSuite(t *testing.T) {
	for _, limit := range []int{1 << 30, 1 << 17} {
		t.Run(fmt.Sprint(limit), func(t *testing.T) {
			if !testkit.Full() && limit > 1<<20 {
				t.Skip("the underlying database has the same tests")
			}
			storetest.Run(t, storetest.Suite{
				Engine:  func(*testing.T) statestore.Engine { return engine{pebble.New(pebble.Options{}), NewPool(limit)} },
				Dir:     func(t *testing.T) string { return testkit.MemDir(t) },
				Durable: true,
			})
		})
	}
}

// countingDB is a database that counts its writes, and fails them if err is set.
type countingDB struct {
	statestore.DB
	applies, loads int
	rows           int
	err            error
}

func (c *countingDB) Apply(b *statestore.Batch, positions map[string]int64) error {
	c.applies++
	return errors.Join(c.err, c.DB.Apply(b, positions))
}

func (c *countingDB) Load(b *statestore.Batch, positions map[string]int64) error {
	if c.err != nil {
		return c.err
	}
	c.loads++
	c.rows += b.Len()
	return c.DB.Load(b, positions)
}

func pool(t *testing.T, limit, databases int) (*Pool, []*countingDB, []statestore.DB) {
	t.Helper()
	p := NewPool(limit)
	var inner []*countingDB
	var outer []statestore.DB
	for range databases {
		m, err := statestore.Memory().Open("")
		must(t, err)
		c := &countingDB{DB: m}
		inner, outer = append(inner, c), append(outer, p.Wrap(c))
	}
	return p, inner, outer
}

func put(t *testing.T, db statestore.DB, from, to int, at int64) {
	t.Helper()
	var b statestore.Batch
	value := fmt.Appendf(nil, "value-%d", at)
	for i := from; i < to; i++ {
		b.Put(strconv.AppendInt([]byte("key-"), int64(i), 10), value)
	}
	must(t, db.Apply(&b, map[string]int64{"log": at}))
}

func TestCommitsAreWrittenTogether(t *testing.T) {
	p, inner, dbs := pool(t, 1<<20, 4)
	for at := range int64(100) {
		for _, db := range dbs {
			put(t, db, int(at)*500, int(at)*500+500, at)
		}
		if maxBytes := p.limit + p.limit/8; p.bytes.Load() > maxBytes {
			t.Fatalf("%d bytes are buffered, at most %d", p.bytes.Load(), maxBytes)
		}
	}
	for i, c := range inner {
		if c.applies > 0 || c.loads < 2 || c.loads > 20 {
			t.Errorf("database %d: %d applies and %d loads of 100 commits", i, c.applies, c.loads)
		}
		must(t, dbs[i].Close())
		must(t, dbs[i].Close())
		if c.rows != 50_000 {
			t.Errorf("database %d got %d rows", i, c.rows)
		}
	}
	if p.bytes.Load() != 0 || p.open.Load() != 0 {
		t.Errorf("%d bytes of %d databases are left", p.bytes.Load(), p.open.Load())
	}
}

// Otherwise a killed process would have to restore days of changes.
func TestFewRowsThatChangeOftenAreWrittenToo(t *testing.T) {
	testkit.Soak(t, "five million changes by one goroutine")
	_, inner, dbs := pool(t, 1<<30, 2)
	for at := range int64(500) {
		for _, db := range dbs {
			put(t, db, 0, 5000, at)
		}
	}
	for i, c := range inner {
		if c.loads < 3 || c.loads > 10 {
			t.Errorf("database %d: %d loads", i, c.loads)
		}
	}
}

func TestHotRowsStayReadableAfterTheyAreWritten(t *testing.T) {
	for commits, stay := range map[int64]bool{hotChanges - 1: false, hotChanges: true} {
		p, inner, dbs := pool(t, 1<<20, 1)
		d := dbs[0].(*db)
		for at := range commits - 1 {
			put(t, d, 0, 100, at)
		}
		p.changes.Add(maxChanges) // of other databases
		p.open.Add(maxChanges)
		p.limit = 1 << 60
		put(t, d, 0, 100, commits)
		if at, err := inner[0].Position(); at["log"] != commits || err != nil || inner[0].rows != 100 {
			t.Errorf("position %v, %v, %d rows", at, err, inner[0].rows)
		}
		if d.rows.count > 0 != stay || p.bytes.Load() != d.rows.bytes() {
			t.Errorf("%d commits: %d rows stay, and %d bytes are counted", commits, d.rows.count, p.bytes.Load())
		}
		var b statestore.Batch // bypasses the buffer
		b.DeleteRange([]byte("key-"), []byte("key."))
		must(t, d.Apply(&b, nil))
		if v, ok, err := d.Get(nil, []byte("key-3")); ok || err != nil || inner[0].loads != 1 || p.bytes.Load() != 0 {
			t.Errorf("a deleted row is %q, %v, after %d loads and with %d bytes", v, err, inner[0].loads, p.bytes.Load())
		}
	}
}

// After the first large commit, small ones are buffered too, so that they do not overtake it.
func TestSmallCommitsAreWrittenThrough(t *testing.T) {
	_, inner, dbs := pool(t, 1<<20, 1)
	put(t, dbs[0], 0, smallCommit, 1)
	if inner[0].applies != 1 {
		t.Errorf("%d applies", inner[0].applies)
	}
	put(t, dbs[0], 0, smallCommit+1, 2)
	put(t, dbs[0], 0, 1, 3)
	if inner[0].applies != 1 || inner[0].loads != 0 {
		t.Errorf("%d applies and %d loads where changes are buffered", inner[0].applies, inner[0].loads)
	}
	for key, want := range map[string]string{"key-0": "value-3", "key-1": "value-2"} {
		if v, ok, err := dbs[0].Get(nil, []byte(key)); string(v) != want || !ok || err != nil {
			t.Errorf("%s is %s, %v", key, v, err)
		}
	}
}

func TestScansBetweenAppliesDisableBuffering(t *testing.T) {
	_, inner, dbs := pool(t, 1<<20, 1)
	for at := range int64(10) {
		put(t, dbs[0], 0, 1000, at)
		n := 0
		for p, err := range dbs[0].Range(nil, nil, statestore.Ascending) {
			must(t, err)
			if want := fmt.Sprintf("value-%d", at); string(p.Value) != want {
				t.Fatalf("%s is %s, want %s", p.Key, p.Value, want)
			}
			n++
		}
		if n != 1000 {
			t.Fatalf("%d rows", n)
		}
	}
	if c := inner[0]; c.applies != 9 || c.loads != 1 {
		t.Errorf("%d applies, %d loads", c.applies, c.loads)
	}
}

// A full disk is a transient error, so the buffer must survive it.
func TestBufferIsKeptAfterAFailedWrite(t *testing.T) {
	_, inner, dbs := pool(t, 1<<20, 1)
	db, full := dbs[0], errors.New("disk full")
	put(t, db, 0, 1000, 1)
	inner[0].err = full
	large := new(statestore.Batch)
	large.Put([]byte("large"), make([]byte, largeLoad))
	for what, err := range map[string]error{
		"load": db.Load(large, nil), "position": second(db.Position()), "snapshot": second(db.Snapshot()), "apply after a scan": db.Apply(large, nil),
	} {
		if !errors.Is(err, full) {
			t.Errorf("%s: %v", what, err)
		}
	}
	for _, err := range db.Range(nil, nil, statestore.Ascending) {
		if !errors.Is(err, full) {
			t.Errorf("range: %v", err)
		}
	}
	if v, ok, err := db.Get(nil, []byte("key-3")); string(v) != "value-1" || !ok || err != nil {
		t.Errorf("%s, %v, %v", v, ok, err)
	}
	inner[0].err = nil
	if at, err := db.Position(); at["log"] != 1 || err != nil || inner[0].rows != 1000 {
		t.Errorf("position %v, %v, %d rows", at, err, inner[0].rows)
	}
}

func second[T any](_ T, err error) error { return err }

// Covers rows that are larger than a chunk, and rows that change size.
func TestRowsOfEverySize(t *testing.T) {
	var rows table
	want := map[string][]byte{}
	for i := range 20_000 {
		key := fmt.Sprintf("k%d", i*7919%5000)
		value := bytes.Repeat([]byte{byte(i)}, i%40)
		if i%500 == 0 {
			value = make([]byte, chunkSize+i)
		}
		rows.set([]byte(key), value, i%9 > 0)
		if want[key] = value; i%9 == 0 {
			want[key] = nil
		}
	}
	for key, value := range want {
		got, live, found := rows.get([]byte("x"), []byte(key))
		if !found || live != (value != nil) || live && !bytes.Equal(got[1:], value) {
			t.Fatalf("%s: %d bytes, live %v, found %v", key, len(got)-1, live, found)
		}
	}
	n := 0
	rows.each(func(key, _ []byte, live bool) {
		if n++; live != (want[string(key)] != nil) {
			t.Errorf("%s is live: %v", key, live)
		}
	})
	if _, _, found := rows.get(nil, []byte("none")); found || n != len(want) || rows.count != n {
		t.Errorf("%d rows of %d, counted %d", n, len(want), rows.count)
	}
}

func BenchmarkSet(b *testing.B) {
	var rows table
	key, value := []byte("key-00000000"), make([]byte, 16)
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		if i%1_000_000 == 0 {
			rows = table{}
		}
		n := i * 7919
		for j := range 8 {
			key[4+j] = '0' + byte(n%10)
			n /= 10
		}
		rows.set(key, value, true)
	}
}
