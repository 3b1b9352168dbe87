package source

import (
	"context"
	"testing"

	"github.com/weirstream/weir/internal/testing/testkit"
	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/cdc"
)

func TestShardedCluster(t *testing.T) {
	testkit.Soak(t, "it runs four servers")
	cluster := rig.StartShardedMongoDB(t)
	for name, test := range map[string]func(*testing.T, *fixture){
		"snapshot":    interruptedSnapshotOfShards,
		"transaction": transactionAcrossShards,
		"key":         shardKeyChangesWithinAShard,
		"move":        documentMovesToAnotherShard,
		"repair":      droppedShardedCollectionIsRepaired,
	} {
		t.Run(name, func(t *testing.T) {
			f := fixtureOn(t, cluster)
			f.runIn("admin", `{enableSharding: %q, primaryShard: "s0"}`, f.Name())
			f.runIn("admin", `{shardCollection: "%s.c", key: {k: 1}}`, f.Name())
			f.runIn("admin", `{split: "%s.c", middle: {k: 50}}`, f.Name())
			test(t, f)
		})
	}
}

// moveUpperChunk migrates the documents with k >= 50. A shard takes part in one migration at a time.
func (f *fixture) moveUpperChunk(shard string) {
	f.t.Helper()
	command := bson.D{{Key: "moveChunk", Value: f.Name() + ".c"}, {Key: "find", Value: bson.M{"k": 50}}, {Key: "to", Value: shard}}
	rig.Wait(f.t, "the migration", func() bool { return f.Client().Database("admin").RunCommand(f.t.Context(), command).Err() == nil })
}

// setInTransaction takes pairs of a filter and the fields to set.
func (f *fixture) setInTransaction(updates ...[2]bson.M) {
	f.t.Helper()
	session, err := f.Client().StartSession()
	if err != nil {
		f.t.Fatal(err)
	}
	defer session.EndSession(f.t.Context())
	if _, err := session.WithTransaction(f.t.Context(), func(ctx context.Context) (any, error) {
		for _, u := range updates {
			if _, err := f.Collection("c").UpdateOne(ctx, u[0], bson.M{"$set": u[1]}); err != nil {
				return nil, err
			}
		}
		return nil, nil
	}); err != nil {
		f.t.Fatal(err)
	}
}

// A migration leaves orphans and writes to both oplogs. Neither may become a record.
func interruptedSnapshotOfShards(t *testing.T, f *fixture) {
	f.insert("c", `{_id: 1, k: 60}, {_id: 2, k: 1}, {_id: 3, k: 60}, {_id: 4, k: 1}`)
	task := f.task(config{"poll.max.batch.size": 2}).MustStart()
	want(t, task, "c insert {_id: 1, k: 60}", "c insert {_id: 2, k: 1}")
	task.Stop()
	f.moveUpperChunk("s1")
	f.update("c", "1", `{$set: {n: 1}}`)
	f.update("c", "3", `{$set: {n: 1}}`)
	want(t, task.MustStart(), "c update {_id: 1, k: 60, n: 1}", "c insert {_id: 3, k: 60, n: 1}", "c insert {_id: 4, k: 1}")
	f.moveUpperChunk("s0")
	f.update("c", "3", `{$set: {n: 2}}`)
	want(t, task, "c update {_id: 3, k: 60, n: 2}")
}

func transactionAcrossShards(t *testing.T, f *fixture) {
	f.moveUpperChunk("s1")
	f.insert("c", `{_id: 1, k: 1}, {_id: 2, k: 60}`)
	task := f.streaming(2, config{"poll.max.batch.size": 1})
	f.setInTransaction([2]bson.M{{"_id": 1}, {"n": 1}}, [2]bson.M{{"_id": 2}, {"n": 1}})
	first := task.Next(1)[0].Key.Data
	task.Stop()
	second := task.MustStart().Next(1)[0].Key.Data
	if keys := map[any]bool{first: true, second: true}; !keys[`{"_id": 1}`] || !keys[`{"_id": 2}`] {
		t.Errorf("the keys are %v and %v, want each _id without its shard key", first, second)
	}
	f.insert("c", `{_id: 3, k: 1}`)
	want(t, task, "c insert {_id: 3, k: 1}")
}

// The first updates make the old shard's events sort after the new one's insert.
func documentMovesToAnotherShard(t *testing.T, f *fixture) {
	f.moveUpperChunk("s1")
	f.insert("c", `{_id: 1, k: 1, n: 0}`)
	tasks := []*cdc.Task{
		f.streaming(1, nil),
		f.streaming(1, config{"change.stream.full.document": "default"}),
		f.streaming(1, config{"pipeline": `[{$match: {$or: [{"fullDocument.n": {$gte: 0}}, {operationType: {$ne: "insert"}}]}}]`}),
	}
	old := bson.M{"_id": 1, "k": 1}
	f.setInTransaction([2]bson.M{old, {"n": 1}}, [2]bson.M{old, {"n": 2}}, [2]bson.M{old, {"k": 60, "n": 3}})
	for _, task := range tasks {
		last := eventOf(t, task.Next(4)[3])
		if n, _ := last.Lookup("fullDocument", "n").AsInt64OK(); n != 3 {
			t.Errorf("the last event of the moved document is %s", last)
		}
	}
}

func shardKeyChangesWithinAShard(t *testing.T, f *fixture) {
	f.insert("c", `{_id: 1, k: 1}`)
	task := f.streaming(1, config{"publish.full.document.only": true})
	events := f.streaming(1, config{"change.stream.full.document": "updateLookup"})
	f.setInTransaction([2]bson.M{{"_id": 1, "k": 1}, {"k": 2}})
	want(t, events, "c update {_id: 1, k: 2}")
	if got := task.Next(1)[0].Value.Data; got != `{"_id": 1, "k": 2}` {
		t.Errorf("got %s", got)
	}
}

func droppedShardedCollectionIsRepaired(_ *testing.T, f *fixture) {
	f.moveUpperChunk("s1")
	f.insert("c", `{_id: 1, k: 1}, {_id: 2, k: 60}, {_id: 3, k: 60}`)
	m := f.startMirror(nil)
	m.awaitEqual("c")
	f.run(`{drop: "c"}`)
	f.insert("c", `{_id: 2, k: 1}, {_id: 4, k: 1}, {_id: 5, k: 1}`)
	m.awaitEqual("c")
}
