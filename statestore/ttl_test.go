package statestore_test

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/weirstream/weir/statestore"
)

// ttlStore is a store with a TTL as the runtime sees it. Its changelog is restored into standby, if there is one.
type ttlStore struct {
	statestore.Store
	t       *testing.T
	db      statestore.DB
	kv      statestore.KeyValue[string, string]
	standby *ttlStore
}

type expirer interface {
	ExpireNext(now int64, f func(key []byte, now int64) error) (bool, error)
}

func ttlSpec(ttl int64) statestore.Spec {
	return statestore.Spec{Name: "s", Timestamped: true, Logged: true, TTLMs: ttl}
}

func openTTL(t *testing.T, db statestore.DB, ttl int64, standby *ttlStore) *ttlStore {
	t.Helper()
	s := &ttlStore{t: t, db: db, standby: standby}
	s.Store = open(t, db, ttlSpec(ttl), s)
	s.kv = succeed(statestore.AsKeyValue(s.Store, faultyCodec{}, faultyCodec{}))
	return s
}

func (s *ttlStore) Log(_ string, key, value []byte, at int64) error {
	if s.standby == nil {
		return nil
	}
	return s.standby.Restore(key, value, at)
}

func (s *ttlStore) commit() {
	var b statestore.Batch
	wantErr(s.t, "flush", s.Flush(), nil)
	s.Pending(&b)
	wantErr(s.t, "apply", s.db.Apply(&b, nil), nil)
	if s.standby != nil {
		s.standby.commit()
	}
}

// expire returns the keys that expire, and the number of steps that it took.
func (s *ttlStore) expire(now int64) (keys []string, steps int) {
	add := func(key []byte, _ int64) error { keys = append(keys, string(key)); return nil }
	for succeed(s.Store.(expirer).ExpireNext(now, add)) {
		steps++
	}
	return keys, steps
}

func indexEntries(db statestore.DB) (n int) {
	for range db.Range([]byte("\xffe"), []byte("\xfff"), statestore.Ascending) {
		n++
	}
	return n
}

// TestTTLMatchesAModel mixes late writes and deletions with commits, crashes, takeovers by a standby and changes of the TTL.
func TestTTLMatchesAModel(t *testing.T) {
	rnd, ttl := rand.New(rand.NewPCG(1, 2)), int64(2000)
	s := openTTL(t, memory(t), ttl, openTTL(t, memory(t), ttl, nil))
	rows, committed := map[string]int64{}, map[string]int64{}
	for now := int64(3000); now < 15_000; now++ {
		key := fmt.Sprint(rnd.IntN(1500))
		switch n := rnd.IntN(1000); {
		case n < 100:
			wantErr(t, "delete", s.kv.DeleteAt(key, now), nil)
			delete(rows, key)
		case n < 930:
			rows[key] = now - rnd.Int64N(2)*rnd.Int64N(2500)
			wantErr(t, "put", s.kv.PutAt(key, "v", rows[key]), nil)
		case n < 940:
			s.commit()
			committed = maps.Clone(rows)
		case n == 940:
			s.Discard()
			rows = maps.Clone(committed)
		case n == 941:
			ttl = 1500 + rnd.Int64N(1000)
			s, rows = openTTL(t, s.standby.db, ttl, openTTL(t, s.db, ttl, nil)), maps.Clone(committed)
		default:
			var want []string
			for key, at := range rows {
				if at+ttl <= now {
					want = append(want, key)
				}
			}
			slices.SortFunc(want, func(a, b string) int { return cmp.Or(cmp.Compare(rows[a], rows[b]), cmp.Compare(a, b)) })
			if got, _ := s.expire(now); !slices.Equal(got, want) {
				t.Fatalf("at %d, %v expired, want %v", now, got, want)
			}
			maps.DeleteFunc(rows, func(_ string, at int64) bool { return at+ttl <= now })
		}
	}
	s.commit()
	if n := indexEntries(s.standby.db); n > 2*len(rows) {
		t.Errorf("the standby has %d index entries for %d rows", n, len(rows))
	}
	if got, _ := s.expire(20_000); len(got) != len(rows) {
		t.Errorf("%d of %d rows expired", len(got), len(rows))
	}
	if s.commit(); indexEntries(s.db) != 0 {
		t.Error("the empty store has index entries")
	}
}

func TestTTLIsAddedAndRemoved(t *testing.T) {
	db, long := memory(t), strings.Repeat("k", 10_000) // the index takes more than one batch
	s := openTTL(t, db, 0, nil)
	for i := range int64(600) {
		wantErr(t, "put", s.kv.PutAt(fmt.Sprint(i, long), "v", i), nil)
	}
	s.commit()
	db.apply = errDisk
	_, err := statestore.Open(db, ttlSpec(1000), s)
	wantErr(t, "building the index", err, errDisk)
	db.apply = nil
	if keys, steps := openTTL(t, db, 1000, nil).expire(1002); len(keys) != 3 || steps != 3 {
		t.Errorf("%d rows expired in %d steps, want 3 in 3", len(keys), steps)
	}
	if s = openTTL(t, db, 0, nil); indexEntries(db) != 0 {
		t.Error("the index outlives the TTL")
	}
	wantErr(t, "put", s.kv.PutAt("new", "v", 0), nil)
	s.commit()
	if keys, _ := openTTL(t, db, 1, nil).expire(1000); len(keys) != 601 {
		t.Errorf("%d rows expired, want 601", len(keys))
	}
}

func TestTTLErrors(t *testing.T) {
	for _, spec := range []statestore.Spec{
		ttlSpec(-1), {Name: "s", TTLMs: 1}, {Name: "s", TTLMs: 1, Timestamped: true, Kind: statestore.KindVersioned},
	} {
		_, err := statestore.Open(memory(t), spec, &ttlStore{})
		wantErr(t, fmt.Sprint(spec), err, statestore.ErrSpec)
	}
	db := memory(t)
	s := openTTL(t, db, 1, nil)
	wantErr(t, "put", s.kv.PutAt("k", "v", 0), nil)
	s.commit()
	expire := func(fail error) error {
		s.Discard()
		_, err := s.Store.(expirer).ExpireNext(5, func([]byte, int64) error { return fail })
		return err
	}
	wantErr(t, "callback", expire(errDisk), errDisk)
	db.walk = errDisk
	wantErr(t, "scan", expire(nil), errDisk)
	wantErr(t, "restore", s.Restore([]byte("k"), nil, 0), errDisk)
	db.walk, db.get = nil, errDisk
	wantErr(t, "get", expire(nil), errDisk)
	wantErr(t, "put", s.kv.PutAt("k", "v", 0), errDisk)
	db.get = nil
	var b statestore.Batch
	b.Put([]byte("\xffe\x00\x00\x00\x01short"), nil)
	wantErr(t, "apply", db.Apply(&b, nil), nil)
	wantErr(t, "short entry", expire(nil), statestore.ErrCorrupt)
}
