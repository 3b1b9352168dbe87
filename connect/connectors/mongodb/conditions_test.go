package mongodb

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/weirstream/weir/connect/internal/sinkstate"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/testing/conditiontest"
)

// newShop returns a server whose collection orders has the documents 1 to 3, and no events.
func newShop() *fakeServer {
	orders := []bson.Raw{marshal(bson.M{"_id": 1}), marshal(bson.M{"_id": 2}), marshal(bson.M{"_id": 3})}
	return &fakeServer{contents: contents{Collections: map[string][]bson.Raw{"orders": orders}, Oplog: []bson.Timestamp{{T: 100}}}}
}

func wantConditions(t *testing.T, set *conditiontest.Set, want ...string) {
	t.Helper()
	var got []string
	for _, c := range set.All() {
		got = append(got, strings.TrimSpace(c.Code+" "+c.Table))
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		t.Errorf("got the conditions %q, want %q", got, want)
	}
}

// restart opens the task with other settings, and waits for its first offset.
func (s *sourceTask) restart(uri string, values map[string]string) {
	s.t.Helper()
	s.values = values
	must(s.t, s.open(uri))
	s.readUntil(func() bool { return true })
}

// After each error, a step succeeds: as on a mongos, the first response of the stream is empty, and a snapshot first picks a time.
func TestErrorThatRecursFailsTheTask(t *testing.T) {
	for mode, failing := range map[string]string{"latest": "getMore", "copy_existing": "$replaceWith"} {
		server := newShop()
		server.fails = func(command bson.Raw) bool { return strings.Contains(command.String(), failing) }
		task := &sourceTask{t: t, values: map[string]string{"startup.mode": mode}}
		must(t, task.open(server.serve(t)))
		var err error
		for i := 0; i < 20 && err == nil; i++ {
			_, err = task.Read(t.Context())
		}
		if err == nil || !strings.Contains(err.Error(), "has left the oplog") {
			t.Errorf("%s: got %v", mode, err)
		}
	}
}

func TestSkippedHistoryLeavesACondition(t *testing.T) {
	server, failures := newShop(), 2
	server.fails = func(command bson.Raw) bool {
		if command.Index(0).Key() == "getMore" {
			failures--
			return failures >= 0
		}
		return false
	}
	task := &sourceTask{t: t, values: map[string]string{"startup.mode": "latest", "mongo.errors.tolerance": "all"}}
	must(t, task.open(server.serve(t)))
	task.readUntil(func() bool { return task.note != "" })
	wantConditions(t, task.conditions, "copy_differs")
}

func TestChangedStartAppliesUntilARecordIsSent(t *testing.T) {
	const startAt = "startup.mode.timestamp.start.at.operation.time"
	uri, task := newShop().serve(t), &sourceTask{t: t}
	task.restart(uri, map[string]string{"startup.mode": "timestamp", startAt: fmt.Sprint(time.Now().Add(2 * time.Hour).Unix())})
	wantConditions(t, task.conditions, "setting_not_applied")
	task.restart(uri, map[string]string{"startup.mode": "latest"})
	wantConditions(t, task.conditions)

	task.restart(uri, nil)
	task.readUntil(func() bool { return task.offset["copy"] == nil })
	task.restart(uri, map[string]string{"startup.mode": "timestamp", startAt: "50"})
	wantConditions(t, task.conditions, "setting_not_applied")
	task.restart(uri, map[string]string{"startup.mode": "latest"})
	wantConditions(t, task.conditions)
	task.restart(uri, map[string]string{"pipeline": `[{$set: {"fullDocument.a": 1}}]`})
	if wantConditions(t, task.conditions, "setting_not_applied"); task.offset["repairs"] != "+shop.orders" {
		t.Errorf("after a change of the pipeline, the offset is %v", task.offset)
	}
	task.restart(uri, map[string]string{"pipeline": `[{$match: {"fullDocument.a": 1}}]`})
	wantConditions(t, task.conditions, "copy_differs")
	if !slices.Equal(task.orders, []int{1, 2, 3}) {
		t.Errorf("got the orders %v", task.orders)
	}
}

func TestChangedScopeContinuesIfItSharesCollections(t *testing.T) {
	server := newShop()
	uri, task := server.serve(t), &sourceTask{t: t}
	positionIn := func(collection string) any {
		server.mu.Lock()
		server.Oplog = append(server.Oplog, bson.Timestamp{T: server.now().T + 1})
		server.mu.Unlock()
		task.restart(uri, map[string]string{"startup.mode": "latest", "collection": collection})
		return task.offset["_id"]
	}
	items, orders := positionIn("items"), positionIn("orders")
	if wider, narrower := positionIn(""), positionIn("items"); items == orders || wider != orders || narrower != orders {
		t.Errorf("got the positions %v, %v, %v and %v; want the second three times", items, orders, wider, narrower)
	}
	wantConditions(t, task.conditions)
}

// Two replica sets that start in the same second count through the same cluster times.
func TestAnotherServerWithEqualTimes(t *testing.T) {
	at := bson.Timestamp{T: 100, I: 1}
	newServer := func(digit string, created bson.DateTime) *fakeServer {
		s := newShop()
		s.Oplog, s.wall = []bson.Timestamp{at}, created
		s.Events = []bson.Raw{marshal(bson.M{
			"_id":         bson.M{"_data": "8200000064000000012B042C0100296E5A1004" + strings.Repeat(digit, 32) + "04"},
			"clusterTime": at, "operationType": "insert", "ns": bson.M{"db": "shop", "coll": "orders"}, "documentKey": bson.M{"_id": 3},
		})}
		return s
	}
	for name, values := range map[string]map[string]string{
		"event": {"startup.mode": "timestamp", "startup.mode.timestamp.start.at.operation.time": "50"}, "snapshot": nil,
	} {
		uri, task := newServer("1", 100_001).serve(t), &sourceTask{t: t, values: values}
		must(t, task.open(uri))
		task.readUntil(func() bool { return slices.Contains(task.orders, 3) && task.offset["copy"] == nil })
		must(t, task.open(uri))
		err := task.open(newServer("2", 100_002).serve(t))
		if failure, ok := errors.AsType[*plugin.TaskError](err); !ok || failure.Code != "changes_lost" {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestStoredGapsBecomeConditionsOnce(t *testing.T) {
	uri, task := newShop().serve(t), &sourceTask{t: t}
	task.restart(uri, map[string]string{"startup.mode": "latest"})
	task.offset["gaps"] = "shop.a b was dropped at T\nshop.c was renamed to shop.d at T\nthe snapshot has outlasted it\nthe task's log has more"
	task.restart(uri, task.values)
	wantConditions(t, task.conditions, "changes_repeated", "copy_differs", "copy_differs shop.a b", "copy_differs shop.c")
	task.conditions = nil // as if they were dismissed
	task.restart(uri, task.values)
	wantConditions(t, task.conditions)
}

func TestStoredNotesBecomeConditionsOnce(t *testing.T) {
	const note = " keeps documents that the source has lost in a drop; drop or rename it too, and restart the task"
	uri := newShop().serve(t)
	state := memoryState{"mongodb notes": "shop.orders" + note + "\nshop.gone" + note}
	for _, want := range [][]string{{"drop_skipped shop.orders"}, nil} {
		set := &conditiontest.Set{}
		sink, err := Sink().Sink(t.Context(), plugin.Task{
			Log: slog.New(slog.DiscardHandler), Conditions: set,
			Config: plugin.NewConfig(Sink().Keys, map[string]string{"connection.uri": uri, "database": "shop"}),
		})
		must(t, err)
		must(t, sink.(sinkstate.User).UseState(t.Context(), state))
		must(t, sink.Close())
		if wantConditions(t, set, want...); want != nil && set.All()[0].Text != "shop.orders keeps documents that the source has lost in a drop." {
			t.Error(set.All())
		}
	}
}

func TestIgnoredOptionIsReported(t *testing.T) {
	uri, task := newShop().serve(t), &sourceTask{t: t}
	if task.restart(uri+"&uuidRepresentation=standard&replicaSett=rs", nil); !strings.Contains(task.note, "no effect: replicasett.") {
		t.Errorf("the status is %q", task.note)
	}
	task.restart(uri, nil)
	wantConditions(t, task.conditions)
}

// A member that is reached through a mapped port has a name that leads to another server.
func TestSingleHostLeadsOnlyToItsOwnSet(t *testing.T) {
	for _, mapped := range []bool{false, true} {
		seed, primary := newShop(), newShop()
		address := func(uri string) string { return strings.Split(uri, "/")[2] }
		seedAt, primaryAt := address(seed.serve(t)), address(primary.serve(t))
		me, hosts := seedAt, []string{seedAt, primaryAt}
		if mapped {
			me, hosts = primaryAt, hosts[1:]
		}
		seed.describe(bson.M{"me": me, "hosts": hosts, "isWritablePrimary": false, "ismaster": false, "secondary": true})
		primary.describe(bson.M{"me": primaryAt, "hosts": hosts})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		_, err := openSink(t, "mongodb://"+seedAt+"/?serverMonitoringMode=poll", memoryState{}).Kept(ctx, []plugin.Place{ordersPartition(0)})
		cancel()
		must(t, err)
		primary.mu.Lock()
		if reached := len(primary.Collections["weir_offsets"]) > 0; reached == mapped {
			t.Errorf("mapped: %v; the other server was written to: %v", mapped, reached)
		}
		primary.mu.Unlock()
	}
}
