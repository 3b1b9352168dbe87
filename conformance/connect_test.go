package conformance

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstream/weir/conformance/rig"
)

// connectWorker is a Weir or Kafka Connect worker, driven through its REST API.
type connectWorker struct {
	name, url string
}

// connectWorkers starts one worker of each kind on the same broker, in separate groups.
func connectWorkers(t *testing.T, broker string) []*connectWorker {
	t.Helper()
	java := []string{
		"java", "-Xmx512m", "-XX:TieredStopAtLevel=1", "-Dlog4j2.configurationFile=" + quietJava(t),
		"-cp", kafkaLibs(t) + "/*", "org.apache.kafka.connect.cli.ConnectDistributed",
	}
	return []*connectWorker{
		startConnect(t, broker, "kafka", java),
		startConnect(t, broker, "weir", []string{rig.Binary(), "connect", "worker"}),
	}
}

// quietJava writes a log4j configuration that logs only errors, and returns its path.
func quietJava(t *testing.T) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "log4j2.properties")
	text := "rootLogger.level=error\nrootLogger.appenderRef.out.ref=out\nappender.out.type=Console\nappender.out.name=out\nappender.out.layout.type=PatternLayout\n"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

func startConnect(t *testing.T, broker, name string, command []string) *connectWorker {
	t.Helper()
	w := &connectWorker{name: name, url: "http://" + rig.FreeAddr(t)}
	file := filepath.Join(t.TempDir(), "worker.properties")
	text := strings.Join([]string{
		"bootstrap.servers=" + broker, "listeners=" + w.url, "group.id=" + name,
		"config.storage.topic=" + name + "-configs", "offset.storage.topic=" + name + "-offsets", "status.storage.topic=" + name + "-status",
		"config.storage.replication.factor=1", "offset.storage.replication.factor=1", "status.storage.replication.factor=1",
		"offset.storage.partitions=1", "status.storage.partitions=1", "exactly.once.source.support=enabled",
		"key.converter=org.apache.kafka.connect.json.JsonConverter", "value.converter=org.apache.kafka.connect.json.JsonConverter",
	}, "\n")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(command[0], append(command[1:], file)...)
	var output bytes.Buffer
	cmd.Stdout, cmd.Stderr = &output, &output
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		if t.Failed() {
			t.Logf("output of %s:\n%s", name, output.Bytes()[max(0, output.Len()-4000):])
		}
	})
	w.await(t, "response", func() bool {
		status, _, err := w.send("GET", "/connectors", nil)
		return err == nil && status == http.StatusOK
	})
	return w
}

// await waits until a condition holds.
func (w *connectWorker) await(t *testing.T, what string, cond func() bool) {
	t.Helper()
	rig.Wait(t, w.name+"'s "+what, cond)
}

func (w *connectWorker) send(method, path string, body any) (status int, text string, err error) {
	var sent io.Reader
	if raw, ok := body.(string); ok {
		sent = strings.NewReader(raw)
	} else if body != nil {
		out, err := json.Marshal(body)
		if err != nil {
			return 0, "", err
		}
		sent = bytes.NewReader(out)
	}
	request, err := http.NewRequest(method, w.url+path, sent)
	if err != nil {
		return 0, "", err
	}
	request.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(request)
	if err != nil {
		return 0, "", err
	}
	got, err := io.ReadAll(resp.Body)
	return resp.StatusCode, string(got), errors.Join(err, resp.Body.Close())
}

// mustSend is like send, but fails the test if there is no response.
func (w *connectWorker) mustSend(t *testing.T, method, path string, body any) (status int, text string) {
	t.Helper()
	status, text, err := w.send(method, path, body)
	if err != nil {
		t.Fatalf("%s: %s %s: %v", w.name, method, path, err)
	}
	return status, text
}
