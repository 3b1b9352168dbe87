package main

import (
	"strings"
	"testing"
)

func TestPageDocumentsFlagsFieldsAndHeaders(t *testing.T) {
	t.Parallel()
	text, err := render("../../../..")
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

func TestRenderFailsOutsideTheRepository(t *testing.T) {
	t.Parallel()
	if _, err := render(t.TempDir()); err == nil {
		t.Error("render succeeded without the source")
	}
}
