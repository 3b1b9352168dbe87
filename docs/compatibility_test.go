package docs

import (
	"flag"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"text/template"
)

var rewrite = flag.Bool("rewrite", false, "write the pages and the parts of pages that these tests render")

// compatibility holds the facts that compatibility.md is rendered from. The conformance tests fail when a run
// disagrees with the files that these facts are read from, so the page can be checked without running them.
type compatibility struct {
	Kafka       string   // version of the jars that the tests download
	APIs        []string // from protocol.md, which is rendered from the API table
	Requests    int
	Differences []entry
	Franz       suite
	Sarama      suite

	TieredObservations int
	TieredDifferences  []entry

	tests string // source of the conformance tests
}

// entry is a row of a two-column table.
type entry struct{ Name, Reason string }

// suite holds the expected results of a client's own test suite.
type suite struct {
	Version string
	Passed  int
	Others  []entry
}

func readCompatibility(t *testing.T) compatibility {
	t.Helper()
	c := compatibility{
		Kafka:       submatches(t, "scripts/kafka-libs", `(?m)^version=([\d.]+)$`)[0],
		APIs:        submatches(t, "docs/reference/protocol.md", `(?m)^\| \d+ \| (\w+) \|`),
		Differences: entries(t, "conformance/differences.txt", " | "),
		Franz:       readSuite(t, "conformance/kgo.txt", "github.com/twmb/franz-go"),
		Sarama:      readSuite(t, "conformance/sarama.txt", "github.com/IBM/sarama"),

		TieredObservations: len(entries(t, "conformance/tiered/testdata/kafka.txt", " => ")),
		TieredDifferences:  entries(t, "conformance/tiered/differences.txt", " | "),
	}
	var err error
	if c.Requests, err = strconv.Atoi(submatches(t, "conformance/requests.txt", `(?m)^(\d+)$`)[0]); err != nil {
		t.Fatal(err)
	}
	files, err := filepath.Glob(filepath.Join(root, "conformance", "*_test.go"))
	if err != nil {
		t.Fatal(err)
	}
	var tests strings.Builder
	for _, file := range files {
		tests.WriteString(contents(t, "conformance/"+filepath.Base(file)))
	}
	c.tests = tests.String()
	return c
}

// submatches returns the first group of each match of pattern in a file, and fails the test if there is no match.
func submatches(t *testing.T, file, pattern string) []string {
	t.Helper()
	var found []string
	for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(contents(t, file), -1) {
		found = append(found, m[1])
	}
	if found == nil {
		t.Fatalf("%s has no match for %s", file, pattern)
	}
	return found
}

// entries splits each line of a file at the first separator, and skips comments.
func entries(t *testing.T, file, separator string) []entry {
	t.Helper()
	var all []entry
	for line := range strings.Lines(contents(t, file)) {
		if name, reason, ok := strings.Cut(strings.TrimSpace(line), separator); ok && !strings.HasPrefix(name, "#") {
			all = append(all, entry{name, reason})
		}
	}
	return all
}

func readSuite(t *testing.T, file, module string) suite {
	t.Helper()
	all := entries(t, file, " ")
	total := len(all)
	others := slices.DeleteFunc(all, func(e entry) bool { return e.Reason == "passes" })
	return suite{submatches(t, "conformance/go.mod", regexp.QuoteMeta(module)+` (v\S+)`)[0], total - len(others), others}
}

// Supported formats API names for the page, and fails if the broker does not support one of them.
func (c compatibility) Supported(apis ...string) (string, error) { return c.formatAPIs(apis, true) }

// Unsupported formats API names for the page, and fails if the broker supports one of them.
func (c compatibility) Unsupported(apis ...string) (string, error) { return c.formatAPIs(apis, false) }

func (c compatibility) formatAPIs(apis []string, supported bool) (string, error) {
	for _, api := range apis {
		if slices.Contains(c.APIs, api) != supported {
			return "", fmt.Errorf("the template and protocol.md disagree on whether %s is supported", api)
		}
	}
	return strings.Join(apis, ", "), nil
}

// Test formats a test name for the page. It fails unless that conformance test exists and contains each of the versions.
func (c compatibility) Test(name string, versions ...string) (string, error) {
	_, body, found := strings.Cut(c.tests, "\nfunc "+name+"(")
	if !found {
		return "", fmt.Errorf("package conformance has no %s", name)
	}
	body, _, _ = strings.Cut(body, "\n}\n")
	for _, version := range versions {
		if !strings.Contains(body, version+`"`) {
			return "", fmt.Errorf("%s no longer uses version %s", name, version)
		}
	}
	return "`" + name + "`", nil
}

func TestCompatibilityPageIsCurrent(t *testing.T) {
	const page, source = "docs/reference/compatibility.md", "docs/testdata/compatibility.md.tmpl"
	tmpl, err := template.New(source).Parse(contents(t, source))
	if err != nil {
		t.Fatal(err)
	}
	var want strings.Builder
	if err := tmpl.Execute(&want, readCompatibility(t)); err != nil {
		t.Fatal(err)
	}
	checkRendered(t, page, withContents(want.String()))
}

// Each script names the version itself, because .ci/install fetches jars again only when their own script changes.
func TestJarsHaveTheReferenceVersion(t *testing.T) {
	want := readCompatibility(t).Kafka
	for script, pattern := range map[string]string{
		"scripts/avro-libs":         `connect-api</artifactId><version>([\d.]+)`,
		"scripts/kafka-tiered-libs": `(?m)^version=([\d.]+)`,
	} {
		if got := submatches(t, script, pattern)[0]; got != want {
			t.Errorf("%s has Kafka %s, and scripts/kafka-libs %s", script, got, want)
		}
	}
}

// TestREADMEAgreesWithCompatibilityPage checks every figure that the README repeats. A figure that the README no longer
// has fails too, so that rewording a sentence cannot silently disable its check.
func TestREADMEAgreesWithCompatibilityPage(t *testing.T) {
	c := readCompatibility(t)
	for pattern, want := range map[string][]string{
		`(\d+)\s+(?:tests\s+)?of\s+franz-go`:                 {strconv.Itoa(c.Franz.Passed)},
		`(\d+)\s+(?:functional\s+)?(?:tests\s+)?of\s+sarama`: {strconv.Itoa(c.Sarama.Passed)},
		`(\d[\d,]*)\s+requests`:                              {strconv.Itoa(c.Requests), strconv.Itoa(c.Requests / 100 * 100)},
		`(\d+)\s+APIs`:                                       {strconv.Itoa(len(c.APIs))},
		`Kafka\s+(\d+\.\d+\.\d+)`:                            {c.Kafka},
	} {
		for _, got := range submatches(t, "README.md", pattern) {
			if !slices.Contains(want, strings.ReplaceAll(got, ",", "")) {
				t.Errorf("README.md has %s for %s, want %s", got, pattern, strings.Join(want, " or "))
			}
		}
	}
}
