//go:build integration

package connect

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/kafka"
)

// formReporter has a source and a sink, whose key "form" has the given former value. They note what their tasks run with.
type formReporter struct {
	runs sync.Map // by the connector's name and its key "run"
	reporter
}

func (*formReporter) Write(context.Context, []*plugin.Record) error { return nil }

func (r *formReporter) plugins(former string) []plugin.Connector {
	keys := []plugin.Key{{Name: "form", Aliases: []string{"shape"}, Default: "new", Former: former}, {Name: "run"}, {Name: "demand"}}
	note := func(t plugin.Task) { r.runs.Store(t.Connector+t.Config.String("run"), t.Config.String("form")) }
	check := func(_ context.Context, c plugin.Config) []plugin.Problem {
		if c.Has("demand") && !c.Has("form") {
			return []plugin.Problem{{Key: "form", Text: "set it"}}
		}
		return nil
	}
	return []plugin.Connector{
		{Class: "In", Keys: keys, Check: check, Source: func(_ context.Context, t plugin.Task) (plugin.Source, error) { note(t); return r, nil }},
		{Class: "Out", Keys: keys, Check: check, Sink: func(_ context.Context, t plugin.Task) (plugin.Sink, error) { note(t); return r, nil }},
	}
}

// expect puts a configuration, and waits for the value that its task runs with.
func (r *formReporter) expect(u *restClient, name, run, want string, more ...string) {
	u.t.Helper()
	config := map[string]string{"connector.class": "In", "run": run}
	if strings.HasPrefix(name, "sink") {
		config["connector.class"], config["topics"] = "Out", "t"
	}
	for pair := range slices.Chunk(more, 2) {
		config[pair[0]] = pair[1]
	}
	r.runs.Delete(name + run)
	if status, text := u.request("PUT", "/connectors/"+name+"/config", config); status >= 300 {
		u.t.Fatalf("%s in the run %q: %s", name, run, text)
	}
	r.await(u, name, run, want)
}

func (r *formReporter) await(u *restClient, name, run, want string) {
	u.t.Helper()
	u.waitUntil("task of "+name+run, func() bool { _, ok := r.runs.Load(name + run); return ok })
	if got, _ := r.runs.Load(name + run); got != want {
		u.t.Errorf("%s in the run %q has form=%v, want %s", name, run, got, want)
	}
}

func TestConnectorsKeepTheDefaultsThatTheyBeganWith(t *testing.T) {
	at, r := startBroker(t), &formReporter{}
	offsets := map[string]any{"offsets": []any{map[string]any{"partition": map[string]any{"p": 1}, "offset": map[string]any{"n": 1}}}}
	u := startWorker(t, at, nil, r.plugins("")...)
	r.expect(u, "old", "", "new")
	r.expect(u, "deleted", "", "new")
	u.want(204, "PUT", "/connectors/deleted/stop", nil)
	u.want(200, "PATCH", "/connectors/deleted/offsets", offsets)
	u.want(204, "DELETE", "/connectors/deleted", nil)
	u.stop()
	cl, err := kgo.NewClient(kgo.SeedBrokers(at))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	_, err = kadm.NewClient(cl).CreateTopic(t.Context(), 1, 1, nil, "t")
	committed := kadm.Offsets{}
	committed.AddOffset("t", 0, 0, -1)
	if err := errors.Join(err, kafka.ResetOffsets(t.Context(), kadm.NewClient(cl), "connect-sink-taken-over", committed)); err != nil {
		t.Fatal(err)
	}

	r.runs.Clear()
	u, other := startWorker(t, at, nil, r.plugins("old")...), startWorker(t, at, nil, r.plugins("old")...)
	r.await(u, "old", "", "old")
	if text := other.want(200, "GET", "/connectors/old/status", nil); !strings.Contains(text, `"former_defaults":{"form":"old"}`) {
		t.Errorf("the status is %s", text)
	}
	r.expect(other, "old", "checked", "old", "demand", "yes")
	r.expect(u, "old", "set", "own", "form", "own")
	r.expect(u, "old", "alias", "own", "shape", "own")
	r.expect(u, "old", "unset", "old")
	r.expect(u, "deleted", "", "old", "demand", "yes")
	r.expect(u, "sink-taken-over", "", "old")

	r.expect(u, "sink", "", "new")
	u.want(400, "PUT", "/connectors/young/config", map[string]string{"connector.class": "In", "demand": "yes"})
	u.want(201, "POST", "/connectors", map[string]any{"name": "young", "config": map[string]string{"connector.class": "In"}, "initial_offsets": offsets["offsets"]})
	r.await(u, "young", "", "new")
	u.want(204, "DELETE", "/connectors/young", nil)
	r.expect(other, "young", "again", "new")

	u.want(204, "PUT", "/connectors/old/stop", nil)
	u.want(200, "DELETE", "/connectors/old/offsets", nil)
	u.want(202, "PUT", "/connectors/old/resume", nil)
	r.expect(u, "old", "reset", "old")
	u.want(204, "DELETE", "/connectors/deleted?cleanup=true", nil)
	r.expect(other, "deleted", "cleaned", "new")
	u.stop()
	other.stop()

	r.runs.Clear()
	u = startWorker(t, at, nil, r.plugins("newer")...)
	r.await(u, "old", "reset", "old")
	r.await(u, "young", "again", "new")
}

func TestStatusHasTheFieldsOfAFailure(t *testing.T) {
	at := startBroker(t)
	cause := &plugin.TaskError{Code: "lost", Table: "orders", Position: "0/1", Cause: errors.New("hunter2 has lost it"), Remedy: "find it", Repair: plugin.Resend}
	u := startWorker(t, at, nil, plugin.Connector{
		Class: "Loser", Keys: []plugin.Key{{Name: "password", Type: plugin.Secret}},
		Source: func(context.Context, plugin.Task) (plugin.Source, error) { return nil, fmt.Errorf("open: %w", cause) },
	})
	u.want(201, "PUT", "/connectors/c/config", map[string]string{"connector.class": "Loser", "password": "hunter2"})
	var text string
	u.waitUntil("failure", func() bool {
		text = u.want(200, "GET", "/connectors/c/status", nil)
		return strings.Contains(text, "FAILED")
	})
	if !strings.Contains(text, `"failure":{"code":"lost","table":"orders","position":"0/1","cause":"`) ||
		!strings.Contains(text, `has lost it","remedy":"find it","repair":"resend"}`) || strings.Contains(text, "hunter2") {
		t.Errorf("the status is %s", text)
	}
}
