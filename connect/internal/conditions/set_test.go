package conditions

import (
	"testing"

	"github.com/weirstream/weir/connect/plugin"
)

func TestTaskWithoutAWorkerGetsConditionsAsItsNote(t *testing.T) {
	note := ""
	s := Of(&plugin.Task{Backlog: func(_ int64, text string) { note = text }}, []plugin.ConditionType{{Code: "lost", Severity: plugin.DataDiffers, Remedy: "Copy."}})
	for _, step := range []struct {
		do   func()
		want string
	}{
		{func() { s.Update(true, plugin.TaskCondition{Code: "other", Text: "O.", Remedy: "Own."}) }, "O. Own."},
		{func() {
			s.Replace("lost", plugin.TaskCondition{Table: "a", Text: "A."}, plugin.TaskCondition{Table: "b", Text: "B."})
		}, "A. B. Copy. O. Own."},
		{func() { s.Replace("lost", plugin.TaskCondition{Table: "b", Text: "B2."}) }, "B2. Copy. O. Own."},
		{func() { s.Update(false, plugin.TaskCondition{Code: "other"}) }, "B2. Copy."},
		{func() { s.Replace("lost") }, ""},
	} {
		if step.do(); note != step.want {
			t.Errorf("got %q, want %q", note, step.want)
		}
	}
}
