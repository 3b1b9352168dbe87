package postgres

import (
	"cmp"
	"maps"
	"slices"
	"testing"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/cdc"
)

// variant is a configuration that both connectors run with.
type variant struct {
	name string
	last string // topic of the last change
	config
}

func variants() []variant {
	const state, router = "io.debezium.transforms.ExtractNewRecordState", "io.debezium.transforms.outbox.EventRouter"
	types := "public.numbers,public.texts,public.raw,public.times,public.nets,public.shapes,public.ranges,public.lists,public.wide,public.done"
	transform := func(class string, more config) config {
		c := config{"transforms": "x", "transforms.x.type": class}
		for name, value := range more {
			c["transforms.x."+name] = value
		}
		return c
	}
	rows := func(more config) config {
		c := transform(state, more)
		c["table.include.list"] = "public.numbers,public.pairs,public.full_rows,public.done"
		return c
	}
	events := func(more config) config {
		c := transform(router, more)
		c["table.include.list"] = "public.outbox"
		return c
	}
	return []variant{
		{"plain", "", config{"skipped.operations": "none"}},
		{"text", "", config{
			"table.include.list": types, "decimal.handling.mode": "string", "time.precision.mode": "connect", "binary.handling.mode": "hex", "interval.handling.mode": "string", "hstore.handling.mode": "map",
			"provide.transaction.metadata": true, "tombstones.on.delete": false, "unavailable.value.placeholder": "same",
		}},
		{"double", "", config{
			"table.include.list": types, "decimal.handling.mode": "double", "time.precision.mode": "isostring", "binary.handling.mode": "base64", "include.unknown.datatypes": true,
			"column.exclude.list": "public.texts.x,public.lists.by",
		}},
		{"micros", "", config{"table.include.list": types, "time.precision.mode": "microseconds", "binary.handling.mode": "base64-url-safe", "snapshot.mode": "no_data", "column.include.list": `public\.(times|done|raw)\..*,public.numbers.id`}},
		{"named", "", config{
			"table.include.list": `public\.(pairs|texts|parts.*|keyless|done),Other\.Mixed Case`, "publish.via.partition.root": true, "publication.autocreate.mode": "all_tables", "message.key.columns": "public.pairs:b;public.keyless:a",
			"column.mask.with.3.chars": "public.texts.t", "column.mask.hash.SHA-256.with.salt.pepper": "public.texts.v", "column.truncate.to.2.chars": "public.texts.address",
			"schema.name.adjustment.mode": "avro", "field.name.adjustment.mode": "avro", "include.schema.comments": true, "skipped.operations": "u",
		}},
		{"rows", "", rows(nil)},
		{"marked", "", rows(config{
			"delete.tombstone.handling.mode": "rewrite-with-tombstone", "add.fields": "op,table,source.ts_ms,lsn,transaction.id", "add.headers": "op,source.schema:from,db",
		})},
		{"events", "events.done", events(config{"route.topic.replacement": "events.${routedByValue}", "table.fields.additional.placement": "type:header:eventType,place:partition", "table.field.event.timestamp": "at"})},
		{"enveloped", "enveloped.done", events(config{
			"route.topic.replacement": "enveloped.${routedByValue}", "table.fields.additional.placement": "type:envelope,id:envelope:eventId", "table.field.event.schema.version": "version",
		})},
		{"expanded", "expanded.done", events(config{"route.topic.replacement": "expanded.${routedByValue}", "table.expand.json.payload": true, "route.tombstone.on.empty.payload": true})},
	}
}

// TestDebezium has Debezium's connector and Weir's read the same tables, and compares their keys, values, headers and
// schemas. testdata/debezium.txt lists the intended differences.
func TestDebezium(t *testing.T) {
	db := open(t)
	theirs, _ := cdc.StartDebezium(t)
	ours := cdc.StartWorker(t)
	db.run(cdc.Statements(t, "testdata/tables.sql")...)
	for name, w := range map[string]*cdc.Worker{"theirs": theirs, "ours": ours} {
		for _, f := range variants() {
			w.Create(f.name, db.source(f.connectorConfig(name)))
		}
	}
	db.awaitStreams(2 * len(variants()))
	db.run(cdc.Statements(t, "testdata/changes.sql")...)
	known := rig.ReadDifferences(t, "testdata/debezium.txt")
	var last []string
	for _, f := range variants() {
		last = append(last, cmp.Or(f.last, f.name+".public.done"))
	}
	their, our := theirs.AllRecords(last...), ours.AllRecords(last...)
	for _, topic := range slices.Sorted(maps.Keys(their)) {
		cdc.CompareTopic(t, known, topic, their[topic], our[topic])
	}
	for topic := range our {
		if their[topic] == nil {
			known.Check(t, "weir has topic "+topic)
		}
	}
	known.CheckUnused(t)
}

func (v *variant) connectorConfig(side string) config {
	c := config{
		"topic.prefix": v.name, "slot.name": side + "_" + v.name, "publication.name": side + "_" + v.name, "publication.autocreate.mode": "filtered", "plugin.name": "pgoutput",
		"key.converter.schemas.enable": true, "value.converter.schemas.enable": true, "poll.interval.ms": 10,
		"replace.null.with.default": true, // as in Kafka Connect's converters and transforms
		"skipped.operations":        "t",  // the default of both; once it is set, no repair adds records
	}
	maps.Copy(c, v.config)
	return c
}
