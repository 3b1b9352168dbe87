package sourcetxn

import (
	"errors"
	"testing"
	"time"

	"github.com/weirstream/weir/connect/plugin"
)

// A new producer takes the ID from anyone, so a task that has been replaced must not open one.
func TestATransactionIsRedoneOnlyAfterItWasAborted(t *testing.T) {
	for abortErr, want := range map[error]Kind{nil: Open, errors.New("fenced"): End} {
		m, now := New(Config[int]{Interval: time.Second, Size: func(int) int { return 1 }}), time.Now()
		m.Step(Result[int]{Now: now, Timeout: time.Minute})
		m.Step(Result[int]{Now: now, Records: []int{1}})
		if next := m.Step(Result[int]{Now: now, Err: errors.New("large"), Redo: true}); next.Kind != Abort {
			t.Fatalf("got %v, want an abort", next.Kind)
		}
		if next := m.Step(Result[int]{Now: now, Err: abortErr}); next.Kind != want || !errors.Is(next.Err, abortErr) {
			t.Errorf("after an abort with error %v: got %v with error %v, want %v", abortErr, next.Kind, next.Err, want)
		}
	}
}

func TestARefusedBatchCommitsNoPosition(t *testing.T) {
	all := func(int, error) func(int) bool { return func(int) bool { return true } }
	m, now := New(Config[int]{SimilarTo: all}), time.Now()
	batch := Result[int]{Now: now, Records: []int{1}, Positions: []plugin.Position{{}}}
	for i, step := range []struct {
		result Result[int]
		want   Kind
	}{
		{Result[int]{Now: now, Timeout: time.Minute}, Read},
		{batch, Send},
		{Result[int]{Now: now, Rejected: map[int]error{0: errors.New("invalid")}}, Abort},
		{Result[int]{Now: now}, Reject},
		{Result[int]{Now: now, Refused: true}, Read},
		{batch, Send}, // the rejection is forgotten, since senders could otherwise pile them up
	} {
		if next := m.Step(step.result); next.Kind != step.want {
			t.Fatalf("step %d: got %v, want %v", i, next.Kind, step.want)
		}
	}
}
