package supervise

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weirstream/weir/connect/internal/sourcetxn"
	"github.com/weirstream/weir/connect/internal/task"
)

// fakeRun is one run of a task.
type fakeRun struct {
	unreachable   bool // it fails before it has started
	read, written int64
	duration      time.Duration
	err           error
}

// supervise runs a task for three hours. It returns when the task was reported as running, measured from the start of each
// run, and the number of runs. The last element of runs is repeated.
func supervise(t *testing.T, runs ...fakeRun) (running []time.Duration, n int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Hour)
	defer cancel()
	var counts task.Counts
	var startedAt time.Time
	Run(ctx, &counts, func(ctx context.Context, started func()) error {
		r := runs[min(n, len(runs)-1)]
		n, startedAt = n+1, time.Now()
		if r.unreachable {
			panic("no connection")
		}
		started()
		counts.Read.Add(r.read)
		counts.Written.Add(r.written)
		select {
		case <-ctx.Done():
		case <-time.After(r.duration):
		}
		return errors.Join(errors.New("failed"), r.err)
	}, func(s State) {
		if s.Err == nil {
			running = append(running, time.Since(startedAt))
		}
	})
	return running, n
}

func TestATaskThatCannotSucceedStaysFailed(t *testing.T) {
	t.Parallel()
	for name, run := range map[string]fakeRun{
		"a bad record":                   {read: 1, duration: 3 * time.Second},
		"a batch whose start is fine":    {read: 2, written: 1, duration: 100 * time.Millisecond},
		"a load that fails near its end": {read: 1000, duration: 16 * time.Minute},
	} {
		synctest.Test(t, func(t *testing.T) {
			if running, n := supervise(t, run); len(running) != 1 || n < 5 {
				t.Errorf("%s: shown as running %d times in %d runs", name, len(running), n)
			}
		})
	}
	synctest.Test(t, func(t *testing.T) {
		if running, n := supervise(t, fakeRun{duration: time.Minute}); len(running) != 2 { // the first failure may have been transient
			t.Errorf("a query that times out: shown as running %d times in %d runs", len(running), n)
		}
	})
	synctest.Test(t, func(t *testing.T) {
		run := fakeRun{read: 1, written: 0, duration: 35 * time.Minute, err: &sourcetxn.TimeoutError{Timeout: 30 * time.Minute}}
		if running, n := supervise(t, run); len(running) != 1 || n != 2 {
			t.Errorf("a transaction that times out: shown as running %d times in %d runs", len(running), n)
		}
	})
}

func TestRecoveredTaskIsReportedAsRunning(t *testing.T) {
	t.Parallel()
	const forever = 4 * time.Hour
	for name, c := range map[string]struct {
		failed, next fakeRun
		after        time.Duration
	}{
		"it connects": {fakeRun{unreachable: true}, fakeRun{duration: forever}, 0},
		"it writes":   {fakeRun{read: 1, duration: time.Hour}, fakeRun{written: 1, duration: forever}, time.Second},
		"it is idle":  {fakeRun{duration: time.Hour}, fakeRun{duration: forever}, minProbation},
	} {
		synctest.Test(t, func(t *testing.T) {
			running, _ := supervise(t, c.failed, c.next)
			if len(running) == 0 || running[len(running)-1] != c.after {
				t.Errorf("%s: shown as running after %v, want %s", name, running, c.after)
			}
		})
	}
}
