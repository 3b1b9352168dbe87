package job

import (
	"errors"
	"slices"
	"testing"
)

func TestJobRunsOnlyWhileThoseBeforeItAreIdle(t *testing.T) {
	t.Parallel()
	var steps string
	script := func(name string, results ...Status) Job {
		return stepFunc(func() (status Status, _ error) {
			steps, status, results = steps+name, results[0], results[1:]
			return status, nil
		})
	}
	l := List{jobs: []Job{script("a", Waiting, Worked, Done), script("b", Idle, Idle), script("c", Worked, Done)}}
	var got []Status
	for range 4 {
		status, err := l.Step()
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, status)
	}
	if !slices.Equal(got, []Status{Waiting, Worked, Worked, Idle}) || steps != "aaabcbc" || len(l.jobs) != 1 {
		t.Errorf("got %v after the steps %s, with %d jobs left", got, steps, len(l.jobs))
	}
}

func TestFailedJobHoldsRecordsBack(t *testing.T) {
	t.Parallel()
	boom := errors.New("boom")
	l := List{jobs: []Job{stepFunc(func() (Status, error) { return Done, boom })}}
	if status, err := l.Step(); status != Waiting || !errors.Is(err, boom) || l.Empty() {
		t.Errorf("got %v, %v", status, err)
	}
}
