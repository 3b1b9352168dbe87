package copies

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
)

// TestCopyOfMongoDBEqualsSource drops, renames and replaces collections. The collection of a name that is gone must be empty.
func TestCopyOfMongoDBEqualsSource(t *testing.T) {
	t.Parallel()
	mongoDB.Use(t)
	count := newCounter(t)
	for seed := *first; seed < *first+*seeds; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			startStore(t, seed, count).play()
		})
	}
}

// The forms of the records.
const (
	deltas    = "events with changed fields"
	lookups   = "events with full documents"
	documents = "documents alone"
)

// store is a database of MongoDB with its connectors.
type store struct {
	*bench
	rand         *rand.Rand
	count        func(step string)
	form         string
	source, copy *mongo.Database
	captured     []string
	script       []string
	lastID       int
}

var collections = []string{"a", "b", "c"}

func startStore(t *testing.T, seed uint64, count func(step string)) *store {
	t.Helper()
	s := &store{
		bench: startBench(t, "", 1+2*int(seed%2)), rand: rand.New(rand.NewPCG(seed, 2)), count: count, form: []string{deltas, lookups, documents}[seed%3],
		source: mongoDB.Client.Database(fmt.Sprint("store", seed)), copy: mongoDB.Client.Database(fmt.Sprint("store", seed, "_copy")), captured: collections,
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("%s of %v: %s", s.form, s.captured, strings.Join(s.script, ", "))
		}
	})
	count(s.form)
	for _, name := range collections {
		s.write(name)
	}
	const text, sinkPackage = "org.apache.kafka.connect.storage.StringConverter", "com.mongodb.kafka.connect.sink."
	common := config{"connection.uri": mongoDB.URI(), "key.converter": text, "value.converter": text}
	source := config{"connector.class": "mongodb-cdc", "database": s.source.Name(), "startup.mode": "copy_existing"}
	sink := config{
		"connector.class": "com.mongodb.kafka.connect.MongoSinkConnector", "database": s.copy.Name(), "topics.regex": `store\d+\..*`,
		"consumer.override.metadata.max.age.ms": 500, "change.data.capture.handler": sinkPackage + "cdc.mongodb.ChangeStreamHandler",
	}
	switch s.form {
	case lookups:
		source["change.stream.full.document"] = "updateLookup"
	case documents:
		source["publish.full.document.only"], source["publish.full.document.only.tombstone.on.delete"] = true, true
		sink["document.id.strategy"], sink["delete.on.null.values"] = sinkPackage+"processor.id.strategy.ProvidedInKeyStrategy", true
		delete(sink, "change.data.capture.handler")
	}
	if seed%4 == 0 {
		source["collection"], s.captured = collections[0], collections[:1]
		count("one collection")
	}
	for name, c := range map[string]config{"source": source, "sink": sink} {
		maps.Copy(c, common)
		s.configure(name, c)
	}
	return s
}

func (s *store) play() {
	running := true
	for range *length / 2 {
		step, from, to := "write", pick(s.rand, collections), pick(s.rand, collections)
		switch n := s.rand.IntN(12); {
		case n < 4:
			s.write(from)
		case n < 9:
			step = s.replace(from, to)
		case !running:
			step, running = "start", true
			s.worker.Start()
		case n == 9:
			step, running = "kill", false
			s.worker.Kill()
		default:
			step = "comparison"
			s.await(s.difference)
		}
		s.count(step)
		s.script = append(s.script, fmt.Sprintf("%s (%s %s)", step, from, to))
	}
	if !running {
		s.worker.Start()
	}
	s.await(s.difference)
}

func (s *store) write(name string) {
	ctx, c := s.test.Context(), s.source.Collection(name)
	for range 3 {
		s.lastID++
		_, err := c.UpdateByID(ctx, 1+s.rand.IntN(12), bson.M{"$set": bson.M{"n": s.lastID}}, options.UpdateOne().SetUpsert(true))
		s.check(err)
	}
	_, err := c.DeleteOne(ctx, bson.M{"_id": 1 + s.rand.IntN(12)})
	s.check(err)
}

// replace changes collections without an event for each document, and returns the name of the step.
func (s *store) replace(from, to string) string {
	ctx := s.test.Context()
	steps := slices.DeleteFunc([]string{"drop", "drop", "rename", "rename", "out", "out", "drop-database"}, func(step string) bool { return !isChosen(step) })
	if len(steps) == 0 {
		return "no migration"
	}
	step := pick(s.rand, steps)
	switch {
	case step == "drop":
		s.check(s.source.Collection(from).Drop(ctx))
	case step == "drop-database":
		s.check(s.source.Drop(ctx))
	case step == "rename" && from != to:
		s.write(from)
		s.check(mongoDB.Client.Database("admin").RunCommand(ctx, bson.D{
			{Key: "renameCollection", Value: s.source.Name() + "." + from}, {Key: "to", Value: s.source.Name() + "." + to}, {Key: "dropTarget", Value: true},
		}).Err())
	default:
		step = "out"
		_, err := s.source.Collection(from).Aggregate(ctx, bson.A{bson.M{"$match": bson.M{"_id": bson.M{"$ne": 1 + s.rand.IntN(12)}}}, bson.M{"$out": to}})
		s.check(err)
	}
	return step
}

func (s *store) difference() string {
	for name := range s.connectors {
		if task := s.task(name); task.State == "FAILED" {
			s.test.Fatalf("%s should not have stopped: %+v", name, task)
		}
	}
	for _, name := range s.captured {
		topic, want := s.source.Name()+"."+name, s.documents(s.source.Collection(name))
		if s.form != deltas {
			if got := s.documentsInTopic(topic); !slices.Equal(got, want) {
				return fmt.Sprintf("topic %s has\n%v, and its collection\n%v", topic, got, want)
			}
		}
		if got := s.documents(s.copy.Collection(topic)); !slices.Equal(got, want) {
			return fmt.Sprintf("the copy of %s has\n%v, and the source\n%v", name, got, want)
		}
	}
	return ""
}

// item is all that a document has.
type item struct {
	ID int `bson:"_id"`
	N  int `bson:"n"`
}

func sorted(items []item) []item {
	return slices.SortedFunc(slices.Values(items), func(a, b item) int { return a.ID - b.ID })
}

func (s *store) documents(c *mongo.Collection) (all []item) {
	cursor, err := c.Find(s.test.Context(), bson.D{})
	s.check(err)
	s.check(cursor.All(s.test.Context(), &all))
	return sorted(all)
}

// documentsInTopic returns the documents in the last records of their keys. An event about a whole collection has none.
func (s *store) documentsInTopic(name string) (all []item) {
	t := s.readTopic(name)
	if t.name != "" && !t.compacted && s.form == documents {
		s.test.Fatalf("topic %s is not compacted, so it will lose documents", name)
	}
	for _, r := range t.lastRecords() {
		var event struct {
			Document *item `bson:"fullDocument"`
		}
		switch {
		case r.Value == nil:
		case s.form == documents:
			event.Document = &item{}
			s.check(bson.UnmarshalExtJSON(r.Value, false, event.Document))
		default:
			s.check(bson.UnmarshalExtJSON(r.Value, false, &event))
		}
		if event.Document != nil {
			all = append(all, *event.Document)
		}
	}
	return sorted(all)
}
