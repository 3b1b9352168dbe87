package docs

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
)

// performance is the page whose tables scripts/report writes.
const performance = "docs/reference/performance.md"

// TestHeadlineFiguresAreCurrent checks each figure that the README repeats. With -rewrite, it copies them from the page.
func TestHeadlineFiguresAreCurrent(t *testing.T) {
	const ratio, plain, count, kill = ` .*\| ([\d.]+)×`, `mean of the plain forms \| \| `, `\| a count \| `, "`kill -9` \\| "
	readme := contents(t, "README.md")
	for claim, result := range map[string]string{
		`beside its peer, on (.*? cores)`:            `on this machine: (.*? cores)`,
		`([\d.]+) times as fast as in Kafka Streams`: `keyed count, exactly_once_v2 \| records/s` + ratio,
		`([\d.]+) times as many page views`:          `against goka \| records per CPU s` + ratio,
		`([\d.]+) times as many events`:              plain + `([\d.]+)×`,
		`([\d.]+) times as many as with RocksDB`:     plain + `[\d.]+× \| ([\d.]+)×`,
		`median latency is (\d+) ms`:                 count + `(\d+),`,
		`against (\d+) in Kafka Streams`:             count + `[^|]*\| (\d+),`,
		`and (\d+) in Flink`:                         count + `[^|]*\|[^|]*\| (\d+),`,
		`results wait for ([\d.]+) s`:                kill + `([\d.]+) s`,
		`of Kafka Streams for ([\d.]+) s`:            kill + `[^|]*\| ([\d.]+) s`,
		`([\d.]+) times as many records`:             `three replicas, franz-go, batches \| records/s` + ratio,
		`([\d.]+) times Kafka's rate`:                `12 partitions, 64 producers, acks=all, fsync \| records/s` + ratio,
		`([\d.]+) with large batches`:                `1 MB batches, 64 producers, acks=all, fsync \| records/s` + ratio,
		`([\d.]+) of GoAccess's time`:                `\| 1000000 \| seconds` + ratio,
		`An idle broker uses ([\d.]+ \w+)`:           `idle broker \| memory \| ([\d.]+ \w+)`,
		`and Kafka's ([\d.]+ \w+) with a heap`:       `idle broker \| memory \|[^|]*\| ([\d.]+ \w+)`,
	} {
		at := regexp.MustCompile(strings.ReplaceAll(claim, " ", `\s+`)).FindStringSubmatchIndex(readme)
		if at == nil {
			t.Errorf("README.md no longer has %s", claim)
			continue
		}
		readme = readme[:at[2]] + submatches(t, performance, result)[0] + readme[at[3]:]
	}
	checkRendered(t, "README.md", readme)
}

func TestPageHasMarkersForEachSectionOfTheReport(t *testing.T) {
	want := regexp.MustCompile(`[a-z-]+`).FindAllString("setup "+submatches(t, "scripts/report", `(?m)^sections=\((.*)\)`)[0], -1)
	for _, marker := range []string{`<!-- begin ([a-z-]+): `, `<!-- end ([a-z-]+) -->`} {
		if got := submatches(t, performance, marker); !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
			t.Errorf("%s has markers for %v, want %v", performance, got, want)
		}
	}
}

func TestReportGoesOnAfterAFailedSection(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("scripts/report needs Linux")
	}
	section := func(name, stamp, text string) string {
		return "<!-- begin " + name + ": " + stamp + " -->\n" + text + "\n\n<!-- end " + name + " -->\nMethod.\n"
	}
	dir := t.TempDir()
	page, kept := filepath.Join(dir, "page.md"), section("bad", "then", "| old |")+section("empty", "then", "| old |")
	if err := os.WriteFile(page, []byte(section("setup", "then", "old")+kept+section("good", "then", "| old |")), 0o600); err != nil {
		t.Fatal(err)
	}
	out, err := exec.CommandContext(t.Context(), "bash", "-c", `source ../scripts/report
		page=$1/page.md work=$1 results=$1 stamp=now
		setup() { other_runs; }
		section_bad() { echo '| half |'; false; echo '| rest |'; }
		section_empty() { true; }
		section_good() { echo '| new |'; }
		measure_all bad:1 empty:1 good:1`, "test", dir).CombinedOutput()
	if _, failed := errors.AsType[*exec.ExitError](err); !failed || !strings.Contains(string(out), "scripts/report bad empty\n") {
		t.Errorf("%v:\n%s", err, out)
	}
	got, err := os.ReadFile(page)
	if want := section("setup", "now", "bad, empty") + kept + section("good", "now", "| new |"); err != nil || string(got) != want {
		t.Errorf("%v: got\n%swant\n%s", err, got, want)
	}
}
