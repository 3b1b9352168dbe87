package docs

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// The README's first screen installs, runs and tests Weir. The tests are not run with the page, so their command must be
// the one that CI runs.
func TestTheREADMEBeginsWithItsCommands(t *testing.T) {
	const screen = 40 // lines
	var commands string
	for _, b := range read(t, "README.md") {
		if b.language == "sh" && b.line < screen {
			commands += b.text
		}
	}
	want := []string{"go build -o bin/weir ./cmd/weir", "bin/weir server", "go run ./examples/pv-uv -once", "go test ./..."}
	for _, command := range want {
		if !strings.Contains(commands, command) {
			t.Errorf("the first screen lacks %q", command)
		}
	}
	if !strings.Contains(contents(t, ".ci/run"), "stage_test() { show "+want[3]+" | ") {
		t.Errorf("the test stage of .ci/run is not %s", want[3])
	}
}

func TestStagesMatchTheTestingPage(t *testing.T) {
	cmd := exec.Command("bash", filepath.Join(root, ".ci", "run"), "nonsense")
	out, err := cmd.CombinedOutput()
	_, listed, _ := strings.Cut(string(out), "stages: ")
	if cmd.ProcessState.ExitCode() != 2 {
		t.Errorf("%v, want exit status 2\n%s", err, out)
	}
	for file, pattern := range map[string]string{"docs/internals/testing.md": "(?m)^\\| `([a-z-]+)` \\|", ".ci/run": `(?m)^stage_([a-z-]+)\(\)`} {
		var names []string
		for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(contents(t, file), -1) {
			names = append(names, m[1])
		}
		if !slices.Equal(slices.Sorted(slices.Values(names)), slices.Sorted(strings.FieldsSeq(listed))) {
			t.Errorf("%s has the stages %v, and .ci/run lists %s", file, names, listed)
		}
	}
}

// contents returns a file of the repository.
func contents(t *testing.T, name string) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(root, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}
