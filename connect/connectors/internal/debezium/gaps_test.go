package debezium

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/testing/conditiontest"
)

func TestRetriesOfAChunkReachTheStatus(t *testing.T) {
	s := NewStatus(&plugin.Task{Conditions: &conditiontest.Set{Types: ConditionTypes()}}, Naming{})
	for range quietRetries {
		if s.All() != nil {
			t.Fatalf("got %+v", s.All())
		}
		s.Retried("s.t", errors.New("locked"))
	}
	if all := s.All(); len(all) != 1 || !strings.Contains(all[0].Text, "locked") {
		t.Errorf("got %+v", all)
	}
	if s.ShowQueue(&Queue{}); s.All() != nil {
		t.Errorf("without a request: %+v", s.All())
	}
}

func TestTablesThatJoinTheSnapshotListLateGetAGapOnce(t *testing.T) {
	log, q := slog.New(slog.DiscardHandler), Queue{SnapshotList: "s.a"}
	for _, step := range []struct{ list, tables, want string }{
		{"s.a", "s.a", ""}, {"s.b", "s.b", "s.b"}, {"s.a,s.b", "s.a s.b", ""}, {"", "s.a s.b s.c", "s.c"}, {"s.d", "s.d", ""},
	} {
		offset := map[string]any{}
		q.Gaps = nil
		q.AddTo(offset)
		q = ParseQueue(offset)
		changed := q.FollowSnapshotList(log, step.list, strings.Fields(step.tables))
		if changed != (step.want != "") || changed && (len(q.Gaps) != 1 || q.Gaps[0].Table != step.want) {
			t.Errorf("the list %q gives the gaps %v, want %q", step.list, q.Gaps, step.want)
		}
	}
}

func TestTimesOfEventsAlwaysAdvance(t *testing.T) {
	var c Clock
	for _, at := range [][2]int64{{5, 5}, {3, 6}, {6, 7}, {9, 9}} {
		if got := c.next(time.Unix(0, at[0])).UnixNano(); got != at[1] {
			t.Errorf("the clock says %d, and the event %d", at[0], got)
		}
	}
}

func TestStoppedSnapshotLeavesAGapOnceItHasBegun(t *testing.T) {
	q := Queue{Requests: []Request{{Table: "s.a", Key: []string{"5"}}, {Table: "s.b"}}}
	if q.stop(slog.New(slog.DiscardHandler), false, func(Request) bool { return true }); len(q.Requests) > 0 || len(q.Gaps) != 1 || q.Gaps[0].Table != "s.a" {
		t.Errorf("got %+v", q)
	}
}
