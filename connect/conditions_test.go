package connect

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/weirstream/weir/connect/plugin"
)

// reporter is a source that hands the conditions of each run to the test.
type reporter chan plugin.Conditions

func (r reporter) connector() plugin.Connector {
	return plugin.Connector{
		Class: "Reporter", Keys: []plugin.Key{{Name: "password", Type: plugin.Secret}, {Name: "other"}},
		Conditions: []plugin.ConditionType{{Code: "lost", Severity: plugin.DataDiffers, Remedy: "Copy it again."}},
		Source: func(ctx context.Context, t plugin.Task) (plugin.Source, error) {
			select {
			case r <- t.Conditions:
			case <-ctx.Done():
			}
			return r, nil
		},
	}
}

func (reporter) Read(ctx context.Context) (plugin.Batch, error) {
	<-ctx.Done()
	return plugin.Batch{}, ctx.Err()
}

func (reporter) Close() error { return nil }

func codesOf(c plugin.Conditions) (codes string) {
	for _, x := range c.All() {
		codes += x.Code + "/" + x.Table + " "
	}
	return strings.TrimSpace(codes)
}

func TestConditionsLastUntilTheirCauseIsGone(t *testing.T) {
	at, runs := startBroker(t), make(reporter)
	config := map[string]string{"connector.class": "Reporter", "password": "hunter2"}
	advice := plugin.TaskCondition{Code: "risk", Text: "It is risky."}
	nextRun := func(want string) plugin.Conditions {
		t.Helper()
		c := <-runs
		if got := codesOf(c); got != want {
			t.Fatalf("the task starts with the conditions %q, want %q", got, want)
		}
		return c
	}
	u := startWorker(t, at, nil, runs.connector())
	u.want(201, "PUT", "/connectors/c/config", config)
	c := nextRun("")
	for _, table := range []string{"a", "b", "c", "d"} {
		c.Raise(plugin.TaskCondition{Code: "lost", Table: table, Text: "Table " + table + " differs for hunter2."})
	}
	c.Raise(advice)
	c.Clear(plugin.TaskCondition{Code: "lost", Table: "d"})
	status := u.waitForStatus("c", `"table":"a","severity":"data_differs"`, `Copy it again. It is risky."`, `"code":"risk","severity":"advice"`)
	if strings.Contains(status, "hunter2") {
		t.Errorf("the status has the password: %s", status)
	}

	u.stop()
	u = startWorker(t, at, nil, runs.connector())
	nextRun("lost/a lost/b lost/c risk/")
	u.want(204, "POST", "/connectors/c/tasks/0/restart", nil)
	nextRun("lost/a lost/b lost/c").Raise(advice)
	config["other"] = "x"
	u.want(200, "PUT", "/connectors/c/config", config)
	nextRun("lost/a lost/b lost/c")
	u.want(404, "DELETE", "/connectors/c/conditions?code=lost&table=z", nil)
	u.want(404, "DELETE", "/connectors/none/conditions?code=lost", nil)
	u.want(200, "DELETE", "/connectors/c/conditions?code=lost&table=b", nil)
	nextRun("lost/a lost/c")

	u.want(204, "PUT", "/connectors/c/stop", nil)
	u.waitForStatus("c", "STOPPED", `"note":"Table a differs`)
	u.want(200, "DELETE", "/connectors/c/offsets", nil)
	u.want(202, "PUT", "/connectors/c/resume", nil)
	nextRun("")
}

func TestAdviceLeavesRoomForDifferences(t *testing.T) {
	runs := make(reporter)
	u := startWorker(t, startBroker(t), nil, runs.connector())
	u.want(201, "PUT", "/connectors/c/config", map[string]string{"connector.class": "Reporter"})
	c := <-runs
	for _, code := range []string{"risk", "lost"} {
		for i := range 600 {
			c.Raise(plugin.TaskCondition{Code: code, Table: fmt.Sprint(i, "\xff")})
		}
	}
	if got := codesOf(c); strings.Count(got, "risk") != 500 || strings.Count(got, "lost") != 500 || !strings.Contains(got, "too_many_conditions") {
		t.Errorf("got %d conditions", len(c.All()))
	}
}
