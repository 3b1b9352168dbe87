package dbcopy

import (
	"fmt"
	"testing"

	"github.com/weirstream/weir/internal/kafka/condition"
	"github.com/weirstream/weir/internal/kafka/stall"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

func TestProblemsFollowRepairsAndNotWords(t *testing.T) {
	t.Parallel()
	c := &Copy{Name: "c", Source: &sqldb.DB{}}
	c.Source.Kind, c.TargetURL.Kind = sqldb.PostgreSQL, sqldb.PostgreSQL
	failed := func(repair, table string) connectorStatus {
		f := &condition.Failure{Topic: c.Name.Topic(table), Cause: "cause", Remedy: "lose rows", Repair: repair}
		return connectorStatus{Tasks: []taskStatus{{State: "FAILED", Trace: "drop the table, or set errors.tolerance", Failure: f}}}
	}
	raised := func(severity, repair string) connectorStatus {
		return connectorStatus{Conditions: []condition.Condition{{Code: "new_code", Table: "s.t", Severity: severity, Repair: repair}}}
	}
	for i, x := range []struct {
		status connectorStatus
		want   string // the problems, whether one needs a repair, the warnings, and the blocking table
	}{
		{failed(condition.Skip, "s.t"), "1 false 0 s.t"},
		{failed(condition.Rebuild, "s.t"), "1 false 0 s.t"},
		{connectorStatus{Tasks: []taskStatus{{State: "FAILED", Failure: &condition.Failure{Table: "s.t", Repair: condition.Rebuild}}}}, "1 false 0 s.t"},
		{failed(condition.Grant, "s.t"), "1 false 0 "},
		{failed(condition.Skip, "s.other"), "1 false 0 "},
		{raised(condition.DataDiffers, condition.Resend), "1 true 0 "},
		{raised(condition.DataDiffers, ""), "1 true 0 "},
		{raised(condition.DataDiffers, condition.Configure), "1 false 0 "},
		{raised(condition.Advice, condition.Resend), "1 true 0 "},
		{raised(condition.Advice, condition.Configure), "0 false 1 "},
		{connectorStatus{Tasks: []taskStatus{{State: "RUNNING", Stalls: []stall.Cause{{Kind: stall.Blocked, Text: "it waits"}}}}}, "1 false 0 "},
	} {
		for _, tr := range []*tracker{{source: x.status}, {sink: x.status}} {
			tr.tables, tr.offset = []string{"s.t"}, &sourceOffset{}
			problems := c.problems(tr)
			got := fmt.Sprint(len(problems), len(problems) > 0 && problems[0].NeedsRepair, len(warnings(tr)), " "+c.blockingTable(tr))
			if got != x.want {
				t.Errorf("case %d: got %q, want %q", i, got, x.want)
			}
		}
	}
}

func TestTrackerWaitsForTheSourcesOwnRepairs(t *testing.T) {
	t.Parallel()
	tr := &tracker{tables: []string{"s.t"}, offset: &sourceOffset{Gaps: []struct{ Table string }{{"s.t"}}}}
	if !tr.inSnapshot() || !tr.isSending("s.t") {
		t.Error("a table that waits for its repair counts as sent")
	}
	tr.source.Conditions = []condition.Condition{{Table: "s.t", Severity: condition.DataDiffers, Repair: condition.Resend}}
	if tr.inSnapshot() || tr.isSending("s.t") {
		t.Error("the tracker waits for a repair that has failed")
	}
}

func TestRowsThatAreOnTheirWayNeedNoRepair(t *testing.T) {
	t.Parallel()
	awaits := connectorStatus{Conditions: []condition.Condition{{Code: "column_not_filled", Table: "t", Severity: condition.Advice, Repair: condition.Resend, Lasting: true}}}
	for name, x := range map[string]struct {
		tracker  tracker
		problems int
	}{
		"unread":    {tracker{offset: &sourceOffset{Gaps: []struct{ Table string }{{"s.t"}}}}, 0},
		"unwritten": {tracker{offset: &sourceOffset{}, ends: offsets{"topic": 1}}, 0},
		"missing":   {tracker{offset: &sourceOffset{}}, 1},
	} {
		x.tracker.sink = awaits
		if got := new(Copy).problems(&x.tracker); len(got) != x.problems {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
