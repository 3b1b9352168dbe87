package source

import (
	"fmt"
	"maps"
	"os"
	"strings"
	"testing"

	"github.com/weirstream/weir/connect/connectors/mongodb"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/bsonjson"
	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/cdc"
)

var shared = rig.NewMongoDB(1)

func TestMain(m *testing.M) {
	code := rig.Main(m)
	if err := shared.Close(); err != nil {
		fmt.Println(err)
		code = 1
	}
	os.Exit(code)
}

type config = map[string]any

// fixture is a database of a test's own.
type fixture struct {
	*mongo.Database
	t      *testing.T
	server *rig.MongoDB
}

func newFixture(t *testing.T) *fixture { return fixtureOn(t, shared.Use(t)) }

func fixtureOn(t *testing.T, server *rig.MongoDB) *fixture {
	t.Parallel()
	return &fixture{server.Client.Database(strings.ReplaceAll(t.Name(), "/", "_")), t, server}
}

// task returns a task that copies and watches the database.
func (f *fixture) task(more config) *cdc.Task {
	c := config{"connection.uri": f.server.URI(), "database": f.Name(), "startup.mode": "copy_existing"}
	maps.Copy(c, more)
	return cdc.NewTask(f.t, mongodb.Source(), "shop", c)
}

// streaming returns a task that has finished its snapshot of n documents.
func (f *fixture) streaming(n int, more config) *cdc.Task {
	f.t.Helper()
	task := f.task(more).MustStart()
	task.Next(n)
	task.ReadUntil("the end of the snapshot", func() bool { return task.Offset["copy"] == nil })
	return task
}

// run runs a command in the shell's syntax.
func (f *fixture) run(format string, args ...any) { f.t.Helper(); f.runIn(f.Name(), format, args...) }

func (f *fixture) runIn(database, format string, args ...any) {
	f.t.Helper()
	command, err := bsonjson.ParseString(nil, fmt.Sprintf(format, args...))
	if err == nil {
		err = f.Client().Database(database).RunCommand(f.t.Context(), bson.Raw(command)).Err()
	}
	if err != nil {
		f.t.Fatalf("%.200s: %v", fmt.Sprintf(format, args...), err)
	}
}

func (f *fixture) insert(collection, documents string) {
	f.t.Helper()
	f.run(`{insert: %q, documents: [%s]}`, collection, documents)
}

func (f *fixture) update(collection, id, update string) {
	f.t.Helper()
	f.run(`{update: %q, updates: [{q: {_id: %s}, u: %s}]}`, collection, id, update)
}

func eventOf(t *testing.T, r *plugin.Record) bson.Raw {
	t.Helper()
	text, _ := r.Value.Data.(string)
	event, err := bsonjson.ParseString(nil, text)
	if err != nil || r.Failed != nil {
		t.Fatal(err, r.Failed)
	}
	return event
}

// want checks the next records, each as its collection, its operation, and its document, change or key.
func want(t *testing.T, task *cdc.Task, lines ...string) {
	t.Helper()
	var got []string
	for _, r := range task.Next(len(lines)) {
		event := eventOf(t, r)
		line := event.Lookup("ns", "coll").StringValue() + " " + event.Lookup("operationType").StringValue()
		for _, path := range [][]string{{"fullDocument"}, {"documentKey"}} {
			if document, ok := event.Lookup(path...).DocumentOK(); ok {
				line += " " + string(bsonjson.Simplified.AppendDocument(nil, document))
				break
			}
		}
		got = append(got, strings.ReplaceAll(line, `"`, ""))
	}
	cdc.Equal(t, got, lines...)
}

func wantNote(t *testing.T, task *cdc.Task, words ...string) {
	t.Helper()
	task.ReadUntil("the note", func() bool { return strings.Contains(task.Conditions, words[0]) })
	for _, word := range words {
		if !strings.Contains(task.Conditions, word) {
			t.Errorf("%s\nlacks %q", task.Conditions, word)
		}
	}
}
