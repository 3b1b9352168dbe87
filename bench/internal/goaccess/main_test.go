//go:build examples

package main

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/weirstream/weir/internal/testing/testkit"
)

func TestBothProgramsCountTheLog(t *testing.T) {
	if _, err := exec.LookPath("goaccess"); err != nil {
		testkit.SkipMissing(t, "the command goaccess is not on the PATH")
	}
	var table strings.Builder
	if err := (options{dir: t.TempDir(), rounds: 1, seed: 2, out: &table}).run(t.Context(), []string{"20000"}); err != nil {
		t.Fatal(err)
	}
	if strings.Count(table.String(), "| 20000 |") != 3 {
		t.Errorf("the table is\n%s", &table)
	}
}

func TestWrongResultsAreRejected(t *testing.T) {
	log, right := accessLog{lines: 1, seed: 1}, ""
	for r := range log.requests() {
		for _, page := range []string{"*", r.page} {
			right += `{"window":"2025-02-28T23:59:00Z","page":"` + page + `","pv":1,"uv":1}` + "\n"
		}
	}
	for _, output := range []string{right, "", right + right, strings.Replace(right, `"uv":1`, `"uv":2`, 1)} {
		if err := log.checkCounts(strings.NewReader(output)); (err == nil) != (output == right) {
			t.Errorf("%q: %v", output, err)
		}
	}
	for _, report := range []string{"", `{"general":{"valid_requests":0}}`} {
		if log.checkReport(strings.NewReader(report)) == nil {
			t.Errorf("the report %q is accepted", report)
		}
	}
	if (options{rounds: 1}).run(t.Context(), []string{"many"}) == nil {
		t.Error("many lines are accepted")
	}
}
