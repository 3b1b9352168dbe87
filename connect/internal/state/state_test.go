package state

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/weirstream/weir/connect/plugin"
)

func apply(t *testing.T, c *Configs, records ...Record) (restarts []Restart) {
	t.Helper()
	for _, r := range records {
		restart, err := c.Apply(r.Key, r.Value)
		if err != nil {
			t.Fatal(err)
		}
		if restart != nil {
			restarts = append(restarts, *restart)
		}
	}
	return restarts
}

func TestTaskConfigsApplyOnCommit(t *testing.T) {
	var c Configs
	one, two := map[string]string{"n": "1"}, map[string]string{"n": "2"}
	apply(t, &c, SetConnector("my-sink", map[string]string{"a": "b"}))
	records := SetTasks("my-sink", []map[string]string{one, two})
	apply(t, &c, records[:2]...)
	if x, _ := c.Connector("my-sink"); x.Tasks != nil || x.Target != Started {
		t.Errorf("before the commit: %+v", x)
	}
	apply(t, &c, records[2])
	if x, _ := c.Connector("my-sink"); cmp.Diff([]map[string]string{one, two}, x.Tasks) != "" {
		t.Errorf("after the commit: %+v", x)
	}
	apply(t, &c, SetTasks("my-sink", []map[string]string{one})[0], SetTasks("my-sink", []map[string]string{one, two})[2])
	if x, _ := c.Connector("my-sink"); x.TasksComplete || len(x.Tasks) != 2 {
		t.Errorf("a commit of two tasks with only one configuration: %+v", x)
	}
	apply(t, &c, SetTarget("my-sink", Stopped))
	if x, _ := c.Connector("my-sink"); x.Target != Stopped {
		t.Errorf("target %s", x.Target)
	}
	apply(t, &c, DeleteConnector("my-sink")...)
	if names := c.Names(); len(names) != 0 {
		t.Errorf("%v are left", names)
	}
}

func TestConfigsOfKafkaConnect(t *testing.T) {
	var c Configs
	got := apply(t, &c,
		Record{"target-state-f", []byte(`{"state":"PAUSED"}`)},
		Record{"connector-f", []byte(`{"properties":{"file":"x"}}`)},
		Record{"session-key", []byte(`{"key":"","algorithm":"HmacSHA256","creation-timestamp":1}`)},
		Record{"logger-cluster-root", []byte(`{"level":"DEBUG"}`)},
		Record{"restart-connector-f", []byte(`{"include-tasks":true,"only-failed":false}`)},
		RequestRestart(Restart{Connector: "f", Task: 2}),
	)
	if d := cmp.Diff([]Restart{{Connector: "f", Tasks: true, Task: -1}, {Connector: "f", Task: 2}}, got); d != "" {
		t.Error(d)
	}
	if x, ok := c.Connector("f"); !ok || x.Target != Paused || x.Config["file"] != "x" || c.Loggers()["root"] != "DEBUG" {
		t.Errorf("%+v", x)
	}
	for _, bad := range []Record{{"connector-f", []byte("x")}, {"task-f-x", []byte("{}")}, {"commit-f", []byte("x")}, {"target-state-f", []byte("x")}, {"restart-connector-f", []byte("x")}} {
		if _, err := c.Apply(bad.Key, bad.Value); err == nil {
			t.Errorf("%s: accepted %s", bad.Key, bad.Value)
		}
	}
}

func TestOffsetsKeepTheirKeys(t *testing.T) {
	var o Offsets
	foreign := []byte(`["src",{"table":"t","protocol":"1"}]`)
	if err := o.Apply(foreign, []byte(`{"incrementing":9007199254740993}`)); err != nil {
		t.Fatal(err)
	}
	p := map[string]any{"protocol": "1", "table": "t"}
	if got := o.At("src", p); got["incrementing"] != int64(9007199254740993) {
		t.Errorf("got %v", got)
	}
	key, value, err := o.Set("src", plugin.Position{Partition: p, Offset: map[string]any{"incrementing": int64(5)}})
	if err != nil || string(key) != string(foreign) || string(value) != `{"incrementing":5}` {
		t.Errorf("%v %s %s", err, key, value)
	}
	key, value, err = o.Set("src", plugin.Position{Partition: map[string]any{"filename": "a"}})
	if err != nil || string(key) != `["src",{"filename":"a"}]` || value != nil {
		t.Errorf("%v %s %s", err, key, value)
	}
	if err := o.Apply(foreign, nil); err != nil || len(o.Positions("src")) != 0 {
		t.Errorf("%v, left %v", err, o.Positions("src"))
	}
	for _, bad := range []string{"x", `["a"]`, `[1,{}]`, `["a",1]`} {
		if err := o.Apply([]byte(bad), []byte("{}")); err == nil {
			t.Errorf("accepted the invalid key %s", bad)
		}
	}
}

func TestStatuses(t *testing.T) {
	var s Statuses
	put := func(records ...Record) {
		for _, r := range records {
			if err := s.Apply(r.Key, r.Value); err != nil {
				t.Fatal(err)
			}
		}
	}
	put(SetConnectorStatus("a-1", Status{State: StateRunning, Worker: "w:1"}), SetTaskStatus("a-1", 0, Status{State: StateFailed, Trace: "why", Worker: "w:1"}), UseTopic("t", "a-1", 0, 5))
	if c, ok := s.Connector("a-1"); !ok || c.State != StateRunning || s.Tasks("a-1")[0] != 0 || s.Topics("a-1")[0] != "t" {
		t.Errorf("%+v", s)
	}
	if task, _ := s.Task("a-1", 0); task.Trace != "why" {
		t.Errorf("%+v", task)
	}
	put(s.DeleteConnector("a-1")...)
	if _, ok := s.Connector("a-1"); ok || len(s.Tasks("a-1")) != 0 || len(s.Topics("a-1")) != 0 {
		t.Errorf("left %+v", s)
	}
}
