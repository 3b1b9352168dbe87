package main

import (
	"strings"
	"testing"

	"github.com/weirstream/weir/cmd/weir/internal/servicepage"
)

func TestServicePageDocumentsFlagsFieldsAndHeaders(t *testing.T) {
	t.Parallel()
	text, err := servicepage.Render("../..")
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"--catch-up", "--listen", "| `CatchUp` | `int` |", "| `Topics` |", "| `delay.due` |", "| `dlq.id` |"} {
		if !strings.Contains(text, want) {
			t.Errorf("the page does not contain %q", want)
		}
	}
	for line := range strings.Lines(text) {
		if strings.HasSuffix(line, "|  |\n") {
			t.Errorf("undocumented setting: %s", line)
		}
	}
}

func TestServicePageFailsOutsideTheRepository(t *testing.T) {
	t.Parallel()
	if _, err := servicepage.Render(t.TempDir()); err == nil {
		t.Error("render succeeded without the source")
	}
}
