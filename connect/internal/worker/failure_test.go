package worker

import (
	"errors"
	"fmt"
	"testing"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/kafka/condition"
)

func TestFailureOfARecordKeepsWhatTheSinkKnows(t *testing.T) {
	same := func(text string) string { return text }
	inner := &plugin.TaskError{Code: "key_differs", Table: "copy", Cause: errors.New("another key"), Remedy: "drop it", Repair: plugin.Rebuild}
	outer := &plugin.TaskError{Code: "record_failed", Topic: "t", Position: "0:7", Cause: fmt.Errorf("t failed: %w", inner), Remedy: "skip it", Repair: plugin.Skip}
	want := condition.Failure{Code: "key_differs", Table: "copy", Topic: "t", Position: "0:7", Cause: "t failed: another key", Remedy: "drop it", Repair: condition.Rebuild}
	if got := describeFailure(outer, same); *got != want {
		t.Errorf("got %+v", got)
	}
	if got := describeFailure(errors.New("plain"), same); got != nil {
		t.Errorf("got %+v for a plain error", got)
	}
}
