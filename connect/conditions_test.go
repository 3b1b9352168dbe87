//go:build integration

package connect

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/weirstream/weir/connect/internal/conditions"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/kafka"
)

// reporter is a source that hands the conditions of each run to the test.
type reporter chan plugin.Conditions

func (r reporter) connector() plugin.Connector {
	return plugin.Connector{
		Class: "Reporter", Keys: []plugin.Key{{Name: "password", Type: plugin.Secret}, {Name: "other"}},
		Conditions: []plugin.ConditionType{{Code: "lost", Severity: plugin.DataDiffers, Remedy: "Copy it again."}, {Code: "past", Lasting: true}},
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
	status := u.waitForStatus("c", `"table":"a","severity":"data_differs"`, `"remedy":"Copy it again."`, `It is risky."`, `"code":"risk","severity":"advice"`)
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
	nextRun("lost/a lost/b lost/c").Raise(plugin.TaskCondition{Code: "past"})
	u.want(204, "POST", "/connectors/c/tasks/0/restart", nil)
	nextRun("lost/a lost/b lost/c past/")
	u.want(404, "DELETE", "/connectors/c/conditions?code=lost&table=z", nil)
	u.want(404, "DELETE", "/connectors/none/conditions?code=lost", nil)
	u.want(200, "DELETE", "/connectors/c/conditions?code=lost&table=b", nil)
	nextRun("lost/a lost/c past/")

	u.want(204, "PUT", "/connectors/c/stop", nil)
	u.waitForStatus("c", "STOPPED", `"text":"Table a differs`)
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

func deleteRecords(t *testing.T, broker string, below int64) {
	t.Helper()
	if _, err := kafka.Check(admin(t, broker).DeleteRecords(t.Context(), kadm.Offsets{"numbers": {0: {Topic: "numbers", At: below}}})); err != nil {
		t.Fatal(err)
	}
}

func TestRetentionThatOvertakesASinkIsReportedOnce(t *testing.T) {
	for name, more := range map[string]map[string]string{"offsets in the target": nil, "offsets in the group": {"exactly.once": "false"}} {
		t.Run(name, func(t *testing.T) {
			at, db := startBroker(t), newTarget(t, more)
			produce(t, at, "numbers", "0", "1")
			deleteRecords(t, at, 1)
			u := startWorker(t, at, nil)
			u.want(201, "PUT", "/connectors/c/config", db.config)
			u.waitForStatus("c", `"code":"topic_starts_late","table":"numbers","severity":"advice"`)
			db.waitForRows(u, "1")
			u.stop()
			produce(t, at, "numbers", "2", "3")
			deleteRecords(t, at, 4)
			u = startWorker(t, at, nil)
			u.waitForStatus("c", `"code":"records_expired","table":"numbers","severity":"data_differs"`, "offsets 2 to 3 of partition 0")
			u.want(200, "DELETE", "/connectors/c/conditions", nil)
			u.stop()
			produce(t, at, "numbers", "4")
			u = startWorker(t, at, nil)
			if db.waitForRows(u, "1 4"); strings.Contains(u.waitForStatus("c"), `"code"`) {
				t.Errorf("the dismissed gap is back: %s", u.waitForStatus("c"))
			}
		})
	}
}

// gatedSink takes a batch when the test receives it.
type gatedSink chan int64

func (s gatedSink) Write(ctx context.Context, records []*plugin.Record) error {
	for range 2 {
		select {
		case s <- records[0].Offset:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

func (gatedSink) Close() error { return nil }

func TestRetentionOvertakesARunningSink(t *testing.T) {
	at, sink := startBroker(t), make(gatedSink)
	for range 20 {
		produce(t, at, "numbers", incompressible(5000))
	}
	u := startWorker(t, at, nil, plugin.Connector{Class: "Gated", Sink: func(context.Context, plugin.Task) (plugin.Sink, error) { return sink, nil }})
	u.want(201, "PUT", "/connectors/c/config", map[string]string{"connector.class": "Gated", "topics": "numbers", "consumer.override.max.partition.fetch.bytes": "1024"})
	<-sink
	deleteRecords(t, at, 19)
	for offset := range sink {
		if offset == 19 {
			break
		}
	}
	u.waitForStatus("c", "records_expired", "to 18 of partition 0")
}

func TestNewConnectorReportsTheRecordsOfADeletedOne(t *testing.T) {
	at, source := startBroker(t), make(deltaSource)
	connector := source.connector()
	connector.Conditions = []plugin.ConditionType{conditions.TopicInheritedType()}
	u := startWorker(t, at, nil, connector, new(memorySink).connector())
	sent := 0
	send := func(name string, inherits bool) {
		t.Helper()
		source <- "whole"
		sent++
		consume(t, at, "whole", sent)
		if inherits {
			u.waitForStatus(name, `"code":"topic_inherited","table":"whole"`)
		} else if status := u.waitForStatus(name); strings.Contains(status, `"code"`) {
			t.Errorf("got %s", status)
		}
		u.want(204, "PUT", "/connectors/"+name+"/stop", nil)
		u.waitForStatus(name, "STOPPED", `"tasks":[]`)
	}
	config := map[string]string{"connector.class": "Deltas"}
	u.want(201, "PUT", "/connectors/first/config", config)
	send("first", false)
	u.want(202, "PUT", "/connectors/first/resume", nil) // without offsets, as after a reset
	send("first", false)
	u.want(201, "PUT", "/connectors/sink/config", map[string]string{
		"connector.class": "Memory", "topics": "whole", "value.converter": "ByteArrayConverter", "key.converter": "ByteArrayConverter",
	})
	u.waitForText("/connectors/sink/topics", "whole")
	u.want(204, "DELETE", "/connectors/first", nil)
	u.want(201, "PUT", "/connectors/second/config", config)
	send("second", true)
}

func TestConditionsOfAnEarlierRelease(t *testing.T) {
	at, runs := startBroker(t), make(reporter)
	earlier := runs.connector()
	earlier.Conditions = append(earlier.Conditions, plugin.ConditionType{Code: "retired"})
	u := startWorker(t, at, nil, earlier)
	u.want(201, "PUT", "/connectors/c/config", map[string]string{"connector.class": "Reporter"})
	c := <-runs
	for _, code := range []string{"lost", "past", "retired"} {
		c.Raise(plugin.TaskCondition{Code: code})
	}
	u.stop()
	later := runs.connector()
	later.Conditions = later.Conditions[:1]
	later.Conditions[0].Repair = plugin.Resend
	u = startWorker(t, at, nil, later)
	if got := codesOf(<-runs); got != "lost/ past/" {
		t.Errorf("the task starts with the conditions %q", got)
	}
	if text := u.want(200, "GET", "/connectors/c/status", nil); !strings.Contains(text, `"repair":"resend"`) {
		t.Errorf("the status is %s", text)
	}
}
