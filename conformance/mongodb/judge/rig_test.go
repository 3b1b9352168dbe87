package judge

import (
	"context"
	"encoding/json"
	"maps"
	"os"
	"strings"
	"testing"

	"github.com/weirstream/weir/internal/testing/testkit"
	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/cdc"
)

const (
	sourceClass     = "com.mongodb.kafka.connect.MongoSourceConnector"
	stringConverter = "org.apache.kafka.connect.storage.StringConverter"
	jsonConverter   = "org.apache.kafka.connect.json.JsonConverter"
	bytesConverter  = "org.apache.kafka.connect.converters.ByteArrayConverter"
)

var judge = cdc.Judge{Name: "judge", Libs: "MONGODB_LIBS"}

func TestMain(m *testing.M) {
	testkit.Overlap()
	os.Exit(rig.Main(m))
}

type config = map[string]any

// merge returns the union of configurations. Later ones win.
func merge(all ...config) config {
	c := config{}
	for _, more := range all {
		maps.Copy(c, more)
	}
	return c
}

// source returns the configuration of a source that writes plain text.
func source(server *rig.MongoDB, more ...config) config {
	return merge(config{
		"connector.class": sourceClass, "connection.uri": server.URI(), "key.converter": stringConverter, "value.converter": stringConverter,
	}, merge(more...))
}

// awaitRunning waits until the task of a connector has started. A source has chosen its first position by then.
func awaitRunning(t *testing.T, w *cdc.Worker, name string) {
	t.Helper()
	var state string
	rig.Wait(t, "the task of "+name, func() bool {
		var status struct {
			Connector struct{ State string }
			Tasks     []struct{ State string }
		}
		_ = json.Unmarshal([]byte(w.Status(name)), &status) // an error has no tasks
		if state = status.Connector.State; state != "FAILED" {
			if len(status.Tasks) == 0 {
				return false
			}
			state = status.Tasks[0].State
		}
		return state == "RUNNING" || state == "FAILED"
	})
	if state == "FAILED" {
		t.Fatal(w.Status(name))
	}
}

// statement is a line of a script, and the indented lines that follow it.
type statement struct {
	verb, rest string
	lines      []string
}

// text returns all that follows the verb.
func (s statement) text() string { return s.rest + " " + strings.Join(s.lines, " ") }

func readScript(t *testing.T, file string) (all []statement) {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.SplitSeq(string(text), "\n") {
		switch {
		case line == "" || line[0] == '#':
		case line[0] == '\t':
			all[len(all)-1].lines = append(all[len(all)-1].lines, line[1:])
		default:
			verb, rest, _ := strings.Cut(line, " ")
			all = append(all, statement{verb: verb, rest: rest})
		}
	}
	return all
}

func parse(t *testing.T, text string) (document bson.D) {
	t.Helper()
	if err := bson.UnmarshalExtJSON([]byte(text), false, &document); err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return document
}

// runCommand runs text of the form "DATABASE COMMAND", with the command in Extended JSON.
func runCommand(ctx context.Context, t *testing.T, server *rig.MongoDB, text string) {
	t.Helper()
	database, command, _ := strings.Cut(text, " ")
	if err := server.Client.Database(database).RunCommand(ctx, parse(t, command)).Err(); err != nil {
		t.Fatalf("%s: %v", text, err)
	}
}

// runCommands runs a script of the statements "run DATABASE COMMAND" and "transaction", which has a command in each of its lines.
func runCommands(t *testing.T, server *rig.MongoDB, file string) {
	t.Helper()
	for _, s := range readScript(t, file) {
		if s.verb == "run" {
			runCommand(t.Context(), t, server, s.text())
			continue
		}
		if err := transact(t.Context(), server, func(ctx context.Context) error {
			for _, line := range s.lines {
				runCommand(ctx, t, server, line)
			}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
	}
}

func transact(ctx context.Context, server *rig.MongoDB, writes func(context.Context) error) error {
	return server.Client.UseSession(ctx, func(ctx context.Context) error {
		_, err := mongo.SessionFromContext(ctx).WithTransaction(ctx, func(ctx context.Context) (any, error) { return nil, writes(ctx) })
		return err
	})
}

func collection(server *rig.MongoDB, namespace string) *mongo.Collection {
	database, name, _ := strings.Cut(namespace, ".")
	return server.Client.Database(database).Collection(name)
}

func insert(t *testing.T, server *rig.MongoDB, namespace string, documents ...bson.D) {
	t.Helper()
	if _, err := collection(server, namespace).InsertMany(t.Context(), documents); err != nil {
		t.Fatal(namespace, ": ", err)
	}
}
