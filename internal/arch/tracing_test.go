package arch

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// The go command is asked, because a dependency could bring OpenTelemetry in too.
func TestOnlyTracingLinksOpenTelemetry(t *testing.T) {
	t.Parallel()
	list := exec.CommandContext(t.Context(), "go", "list", "-f", `{{.ImportPath}} {{join .Deps " "}}`,
		"./streams/...", "./consumer", "./connect", "./delay/...", "./deadletter", "./weirtest", "./cmd/weir", "./tracing")
	list.Dir = filepath.Join("..", "..")
	out, err := list.Output()
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(out)) {
		path, deps, _ := strings.Cut(line, " ")
		if links := strings.Contains(deps, "go.opentelemetry.io/"); links != (path == Module+"/tracing") {
			t.Errorf("%s links OpenTelemetry: %t; only package tracing may, and others call it through internal/tracehook", path, links)
		}
	}
}
