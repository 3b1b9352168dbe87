package conformance

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/weirstream/weir/conformance/rig"
)

// TestConnectResponsesMatchKafkaConnect sends the same requests to Weir's connect worker and to Kafka Connect.
// testdata/connect.txt lists the intended differences with their reasons.
func TestConnectResponsesMatchKafkaConnect(t *testing.T) {
	t.Parallel()
	kafkaLibs(t)
	workers := connectWorkers(t, newBroker(t).addr)
	file := filepath.Join(t.TempDir(), "in.txt")
	if err := os.WriteFile(file, []byte("one\ntwo\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	config := func(more ...string) map[string]string {
		all := map[string]string{"connector.class": "org.apache.kafka.connect.file.FileStreamSourceConnector", "file": file, "topic": "lines"}
		for i := 0; i < len(more); i += 2 {
			all[more[i]] = more[i+1]
		}
		return all
	}
	offsets := func(position int) map[string]any {
		return map[string]any{"offsets": []any{map[string]any{"partition": map[string]any{"filename": file}, "offset": map[string]any{"position": position}}}}
	}
	known := rig.ReadDifferences(t, "testdata/connect.txt")
	for _, r := range []struct {
		method, path string
		body         any
		state        string // state of connector a to wait for before the request
	}{
		{"GET", "/", nil, ""},
		{"GET", "/nowhere", nil, ""},
		{"DELETE", "/connectors", nil, ""},
		{"GET", "/connectors/a", nil, ""},
		{"GET", "/connectors/a/status", nil, ""},
		{"GET", "/connectors/a/config", nil, ""},
		{"GET", "/connectors/a/tasks", nil, ""},
		{"GET", "/connectors/a/offsets", nil, ""},
		{"GET", "/connectors/a/topics", nil, ""},
		{"PUT", "/connectors/a/pause", nil, ""},
		{"PUT", "/connectors/a/stop", nil, ""},
		{"POST", "/connectors/a/restart", nil, ""},
		{"DELETE", "/connectors/a", nil, ""},
		{"POST", "/connectors", "{", ""},
		{"POST", "/connectors", map[string]any{"name": "a", "surprise": 1}, ""},
		{"POST", "/connectors", map[string]any{"config": map[string]string{}}, ""},
		{"POST", "/connectors", map[string]any{"name": "a", "config": map[string]string{}}, ""},
		{"POST", "/connectors", map[string]any{"name": "a", "config": config("name", "b")}, ""},
		{"POST", "/connectors", map[string]any{"name": "a", "config": config("connector.class", "Nothing")}, ""},
		{"POST", "/connectors", map[string]any{"name": "a", "config": config("batch.size", "x", "tasks.max", "0")}, ""},
		{"POST", "/connectors", map[string]any{"name": "a", "config": config()}, ""},
		{"POST", "/connectors", map[string]any{"name": "a", "config": config()}, "RUNNING"},
		{"GET", "/connectors", nil, ""},
		{"GET", "/connectors/a", nil, ""},
		{"GET", "/connectors/a/config", nil, ""},
		{"GET", "/connectors/a/status", nil, ""},
		{"GET", "/connectors/a/tasks", nil, ""},
		{"GET", "/connectors/a/tasks/0/status", nil, ""},
		{"GET", "/connectors/a/tasks/9/status", nil, ""},
		{"GET", "/connectors?expand=info&expand=status", nil, ""},
		{"GET", "/connectors?expand=info", nil, ""},
		{"GET", "/connectors?expand=nothing", nil, ""},
		{"DELETE", "/connectors/a/offsets", nil, ""},
		{"PATCH", "/connectors/a/offsets", offsets(4), ""},
		{"PATCH", "/connectors/a/config", map[string]any{"batch.size": "7"}, ""},
		{"PUT", "/connectors/a/config", config("batch.size", "8"), ""},
		{"PUT", "/connectors/a/config", config("batch.size", "x"), ""},
		{"PUT", "/connectors/a/pause", nil, "RUNNING"},
		{"GET", "/connectors/a/status", nil, "PAUSED"},
		{"PUT", "/connectors/a/resume", nil, ""},
		{"POST", "/connectors/a/restart", nil, "RUNNING"},
		{"POST", "/connectors/a/restart?includeTasks=true&onlyFailed=true", nil, "RUNNING"},
		{"POST", "/connectors/a/tasks/0/restart", nil, "RUNNING"},
		{"POST", "/connectors/a/tasks/9/restart", nil, ""},
		{"PUT", "/connectors/a/stop", nil, "RUNNING"},
		{"GET", "/connectors/a/status", nil, "STOPPED"},
		{"PATCH", "/connectors/a/offsets", offsets(4), ""},
		{"GET", "/connectors/a/offsets", nil, ""},
		{"PATCH", "/connectors/a/offsets", map[string]any{"offsets": []any{}}, ""},
		{"PATCH", "/connectors/a/offsets", offsets(-4), ""},
		{"DELETE", "/connectors/a/offsets", nil, ""},
		{"GET", "/connectors/a/offsets", nil, ""},
		{"PUT", "/connectors/a/topics/reset", nil, ""},
		{"GET", "/connectors/a/topics", nil, noTopics},
		{"POST", "/connectors", map[string]any{"name": "b", "config": config(), "initial_state": "PAUSED"}, ""},
		{"POST", "/connectors", map[string]any{"name": "c", "config": config(), "initial_state": "ASLEEP"}, ""},
		{"DELETE", "/connectors/a", nil, ""},
		{"GET", "/connector-plugins/FileStreamSource/config", nil, ""},
		{"GET", "/connector-plugins/org.apache.kafka.connect.transforms.HoistField$Value/config", nil, ""},
		{"GET", "/connector-plugins/Nothing/config", nil, ""},
		{"PUT", "/connector-plugins/FileStreamSource/config/validate", config("name", "v"), ""},
		{"PUT", "/connector-plugins/FileStreamSource/config/validate", map[string]string{"connector.class": "FileStreamSource"}, ""},
		{"PUT", "/connector-plugins/FileStreamSink/config/validate", config(), ""},
		{"GET", "/admin/loggers/root", nil, ""},
		{"PUT", "/admin/loggers/root", map[string]string{"level": "loud"}, ""},
		{"PUT", "/admin/loggers/root", map[string]string{}, ""},
		{"GET", "/health", nil, ""},
	} {
		responses := map[string][]string{}
		for _, w := range workers {
			if r.state == noTopics {
				w.await(t, r.state, func() bool {
					_, text := w.mustSend(t, "GET", r.path, nil)
					return strings.Contains(text, `"topics":[]`)
				})
			} else if r.state != "" {
				w.await(t, "state "+r.state, func() bool {
					_, text := w.mustSend(t, "GET", "/connectors/a/status", nil)
					return strings.Count(text, `"`+r.state+`"`) == 2 || r.state == "STOPPED" && strings.Contains(text, `"tasks":[]`)
				})
			}
			status, text := w.mustSend(t, r.method, r.path, r.body)
			responses[w.name] = flattenJSON(fmt.Sprint(status), text)
		}
		name := r.method + " " + r.path
		for _, line := range responses["kafka"] {
			if !slices.Contains(responses["weir"], line) {
				known.Check(t, name+": kafka "+line)
			}
		}
		for _, line := range responses["weir"] {
			if !slices.Contains(responses["kafka"], line) {
				known.Check(t, name+": weir "+line)
			}
		}
	}
	known.CheckUnused(t)
}

// noTopics is a state to wait for, because Kafka Connect resets the active topics some time after it has responded.
const noTopics = "empty topic list"

// flattenJSON returns one line for each value in a response, and masks the values that are specific to a worker.
func flattenJSON(status, text string) []string {
	lines := []string{"status " + status}
	var value any
	if err := json.Unmarshal([]byte(text), &value); err != nil {
		if text != "" {
			lines = append(lines, "text")
		}
		return lines
	}
	var walk func(path string, v any)
	walk = func(path string, v any) {
		switch v := v.(type) {
		case map[string]any:
			for name, field := range v {
				walk(path+"."+name, field)
			}
		case []any:
			for i, item := range v {
				at := fmt.Sprint(i)
				if object, ok := item.(map[string]any); ok { // keys of a plugin, in any order
					if definition, ok := object["definition"].(map[string]any); ok {
						object = definition
					}
					if name, ok := object["name"].(string); ok {
						at = name
					}
				}
				walk(path+"["+at+"]", item)
			}
			if len(v) == 0 {
				lines = append(lines, path+" []")
			}
		default:
			if slices.Contains([]string{"worker_id", "version", "commit", "kafka_cluster_id", "trace", "last_modified", "documentation", "display_name", "width", "message"}, path[strings.LastIndexByte(path, '.')+1:]) {
				v = "…"
			}
			lines = append(lines, fmt.Sprintf("%s %v", path, v))
		}
	}
	walk("", value)
	slices.Sort(lines)
	return lines
}
