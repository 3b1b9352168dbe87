package streams

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	connector "github.com/weirstream/weir/connect/connectors/mongodb"
	"github.com/weirstream/weir/internal/testing/testkit"
	"github.com/weirstream/weir/schema/mongodb"
	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/streamstest"
	"github.com/weirstream/weir/weirtest"
	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/weirstream/weir/conformance/rig"
)

type config = map[string]string

// configurations returns the settings of the sources by name. Those that look documents up have "lookup" in it.
func configurations() map[string]config {
	const formatters = "com.mongodb.kafka.connect.source.json.formatter."
	converter := func(class string) config { return config{"key.converter": class, "value.converter": class} }
	noEnvelope := converter("org.apache.kafka.connect.json.JsonConverter")
	maps.Copy(noEnvelope, config{"key.converter.schemas.enable": "false", "value.converter.schemas.enable": "false"})
	parts := map[string]config{
		"envelope": nil, "json": noEnvelope, "string": converter("org.apache.kafka.connect.storage.StringConverter"),
		"bytes":    converter("org.apache.kafka.connect.converters.ByteArrayConverter"),
		"extended": {"output.json.formatter": formatters + "ExtendedJson"}, "simplified": {"output.json.formatter": formatters + "SimplifiedJson"},
		"bson": {"output.format.key": "bson", "output.format.value": "bson"}, "schema": {"output.format.value": "schema"},
		"inferred": {"output.format.value": "schema", "output.schema.infer.value": "true"},
		"key": {
			"output.format.key": "schema",
			"output.schema.key": `{"type": "record", "name": "key", "fields": [{"name": "documentKey._id", "type": ["string", "null"]}]}`,
		},
		"lookup": {"change.stream.full.document": "updateLookup"}, "expanded": {"change.stream.show.expanded.events": "true"},
		"images":    {"change.stream.full.document": "required", "change.stream.full.document.before.change": "required"},
		"documents": {"publish.full.document.only": "true", "publish.full.document.only.tombstone.on.delete": "true"},
	}
	all := map[string]config{}
	for name := range strings.FieldsSeq(`envelope json string-extended string-simplified envelope-simplified-expanded bytes-bson envelope-bson json-bson
		envelope-schema-key json-schema-simplified envelope-inferred envelope-inferred-simplified-key envelope-lookup envelope-schema-lookup string-images
		string-documents-lookup envelope-inferred-documents-lookup`) {
		all[name] = config{}
		for part := range strings.SplitSeq(name, "-") {
			maps.Copy(all[name], parts[part])
		}
	}
	return all
}

// The ids of the documents that mark the end of the snapshot and of the changes.
const copied, finished = 1000, 1001

func TestTableEqualsCollection(t *testing.T) {
	testkit.Soak(t, "a seed takes ten seconds, and schema/mongodb has a model of the table")
	server := rig.StartMongoDB(t, 1)
	for seed := range uint64(10) {
		t.Run(fmt.Sprint("seed", seed), func(t *testing.T) { runSeed(t, server, seed) })
	}
}

func runSeed(t *testing.T, server *rig.MongoDB, seed uint64) {
	const documents = 8
	database := server.Client.Database(fmt.Sprint("seed", seed))
	must(t, database.CreateCollection(t.Context(), "c", options.CreateCollection().SetChangeStreamPreAndPostImages(bson.M{"enabled": true})))
	w := &workload{rand.New(rand.NewPCG(seed, 0)), t, database.Collection("c"), documentShape(), map[int64][]*row{}}
	for id := range int64(documents / 2) {
		w.write(id)
	}
	w.write(copied)
	connectors, topics := configurations(), []string{}
	for name, c := range connectors {
		maps.Copy(c, config{
			"connector.class": "mongodb-cdc", "connection.uri": server.URI(), "database": database.Name(), "collection": "c",
			"startup.mode": "copy_existing", "topic.namespace.map": fmt.Sprintf(`{"*": %q}`, name),
		})
		topics = append(topics, name)
	}
	cluster := weirtest.Start(t, weirtest.Topics(topics...), weirtest.Worker(connectors, connector.Source()))
	r := newReader(t, cluster.Brokers, topics)
	r.readUntil(copied)
	for i := range 300 {
		if w.write(w.Int64N(documents)); i == 100 {
			must(t, database.RunCommand(t.Context(), bson.D{
				{Key: "createIndexes", Value: "c"}, {Key: "indexes", Value: bson.A{bson.M{"name": "count", "key": bson.M{"count": 1}}}},
			}).Err())
		}
	}
	w.write(finished)
	r.readUntil(finished)
	for name, records := range r.records {
		compare(t, name, runTable(t, name, records), w.history)
	}
	for _, feature := range []string{`"newSize"`, `"disambiguatedPaths": {"`, `"removedFields": ["`} {
		if !slices.ContainsFunc(r.records["string-extended"], func(r *kgo.Record) bool { return strings.Contains(string(r.Value), feature) }) {
			t.Errorf("no event has %s", feature)
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// reader collects the records of all topics.
type reader struct {
	t       *testing.T
	client  *kgo.Client
	topics  []string
	records map[string][]*kgo.Record
}

func newReader(t *testing.T, brokers, topics []string) *reader {
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.ConsumeTopics(topics...), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	must(t, err)
	t.Cleanup(client.Close)
	return &reader{t, client, topics, map[string][]*kgo.Record{}}
}

// readUntil reads until each topic has had a key.
func (r *reader) readUntil(id int64) {
	ctx, cancel := context.WithTimeout(r.t.Context(), time.Minute)
	defer cancel()
	keys := mongodb.Key[int64]()
	for waiting := slices.Clone(r.topics); len(waiting) > 0; {
		fetches := r.client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			r.t.Fatalf("waiting for document %d in %v: %v", id, waiting, err)
		}
		for _, record := range fetches.Records() {
			r.records[record.Topic] = append(r.records[record.Topic], record)
			if key, _ := keys.Decode(record.Topic, record.Key); key == id {
				waiting = slices.DeleteFunc(waiting, func(topic string) bool { return topic == record.Topic })
			}
		}
	}
}

// runTable returns the states that each row of a topic's table has had.
func runTable(t *testing.T, topic string, records []*kgo.Record) map[int64][]*row {
	history, b := map[int64][]*row{}, streams.NewBuilder()
	table := streams.TableFromChanges(b, topic, mongodb.Key[int64](), mongodb.Serde[mongodb.Change[row]]())
	streams.MapNullable(table.ToStream(), func(id int64, r row, ok bool) (row, bool) {
		history[id] = append(history[id], map[bool]*row{true: &r}[ok])
		return r, ok
	})
	topology, err := b.Build()
	must(t, err)
	d, err := streamstest.New(topology)
	must(t, err)
	defer d.Close()
	for _, r := range records {
		m := streams.Message{Topic: topic, Key: r.Key, Value: r.Value}
		for _, h := range r.Headers {
			m.Headers = append(m.Headers, streams.Header{Key: h.Key, Value: h.Value})
		}
		if err := d.PipeMessage(m); err != nil {
			t.Errorf("%s: %v\n%s", topic, err, r.Value)
			break
		}
	}
	return history
}

func compare(t *testing.T, name string, table, collection map[int64][]*row) {
	same := func(a, b *row) bool { return reflect.DeepEqual(a, b) }
	for id, want := range collection {
		got := slices.CompactFunc(append([]*row{nil}, table[id]...), same)
		want = slices.CompactFunc(append([]*row{nil}, want...), same)
		if strings.Contains(name, "lookup") {
			got, want = got[len(got)-1:], want[len(want)-1:]
		}
		for i := range min(len(got), len(want)) {
			if !same(got[i], want[i]) {
				t.Errorf("%s: state %d of document %d:\ngot  %+v\nwant %+v", name, i, id, got[i], want[i])
				return
			}
		}
		if len(got) != len(want) {
			t.Errorf("%s: document %d has had %d states, want %d", name, id, len(got), len(want))
		}
	}
}
