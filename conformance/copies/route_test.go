package copies

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
)

type config = map[string]any

// route is how the rows of a seed travel.
type route struct {
	mode       string // capture, or a mode of the JDBC source
	converter  string
	schemaless bool   // as in MySQL's quick start, which has no sink
	flattened  string // the connector that reduces events to rows; the sink is then of Confluent's class
	topics     string // why they do not hold every row, or ""
	partitions int    // of each topic
	capitals   bool   // in the names of tables and columns
	unattended bool   // only migrations at which no task may stop

	manual       bool // the class names and keys of "Copy a table", and not just those that are required
	smallChunks  bool // a repair takes long enough for a kill
	outbox       bool
	losesHistory bool // the source has a server to itself
	whenNeeded   bool

	documents   bool // the copy is in MongoDB
	otherTarget bool // the copy is on another kind of SQL server
}

const (
	capture    = "capture"
	jsonSchema = "io.confluent.connect.json.JsonSchemaConverter"

	expiring  = "expiring topics"
	plainKeys = "transformed keys"
	older     = "older topics"
)

var converters = []string{
	"org.apache.kafka.connect.json.JsonConverter", "io.confluent.connect.avro.AvroConverter",
	"io.confluent.connect.protobuf.ProtobufConverter", jsonSchema,
}

func newRoute(seed uint64) route {
	r := captureRoute(seed)
	if seed%7 == 0 {
		mode := []string{"bulk", "incrementing", "timestamp", "timestamp+incrementing"}[(seed/7+seed/28)%4]
		return route{mode: mode, converter: r.converter, flattened: "source", partitions: r.partitions, capitals: r.capitals, unattended: r.unattended}
	}
	return r
}

// captureRoute lets the remainders of the seed choose, so that a few seeds in a row cover much.
func captureRoute(seed uint64) route {
	random := rand.New(rand.NewPCG(seed, 1))
	r := route{
		mode: capture, converter: converters[seed%4], flattened: pick(random, []string{"", "", "", "", "sink", "source"}),
		partitions: pick(random, []int{1, 3}), capitals: random.IntN(3) == 0, unattended: random.IntN(4) == 0, manual: random.IntN(2) == 0,
	}
	switch {
	case seed%5 == 0:
		r.losesHistory, r.whenNeeded = true, seed%25 == 0
	case seed%12 == 4:
		r.schemaless, r.flattened, r.manual = true, "source", true
	default:
		r.smallChunks, r.outbox = seed%5 < 3, seed%5 == 3
	}
	if seed%3 == 0 {
		r.topics = pick(random, []string{expiring, expiring, plainKeys})
	}
	return r
}

func (r route) hasTimestamps() bool { return strings.HasPrefix(r.mode, "timestamp") }

func (r route) seesUpdates() bool { return r.mode != "incrementing" }

func (r route) usesRegistry() bool { return r.converter != converters[0] }

// keepsRows reports whether the topics must hold every row.
func (r route) keepsRows() bool { return r.mode == capture && r.topics == "" }

// steps returns the names under which the route is counted.
func (r route) steps() []string {
	steps := []string{"source " + r.mode, r.converter[strings.LastIndexByte(r.converter, '.')+1:]}
	for name, set := range map[string]bool{
		"flattened by the " + r.flattened: r.flattened != "", "capitals": r.capitals, "unattended": r.unattended, "schemaless": r.schemaless,
		"several partitions": r.partitions > 1, r.topics: r.topics != "", "when_needed": r.whenNeeded,
	} {
		if set {
			steps = append(steps, name)
		}
	}
	return steps
}

const (
	captured     = `[tT]\d+`                    // the names of the tables that the source has from the start
	copiedTopics = `db\..*\.` + captured + `x?` // also those of the tables that are added to its list
)

// namespace returns the schema or the database that qualifies a table's name.
func (d *database) namespace() string { return d.either("public", d.name) }

func (d *database) topicPrefix() string {
	if d.mode != capture {
		return "db.jdbc."
	}
	return "db." + d.namespace() + "."
}

func (s *site) sourceConfig() config {
	c := s.converterConfig()
	if s.mode != capture {
		maps.Copy(c, s.pollConfig())
		return c
	}
	maps.Copy(c, s.captureConfig())
	if s.topics == expiring {
		const prefix = "topic.creation.default."
		c[prefix+"partitions"], c[prefix+"replication.factor"], c[prefix+"cleanup.policy"] = s.partitions, 1, "delete"
	}
	if s.whenNeeded {
		c["snapshot.mode"] = "when_needed"
	}
	if s.smallChunks {
		c["incremental.snapshot.chunk.size"] = 3
	}
	s.addSourceTransforms(c)
	return c
}

func (s *site) addSourceTransforms(c config) {
	if s.flattened == "source" {
		addTransform(c, "row", "io.debezium.transforms.ExtractNewRecordState", config{"add.fields": "op"})
	}
	if s.topics == plainKeys {
		addTransform(c, "key", "org.apache.kafka.connect.transforms.ExtractField$Key", config{"field": id})
	}
	if !s.outbox {
		return
	}
	c["predicates"], c["predicates.events.pattern"] = "events", ".*outbox.*"
	c["predicates.events.type"] = "org.apache.kafka.connect.transforms.predicates.TopicNameMatches"
	for _, name := range []string{"row", "key"} {
		if c["transforms."+name+".type"] != nil {
			c["transforms."+name+".predicate"], c["transforms."+name+".negate"] = "events", true
		}
	}
	addTransform(c, "outbox", "io.debezium.transforms.outbox.EventRouter", config{"predicate": "events"})
}

func addTransform(c config, name, class string, keys config) {
	if earlier, ok := c["transforms"].(string); ok {
		c["transforms"] = earlier + "," + name
	} else {
		c["transforms"] = name
	}
	c["transforms."+name+".type"] = class
	for key, value := range keys {
		c["transforms."+name+"."+key] = value
	}
}

func (s *site) pollConfig() config {
	c := config{
		"connector.class": "io.confluent.connect.jdbc.JdbcSourceConnector", "mode": s.mode, "connection.user": s.server.Admin,
		"connection.url": fmt.Sprintf("jdbc:%s://127.0.0.1:%s/%s", s.server.Scheme, s.server.Port, s.name), "topic.prefix": s.topicPrefix(),
		"table.include.list": `.*\.` + captured, "key.mode": "primary_key", "poll.interval.ms": 500, "table.poll.interval.ms": 1000,
	}
	if strings.HasSuffix(s.mode, "incrementing") {
		c["incrementing.column.name"] = id
	}
	if s.hasTimestamps() {
		c["timestamp.column.name"] = updated
	}
	return c
}

func (s *site) captureConfig() config {
	tables := s.namespace() + `\.` + captured
	for _, name := range s.listed {
		tables += "," + s.namespace() + "." + name
	}
	if s.outbox {
		tables += "," + s.namespace() + ".outbox"
	}
	c := config{
		"connector.class":   s.either("io.debezium.connector.postgresql.PostgresConnector", "io.debezium.connector.mysql.MySqlConnector"),
		"database.hostname": "127.0.0.1", "database.port": s.server.Port, "database.user": s.server.Admin, "topic.prefix": "db",
		"table.include.list": tables,
	}
	if s.manual {
		c["connector.class"] = s.either("postgres-cdc", "mysql-cdc")
	}
	switch {
	case !s.isPostgres() && s.documents: // the seeds share their servers
		c["database.server.id"] = 5001 + 2*s.seed
	case !s.isPostgres():
		c["database.server.id"] = 5000 + 2*s.seed
	case s.manual:
		c["publication.autocreate.mode"], c["publication.name"] = "filtered", s.name
		fallthrough
	default:
		c["database.dbname"], c["slot.name"] = s.name, s.name
	}
	return c
}

// sinkConfig returns the configuration of a sink. It looks for new topics more often than every five minutes.
func (s *site) sinkConfig(name string) config {
	c := s.converterConfig()
	if s.documents {
		maps.Copy(c, s.mongoSinkConfig(name))
		return c
	}
	maps.Copy(c, config{
		"topics.regex": copiedTopics, "consumer.override.metadata.max.age.ms": 500, "insert.mode": "upsert", "connection.user": s.target.Admin,
		"connection.url": fmt.Sprintf("jdbc:%s://127.0.0.1:%s/%s", s.target.Scheme, s.target.Port, s.copyName(name)),
	})
	if s.manual || s.flattened != "" {
		c["delete.enabled"] = true
	}
	keyFields := "primary.key.fields"
	if s.flattened == "" {
		maps.Copy(c, config{
			"connector.class": "io.debezium.connector.jdbc.JdbcSinkConnector", "collection.name.format": "${source.table}",
			"primary.key.mode": "record_key", "schema.evolution": "basic", "quote.identifiers": true,
		})
	} else {
		keyFields = "pk.fields"
		maps.Copy(c, config{
			"connector.class": "io.confluent.connect.jdbc.JdbcSinkConnector", "pk.mode": "record_key", "auto.create": true, "auto.evolve": true,
		})
		if s.flattened == "sink" {
			addTransform(c, "row", "io.debezium.transforms.ExtractNewRecordState", nil)
		}
		addTransform(c, "table", "org.apache.kafka.connect.transforms.RegexRouter", config{"regex": `.*\.(.*)`, "replacement": "$1"})
	}
	if s.topics == plainKeys {
		c[keyFields] = id
	}
	return c
}

// converterConfig returns the keys for all connectors.
func (s *site) converterConfig() config {
	c := config{}
	for _, part := range []string{"key.converter", "value.converter"} {
		if c[part] = s.converter; s.usesRegistry() {
			c[part+".schema.registry.url"] = s.registryURL
		}
		if s.converter == jsonSchema { // the registry refuses a new property in an open object
			c[part+".object.additional.properties"] = false
		}
		if s.schemaless {
			c[part+".schemas.enable"] = false
		}
	}
	return c
}
