// Package storetest is the conformance test suite for state store engines. Every engine runs all of it.
package storetest

import (
	"encoding/binary"
	"errors"
	"iter"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/weirstream/weir/statestore"
)

// Suite describes the engine under test and its guarantees.
type Suite struct {
	// Engine returns the engine to test.
	Engine func(t *testing.T) statestore.Engine
	// Dir returns a fresh directory for a DB.
	Dir func(t *testing.T) string
	// Durable is true if a DB keeps its data when it is closed and reopened.
	Durable bool
}

// Run runs the suite.
func Run(t *testing.T, s Suite) {
	for _, c := range []struct {
		name string
		run  func(*testing.T, Suite)
	}{
		{"db reads what was applied", dbReads},
		{"db ranges are half open and ordered", dbRanges},
		{"db applies operations in order", dbOpOrder},
		{"db keeps positions with the changes", dbPositions},
		{"db snapshots ignore later applies", dbSnapshots},
		{"db iterations see the data as of their start", dbIterationIsolation},
		{"db opens a directory once", dbInUse},
		{"db keeps its data when reopened", dbReopen},
		{"db is closed after close", dbClosed},
		{"db agrees with a map", dbModel},
		{"key-value store agrees with maps", keyValueModel},
		{"key-value store iterates over ranges and prefixes", keyValueRanges},
		{"key-value store may be written during an iteration", keyValueWriteWhileIterating},
		{"key-value store iterations see writes to later keys", keyValueWriteAhead},
		{"key-value store keeps timestamps", keyValueTimes},
		{"stores share a db", storesShareDB},
		{"window store agrees with a map", windowModel},
		{"window store fetches with both bounds", windowFetch},
		{"window store keeps duplicates", windowDuplicates},
		{"window store drops expired segments", windowExpiry},
		{"held window store expires rows only on request", windowHeld},
		{"window store keeps stream time when reopened", windowReopen},
		{"session store agrees with a map", sessionModel},
		{"session store finds overlapping sessions", sessionFetch},
		{"session store drops expired sessions", sessionExpiry},
		{"held session store expires sessions only on request", sessionHeld},
		{"versioned store agrees with a list of versions", versionedModel},
		{"versioned store accepts versions out of order", versionedOrder},
		{"versioned store expires old versions", versionedExpiry},
		{"versioned store keeps stream time when reopened", versionedReopen},
	} {
		t.Run(c.name, func(t *testing.T) { c.run(t, s) })
	}
}

// open opens a DB that is closed when the test ends.
func (s Suite) open(t *testing.T) statestore.DB {
	t.Helper()
	db, err := s.Engine(t).Open(s.Dir(t))
	must(t, err)
	t.Cleanup(func() { must(t, db.Close()) })
	return db
}

// fataler is the interface common to testing.T and rapid.T.
type fataler interface {
	Helper()
	Fatalf(format string, args ...any)
}

func must(t fataler, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("unexpected error: %v", err)
	}
}

func equal[T any](t fataler, what string, got, want T) {
	t.Helper()
	if d := cmp.Diff(want, got); d != "" {
		t.Fatalf("%s (-want +got):\n%s", what, d)
	}
}

// wantErr fails unless err wraps want.
func wantErr(t fataler, what string, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("%s: got error %v, want %v", what, err, want)
	}
}

// collect returns all elements of an iteration as text.
func collect[T any](t fataler, walk iter.Seq2[T, error], show func(T) string) []string {
	t.Helper()
	out := []string{}
	for v, err := range walk {
		must(t, err)
		out = append(out, show(v))
	}
	return out
}

func pair(p statestore.Pair) string { return string(p.Key) + "=" + string(p.Value) }

func row(r statestore.Row[string, int64]) string {
	s := r.Key
	if r.End != 0 || r.Start != 0 {
		s += "[" + strconv.FormatInt(r.Start, 10) + "," + strconv.FormatInt(r.End, 10) + "]"
	}
	s += "=" + strconv.FormatInt(r.Value, 10)
	if r.Timestamp != statestore.NoTimestamp {
		s += "@" + strconv.FormatInt(r.Timestamp, 10)
	}
	return s
}

// reversed returns a reversed copy of s.
func reversed[T any](s []T) []T {
	c := slices.Clone(s)
	slices.Reverse(c)
	return c
}

// Text and Number are codecs for tests.
type (
	// Text encodes strings as they are.
	Text struct{}
	// Number encodes int64 in 8 bytes.
	Number struct{}
)

// Append implements statestore.Codec.
func (Text) Append(dst []byte, v string) ([]byte, error) { return append(dst, v...), nil }

// Decode implements statestore.Codec.
func (Text) Decode(b []byte) (string, error) { return string(b), nil }

// Append implements statestore.Codec.
func (Number) Append(dst []byte, v int64) ([]byte, error) {
	return binary.BigEndian.AppendUint64(dst, uint64(v)), nil
}

// ErrNumber is returned when an encoded number has the wrong length.
var ErrNumber = errors.New("a number has 8 bytes")

// Decode implements statestore.Codec.
func (Number) Decode(b []byte) (int64, error) {
	if len(b) != 8 {
		return 0, ErrNumber
	}
	return int64(binary.BigEndian.Uint64(b)), nil
}

// Entry is one changelog record.
type Entry struct {
	Store      string
	Key, Value []byte
	Timestamp  int64
}

// Log is a changelog in memory.
type Log struct {
	Entries []Entry
	// Err, if set, is returned by Log.
	Err error
}

// Log implements statestore.Changelog.
func (l *Log) Log(store string, key, value []byte, timestamp int64) error {
	if l.Err != nil {
		return l.Err
	}
	l.Entries = append(l.Entries, Entry{store, slices.Clone(key), slices.Clone(value), timestamp})
	return nil
}

// names generates store names that are unique within a test.
type names struct{ n atomic.Int64 }

func (n *names) next() string { return "store-" + strconv.FormatInt(n.n.Add(1), 10) }

// commit flushes the stores and applies what is pending.
func commit(t fataler, db statestore.DB, stores ...statestore.Store) {
	t.Helper()
	var b statestore.Batch
	for _, s := range stores {
		must(t, s.Flush())
	}
	for _, s := range stores {
		s.Pending(&b)
	}
	must(t, db.Apply(&b, nil))
}

// load restores a changelog in two loads, without reading from the store.
func load(t fataler, db statestore.DB, s statestore.Store, entries []Entry) {
	t.Helper()
	half := len(entries) / 2
	for _, part := range [][]Entry{entries[:half], entries[half:]} {
		for _, e := range part {
			must(t, s.Restore(e.Key, e.Value, e.Timestamp))
		}
		var b statestore.Batch
		s.Pending(&b)
		must(t, db.Load(&b, nil))
	}
	equal(t, "pending bytes when empty", s.PendingBytes(), 0)
}
