package judge

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/weirstream/weir/registry/registrytest"
	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/cdc"
)

// TestScripts runs the configurations from public tutorials in testdata/public, and further ones of the sink in testdata/sink. Weir
// and the judge must both give the records and documents that a script lists. Its statements are:
//
//	connector NAME CONFIG    creates a connector from JSON, with the test's servers in place of its hosts
//	run DATABASE COMMAND     runs a command in Extended JSON
//	produce TOPIC            writes a record for each line "KEY => VALUE"
//	topic TOPIC              waits until the topic has exactly the records in its lines
//	collection NAMESPACE     waits until the collection has exactly the documents in its lines, in any order
//
// In an expected line, * stands for a number, a time or a generated id.
func TestScripts(t *testing.T) {
	t.Run("weir", func(t *testing.T) {
		server := rig.StartMongoDB(t, 1)
		runScripts(t, server, cdc.StartWorker(t), false)
	})
	t.Run("judge", func(t *testing.T) {
		w, _ := judge.Start(t)
		runScripts(t, rig.StartMongoDB(t, 1), w, true)
	})
}

func runScripts(t *testing.T, server *rig.MongoDB, w *cdc.Worker, isJudge bool) {
	files, err := filepath.Glob("testdata/*/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatal("no scripts: ", err)
	}
	registry := httptest.NewServer(registrytest.New())
	t.Cleanup(registry.Close)
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) {
			t.Parallel()
			script := readScript(t, file)
			if isJudge && strings.Contains(fmt.Sprint(script), "io.confluent.") {
				t.Skip("Confluent's converters are not on Maven Central")
			}
			r := runner{t, server, cdc.WrapWorker(t, w.Worker), registry.URL}
			for _, s := range script {
				r.run(s)
			}
		})
	}
}

// runner runs one script.
type runner struct {
	t        *testing.T
	server   *rig.MongoDB
	worker   *cdc.Worker
	registry string
}

func (r runner) run(s statement) {
	switch s.verb {
	case "connector":
		name, text, _ := strings.Cut(s.text(), " ")
		var c config
		if err := json.Unmarshal([]byte(text), &c); err != nil {
			r.t.Fatal(name, ": ", err)
		}
		r.replaceHosts(c)
		r.worker.Create(name, c)
		awaitRunning(r.t, r.worker, name)
	case "run":
		runCommand(r.t.Context(), r.t, r.server, s.text())
	case "produce":
		r.produce(s.rest, s.lines)
	case "topic":
		r.expect(s, r.records(s.rest), false)
	case "collection":
		r.expect(s, func() []string { return r.documents(s.rest) }, true)
	default:
		r.t.Fatal("unknown statement ", s.verb)
	}
}

// address matches the login and the options of a connection string.
var address = regexp.MustCompile(`^mongodb://([^@]*@)?[^/]*(.*)$`)

// replaceHosts points a configuration to the test's servers. The name of a replica set counts as a part of its address.
func (r runner) replaceHosts(c config) {
	for key, value := range c {
		text := fmt.Sprint(value)
		switch parts := address.FindStringSubmatch(text); {
		case key == "connection.uri" && parts == nil: // a placeholder
			c[key] = r.server.URI()
		case key == "connection.uri":
			c[key] = "mongodb://" + parts[1] + r.server.Members[0].Addr + regexp.MustCompile(`replicaSet=\w+`).ReplaceAllString(parts[2], "replicaSet=rs")
		case strings.HasSuffix(key, "schema.registry.url"):
			c[key] = r.registry
		case strings.Contains(text, "://"):
			r.t.Fatalf("%s has an address that the test does not replace", key)
		}
	}
}

func (r runner) produce(topic string, lines []string) {
	client := rig.NewClient(r.t, []string{r.worker.Broker})
	rig.CreateTopic(r.t, client, topic, 1, nil)
	nullable := func(text string) []byte {
		if text == "null" {
			return nil
		}
		return []byte(text)
	}
	for _, line := range lines {
		key, value, _ := strings.Cut(line, " => ")
		if err := client.ProduceSync(r.t.Context(), &kgo.Record{Topic: topic, Key: nullable(key), Value: nullable(value)}).FirstErr(); err != nil {
			r.t.Fatal(err)
		}
	}
}

// records returns a function that returns the topic's records so far.
func (r runner) records(topic string) func() []string {
	reader := r.worker.Reader(topic)
	var all []string
	return func() []string {
		ctx, stop := context.WithTimeout(r.t.Context(), 100*time.Millisecond)
		defer stop()
		for _, record := range reader.PollFetches(ctx).Records() {
			if record.Value == nil {
				record.Value = []byte("null")
			}
			all = append(all, fmt.Sprintf("%s => %s", record.Key, record.Value))
		}
		return all
	}
}

// documents returns a collection in canonical Extended JSON, which shows the type of each value. Fields are sorted by name, because
// the judge writes those of a record without a schema in the order of a hash map.
func (r runner) documents(namespace string) (all []string) {
	var documents []bson.Raw
	cursor, err := collection(r.server, namespace).Find(r.t.Context(), bson.D{})
	if err == nil {
		err = cursor.All(r.t.Context(), &documents)
	}
	if err != nil {
		r.t.Fatal(err)
	}
	for _, document := range documents {
		var sorted map[string]any
		if err := json.Unmarshal([]byte(document.String()), &sorted); err != nil {
			r.t.Fatal(err)
		}
		text, _ := json.Marshal(sorted) // it came from JSON
		all = append(all, string(text))
	}
	return all
}

// expect waits until read returns the lines of the statement.
func (r runner) expect(s statement, read func() []string, anyOrder bool) {
	for end := time.Now().Add(time.Minute); ; time.Sleep(50 * time.Millisecond) {
		got := read()
		if matchLines(got, s.lines, anyOrder) {
			return
		}
		if time.Now().After(end) {
			r.t.Fatalf("%s %s has\n\t%s\nwant\n\t%s", s.verb, s.rest, strings.Join(got, "\n\t"), strings.Join(s.lines, "\n\t"))
		}
	}
}

func matchLines(got, want []string, anyOrder bool) bool {
	got = slices.Clone(got)
	for _, line := range want {
		pattern := regexp.MustCompile("^" + strings.ReplaceAll(regexp.QuoteMeta(line), `\*`, `[\w:.+/=-]+`) + "$")
		i := slices.IndexFunc(got, pattern.MatchString)
		if i < 0 || i > 0 && !anyOrder {
			return false
		}
		got = slices.Delete(got, i, i+1)
	}
	return len(got) == 0
}
