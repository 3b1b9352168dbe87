package avro

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"testing"

	"github.com/weirstream/weir/internal/testing/testkit"
)

// ask returns the answers of testdata/Oracle.java.
func ask[A, Q any](t *testing.T, mode string, questions []Q) []A {
	t.Helper()
	libs := os.Getenv("AVRO_LIBS")
	if libs == "" {
		testkit.SkipMissing(t, "AVRO_LIBS is not set to the directory of Avro's jars")
	}
	var in, log bytes.Buffer
	for _, q := range questions {
		if err := json.NewEncoder(&in).Encode(q); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.CommandContext(t.Context(), "java", "-Xmx512m", "-XX:TieredStopAtLevel=1", "-cp", libs+"/*", "testdata/Oracle.java", mode)
	cmd.Stdin, cmd.Stderr = &in, &log
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v after %d answers: %s", err, bytes.Count(out, []byte("\n")), &log)
	}
	answers, d := make([]A, len(questions)), json.NewDecoder(bytes.NewReader(out))
	for i := range answers {
		if err := d.Decode(&answers[i]); err != nil {
			t.Fatal(err)
		}
	}
	return answers
}
