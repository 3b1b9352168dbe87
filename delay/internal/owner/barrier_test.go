package owner

import (
	"testing"

	"github.com/weirstream/weir/delay/internal/timeline"
)

func TestARoundClearsOnlyWhatPrecedesIt(t *testing.T) {
	t.Parallel()
	b, id, moved := newBarrier(), timeline.ID{1}, timeline.ID{2}
	at := func(offset int64) timeline.Key { return timeline.Key{Log: 1, Offset: offset} }
	b.begin(1000, 7, map[uint32]int64{1: 5}, 2)
	b.confirm()
	b.move(moved, 1001, 1001)
	b.handleAck(&RoundAck{Partition: 0, Next: 8}, 1)
	b.handleAck(&RoundAck{Partition: 1, Next: 7}, 1) // responds to an earlier request
	if b.cleared(at(4), id, 1000) || !b.cleared(at(4), timeline.ID{}, 1000) {
		t.Error("before all have responded, exactly the records without an id are cleared")
	}
	b.handleAck(&RoundAck{Partition: 1, Next: 9}, 1)
	for name, ok := range map[string]bool{
		"ingested before": b.cleared(at(4), id, 1000+validFor),
		"ingested later":  !b.cleared(at(5), id, 1000),
		"due much later":  !b.cleared(at(4), id, 1001+validFor),
		"moved meanwhile": !b.cleared(at(3), moved, 1001),
	} {
		if !ok {
			t.Errorf("wrong for a record that was %s", name)
		}
	}
	b.begin(1002, 10, map[uint32]int64{1: 5}, 1)
	b.confirm()
	b.handleAck(&RoundAck{Partition: 0, Next: 11}, 1)
	if !b.cleared(at(3), moved, 1001) || len(b.moved) > 0 {
		t.Error("the next round does not clear a moved record")
	}
}

func TestARoundNeedsTheCurrentLayout(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		layout         uint64
		verified, want bool
	}{
		"current": {1, true, true}, "not verified": {1, false, false}, "another layout": {3, true, false}, "earlier version": {0, true, true},
	} {
		b := newBarrier()
		b.begin(1000, 7, map[uint32]int64{1: 5}, 1)
		b.handleAck(&RoundAck{Next: 8, Layout: c.layout}, 1)
		if c.verified {
			b.confirm()
		}
		if got := b.cleared(timeline.Key{Log: 1}, timeline.ID{1}, 1000); got != c.want {
			t.Errorf("%s: cleared is %v", name, got)
		}
	}
}

func TestALateRequestSkipsLaterRecords(t *testing.T) {
	t.Parallel()
	if by := (Command{Before: 10}).forPartition(0, 11).By; by == nil || by.Written != 10 {
		t.Errorf("a late request is bounded by %+v", by)
	}
	if (Command{Before: 10}).forPartition(0, 10).By != nil || (Command{}).forPartition(0, 11).By != nil {
		t.Error("a timely request, or one from an earlier version, depends on the broker's clock")
	}
}

func TestDeferralKeepsTheOrderOfAKey(t *testing.T) {
	t.Parallel()
	b, plain, key := newBarrier(), &timeline.Entry{Key: timeline.Key{Due: 1000}}, []byte("k")
	until, deferred := b.defers(1000, &timeline.Entry{ID: timeline.ID{1}}, key, false)
	if !deferred || until <= 1000 {
		t.Fatal(until, deferred)
	}
	if _, deferred := b.defers(1000, plain, []byte("other"), false); deferred {
		t.Error("another key is held up")
	}
	if got, deferred := b.defers(1000, plain, key, false); !deferred || got != until {
		t.Error("the same key overtakes from the timeline")
	}
	b.deferral.expire(until+1, until, true)
	if got, deferred := b.defers(until+1, plain, key, true); !deferred || got != until {
		t.Error("the same key overtakes as it arrives")
	}
	b.deferral.expire(until+1, 0, false)
	if _, deferred := b.defers(until+1, plain, key, true); deferred {
		t.Error("the key is held up after its records were sent")
	}
}

func TestCommandsAreDeletedAnHourAfterARound(t *testing.T) {
	t.Parallel()
	o := newOwnerWith(t)
	o.barrier.done.offset = 5
	first := o.obsoleteCommands(1)
	o.barrier.done.offset = 9
	if early, late := o.obsoleteCommands(commandRetention), o.obsoleteCommands(1+commandRetention); first != 0 || early != 0 || late != 5 {
		t.Error(first, early, late)
	}
	s, err := o.tl.Execute(1, []timeline.Command{{Op: timeline.Pause}}, nil)
	if err != nil || o.tl.Apply(s, 1) != nil || o.obsoleteCommands(3*commandRetention) != 0 {
		t.Error("the command to pause may be deleted", err)
	}
}
