package deadletters

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/conformance/rig"
)

// TestReplayToSink edits a record that a sink connector cannot read, and replays it to that connector only.
func TestReplayToSink(t *testing.T) {
	fx := newFixture(t)
	fx.createTopics(1, "rows")
	dir := t.TempDir()
	file := filepath.Join(dir, "rows.txt")
	write(t, filepath.Join(dir, "sink.json"), `{"name": "archive", "config": {"connector.class": "FileStreamSink", "topics": "rows", "file": "`+file+`",
		"value.converter": "org.apache.kafka.connect.json.JsonConverter", "value.converter.schemas.enable": "false",
		"errors.tolerance": "all", "errors.deadletterqueue.topic.name": "archive-dlq"}}`)
	start(t, "", rig.Binary(), "connect", "run", filepath.Join(dir, "sink.json"), "-b", fx.addr)
	fx.produce(&kgo.Record{Topic: "rows", Value: []byte(`"first"`)}, &kgo.Record{Topic: "rows", Value: []byte(`"sec`)}, &kgo.Record{Topic: "rows", Value: []byte(`"third"`)})
	awaitFile := func(text string) {
		t.Helper()
		for deadline := time.Now().Add(time.Minute); ; <-time.After(20 * time.Millisecond) {
			got, err := os.ReadFile(file)
			if string(got) == text {
				return
			}
			if time.Now().After(deadline) {
				t.Fatalf("the file has %q, want %q (%v)", got, text, err)
			}
		}
	}
	awaitFile("first\nthird\n")
	dlq := func(args ...string) string {
		t.Helper()
		out, err := exec.Command(rig.Binary(), append([]string{"dlq"}, append(args, "-b", fx.addr)...)...).Output()
		if err != nil {
			t.Fatalf("%v: %v", args, err)
		}
		return strings.TrimSpace(string(out))
	}
	for !strings.Contains(dlq("list", "archive-dlq"), "rows/0/1") { // the dead letter is committed together with the offset
	}
	edited := dlq("edit", "archive-dlq/0/0", "--value", `"second"`)
	dlq("replay", edited)
	awaitFile("first\nthird\nsecond\n")
}
