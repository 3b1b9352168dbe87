package sink

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/weirstream/weir/connect/connectors/mongodb"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/connect/plugin/plugintest"
	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"

	"github.com/weirstream/weir/conformance/rig"
)

func TestContract(t *testing.T) {
	onBoth(t, func(t *testing.T, d *database) {
		row := func(offset int64) string { return fmt.Sprintf(`{_id: %d}`, offset) }
		onTopic := func(text string) *plugin.Record { return &plugin.Record{Topic: "t", Value: plugin.Value{Data: text}} }
		plugintest.Sink(t, plugintest.SinkCase{
			Connector: mongodb.Sink(), Config: d.config(),
			Record: func(offset int64) *plugin.Record { return onTopic(row(offset)) },
			Rows:   func(*testing.T) []string { return d.documents("t") },
			Want:   func(offset int64) string { return parse(t, row(offset)).String() },
			Bad:    func() *plugin.Record { return onTopic(`{_id: []}`) },
		})
	}, models+"InsertOneDefaultStrategy")
}

func TestExpelledTask(t *testing.T) {
	onBoth(t, func(t *testing.T, d *database) {
		expelled := d.open()
		d.open().write(values(`{_id: 1, n: 1}`, `{_id: 1, n: 2}`)...)
		if _, err := expelled.deliver(values(`{_id: 1, n: 1}`)...); !errors.Is(err, plugin.ErrMoved) {
			t.Errorf("got %v", err)
		}
		d.expect(`{_id: 1, n: 2}`)
	})
}

// The server goes on with a command after its client has left. The test is not parallel, because it sets the failpoint.
func TestCommandOfAStoppedTask(t *testing.T) {
	for _, rewound := range []bool{false, true} {
		d := use(t, standalone, ids+"ProvidedInValueStrategy")
		stopped := d.open()
		if rewound {
			stopped.write(values(`{_id: 1, n: 1}`, `{_id: 1, n: 2}`)...)
			stopped = d.rewind()
		}
		d.failOnce("update", fmt.Sprintf(`namespace: "%s.t", blockConnection: true, blockTimeMS: 5000`, d.Name()))
		var writer sync.WaitGroup
		writer.Go(func() { _, _ = stopped.deliver(values(`{_id: 1, n: 1}`)...) }) // it fails, at the latest when it advances the offset
		rig.Wait(t, "the command to hang", func() bool {
			var current struct{ Inprog []bson.Raw }
			command := parse(t, fmt.Sprintf(`{currentOp: 1, appName: %q, "command.update": "t"}`, d.Name()))
			must(t, d.Client().Database("admin").RunCommand(t.Context(), command).Decode(&current))
			return len(current.Inprog) > 0
		})
		d.open().write(values(`{_id: 1, n: 1}`, `{_id: 1, n: 2}`)...)
		writer.Wait()
		d.expect(`{_id: 1, n: 2}`)
	}
}

// TestTransactionOfAKilledWorker would take a minute if the task waited for the server to abort the transaction.
func TestTransactionOfAKilledWorker(t *testing.T) {
	t.Parallel()
	d := use(t, replicaSet, ids+"ProvidedInValueStrategy")
	d.open().write(values(`{_id: 1}`)...)
	session, err := d.Client().StartSession()
	must(t, err)
	t.Cleanup(func() { session.EndSession(context.WithoutCancel(t.Context())) })
	d.run(fmt.Sprintf(`{update: "weir_offsets", updates: [{q: {}, u: {$set: {session: %s}}}]}`, session.ID()))
	must(t, session.StartTransaction())
	_, err = d.Collection("weir_offsets").UpdateOne(mongo.NewSessionContext(t.Context(), session), bson.M{}, bson.M{"$inc": bson.M{"next": 1}})
	must(t, err)
	start := time.Now()
	if k := d.open(); k.next[k.place()] != 1 || time.Since(start) > 30*time.Second {
		t.Errorf("got %v after %v", k.next, time.Since(start))
	}
}

// TestFailures is not parallel, because a server has one failpoint for commands.
func TestFailures(t *testing.T) {
	const timeout = `writeConcernError: {code: 100, errmsg: "not enough members"}`
	for _, c := range []struct {
		server             *rig.MongoDB
		command, how, want string
	}{
		{replicaSet, "insert", `errorCode: 10107`, ""}, // NotWritablePrimary
		{replicaSet, "insert", `closeConnection: true`, ""},
		{replicaSet, "insert", `errorCode: 388`, ""}, // TransactionTooLargeForCache
		{replicaSet, "insert", `errorCode: 14031`, "OutOfDiskSpace"},
		{replicaSet, "insert", `errorCode: 13`, "privileges"},
		{replicaSet, "insert", `errorCode: 2`, "BadValue"},
		{replicaSet, "commitTransaction", timeout, "not enough members"},
		{replicaSet, "listCollections", `errorCode: 13`, "describe"},
		{replicaSet, "create", `errorCode: 14031`, "create"},
		{replicaSet, "update", `errorCode: 14031`, "offsets in"},
		{standalone, "insert", timeout, "not enough members"},
		{standalone, "insert", `closeConnection: true`, "write to"},
	} {
		d, records := use(t, c.server, models+"InsertOneDefaultStrategy"), values(`{n: 1}`, `{n: 2}`)
		k := d.open()
		if d.failOnce(c.command, c.how); c.want != "" {
			k.expectFailure(c.want, records...)
			k = d.open()
		}
		if k.next[k.place()] == 0 {
			k.write(records...)
		}
		if d.count(`{}`) != 2 {
			t.Errorf("%v: got %v", c, d.documents("t"))
		}
	}
	d := use(t, standalone, changeStream)
	k := d.open()
	d.failOnce("find", `errorCode: 13`)
	k.expectFailure("read ", event("update", `"a"`, `updateDescription: {}`))
}

// TestShardWithAnArbiter is not parallel either.
func TestShardWithAnArbiter(t *testing.T) {
	d := use(t, replicaSet)
	k := d.open()
	d.failOnce("commitTransaction", `errorCode: 148`) // ReadConcernMajorityNotEnabled
	k.write(values(`{_id: 1}`)...)
	d.expect(`{_id: 1}`)
	d.expectCodes("no_transactions")
}

type lossDetector interface {
	ResolveMissing(ctx context.Context, p plugin.Place, committed bool) (bool, error)
}

func TestLostOffsets(t *testing.T) {
	t.Parallel()
	d := use(t, replicaSet)
	resolve := func(k *task, committed bool) (bool, error) {
		return k.Keeper.(lossDetector).ResolveMissing(t.Context(), k.place(), committed)
	}
	k := d.open()
	if rewound, err := resolve(k, true); rewound || err != nil {
		t.Errorf("a new connector must continue at its group's offsets: %v, %v", rewound, err)
	}
	k.write(values(`{}`)...)
	d.run(`{dropDatabase: 1}`)
	k.expectFailure("lost data", values(`{}`)...)
	if _, err := resolve(d.open(models+"InsertOneDefaultStrategy"), true); err == nil || !strings.Contains(err.Error(), "reset its offsets") {
		t.Errorf("inserts must not be repeated: %v", err)
	}
	if rewound, err := resolve(d.open(), true); !rewound || err != nil {
		t.Errorf("got %v, %v", rewound, err)
	}
	for _, reset := range []map[plugin.Place]int64{nil, {k.place(): -1}} {
		d.open().write(values(`{}`)...)
		must(t, mongodb.Sink().Move(t.Context(), "c", d.pluginConfig(), reset))
		k = d.open()
		if rewound, err := resolve(k, false); rewound || err != nil || len(k.next) > 0 {
			t.Errorf("after a reset: %v, %v, %v", rewound, err, k.next)
		}
	}
}

func (d *database) expectProblem(want string, settings ...string) {
	d.tb.Helper()
	problems := mongodb.Sink().Check(d.tb.Context(), d.pluginConfig(append(settings, "topics=t")...))
	if got := fmt.Sprint(problems); !strings.Contains(got, want) || want == "" && len(problems) > 0 {
		d.tb.Errorf("%v: got %s, want %q", settings, got, want)
	}
}

func TestCheck(t *testing.T) {
	t.Parallel()
	d := use(t, replicaSet)
	d.run(`{create: "view", viewOn: "t"}`)
	d.expectProblem("")
	d.expectProblem("is a view", "collection=view")
	d.expectProblem("w=0", "connection.uri="+d.uri+"&w=0")
	d.expectProblem("offsets.namespace", "offsets.namespace=admin.x")
	d.expectProblem("topic.override.t.database", "topic.override.t.database=a.b")
	d.expectProblem("is a time series", "timeseries.timefield=at")
	d.expectProblem("no effect", "value.projection.list=a")
	use(t, standalone).expectProblem("standalone")
}

func TestLoginAndPrivileges(t *testing.T) {
	t.Parallel()
	server := rig.StartSecureMongoDB(t, rig.NewCA(t), 1)
	d := use(t, server, ids+"FullKeyStrategy", deletes)
	for user, role := range map[string]string{"reader": "read", "writer": "readWrite"} {
		must(t, d.Client().Database("admin").RunCommand(t.Context(),
			parse(t, fmt.Sprintf(`{createUser: %q, pwd: %q, roles: [{role: %q, db: %q}]}`, user, rig.Password(user), role, d.Name()))).Err())
	}
	d.uri = server.SecureURI("reader")
	d.expectProblem("lacks insert, update, remove on " + d.Name() + ".t")
	d.uri = server.SecureURI("writer")
	d.expectProblem("")
	d.open().write(record("a", `{}`))
	d.open("database=other", "offsets.namespace="+d.Name()+".offsets").expectFailure("privileges", record("a", `{}`))
	d.expect(`{_id: "a"}`)
}

// Release a50876c4 did not ask for the privilege remove on the offsets.
func TestUserWhoCannotRemoveOffsets(t *testing.T) {
	t.Parallel()
	server := rig.StartSecureMongoDB(t, rig.NewCA(t), 1)
	d := use(t, server, ids+"FullKeyStrategy")
	for _, command := range []string{
		fmt.Sprintf(`{createRole: "keeper", roles: [], privileges: [{resource: {db: %q, collection: ""}, actions: ["find", "insert", "update", "listCollections"]}]}`, d.Name()),
		fmt.Sprintf(`{createUser: "keeper", pwd: %q, roles: ["keeper"]}`, rig.Password("keeper")),
	} {
		must(t, d.Client().Database("admin").RunCommand(t.Context(), parse(t, command)).Err())
	}
	d.uri = server.SecureURI("keeper")
	problems := mongodb.Sink().Check(t.Context(), d.pluginConfig("topics=t"))
	if len(problems) != 1 || !problems[0].Warning || !strings.Contains(problems[0].Text, "lacks remove on "+d.Name()+".weir_offsets") {
		t.Errorf("got %v", problems)
	}
	old := d.open()
	d.addPartitions(1, 2, old)
	d.openOn(1).write(sent(time.Hour, record("a", `{}`)))
	old.write(sent(time.Hour, record("b", `{}`)))
	old.check()
	if n, err := d.Collection("weir_offsets").CountDocuments(t.Context(), bson.M{"since.record": bson.M{"$exists": true}}); n > 0 || d.countLogs() != 2 {
		t.Errorf("%d of %d logs were not emptied: %v", n, d.countLogs(), err)
	}
}
