package sink

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/weirstream/weir/connect/connectors/mongodb"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/bsonjson"
	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/sinks"
)

var (
	replicaSet, standalone = rig.NewMongoDB(1), rig.NewMongoDB(0)
	databases              atomic.Int64
)

func TestMain(m *testing.M) {
	code := rig.Main(m)
	if err := errors.Join(replicaSet.Close(), standalone.Close()); err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}

const (
	classes      = "com.mongodb.kafka.connect.sink."
	ids          = "document.id.strategy=" + classes + "processor.id.strategy."
	models       = "writemodel.strategy=" + classes + "writemodel.strategy."
	changeStream = "change.data.capture.handler=" + classes + "cdc.mongodb.ChangeStreamHandler"
	debezium     = "change.data.capture.handler=" + classes + "cdc.debezium.rdbms.RdbmsHandler"
	deletes      = "delete.on.null.values=true"
)

// database belongs to one test. The connector c writes the topic t into its collection t.
type database struct {
	*mongo.Database
	tb         testing.TB
	server     *rig.MongoDB
	uri        string
	settings   []string
	state      sinks.MemoryState
	conditions conditionSet
}

// conditionSet outlasts the tasks, as a worker's conditions do.
type conditionSet map[[2]string]plugin.TaskCondition

func (s conditionSet) Raise(c plugin.TaskCondition) { s[[2]string{c.Code, c.Table}] = c }
func (s conditionSet) Clear(c plugin.TaskCondition) { delete(s, [2]string{c.Code, c.Table}) }
func (s conditionSet) All() []plugin.TaskCondition  { return slices.Collect(maps.Values(s)) }

func (d *database) expectCodes(want ...string) {
	d.tb.Helper()
	var got []string
	for _, c := range d.conditions {
		got = append(got, c.Code)
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		d.tb.Errorf("got the conditions %v, want %q", d.conditions, want)
	}
}

func use(tb testing.TB, server *rig.MongoDB, settings ...string) *database {
	tb.Helper()
	name := fmt.Sprint("d", databases.Add(1))
	return &database{server.Use(tb).Client.Database(name), tb, server, server.URI() + "&appName=" + name, settings, sinks.MemoryState{}, conditionSet{}}
}

// onBoth runs a test with transactions and without.
func onBoth(t *testing.T, test func(*testing.T, *database), settings ...string) {
	t.Helper()
	t.Parallel()
	for name, server := range map[string]*rig.MongoDB{"replica set": replicaSet, "standalone": standalone} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, use(t, server, settings...))
		})
	}
}

func (d *database) config(settings ...string) map[string]string {
	config := map[string]string{"connector.class": "com.mongodb.kafka.connect.MongoSinkConnector", "connection.uri": d.uri, "database": d.Name()}
	for _, setting := range slices.Concat(d.settings, settings) {
		name, value, _ := strings.Cut(setting, "=")
		config[name] = value
	}
	return config
}

func (d *database) pluginConfig(settings ...string) plugin.Config {
	return plugin.NewConfig(mongodb.Sink().Keys, d.config(settings...))
}

func parse(tb testing.TB, text string) bson.Raw {
	tb.Helper()
	raw, err := bsonjson.ParseString(nil, text)
	must(tb, err)
	return raw
}

func (d *database) run(command string) {
	d.tb.Helper()
	must(d.tb, d.RunCommand(d.tb.Context(), parse(d.tb, command)).Err())
}

// failOnce makes the server fail the connector's next command of a name.
func (d *database) failOnce(command, how string) {
	d.tb.Helper()
	must(d.tb, d.Client().Database("admin").RunCommand(d.tb.Context(), parse(d.tb, fmt.Sprintf(
		`{configureFailPoint: "failCommand", mode: {times: 1}, data: {appName: %q, failCommands: [%q], %s}}`, d.Name(), command, how))).Err())
}

func (d *database) documents(collection string) (all []string) {
	d.tb.Helper()
	cursor, err := d.Collection(collection).Find(d.tb.Context(), bson.M{}, options.Find().SetSort(bson.M{"_id": 1}))
	must(d.tb, err)
	for cursor.Next(d.tb.Context()) {
		all = append(all, cursor.Current.String())
	}
	return all
}

// expect compares the documents with their types and the order of their fields.
func (d *database) expect(documents ...string) {
	d.tb.Helper()
	var want []string
	for _, text := range documents {
		want = append(want, parse(d.tb, text).String())
	}
	if got := d.documents("t"); !slices.Equal(got, want) {
		d.tb.Fatalf("got\n%.3000s\nwant\n%.3000s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func (d *database) count(filter string) int {
	d.tb.Helper()
	n, err := d.Collection("t").CountDocuments(d.tb.Context(), parse(d.tb, filter))
	must(d.tb, err)
	return int(n)
}

// task plays the worker for one task.
type task struct {
	plugin.Keeper
	tb         testing.TB
	partition  int32
	next       map[plugin.Place]int64
	conditions conditionSet
}

func (d *database) open(settings ...string) *task {
	d.tb.Helper()
	k, ctx := &task{tb: d.tb, conditions: d.conditions}, d.tb.Context()
	sink, err := mongodb.Sink().Sink(ctx, plugin.Task{
		Connector: "c", Config: d.pluginConfig(settings...), Log: slog.New(slog.DiscardHandler), Conditions: d.conditions,
	})
	must(d.tb, err)
	d.tb.Cleanup(func() { sink.Close() })
	// The type of the parameter is internal to package connect.
	reflect.ValueOf(sink).MethodByName("UseState").Call([]reflect.Value{reflect.ValueOf(ctx), reflect.ValueOf(d.state)})
	k.Keeper = sink.(plugin.Keeper)
	k.next, err = k.Kept(ctx, []plugin.Place{k.place()})
	must(d.tb, err)
	return k
}

// rewind leaves the offsets as a crash before their commit does, and returns the next task.
func (d *database) rewind() *task {
	d.tb.Helper()
	must(d.tb, mongodb.Sink().Move(d.tb.Context(), "c", d.pluginConfig(), map[plugin.Place]int64{{Topic: "t"}: 0}))
	return d.open()
}

func (k *task) place() plugin.Place { return plugin.Place{Topic: "t", Partition: k.partition} }

// deliver writes the next records of the partition as the worker does, and returns the reasons of the dead letters by index.
func (k *task) deliver(records ...*plugin.Record) (map[int]error, error) {
	from, dead := k.next[k.place()], map[int]error{}
	for i, r := range records {
		r.Topic, r.Partition, r.Offset = "t", k.partition, from+int64(i)
		r.Origin = plugin.Origin{Place: k.place(), Offset: r.Offset, Log: "cluster/topic", SourceTopic: "t"}
	}
	return dead, k.deliverRange(records, 0, len(records), dead)
}

func (k *task) deliverRange(all []*plugin.Record, from, to int, dead map[int]error) error {
	var records []*plugin.Record
	var indexes []int
	for i := from; i < to; i++ {
		if dead[i] == nil {
			records, indexes = append(records, all[i]), append(indexes, i)
		}
	}
	span := plugin.Span{Place: k.place(), From: all[from].Offset, Next: all[to-1].Offset + 1}
	err := k.WriteKept(k.tb.Context(), records, []plugin.Span{span})
	bad := plugin.BadRecords(err)
	switch {
	case err == nil:
		k.next[k.place()] = span.Next
		return nil
	case bad == nil:
		return err
	case bad[-1] != nil && len(records) == 1:
		k.tb.Fatalf("a single record cannot be split: %v", err)
	case bad[-1] != nil:
		if err := k.deliverRange(all, from, (from+to)/2, dead); err != nil {
			return err
		}
		return k.deliverRange(all, (from+to)/2, to, dead)
	}
	for i, reason := range bad {
		dead[indexes[i]] = reason
	}
	return k.deliverRange(all, from, to, dead)
}

func (k *task) write(records ...*plugin.Record) {
	k.tb.Helper()
	if dead, err := k.deliver(records...); err != nil || len(dead) > 0 {
		k.tb.Fatalf("dead letters: %v; error: %v", dead, err)
	}
}

func (k *task) expectDead(want map[int]string, records ...*plugin.Record) {
	k.tb.Helper()
	dead, err := k.deliver(records...)
	must(k.tb, err)
	for i := range records {
		if (dead[i] == nil) != (want[i] == "") || dead[i] != nil && !strings.Contains(dead[i].Error(), want[i]) {
			k.tb.Errorf("record %d: got %v, want %q", i, dead[i], want[i])
		}
	}
}

func (k *task) expectFailure(want string, records ...*plugin.Record) {
	k.tb.Helper()
	if dead, err := k.deliver(records...); err == nil || len(dead) > 0 || !strings.Contains(err.Error(), want) {
		k.tb.Fatalf("got %v and the dead letters %v, want a system error with %q", err, dead, want)
	}
}

func (k *task) note() string { return fmt.Sprint(k.conditions.All()) }

func (k *task) expectNote(want string) {
	k.tb.Helper()
	if !strings.Contains(k.note(), want) {
		k.tb.Errorf("the status has %q, want %q", k.note(), want)
	}
}

func record(key, value any) *plugin.Record {
	return &plugin.Record{Key: plugin.Value{Data: key}, Value: plugin.Value{Data: value}, Time: time.UnixMilli(1000)}
}

func values(texts ...string) (records []*plugin.Record) {
	for _, text := range texts {
		records = append(records, record(nil, text))
	}
	return records
}

func must(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}
