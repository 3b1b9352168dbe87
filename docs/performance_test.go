package docs

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

// results is the page that weir bench report writes. The manual's page has an excerpt.
const results, performance = "bench/performance.md", "docs/reference/performance.md"

// TestPerformanceTableIsCurrent checks that the manual has the summary of the results, without baselines and targets.
func TestPerformanceTableIsCurrent(t *testing.T) {
	const marker = "<!-- results -->\n"
	var table strings.Builder
	summary, _, _ := strings.Cut(contents(t, results), "\n## ")
	for _, row := range regexp.MustCompile(`(?m)^\|(?:[^|\n]*\|){5}`).FindAllString(summary, -1) {
		table.WriteString(row + "\n")
	}
	before, rest, _ := strings.Cut(contents(t, performance), marker)
	_, after, _ := strings.Cut(rest, "\n## ")
	machine := submatches(t, results, `(?m)^(Measured (?:on|from) .*)$`)[0]
	checkRendered(t, performance, fmt.Sprintf("%s%s%s\n\n%s\n## %s", before, marker, machine, &table, after))
}

// TestHeadlineFiguresAgreeWithTheResults checks each figure that is repeated in prose.
func TestHeadlineFiguresAgreeWithTheResults(t *testing.T) {
	const nexmark, plain = `geometric mean.*?\| ([\d.]+)×`, `geometric mean.*\| ([\d.]+)×`
	for _, c := range []struct{ page, claim, result string }{
		{"README.md", `([\d.]+) times\s+as\s+many\s+records`, `three replicas, franz-go, batches \| records/s .*?\| ([\d.]+)×`},
		{"README.md", `([\d.]+) times\s+as\s+fast\s+as\s+in\s+Kafka\s+Streams`, `keyed count, exactly_once_v2 \| records/s .*?\| ([\d.]+)×`},
		{"README.md", `uses\s+(\d+) MiB`, `idle broker \| memory \| (\d+) MiB`},
		{"README.md", `([\d.]+) times\s+as\s+many\s+events`, nexmark},
		{performance, `([\d.]+) times\s+as\s+many\s+events`, nexmark},
		{"README.md", `([\d.]+) times\s+Flink's\s+rate`, plain},
		{performance, `([\d.]+) times\s+Flink's\s+rate`, plain},
	} {
		if got, want := submatches(t, c.page, c.claim)[0], submatches(t, results, c.result)[0]; got != want {
			t.Errorf("%s has %s for %s, and %s has %s", c.page, got, c.claim, results, want)
		}
	}
}
