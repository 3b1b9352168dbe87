package raftstore

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/raft"
	"pgregory.net/rapid"

	"github.com/weirstream/weir/broker/internal/record"
	"github.com/weirstream/weir/internal/env"
)

func entries() *rapid.Generator[*raft.Log] {
	return rapid.Custom(func(t *rapid.T) *raft.Log {
		e := &raft.Log{
			Index: rapid.Uint64Range(1, 1<<40).Draw(t, "index"), Term: rapid.Uint64Range(1, 1<<30).Draw(t, "term"),
			Type: raft.LogType(rapid.IntRange(0, int(entryTypes)-1).Draw(t, "type")),
			Data: append([]byte{}, rapid.SliceOf(rapid.Byte()).Draw(t, "data")...),
		}
		if rapid.Bool().Draw(t, "stamped") {
			e.AppendedAt = time.UnixMilli(rapid.Int64Range(0, 1<<41).Draw(t, "at"))
		}
		if rapid.Bool().Draw(t, "extended") {
			e.Extensions = rapid.SliceOfN(rapid.Byte(), 1, 9).Draw(t, "extensions")
		}
		return e
	})
}

func TestEntryRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		want := entries().Draw(t, "entry")
		b := encodeEntry(want)
		if b.BaseOffset() != int64(want.Index)-1 || b.LeaderEpoch() != int32(want.Term) || b.Count() != 1 {
			t.Fatalf("offset %d, epoch %d, %d records", b.BaseOffset(), b.LeaderEpoch(), b.Count())
		}
		got, err := decodeEntry(b)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Fatal(diff)
		}
	})
}

func TestInvalidEntryBatchIsRejected(t *testing.T) {
	build := func(values int, headers ...record.Header) record.Batch {
		b := record.NewBuilder(record.Options{})
		for range values {
			b.Append(0, nil, []byte("v"), headers)
		}
		return b.Build()
	}
	torn := build(1, record.Header{Key: headerType, Value: []byte{0}})
	torn[len(torn)-1] ^= 1
	for name, b := range map[string]record.Batch{
		"two records":     build(2, record.Header{Key: headerType, Value: []byte{0}}),
		"no type":         build(1),
		"an unknown type": build(1, record.Header{Key: headerType, Value: []byte{9}}),
		"a long type":     build(1, record.Header{Key: headerType, Value: []byte{0, 0}}),
		"a flipped bit":   torn,
	} {
		if e, err := decodeEntry(b); !errors.Is(err, errEntry) {
			t.Errorf("%s: %v %v", name, e, err)
		}
	}
}

func stored(from, to uint64) (out []*raft.Log) {
	for i := from; i <= to; i++ {
		out = append(out, &raft.Log{Index: i, Term: 1, Data: fmt.Append(nil, i)})
	}
	return out
}

func TestTheLogStoreKeepsARangeOfEntries(t *testing.T) {
	fs := env.NewMemFS()
	s, release := openForTest(t, fs)
	defer release()
	log := s.log
	compactIndex := uint64(0)
	log.compactIndex = func() uint64 { return compactIndex }
	bounds := func() [2]uint64 {
		first, err := log.FirstIndex()
		last, err2 := log.LastIndex()
		if err != nil || err2 != nil {
			t.Fatal(err, err2)
		}
		return [2]uint64{first, last}
	}
	if got := bounds(); got != [2]uint64{0, 0} || !log.IsMonotonic() || log.lastTerm() != 0 {
		t.Fatal(got)
	}
	if err := log.DeleteRange(1, 5); err != nil {
		t.Fatal(err)
	}
	if err := log.StoreLogs(stored(1, 10)); err != nil {
		t.Fatal(err)
	}
	for _, bad := range [][]*raft.Log{stored(5, 6), stored(12, 12)} {
		if err := log.StoreLogs(bad); !errors.Is(err, ErrGap) {
			t.Fatal(err)
		}
	}
	for _, step := range []struct {
		from, to, compactIndex uint64
		want                   [2]uint64
		fails                  bool
	}{
		{5, 6, 0, [2]uint64{1, 10}, true},
		{6, 5, 0, [2]uint64{1, 10}, false},
		{11, 12, 0, [2]uint64{1, 10}, false},
		{9, 12, 0, [2]uint64{1, 10}, false}, // kept until they are replaced
		{1, 3, 0, [2]uint64{1, 10}, false},
		{1, 7, 3, [2]uint64{4, 10}, false},
		{1, 2, 9, [2]uint64{4, 10}, false},
	} {
		compactIndex = step.compactIndex
		if err := log.DeleteRange(step.from, step.to); (err != nil) != step.fails {
			t.Fatal(step, err)
		}
		if got := bounds(); got != step.want {
			t.Fatalf("%v: %v", step, got)
		}
	}
	if err := log.StoreLog(stored(9, 9)[0]); err != nil {
		t.Fatal(err)
	}
	var e raft.Log
	for i := range uint64(12) {
		err := log.GetLog(i, &e)
		if inside := i >= 4 && i <= 9; inside != (err == nil) || inside && string(e.Data) != fmt.Sprint(i) {
			t.Errorf("entry %d: %q %v", i, e.Data, err)
		}
	}
	compactIndex = 99
	if err := log.DeleteRange(1, 99); err != nil || bounds() != [2]uint64{0, 0} {
		t.Fatal(err, bounds())
	}
	if err := log.StoreLog(stored(10, 10)[0]); err != nil || bounds() != [2]uint64{10, 10} {
		t.Fatal(err, bounds())
	}
	broken := errors.New("broken")
	log.healthy = func() error { return broken }
	if err := log.StoreLog(stored(11, 11)[0]); !errors.Is(err, broken) {
		t.Fatal(err)
	}
}

// TestLogContinuesAfterLeaderSnapshot covers a node that is new or was offline for long, and is missing entries that no
// other node still has.
func TestLogContinuesAfterLeaderSnapshot(t *testing.T) {
	for name, had := range map[string]uint64{"a new node": 0, "a lagging node": 10} {
		t.Run(name, func(t *testing.T) {
			fs := env.NewMemFS()
			s, release := openForTest(t, fs)
			if err := errors.Join(s.stable.SetUint64([]byte(keyTerm), 1), s.log.StoreLogs(stored(1, had))); err != nil {
				t.Fatal(err)
			}
			if err := s.log.StoreLogs(stored(21, 22)); !errors.Is(err, ErrGap) {
				t.Fatal("entries without those before them:", err)
			}
			sink, err := s.snapshots.Create(raft.SnapshotVersionMax, 20, 1, raft.Configuration{}, 1, nil)
			if err != nil {
				t.Fatal(err)
			}
			if err := errors.Join(sink.Close(), s.log.DeleteRange(1, had), s.log.StoreLogs(stored(21, 22))); err != nil {
				t.Fatal(err)
			}
			for range 2 {
				first, err := s.log.FirstIndex()
				last, err2 := s.log.LastIndex()
				if err := errors.Join(err, err2); err != nil || first != 21 || last != 22 {
					t.Errorf("the log has %d to %d: %v", first, last, err)
				}
				release()
				s, release = openForTest(t, fs)
			}
			release()
		})
	}
}

// TestEntryAfterSnapshotIsReplaced checks that deleting from the log's first entry is not always treated as compaction.
func TestEntryAfterSnapshotIsReplaced(t *testing.T) {
	for name, had := range map[string]uint64{"a new node": 0, "a lagging node": 10} {
		t.Run(name, func(t *testing.T) {
			s, release := openForTest(t, env.NewMemFS())
			defer release()
			if err := s.log.StoreLogs(stored(1, had)); err != nil {
				t.Fatal(err)
			}
			sink, err := s.snapshots.Create(raft.SnapshotVersionMax, 20, 1, raft.Configuration{}, 1, nil)
			if err != nil {
				t.Fatal(err)
			}
			others := stored(21, 21)
			others[0].Term = 2
			if err := errors.Join(sink.Close(), s.log.StoreLogs(stored(21, 23)), s.log.DeleteRange(21, 23), s.log.StoreLogs(others)); err != nil {
				t.Fatal(err)
			}
			if last, err := s.log.LastIndex(); last != 21 || s.log.lastTerm() != 2 || err != nil {
				t.Errorf("the last entry is %d of term %d: %v", last, s.log.lastTerm(), err)
			}
		})
	}
}

// TestEntriesCanBeReadWhileOthersAreStored checks that a slow disk does not stop Raft from replicating to other voters.
func TestEntriesCanBeReadWhileOthersAreStored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := env.NewMemFS()
		s, release := openForTest(t, disk)
		defer release()
		if err := s.log.StoreLogs(stored(1, 3)); err != nil {
			t.Fatal(err)
		}
		busy := make(chan struct{})
		disk.OnOp(func(op env.Op) error {
			if op.Kind == env.OpSync {
				<-busy
			}
			return nil
		})
		done := make(chan error)
		go func() { done <- s.log.StoreLogs(stored(4, 5)) }()
		synctest.Wait()
		if last, err := s.log.LastIndex(); last != 3 || err != nil {
			t.Errorf("the last entry is %d, %v, while others are stored", last, err)
		}
		close(busy)
		if err := <-done; err != nil {
			t.Error(err)
		}
		if last, err := s.log.LastIndex(); last != 5 || err != nil {
			t.Errorf("the last entry is %d, %v", last, err)
		}
	})
}

// TestEntriesStayUntilReplaced exists because Raft forgets its last entry only after it has stored another one.
func TestEntriesStayUntilReplaced(t *testing.T) {
	disk := env.NewMemFS()
	s, release := openForTest(t, disk)
	defer release()
	if err := s.log.StoreLogs(stored(1, 5)); err != nil {
		t.Fatal(err)
	}
	full := errors.New("the disk is full")
	healthy := s.log.healthy
	s.log.healthy = func() error { return full }
	others := stored(4, 4)
	others[0].Term = 2
	if err := errors.Join(s.log.DeleteRange(4, 5), s.log.StoreLogs(others)); !errors.Is(err, full) {
		t.Fatal(err)
	}
	var e raft.Log
	if err := s.log.GetLog(5, &e); err != nil || e.Term != 1 {
		t.Errorf("entry 5 has the term %d: %v", e.Term, err)
	}
	s.log.healthy = healthy
	if err := errors.Join(s.log.DeleteRange(4, 5), s.log.StoreLogs(others), s.log.GetLog(4, &e)); err != nil || e.Term != 2 {
		t.Errorf("entry 4 has the term %d: %v", e.Term, err)
	}
	if last, err := s.log.LastIndex(); last != 4 || err != nil || s.log.log.EndOffset() != 4 {
		t.Errorf("the last entry is %d, the log ends at %d: %v", last, s.log.log.EndOffset(), err)
	}
}

// TestFailedReplacementIsFatal checks that Raft must restart if entries were truncated and their replacement was not stored.
func TestFailedReplacementIsFatal(t *testing.T) {
	disk := env.NewMemFS()
	s, release := openForTest(t, disk)
	defer release()
	if err := s.log.StoreLogs(stored(1, 5)); err != nil {
		t.Fatal(err)
	}
	failed := make(chan error, 1)
	s.log.failed = failed
	disk.OnOp(func(op env.Op) error {
		if op.Kind == env.OpWrite && strings.HasSuffix(op.Name, ".log") {
			return syscall.ENOSPC
		}
		return nil
	})
	if err := errors.Join(s.log.DeleteRange(4, 5), s.log.StoreLogs(stored(4, 4))); !errors.Is(err, syscall.ENOSPC) {
		t.Fatal(err)
	}
	select {
	case <-failed:
	default:
		t.Error("the failure was not reported")
	}
}

func TestCompactionDeletesSegments(t *testing.T) {
	fs := env.NewMemFS()
	s, release := openForTest(t, fs)
	defer release()
	s.log.compactIndex = func() uint64 { return 99 }
	for i := range uint64(4) {
		e := stored(i+1, i+1)[0]
		e.Data = make([]byte, 9<<20) // two do not fit into a segment
		if err := s.log.StoreLog(e); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.log.DeleteRange(1, 3); err != nil {
		t.Fatal(err)
	}
	entries, err := fs.ReadDir(filepath.Join(root, DirName))
	if err != nil {
		t.Fatal(err)
	}
	var segments []string
	for _, e := range entries {
		if filepath.Ext(e.Name()) == ".log" {
			segments = append(segments, e.Name())
		}
	}
	if want := []string{"00000000000000000003.log"}; !cmp.Equal(segments, want) {
		t.Errorf("segments %v, want %v", segments, want)
	}
}

// TestASnapshotReplacesALogThatConflictsWithIt: a former leader has ten uncommitted entries of term 1, and the snapshot of
// its successor ends among them or with the last.
func TestASnapshotReplacesALogThatConflictsWithIt(t *testing.T) {
	for _, c := range []struct {
		index, term, last uint64 // of the snapshot; the last entry that is left
		crash             bool
	}{{10, 2, 0, false}, {7, 2, 0, false}, {10, 2, 0, true}, {10, 1, 10, false}} {
		disk := env.NewMemFS()
		s, release := openForTest(t, disk)
		sink, err := s.snapshots.Create(raft.SnapshotVersionMax, c.index, c.term, raft.Configuration{}, 1, nil)
		if err := errors.Join(err, s.stable.SetUint64([]byte(keyTerm), 2), s.log.StoreLogs(stored(1, 10)), sink.Close()); err != nil {
			t.Fatal(err)
		}
		if c.crash {
			release()
			s, release = openForTest(t, disk)
		} else if err := s.log.DeleteRange(1, 10); errors.Is(err, ErrRestart) != (c.last == 0) {
			t.Errorf("%+v: %v", c, err)
		}
		if last, _ := s.log.LastIndex(); last != c.last {
			t.Errorf("%+v: the last entry is %d", c, last)
		}
		if err := s.log.StoreLogs(stored(c.index+1, c.index+1)); err != nil {
			t.Errorf("%+v: %v", c, err)
		}
		release()
	}
}
