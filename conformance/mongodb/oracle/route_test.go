package oracle

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"

	"go.mongodb.org/mongo-driver/v2/bson"
)

type config = map[string]any

// The scopes of the source.
const (
	oneCollection = "collection"
	oneDatabase   = "database"
	deployment    = "deployment"
)

// The formats of keys and values.
const (
	defaultJSON  = "DefaultJson"
	extendedJSON = "ExtendedJson"
	rawBSON      = "bson"
)

// The ways in which an update travels.
const (
	deltas     = "deltas"
	lookup     = "updateLookup"
	postImages = "post-images"
	documents  = "documents" // without the event; the source looks them up
)

// route is how the documents of a seed travel.
type route struct {
	seed                   uint64
	scope, format, updates string
	collection             string // for the scope of one collection
	filtered               bool   // by a pipeline
	preImages              bool
	partitions, sinkTasks  int
	batch                  int
	replicatedTarget       bool
	copyPipeline           bool // the snapshot then keeps its first time
	interval               bool // the source commits by time
	twins                  bool // a deleted document may return under another form of its id
	skipsLoss              bool
	sharesSource           bool // with seeds that run at the same time
}

// newRoute returns a seed's route. Any twelve consecutive seeds have all pairs of a format and a way for updates.
func newRoute(seed uint64) route {
	random := rand.New(rand.NewPCG(seed, 1))
	r := route{
		seed: seed, format: []string{rawBSON, defaultJSON, extendedJSON}[seed%3], updates: []string{documents, deltas, lookup, postImages}[seed%4],
		scope: pick(random, oneCollection, oneDatabase, deployment), collection: pick(random, plain, folded, clustered),
		filtered: random.IntN(3) == 0, partitions: pick(random, 1, 3), sinkTasks: pick(random, 1, 3),
		batch: pick(random, 7, 12, 20), replicatedTarget: random.IntN(2) == 0,
	}
	r.preImages = r.updates == postImages && random.IntN(2) == 0
	r.copyPipeline, r.interval = random.IntN(4) == 0, random.IntN(4) == 0
	r.twins = r.partitions == 1 || r.followsTwins()
	return r
}

// followsTwins reports whether the sink can follow the forms of an id across partitions.
func (r route) followsTwins() bool { return r.replicatedTarget && r.updates != documents }

// steps returns the names under which the route is counted.
func (r route) steps() []string {
	steps := []string{"route: " + r.scope, "route: " + r.format, "route: " + r.updates}
	for name, set := range map[string]bool{
		"pipeline": r.filtered, "pre-images": r.preImages, "several partitions": r.partitions > 1, "several sink tasks": r.sinkTasks > 1,
		"replicated target": r.replicatedTarget, "copy pipeline": r.copyPipeline, "commit interval": r.interval,
		"forms of an id in several partitions": r.twins && r.partitions > 1,
	} {
		if set {
			steps = append(steps, "route: "+name)
		}
	}
	return steps
}

// namespace is a collection of the source.
type namespace struct{ DB, Coll string }

// topic returns the name of the collection's topic, which is also the name of its copy.
func (n namespace) topic() string { return n.DB + "." + n.Coll }

// database returns the name of a database of the seed. The narrower scopes are in "a", and the copies are in "copy".
func (r route) database(name string) string { return fmt.Sprint("seed", r.seed, name) }

func (r route) captures(n namespace) bool {
	return r.scope == deployment || n.DB == r.database("a") && (r.scope == oneDatabase || n.Coll == r.collection)
}

// secret is a field that the pipeline removes. No update touches it.
const secret = "secret"

// pipeline returns the source's stages. They drop the documents whose ids are dates, remove a field, and add one to the event.
func (r route) pipeline() bson.A {
	if !r.filtered {
		return bson.A{}
	}
	return bson.A{
		doc("$match", doc("documentKey._id", doc("$not", doc("$type", "date")))),
		doc("$project", doc("fullDocument."+secret, 0)),
		doc("$addFields", doc("origin", "oracle")),
	}
}

// copied returns the stages that make the expected copy of a collection.
func (r route) copied() bson.A {
	if !r.filtered {
		return bson.A{}
	}
	return bson.A{doc("$match", doc("_id", doc("$not", doc("$type", "date")))), doc("$project", doc(secret, 0))}
}

func (r route) sourceConfig(uri string) config {
	c := r.converterConfig()
	maps.Copy(c, config{
		"connector.class": "com.mongodb.kafka.connect.MongoSourceConnector", "connection.uri": uri, "startup.mode": "copy_existing",
		"poll.max.batch.size": r.batch, "poll.await.time.ms": 200,
		"topic.creation.default.partitions": r.partitions, "topic.creation.default.replication.factor": 1,
	})
	if r.scope != deployment {
		c["database"] = r.database("a")
	}
	if r.scope == oneCollection {
		c["collection"] = r.collection
	}
	stages := r.pipeline()
	if r.scope == deployment && r.sharesSource {
		stages = slices.Insert(stages, 0, any(doc("$match", doc("ns.db", doc("$in", bson.A{r.database("a"), r.database("b")})))))
		c["startup.mode.copy.existing.namespace.regex"] = "^" + r.database(`[ab]\.`)
	}
	if len(stages) > 0 {
		c["pipeline"] = relaxedJSON(stages)
	}
	if r.copyPipeline {
		c["startup.mode.copy.existing.pipeline"] = `[{"$match": {"_id": {"$exists": true}}}]`
	}
	if r.interval {
		c["transaction.boundary"], c["transaction.boundary.interval.ms"] = "interval", 20
	}
	if r.skipsLoss {
		c["mongo.errors.tolerance"], c["repair.mode"] = "all", "when_needed"
	}
	if r.preImages {
		c["change.stream.full.document.before.change"] = "required"
	}
	maps.Copy(c, map[string]config{
		rawBSON:      {"output.format.key": "bson", "output.format.value": "bson"},
		extendedJSON: {"output.json.formatter": "com.mongodb.kafka.connect.source.json.formatter.ExtendedJson"},
	}[r.format])
	maps.Copy(c, map[string]config{
		lookup:     {"change.stream.full.document": "updateLookup"},
		postImages: {"change.stream.full.document": "required"},
		documents:  {"publish.full.document.only": true, "publish.full.document.only.tombstone.on.delete": true},
	}[r.updates])
	return c
}

const deadLetters = "dead-letters"

func (r route) sinkConfig(uri string) config {
	c := r.converterConfig()
	maps.Copy(c, config{
		"connector.class": "com.mongodb.kafka.connect.MongoSinkConnector", "connection.uri": uri, "database": r.database("copy"),
		"topics.regex": `seed.*`, "tasks.max": r.sinkTasks, "consumer.override.metadata.max.age.ms": 300,
		"errors.tolerance": "all", "errors.deadletterqueue.topic.name": deadLetters, "errors.deadletterqueue.topic.replication.factor": 1,
		"errors.deadletterqueue.context.headers.enable": true,
	})
	if r.updates != documents {
		c["change.data.capture.handler"] = "com.mongodb.kafka.connect.sink.cdc.mongodb.ChangeStreamHandler"
		return c
	}
	maps.Copy(c, config{
		"document.id.strategy":                    "com.mongodb.kafka.connect.sink.processor.id.strategy.ProvidedInKeyStrategy",
		"document.id.strategy.overwrite.existing": true, "delete.on.null.values": true,
	})
	return c
}

func (r route) converterConfig() config {
	converter := "org.apache.kafka.connect.storage.StringConverter"
	if r.format == rawBSON {
		converter = "org.apache.kafka.connect.converters.ByteArrayConverter"
	}
	return config{"key.converter": converter, "value.converter": converter}
}
