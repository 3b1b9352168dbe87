package query

import (
	"encoding/json"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/weirstream/weir/internal/testing/testkit"

	"github.com/weirstream/weir/conformance/rig"
)

func TestGuideGivesTheFiguresOfPVUV(t *testing.T) {
	name := os.Getenv("ACCESS_LOG")
	if name == "" {
		t.Skip("ACCESS_LOG does not name a real log")
	}
	guide, err := os.ReadFile("../../docs/start/sql.md")
	must(t, err)
	log, err := os.ReadFile(name)
	must(t, err)
	s := startSite(t, true)
	rig.CreateTopic(t, s.client, "access", 3, nil)
	_, _, err = s.weir(t.Context(), string(log), "produce", "access", "--value-schema", "none")
	must(t, err)
	got := s.sql(t, string(regexp.MustCompile(`(?s)with views as.*?order by minute, page`).Find(guide)))[0]

	lines, err := exec.CommandContext(t.Context(), rig.Program(t, "./examples/pv-uv"), "-input", name, "-once", "-json", "-data", testkit.Dir(t)).Output()
	must(t, err)
	var rows []json.RawMessage
	for line := range strings.Lines(string(lines)) {
		rows = append(rows, []byte(strings.Replace(line, `"window"`, `"minute"`, 1)))
	}
	if want := answers(t, marshal(rows))[0]; got != want || len(rows) == 0 {
		t.Errorf("got\n%.1000s\nwant\n%.1000s", got, want)
	}
	t.Logf("%d rows", len(rows))
}
