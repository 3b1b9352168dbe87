package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstream/weir/cmd/weir/internal/bench"
)

func TestReportKeepsManualSection(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "performance.md")
	if err := bench.WriteReport(dir, nil, "", false); err != nil {
		t.Fatalf("without an existing page: %v", err)
	}
	const manual = bench.ManualHeading + "\n### Failover\n\nAbout 3 s.\n"
	if err := os.WriteFile(path, []byte("# Performance\n\nStale results.\n"+manual), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, partial := range []bool{false, true, false} {
		if err := bench.WriteReport(dir, nil, "", partial); err != nil {
			t.Fatal(err)
		}
	}
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if page := string(data); strings.Contains(page, "Stale") || !strings.HasSuffix(page, manual) || strings.Count(page, manual) != 1 {
		t.Errorf("want new results followed by the manual section, got:\n%s", page)
	}
}

func TestPartialRunKeepsOtherRows(t *testing.T) {
	const table = "\n\n| Workload | Metric |\n|---|---|\n"
	const old = "# Performance" + table + "| a | 1 |\n| b | 1 |\n\n## Method\n\nMeasured on 2026-01-05: A.\n\n" +
		"## One\n\nProse.\n\nMore." + table + "| a | 2 |\n|  | 3 |\n| ab | 4 |\n\n" +
		"## Missed targets\n\n**a.** Slow.\n\nVery.\n\n**ab.** Slow.\n" +
		bench.ManualHeading + "\nText.\n"
	const fresh = "# Performance" + table + "| a | 5 |\n\n## Method\n\nMeasured on 2026-01-09: B.\n\n## One\n\nOther prose." + table +
		"| a | 6 |\n| c | 7 |\n\n" +
		"## Two" + table + "| d | 8 |\n\n## Missed targets\n\n**d.** New.\n"
	const want = "# Performance" + table + "| a | 5 |\n| b | 1 |\n\n## Method\n\nMeasured from 2026-01-05 to 2026-01-09: A.\n\n" +
		"## One\n\nOther prose." + table + "| a | 6 |\n| ab | 4 |\n| c | 7 |\n\n" +
		"## Two" + table + "| d | 8 |\n\n## Missed targets\n\n**ab.** Slow.\n\n**d.** New.\n" +
		bench.ManualHeading + "\nText.\n"
	if got := bench.MergePage(old, fresh); got != want || bench.MergePage(got, fresh) != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}
