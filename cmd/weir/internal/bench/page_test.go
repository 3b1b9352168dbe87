package bench

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestReportKeepsManualSection(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "performance.md")
	if err := writeReport(dir, nil, ""); err != nil {
		t.Fatalf("without an existing page: %v", err)
	}
	const manual = manualHeading + "\n### Failover\n\nAbout 3 s.\n"
	if err := os.WriteFile(path, []byte("# Performance\n\nStale results.\n"+manual), 0o600); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if err := writeReport(dir, nil, ""); err != nil {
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
