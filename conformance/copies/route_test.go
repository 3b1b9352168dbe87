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
	flattened  bool // the sink is of Confluent's class, which does not read change events
	capitals   bool // in the names of tables and columns
	partitions int  // of each topic
	unattended bool // only migrations that must be followed without help
	documents  bool // the copy is in MongoDB
}

const (
	capture    = "capture"
	jsonSchema = "io.confluent.connect.json.JsonSchemaConverter"
)

var converters = []string{
	"org.apache.kafka.connect.json.JsonConverter", "io.confluent.connect.avro.AvroConverter",
	"io.confluent.connect.protobuf.ProtobufConverter", jsonSchema,
}

func newRoute(seed uint64) route {
	random := rand.New(rand.NewPCG(seed, 1))
	r := route{mode: capture, converter: converters[seed%4], capitals: random.IntN(3) == 0, unattended: random.IntN(4) == 0}
	if r.flattened = random.IntN(3) == 0; seed%3 == 0 {
		r.mode, r.flattened = pick(random, []string{"bulk", "incrementing", "timestamp", "timestamp+incrementing"}), true
	}
	r.partitions = pick(random, []int{1, 3})
	return r
}

func (r route) hasTimestamps() bool { return strings.HasPrefix(r.mode, "timestamp") }

func (r route) seesUpdates() bool { return r.mode != "incrementing" }

// steps returns the names under which the route is counted.
func (r route) steps() []string {
	steps := []string{"source " + r.mode, r.converter[strings.LastIndexByte(r.converter, '.')+1:]}
	for name, set := range map[string]bool{
		"flattened": r.flattened, "capitals": r.capitals, "unattended": r.unattended, "several partitions": r.partitions > 1,
	} {
		if set {
			steps = append(steps, name)
		}
	}
	return steps
}

const captured = `[tT]\d+` // the names of the tables

func (d *database) url(name string) string {
	return fmt.Sprintf("jdbc:%s://127.0.0.1:%s/%s", d.server.Scheme, d.server.Port, name)
}

// sourceConfig returns the configuration of the source connector.
func (d *database) sourceConfig(seed uint64) config {
	c := d.captureConfig(seed)
	if d.mode != capture {
		c = d.pollConfig()
	}
	c["topic.creation.default.partitions"], c["topic.creation.default.replication.factor"] = d.partitions, 1
	return c
}

func (d *database) pollConfig() config {
	c := config{
		"connector.class": "io.confluent.connect.jdbc.JdbcSourceConnector", "connection.url": d.url(d.name), "mode": d.mode,
		"connection.user": d.server.Admin, "topic.prefix": "db.jdbc.", "table.include.list": `.*\.` + captured,
		"key.mode": "primary_key", "poll.interval.ms": 300, "table.poll.interval.ms": 500,
	}
	if strings.HasSuffix(d.mode, "incrementing") {
		c["incrementing.column.name"] = id
	}
	if d.hasTimestamps() {
		c["timestamp.column.name"] = updated
	}
	return c
}

func (d *database) captureConfig(seed uint64) config {
	c := config{
		"database.hostname": "127.0.0.1", "database.port": d.server.Port, "database.user": d.server.Admin, "topic.prefix": "db",
		"table.include.list": d.namespace() + `\.` + captured, "signal.data.collection": d.namespace() + ".signals",
	}
	if d.isPostgres() {
		maps.Copy(c, config{
			"connector.class": "io.debezium.connector.postgresql.PostgresConnector", "database.dbname": d.name, "slot.name": d.name,
			"publish.via.partition.root": true, "status.update.interval.ms": 500,
		})
	} else {
		serverID := 5000 + 2*seed
		if d.documents {
			serverID++
		}
		maps.Copy(c, config{"connector.class": "io.debezium.connector.mysql.MySqlConnector", "database.server.id": serverID})
	}
	return c
}

// namespace returns the schema or the database that qualifies a table's name.
func (d *database) namespace() string { return d.either("public", d.name) }

// sinkConfig returns the configuration of the sink connector.
func (d *database) sinkConfig() config {
	if d.documents {
		return d.mongoSinkConfig()
	}
	c := config{
		"topics.regex": `db\..*\.` + captured, "connection.url": d.url(d.name + "_copy"), "insert.mode": "upsert", "delete.enabled": true,
		"consumer.override.metadata.max.age.ms": 500,
	}
	if !d.flattened {
		maps.Copy(c, config{
			"connector.class": "io.debezium.connector.jdbc.JdbcSinkConnector", "collection.name.format": "${source.table}",
			"connection.username": d.server.Admin, "primary.key.mode": "record_key", "schema.evolution": "basic", "quote.identifiers": true,
		})
		return c
	}
	maps.Copy(c, config{
		"connector.class": "io.confluent.connect.jdbc.JdbcSinkConnector", "connection.user": d.server.Admin, "pk.mode": "record_key",
		"auto.create": true, "auto.evolve": true, "transforms": "table", "transforms.table.regex": `.*\.(.*)`,
		"transforms.table.type": "org.apache.kafka.connect.transforms.RegexRouter", "transforms.table.replacement": "$1",
	})
	if d.mode == capture {
		maps.Copy(c, config{"transforms": "row,table", "transforms.row.type": "io.debezium.transforms.ExtractNewRecordState"})
	}
	return c
}

// converterConfig returns the keys for both connectors.
func (r route) converterConfig(registry string) config {
	c := config{}
	for _, part := range []string{"key.converter", "value.converter"} {
		if c[part] = r.converter; r.converter != converters[0] {
			c[part+".schema.registry.url"] = registry
		}
		if r.converter == jsonSchema { // the registry refuses a new property in an open object
			c[part+".object.additional.properties"] = false
		}
	}
	return c
}
