package source

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/weirstream/weir/internal/schema/bsonjson"
	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/cdc"
)

// mirror runs a source and a sink that copy a fixture's database into another.
type mirror struct {
	*fixture
	worker *cdc.Worker
	kafka  *kgo.Client
	source config
	from   *mongo.Database // has the right answers
	hidden string          // a field that the pipeline removes
}

func (f *fixture) startMirror(more config) *mirror {
	const text, classes = "org.apache.kafka.connect.storage.StringConverter", "com.mongodb.kafka.connect.sink."
	m := &mirror{fixture: f, worker: cdc.StartWorker(f.t), from: f.Database, source: config{
		"connector.class": "mongodb-cdc", "connection.uri": f.server.URI(), "database": f.Name(), "startup.mode": "copy_existing",
		"poll.max.batch.size": 2, "key.converter": text, "value.converter": text,
	}}
	m.kafka = rig.NewClient(f.t, []string{m.worker.Broker})
	m.configure(more)
	sink := config{
		"connector.class": "mongodb", "connection.uri": f.server.URI(), "database": f.Name() + "_copy", "topics.regex": f.Name() + `\.[a-z]+`,
		"key.converter": text, "value.converter": text, "consumer.override.metadata.max.age.ms": 300,
	}
	if more["publish.full.document.only"] == nil {
		sink["change.data.capture.handler"] = classes + "cdc.mongodb.ChangeStreamHandler"
	} else {
		sink["document.id.strategy"], sink["delete.on.null.values"] = classes+"processor.id.strategy.ProvidedInKeyStrategy", true
	}
	m.worker.Create("sink", sink)
	return m
}

func (m *mirror) configure(more config) {
	maps.Copy(m.source, more)
	m.worker.Create("source", m.source)
}

func (m *mirror) rename(from, to string) {
	m.runIn("admin", `{renameCollection: "%s.%s", to: "%[1]s.%[3]s", dropTarget: true}`, m.Name(), from, to)
}

// documentsOf returns the documents of a collection as sorted text, without a field.
func documentsOf(ctx context.Context, c *mongo.Collection, without string) (all []string, err error) {
	cursor, err := c.Aggregate(ctx, bson.A{bson.M{"$unset": without}})
	for err == nil && cursor.Next(ctx) {
		all = append(all, cursor.Current.String())
	}
	slices.Sort(all)
	return all, err
}

// records returns the committed records of a collection's topic, which has one partition.
func (m *mirror) records(ctx context.Context, collection string) []*kgo.Record {
	log, err := rig.ReadLog(ctx, m.kafka, m.Name()+"."+collection, 0, true)
	if err != nil {
		return nil
	}
	return log.Records
}

// inTopic returns the documents that the last records of a topic have.
func (m *mirror) inTopic(ctx context.Context, collection string) []string {
	last := map[string]string{}
	for _, r := range m.records(ctx, collection) {
		value, _ := bsonjson.Parse(nil, r.Value)
		if operation := bsonjson.Field(value, "operationType"); r.Value != nil && operation.Type != 0 {
			value = bsonjson.Field(value, "fullDocument").Data
		}
		if delete(last, string(r.Key)); len(value) > 0 && r.Value != nil {
			last[string(r.Key)] = bson.Raw(value).String()
		}
	}
	return slices.Sorted(maps.Values(last))
}

func (m *mirror) holdsDocuments() bool {
	return m.source["change.stream.full.document"] != nil || m.source["publish.full.document.only"] != nil
}

// awaitEqual waits until the repairs have ended, and the copies of some collections are equal. So must be the topics, unless they have deltas.
func (m *mirror) awaitEqual(collections ...string) {
	m.t.Helper()
	rig.Eventually(m.t, "equal copies", func(ctx context.Context) error {
		status := m.worker.Status("source") + m.worker.Status("sink") //nolint:contextcheck // the rig uses the context of the test
		for _, name := range collections {
			want, err := documentsOf(ctx, m.from.Collection(name), cmp.Or(m.hidden, "none"))
			if err != nil {
				return err
			}
			got, err := documentsOf(ctx, m.Client().Database(m.Name()+"_copy").Collection(m.Name()+"."+name), "none")
			if err != nil {
				return err
			}
			if !slices.Equal(got, want) {
				return fmt.Errorf("the copy of %s has %v, want %v: %s", name, got, want, status)
			}
			if got := m.inTopic(ctx, name); m.holdsDocuments() && !slices.Equal(got, want) {
				return fmt.Errorf("the topic of %s has %v, want %v: %s", name, got, want, status)
			}
		}
		_, offsets := m.worker.Request(http.MethodGet, "/connectors/source/offsets", nil) //nolint:contextcheck // see above
		if strings.Contains(status, "data_differs") || strings.Contains(status, "FAILED") || strings.Contains(offsets, `"repairs"`) {
			return fmt.Errorf("%s %s", status, offsets)
		}
		return nil
	})
}

func TestChangesWithoutEventsAreRepaired(t *testing.T) {
	for name, c := range map[string]config{
		"deltas":    nil,
		"created":   {"topic.creation.default.partitions": 1, "topic.creation.default.replication.factor": 1},
		"lookup":    {"change.stream.full.document": "updateLookup"},
		"documents": {"publish.full.document.only": true, "publish.full.document.only.tombstone.on.delete": true},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.insert("a", `{_id: 1, secret: 1}, {_id: "b"}, {_id: NumberLong(3)}, {_id: {k: 4}}, {_id: ObjectId("000000000000000000000005")}`)
			f.insert("b", `{_id: 1, n: 1, secret: 2}, {_id: 6, n: 1}, {_id: 7, n: 1}`)
			f.insert("e", `{_id: 1}, {_id: 2}, {_id: 3}`)
			m := f.startMirror(c)
			m.awaitEqual("a", "b", "e")

			m.rename("b", "a")
			f.update("a", "7", `{$inc: {n: 1}}`) // the copy does not have the document yet
			f.run(`{drop: "e"}`)
			f.insert("e", `{_id: 2, n: 1}, {_id: NumberLong(3)}`) // the delete of the key 3 would remove the latter
			m.awaitEqual("a", "b", "e")

			f.run(`{cloneCollectionAsCapped: "a", toCollection: "clone", size: 4096}`)
			f.run(`{aggregate: "a", pipeline: [{$match: {n: 1}}, {$out: "e"}], cursor: {}}`)
			m.worker.Kill()
			m.worker.Start()
			m.awaitEqual("a", "clone", "e")

			m.hidden = "secret"
			m.configure(config{"pipeline": `[{$unset: "fullDocument.secret"}]`})
			m.awaitEqual("a", "clone", "e")

			f.run(`{dropDatabase: 1}`)
			m.awaitEqual("a", "clone", "e")
			invalidated := slices.ContainsFunc(m.records(t.Context(), "a"), func(r *kgo.Record) bool { return strings.Contains(string(r.Value), "invalidate") })
			if invalidated == m.holdsDocuments() {
				t.Errorf("the topic has an event of the type invalidate: %v; want one only in place of deletes", invalidated)
			}
			configs, err := kadm.NewClient(m.kafka).DescribeTopicConfigs(t.Context(), f.Name()+".a")
			compacted := err == nil && slices.ContainsFunc(configs[0].Configs, func(c kadm.Config) bool { return c.MaybeValue() == "compact" })
			if err != nil || compacted != m.holdsDocuments() {
				t.Errorf("the topic is compacted: %v, %v", compacted, err)
			}
		})
	}
}

func TestRepairSendsOnlyWhatDiffers(t *testing.T) {
	f := newFixture(t)
	f.insert("a", `{_id: 1}, {_id: 2}, {_id: 3}, {_id: 4}`)
	f.insert("b", `{_id: 1}, {_id: 2}`)
	m := f.startMirror(config{"change.stream.full.document": "updateLookup", "collection": "a"})
	f.update("a", "2", `{$set: {n: 1}}`)
	f.run(`{delete: "a", deletes: [{q: {_id: 4}, limit: 1}]}`)
	m.awaitEqual("a")
	before := len(m.records(t.Context(), "a"))

	f.run(`{aggregate: "a", pipeline: [{$match: {_id: {$ne: 3}}}, {$out: "a"}], cursor: {}}`)
	m.awaitEqual("a")
	m.worker.Request(http.MethodPut, "/connectors/source/stop", nil)
	rig.Wait(t, "the stop", func() bool { return strings.Contains(m.worker.Status("source"), `"tasks":[]`) })
	f.run(`{delete: "a", deletes: [{q: {_id: 1}, limit: 1}]}`)
	m.configure(config{"collection": ""})
	m.worker.Request(http.MethodPut, "/connectors/source/resume", nil)
	m.awaitEqual("a", "b")
	if got := m.records(t.Context(), "a")[before:]; len(got) != 2 {
		t.Errorf("got %q, want two deletes", cdc.FormatRecords(got))
	}
}

func TestAnArchiveFollowsASwapButKeepsADroppedCollection(t *testing.T) {
	f := newFixture(t)
	for _, name := range []string{"a", "b"} {
		f.insert(name, `{_id: 1}, {_id: 2}`)
	}
	m := f.startMirror(config{"change.stream.full.document": "updateLookup", "repair.mode": "archive"})
	m.awaitEqual("a", "b")
	f.run(`{aggregate: "a", pipeline: [{$match: {_id: 2}}, {$out: "a"}], cursor: {}}`)
	m.awaitEqual("a")

	f.run(`{drop: "b"}`)
	f.run(`{aggregate: "a", pipeline: [{$out: "b"}], cursor: {}}`)                     // its repair would delete the dropped documents too
	f.run(`{aggregate: "a", pipeline: [{$match: {_id: 0}}, {$out: "a"}], cursor: {}}`) // repairs run in the order of their gaps
	rig.Wait(t, "the repair of a", func() bool { return len(m.inTopic(t.Context(), "a")) == 0 })
	if got, status := m.inTopic(t.Context(), "b"), m.worker.Status("source"); len(got) != 2 || !strings.Contains(status, "repair.mode is archive") {
		t.Errorf("the topic has %v, and the status is %s", got, status)
	}
}

func TestAnotherServerEmptiesNoCopyUnasked(t *testing.T) {
	f := newFixture(t)
	f.insert("a", `{_id: 1}, {_id: 2}`)
	f.insert("b", `{_id: 1}`)
	m := f.startMirror(config{"change.stream.full.document": "updateLookup"})
	m.awaitEqual("a", "b")
	other := rig.StartMongoDB(t, 1)
	if _, err := other.Client.Database(f.Name()).Collection("a").InsertOne(t.Context(), bson.M{"_id": 2}); err != nil {
		t.Fatal(err)
	}
	m.configure(config{"connection.uri": other.URI(), "pipeline": `[{$unset: "none"}]`})
	rig.Wait(t, "the failure", func() bool { return strings.Contains(m.worker.Status("source"), "changes_lost") })
	if got := m.inTopic(t.Context(), "a"); len(got) != 2 {
		t.Errorf("the topic has %v", got)
	}
	m.from = other.Client.Database(f.Name())
	m.configure(config{"repair.mode": "when_needed"})
	m.awaitEqual("a", "b")
	if got := m.records(t.Context(), "a"); len(got) != 3 {
		t.Errorf("got %q, want two inserts and a delete", cdc.FormatRecords(got))
	}
}

func TestACloneIsRepairedWhenItIsFull(t *testing.T) {
	f := newFixture(t)
	f.insert("a", `{_id: "first"}, {_id: "last"}`)
	m := f.startMirror(config{"change.stream.full.document": "updateLookup"})
	m.awaitEqual("a")

	// The server holds the clone between its event and its first document, until the source has looked at it or waits for it.
	clone := f.Name() + ".clone"
	f.run(`{profile: 2}`)
	f.runIn("admin", `{configureFailPoint: "hangAfterCollectionInserts", mode: "alwaysOn", data: {collectionNS: %q, first_id: "first"}}`, clone)
	release := sync.OnceFunc(func() { f.runIn("admin", `{configureFailPoint: "hangAfterCollectionInserts", mode: "off"}`) })
	defer release()
	cloned := make(chan error, 1)
	go func() {
		command := bson.D{{Key: "cloneCollectionAsCapped", Value: "a"}, {Key: "toCollection", Value: "clone"}, {Key: "size", Value: 4096}}
		cloned <- f.RunCommand(t.Context(), command).Err()
	}()
	rig.Wait(t, "the source's look at the clone", func() bool {
		waiting, err := f.Client().Database("admin").Aggregate(t.Context(), bson.A{
			bson.M{"$currentOp": bson.M{}}, bson.M{"$match": bson.M{"ns": bson.M{"$regex": "^" + f.Name()}, "waitingForLock": true}},
		})
		return err == nil && waiting.Next(t.Context()) || f.Collection("system.profile").FindOne(t.Context(), bson.M{"ns": clone, "op": "query"}).Err() == nil
	})
	release()
	if err := <-cloned; err != nil {
		t.Fatal(err)
	}
	m.awaitEqual("a", "clone")
}

func TestACappedCollectionMayBeGoneWhenItsEventIsRead(t *testing.T) {
	f := newFixture(t)
	f.insert("a", `{_id: 1}`)
	task := f.streaming(1, nil)
	task.Stop()
	for _, name := range []string{"gone", "view"} {
		f.run(`{create: %q, capped: true, size: 4096}`, name)
		f.run(`{drop: %q}`, name)
	}
	f.run(`{create: "view", viewOn: "a", pipeline: []}`)
	f.insert("a", `{_id: 2}`)
	want(t, task.MustStart(), "gone drop", "view drop", "a insert {_id: 2}")
}
