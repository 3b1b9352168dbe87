package newapp

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
)

const repository = "../../../.."

func weirNew(t *testing.T, args ...string) (code int, output string) {
	t.Helper()
	var out strings.Builder
	commands := func(c *cli.CLI) []*cobra.Command { return []*cobra.Command{Command(c)} }
	return cli.Run(t.Context(), append([]string{"new"}, args...), cli.Streams{Out: &out, Err: &out}, commands), out.String()
}

func TestProjectHasItsNameAndAllRequirements(t *testing.T) {
	t.Setenv("GOPROXY", "off")
	workspace := t.TempDir()
	if err := os.WriteFile(filepath.Join(workspace, "go.work"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("GOWORK", "")
	dir := filepath.Join(workspace, "my projects", "fraud-alerts")
	code, out := weirNew(t, dir, "--module", "example.com/fraud", "--weir", repository)
	if code != 0 || !strings.Contains(out, "\n  go run .\n") || !strings.Contains(out, "go work use") {
		t.Fatalf("exit %d: %s", code, out)
	}
	for file, want := range map[string]string{
		"main.go": `"fraud-alerts"`, "Dockerfile": "/fraud-alerts", ".gitignore": "/data/", ".dockerignore": "/data/",
		"topology_test.go": "func Test", "go.mod": "github.com/twmb/franz-go ", "go.sum": "pebble",
	} {
		text, err := os.ReadFile(filepath.Join(dir, file))
		if got := string(text); err != nil || !strings.Contains(got, want) || strings.Contains(got, templateName) || strings.Contains(got, "go:build") {
			t.Errorf("%s: %v\n%s", file, err, text)
		}
	}
	if code, out := weirNew(t, dir); code != 1 || !strings.Contains(out, "exists; name a new or empty directory") {
		t.Errorf("again: exit %d: %s", code, out)
	}
	if _, err := os.Stat(filepath.Join(dir, "main.go")); err != nil {
		t.Error(err)
	}
}

func TestFailureLeavesNothing(t *testing.T) {
	t.Setenv("GOPROXY", "off")
	for _, c := range []struct {
		name, flag, want string
		code             int
	}{
		{"My App", "--weir=v1.0.0", "cannot be an application id", 2},
		{"shop", "--weir=" + t.TempDir(), "is not a clone of Weir", 2},
		{"shop", "--weir=v9.9.9", "Name a version, a clone or a git URL", 1},
		{"log", "--weir=" + repository, "--module example.com/log", 1},
		{"shop", "--module=a b", "Choose another path with --module", 1},
	} {
		parent := t.TempDir()
		code, out := weirNew(t, filepath.Join(parent, c.name), c.flag)
		if left, _ := os.ReadDir(parent); code != c.code || !strings.Contains(out, c.want) || len(left) > 0 {
			t.Errorf("%s: exit %d, %d files: %s", c.flag, code, len(left), out)
		}
	}
	if code, out := weirNew(t, ""); code != 2 {
		t.Errorf("without a name: exit %d: %s", code, out)
	}
	t.Setenv("PATH", "")
	if code, out := weirNew(t, filepath.Join(t.TempDir(), "shop")); code != 1 || !strings.Contains(out, "install Go") {
		t.Errorf("without Go: exit %d: %s", code, out)
	}
}

func TestSources(t *testing.T) {
	clone, _ := filepath.Abs(repository)
	for flag, want := range map[string]source{
		"":                            {clone: clone},
		repository:                    {clone: clone},
		"v1.2.3":                      {version: "v1.2.3"},
		"main":                        {version: "main"},
		"file:///srv/weir":            {git: "file:///srv/weir", version: "HEAD"},
		"/srv/weir.git@v1.2.3":        {git: "file:///srv/weir.git", version: "v1.2.3"},
		"ssh://git@example.com/weir":  {git: "ssh://git@example.com/weir", version: "HEAD"},
		"git@example.com:weir.git@ab": {git: "git@example.com:weir.git", version: "ab"},
	} {
		if got, err := findSource(flag); got != want || err != nil {
			t.Errorf("%q: got %#v, %v", flag, got, err)
		}
	}
	if got := defaultSource("v1.2.3"); got != (source{version: "v1.2.3"}) {
		t.Errorf("a release uses %v", got)
	}
}
