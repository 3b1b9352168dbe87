package timeline

import (
	"slices"
	"testing"

	"github.com/weirstream/weir/internal/redelivery/delayformat"
	"github.com/weirstream/weir/statestore"
)

// TestFailoverReusesOffsets cancels offsets 0 and 2 of a log whose copy ends at 2. The new record at offset 2 must be sent.
func TestFailoverReusesOffsets(t *testing.T) {
	t.Parallel()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	db, err := statestore.Memory().Open("")
	check(err)
	tl, err := Open(db)
	check(err)
	var state []Record
	commit := func(s *Step, err error) {
		t.Helper()
		check(err)
		records, err := s.Records()
		check(err)
		state = append(state, records...)
		check(tl.Apply(s, int64(len(state))))
	}
	entry := func(offset int64, id string) Entry {
		return Entry{Key: Key{Due: 100, Log: 1, Offset: offset}, ID: NewID(id)}
	}
	read := map[uint32]Log{1: {Topic: "delay-1s", Next: 3}}
	ends := map[uint32][]int64{1: {2}}
	reopen := func(id string) {
		check(tl.UseCopy(id))
		check(tl.Restore(1, state))
		check(tl.FinishRestore(1, int64(len(state))))
	}
	log := []Entry{entry(0, "a"), entry(1, "b"), entry(2, "lost")}
	commit(tl.Ingest(1, log, read))
	commit(tl.Execute(1, []Command{{Op: delayformat.Cancel, ID: NewID("a")}, {Op: delayformat.Cancel, ID: NewID("lost")}}, nil))

	reopen("copy")
	commit(tl.Adopt(1, ends))
	if next := tl.Progress().Logs[1].Next; next != 2 || tl.Next(1) != 0 {
		t.Fatalf("the progress is at %d, and the index at %d", next, tl.Next(1))
	}
	check(tl.Replay(1, log[:2], tl.Progress().Logs))
	log[2] = entry(2, "new")
	commit(tl.Ingest(1, log[2:], read))

	reopen("another disk")
	if again, err := tl.Adopt(1, ends); again != nil || err != nil {
		t.Fatalf("the copy is adopted twice: %v", err)
	}
	check(tl.Replay(1, log, read))
	s, err := tl.Fire(100, 10, 1<<20)
	check(err)
	var sent []ID
	for _, e := range s.Send {
		sent = append(sent, e.ID)
	}
	if !slices.Equal(sent, []ID{NewID("b"), NewID("new")}) {
		t.Errorf("sent %v", s.Send)
	}
}
