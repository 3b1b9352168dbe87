package source

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstream/weir/internal/testing/testkit"
	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/cdc"
)

func TestElectionAndRestartLoseNothing(t *testing.T) {
	f := fixtureOn(t, rig.StartMongoDB(t, testkit.Size(1, 3)))
	f.insert("c", `{_id: 1}`)
	task := f.streaming(1, nil)
	f.server.StepDown(t)
	f.insert("c", `{_id: 2}`)
	want(t, task, "c insert {_id: 2}")
	primary := f.server.Primary(t)
	f.insert("c", `{_id: 3}`)
	primary.Kill()
	primary.Start(t)
	f.server.Primary(t)
	f.insert("c", `{_id: 4}`)
	want(t, task, "c insert {_id: 3}", "c insert {_id: 4}")
}

// backUp copies the files of the only member, and returns a function that restores them.
func (f *fixture) backUp() (restore func()) {
	member, backup := f.server.Members[0], filepath.Join(f.t.TempDir(), "backup")
	copyDirectory := func(to, from string) {
		member.Stop()
		if err := os.RemoveAll(to); err != nil {
			f.t.Fatal(err)
		}
		if err := os.CopyFS(to, os.DirFS(from)); err != nil {
			f.t.Fatal(err)
		}
		member.Start(f.t)
		f.server.Primary(f.t)
	}
	copyDirectory(backup, member.Dir)
	return func() { copyDirectory(member.Dir, backup) }
}

func TestRestoredServer(t *testing.T) {
	f := fixtureOn(t, rig.StartMongoDB(t, 1))
	f.insert("c", `{_id: 1}`)
	restore := f.backUp()
	running := f.streaming(1, nil)
	f.insert("c", `{_id: 2}`)
	want(t, running, "c insert {_id: 2}")
	// Its position is then past its last event, and the server would accept it.
	f.runIn("elsewhere", `{insert: "c", documents: [{}]}`)
	atEvent := running.Offset["_id"]
	running.ReadUntil("a later position", func() bool { return running.Offset["_id"] != atEvent })
	withoutEvents := f.streaming(2, nil)
	withoutEvents.Stop()

	restore()
	f.insert("c", `{_id: 3}`)
	for _, task := range []*cdc.Task{running, withoutEvents} {
		cdc.WantError(t, task.Failure(), "restored from a backup", "repair.mode=when_needed", "mongo.errors.tolerance=all")
	}
	running.Values["errors.tolerance"] = "all"
	cdc.WantError(t, running.Failure(), "restored from a backup")
	running.Values["mongo.errors.tolerance"] = "all"
	want(t, running.MustStart(), "c insert {_id: 1}", "c insert {_id: 3}")
	wantNote(t, running, "Copies may differ", "restored from a backup")
}

// No event follows these snapshots, and their user cannot look for their time in the oplog.
func TestRestoredServerWithoutAccessToTheOplog(t *testing.T) {
	f := fixtureOn(t, rig.StartSecureMongoDB(t, rig.NewCA(t), 1))
	f.runIn("admin", `{createUser: %q, pwd: %q, roles: [{role: "read", db: %q}]}`, rig.User, rig.Password(rig.User), f.Name())
	snapshot := func(collection string, n int) *cdc.Task {
		task := f.streaming(n, config{"connection.uri": f.server.SecureURI(rig.User), "collection": collection})
		task.Stop()
		return task
	}
	f.insert("changed", `{_id: 1}`)
	f.insert("unchanged", `{_id: 1}`)
	restore := f.backUp()
	f.insert("changed", `{_id: 2}`)
	changed, unchanged, empty := snapshot("changed", 2), snapshot("unchanged", 1), snapshot("empty", 0)
	restore()
	cdc.WantError(t, changed.Failure(), "restored from a backup")
	for collection, task := range map[string]*cdc.Task{"unchanged": unchanged, "empty": empty} {
		task.MustStart().WantNoRecords()
		if task.Stop(); task.Conditions != "" {
			t.Errorf("%s has the note %s", collection, task.Conditions)
		}
	}
	delete(unchanged.Offset, "last_event") // as if the oplog had had none
	wantNote(t, unchanged.MustStart(), "cannot tell whether the server was restored", "local")
	f.insert("unchanged", `{_id: 2}`)
	want(t, unchanged, "unchanged insert {_id: 2}")
}

func TestAnotherShardedCluster(t *testing.T) {
	testkit.Soak(t, "it runs eight servers")
	f := fixtureOn(t, rig.StartShardedMongoDB(t))
	f.insert("c", `{_id: 1}`)
	task := f.streaming(1, nil)
	task.Stop()
	task.MustStart().WantNoRecords()
	if task.Stop(); task.Conditions != "" {
		t.Errorf("got the note %s", task.Conditions)
	}
	task.Values["connection.uri"] = rig.StartShardedMongoDB(t).URI()
	cdc.WantError(t, task.Failure(), "or is another one")
}

func TestAnotherReplicaSet(t *testing.T) {
	f := newFixture(t)
	f.insert("c", `{_id: 1}`)
	withoutEvents, task := f.streaming(1, nil), f.streaming(1, nil)
	f.insert("c", `{_id: 2}`)
	want(t, task, "c insert {_id: 2}")
	other := rig.StartMongoDB(t, 1)
	for _, task := range []*cdc.Task{task, withoutEvents} {
		task.Stop()
		task.Values["connection.uri"] = other.URI()
		cdc.WantError(t, task.Failure(), "or is another one")
	}
}

func TestOplogRollsOver(t *testing.T) {
	testkit.Soak(t, "it waits for the server to truncate its oplog")
	f := fixtureOn(t, rig.StartMongoDB(t, 1, "--oplogSize=1", "--syncdelay=1"))
	f.insert("c", `{_id: 1}`)
	idle, stopped := f.streaming(1, nil), f.streaming(1, nil)
	f.insert("c", `{_id: 2}`)
	want(t, idle, "c insert {_id: 2}")
	want(t, stopped, "c insert {_id: 2}")
	stopped.Stop()
	idle.ReadUntil("the oplog has rolled over", f.fillOplog)
	before := idle.Offset["_id"]
	idle.ReadUntil("a new position", func() bool { return idle.Offset["_id"] != before })
	idle.Stop()
	f.insert("c", `{_id: 3}`)
	want(t, idle.MustStart(), "c insert {_id: 3}")

	cdc.WantError(t, stopped.Failure(), "has left the oplog", "repair.mode=when_needed", "replSetResizeOplog")
	stopped.Values["mongo.errors.tolerance"], stopped.Values["startup.mode"] = "all", "latest"
	wantNote(t, stopped.MustStart(), "has left the oplog")
	f.insert("c", `{_id: 4}`)
	want(t, stopped, "c insert {_id: 4}")
}

func TestSnapshotOfACollectionThatIsOlderThanTheOplog(t *testing.T) {
	testkit.Soak(t, "it waits for the server to truncate its oplog")
	f := fixtureOn(t, rig.StartSecureMongoDB(t, rig.NewCA(t), 1, "--oplogSize=1", "--syncdelay=1"))
	f.runIn("admin", `{createUser: %q, pwd: %q, roles: [{role: "read", db: %q}]}`, rig.User, rig.Password(rig.User), f.Name())
	f.insert("c", `{_id: 1}`)
	rig.Wait(t, "the oplog has rolled over", f.fillOplog)
	task := f.streaming(1, config{"connection.uri": f.server.SecureURI(rig.User)})
	task.Stop()
	wantNote(t, task.MustStart(), "cannot tell whether the server was restored")
}

// fillOplog writes to another database, and reports whether the changes of the collection c have left the oplog.
func (f *fixture) fillOplog() bool {
	f.runIn("elsewhere", `{insert: "c", documents: [{text: %q}]}`, strings.Repeat("x", 50_000))
	n, err := f.Client().Database("local").Collection("oplog.rs").CountDocuments(f.t.Context(), bson.M{"ns": f.Name() + ".c"})
	return err == nil && n == 0
}

// The worker calls Read again after an error that comes later than its deadline.
func TestErrorIsRepeated(t *testing.T) {
	f := fixtureOn(t, rig.StartMongoDB(t, 1))
	f.insert("c", `{_id: 1}`)
	task := f.streaming(1, config{"collection": "c"})
	f.runIn("admin", `{configureFailPoint: "failCommand", mode: {times: 2}, data: {failCommands: ["getMore", "aggregate"], errorCode: 8}}`)
	f.insert("c", `{_id: 2}`)
	for range 2 {
		if records, err := task.Batch(t.Context()); err == nil {
			t.Fatalf("got %d records, want the error", len(records))
		}
	}
}
