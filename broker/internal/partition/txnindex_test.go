package partition_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/weirstream/weir/broker/internal/commitlog"
	"github.com/weirstream/weir/broker/internal/partition"
	"github.com/weirstream/weir/broker/internal/record"
	"github.com/weirstream/weir/internal/env"
)

// TestDamagedTransactionIndexIsRebuilt checks that aborted transactions are recovered from the log if an index is damaged
// after a clean shutdown.
func TestDamagedTransactionIndexIsRebuilt(t *testing.T) {
	fs := env.NewMemFS()
	r := openFixture(t, fs, func(o *partition.Options) { o.Config.MaxMessageBytes = 1 << 20 })
	want := r.transactions()
	names := indexesIn(t, fs)
	if len(want) != 40 || len(names) < 3 {
		t.Fatalf("%d aborted transactions in %d indexes", len(want), len(names))
	}
	for what, damage := range map[string]func(b []byte) []byte{
		"torn":             func(b []byte) []byte { return b[:len(b)-7] },
		"trailing garbage": func(b []byte) []byte { return append(b, "what?"...) },
		"zeroes":           func(b []byte) []byte { return append(b[:34], make([]byte, len(b)-34)...) },
		"a zero entry":     func([]byte) []byte { return make([]byte, 34) },
	} {
		for at, name := range names {
			original, err := env.ReadFile(fs, name)
			if err != nil {
				t.Fatal(err)
			}
			if err := env.WriteFile(fs, name, damage([]byte(string(original)))); err != nil {
				t.Fatal(err)
			}
			r = openFixture(t, fs, nil)
			if diff := cmp.Diff(want, r.log.AbortedIn(0, r.log.EndOffset())); diff != "" {
				t.Errorf("%s, index %d (-want +got):\n%s", what, at, diff)
			}
			r.close()
			if again, err := env.ReadFile(fs, name); err != nil || string(again) != string(original) {
				t.Errorf("%s, index %d: the file was not restored: %v", what, at, err)
			}
		}
	}
}

// TestLostIndexesAreRebuilt checks that deleting a stopped broker's indexes to force a rebuild also rebuilds the
// transaction indexes.
func TestLostIndexesAreRebuilt(t *testing.T) {
	fs := env.NewMemFS()
	r := openFixture(t, fs, nil)
	want := r.transactions()
	for at, name := range indexesIn(t, fs) {
		original, err := env.ReadFile(fs, name)
		if err != nil {
			t.Fatal(err)
		}
		for _, lost := range []string{name, strings.TrimSuffix(name, ".txnindex") + ".timeindex"} {
			if err := fs.Remove(lost); err != nil {
				t.Fatal(err)
			}
		}
		r = openFixture(t, fs, nil)
		if diff := cmp.Diff(want, r.log.AbortedIn(0, r.log.EndOffset())); diff != "" {
			t.Errorf("index %d (-want +got):\n%s", at, diff)
		}
		r.close()
		if again, err := env.ReadFile(fs, name); err != nil || string(again) != string(original) {
			t.Errorf("index %d: the file was not restored: %v", at, err)
		}
	}
}

// transactions writes transactions over several segments, closes the log, and returns the aborted ones.
func (f *fixture) transactions() []commitlog.AbortedTxn {
	f.t.Helper()
	for i := range int32(60) {
		prod := record.Producer{ID: 5, Sequence: i}
		f.append(inTxnOf(prod, strings.Repeat("x", 500)))
		f.end(marker(0, record.ControlType(i%3%2)))
	}
	aborted := f.log.AbortedIn(0, f.log.EndOffset())
	f.close()
	return aborted
}

func indexesIn(t *testing.T, fs *env.MemFS) (names []string) {
	t.Helper()
	entries, err := fs.ReadDir("/data/t-4")
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		if filepath.Ext(e.Name()) == ".txnindex" {
			names = append(names, filepath.Join("/data/t-4", e.Name()))
		}
	}
	return names
}

// TestAbortedListCoversOnlyTheRange checks that a read lists only the aborted transactions that overlap its batches.
func TestAbortedListCoversOnlyTheRange(t *testing.T) {
	r := newFixture(t, nil)
	for i := range int32(6) { // offsets 2i and 2i+1
		r.append(inTxnOf(record.Producer{ID: 5, Sequence: i}, strings.Repeat("x", 300)))
		r.end(marker(0, record.Abort))
	}
	r.sync()
	res, err := r.p.Read(partition.ReadRequest{Offset: 4, MaxBytes: 1000, MinOne: true, ReadCommitted: true, CurrentEpoch: -1})
	if err != nil {
		t.Fatal(err)
	}
	batches := contents(t, res.Range)
	last := batches[len(batches)-1].LastOffset()
	for _, a := range res.Aborted {
		if a.Last < 4 || a.First > last {
			t.Errorf("transaction %+v has nothing in 4 to %d", a, last)
		}
	}
	if len(res.Aborted) == 0 || last > 9 {
		t.Errorf("%d aborted transactions up to offset %d", len(res.Aborted), last)
	}
}

// TestLastStableIsNotBelowTheStart deletes records of an open transaction. A read_committed consumer that seeks to the
// end must not get an offset below the log start.
func TestLastStableIsNotBelowTheStart(t *testing.T) {
	r := newFixture(t, nil)
	for i := range int32(3) {
		r.append(inTxnOf(record.Producer{ID: 5, Sequence: i}, "x"))
	}
	r.sync()
	for _, to := range []int64{0, 2, 3} {
		if _, err := r.p.DeleteRecords(to); err != nil {
			t.Fatal(err)
		}
		latest, _, _, err := r.p.OffsetForTime(partition.TimeLatest, true, -1)
		if err != nil || latest != to || r.p.LastStable() != to || r.p.Status().LastStable != to {
			t.Errorf("start %d: latest %d, %v, last stable %d, %+v", to, latest, err, r.p.LastStable(), r.p.Status())
		}
		res, err := r.p.Read(partition.ReadRequest{Offset: to, MaxBytes: 1000, MinOne: true, ReadCommitted: true, CurrentEpoch: -1})
		if err != nil || res.LastStable != to {
			t.Errorf("start %d: %+v, %v", to, res, err)
		}
	}
}
