//go:build integration

package connect

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/weirstream/weir/connect/internal/conditions"
	"github.com/weirstream/weir/connect/internal/sinkstate"
)

func (r *copyRig) waitForKeys(want string) {
	r.t.Helper()
	r.waitUntil("the rows "+want, func() (equal bool) {
		r.with(func() { equal = strings.Join(slices.Sorted(maps.Keys(r.rows)), " ") == want })
		return equal
	})
}

func (r *copyRig) moveSink(offset int64) {
	r.t.Helper()
	moved := kadm.Offsets{}
	moved.AddOffset("t", 0, offset, -1)
	r.must(r.adm.CommitAllOffsets(r.t.Context(), "connect-c", moved))
}

func loses(lost string) func(key, value string) bool {
	return func(key, _ string) bool { return key == lost }
}

func TestSweepStopsAtARowOfUnknownOrigin(t *testing.T) {
	t.Parallel()
	r := newCopyRig(t, 1, nil)
	r.rows["own"] = "1"
	r.set("a", "1", "b", "2")
	r.start()
	r.waitForKeys("a b own")
	r.resend(false, loses("a"))
	r.waitForStatus("c", "FAILED", sinkstate.StaleRowsUnknown, "had rows before")
	r.waitForKeys("b own")
	r.start("stale.rows=delete")
	r.waitUntilEqual()
}

func TestSweepOfAFilledTargetDeletesTheRowsOfItsTopic(t *testing.T) {
	t.Parallel()
	r := newCopyRig(t, 1, nil)
	r.rows["b"] = "from a dump"
	r.set("a", "1", "b", "2")
	r.start()
	r.waitUntilEqual()
	r.resend(false, loses("a"))
	r.set("c", "3")
	r.waitUntilEqual()
}

func TestUpgradedSinkKeepsItsHistoryAndGoesOn(t *testing.T) {
	t.Parallel()
	r := newCopyRig(t, 1, nil)
	r.set("a", "1", "b", "2")
	r.rows = map[string]string{"a": "1", "b": "2", "history": "0"}
	r.moveSink(2)
	r.resend(false, loses("a"))
	r.set("c", "3")
	r.start()
	r.waitForStatus("c", conditions.RowsLeft, "stale.rows=delete")
	r.waitForKeys("b c history")
	r.start("stale.rows=delete")
	r.waitUntilEqual()
	r.waitUntil("the condition to end", func() bool {
		_, status := r.request("GET", "/connectors/c/status", nil)
		return !strings.Contains(status, conditions.RowsLeft)
	})
}

func TestSweepSparesTheRowOfASkippedRecord(t *testing.T) {
	t.Parallel()
	r := newCopyRig(t, 1, nil)
	r.set("a", `"1"`, "b", `"2"`)
	r.start("value.converter=JsonConverter", "value.converter.schemas.enable=false", "errors.tolerance=all")
	r.waitForKeys("a b")
	r.table["b"] = "not JSON"
	r.resend(false, loses(""))
	r.waitForStatus("c", conditions.RowsLeft)
	r.waitForKeys("a b")
}

func TestSweepIsRepeatedAfterARestoreToItsOffset(t *testing.T) {
	t.Parallel()
	r := newCopyRig(t, 1, nil)
	r.set("a", "1", "b", "2")
	r.resend(false, loses("a"))
	r.rows = map[string]string{"a": "1", "b": "2"}
	r.moveSink(2)
	r.start()
	r.waitUntilEqual()
	r.resend(false, loses("b")) // its range has no record
	r.waitUntilEqual()
	for _, value := range []string{"3", "4"} { // a task notes the first write before its own first one
		r.start()
		r.set("c", value)
		r.waitUntilEqual()
		r.kill()
	}
	r.with(func() { r.rows = map[string]string{"b": "2"} })
	r.moveSink(3)
	r.start()
	r.waitUntilEqual()
}
