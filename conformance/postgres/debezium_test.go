package postgres

import (
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/conformance/rig"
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
			"table.include.list": `public\.(pairs|texts|parts.*|keyless|done),Other\.Mixed Case`, "publish.via.partition.root": true, "publication.autocreate.mode": "all_tables", "message.key.columns": "public.pairs:c;public.keyless:a",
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
	theirs, _ := debezium(t)
	ours := startWorker(t)
	db.script("testdata/tables.sql")
	for name, w := range map[string]*worker{"theirs": theirs, "ours": ours} {
		for _, f := range variants() {
			w.create(f.name, db.source(f.connectorConfig(name)))
		}
	}
	db.awaitStreams(2 * len(variants()))
	db.script("testdata/changes.sql")
	known := rig.ReadDifferences(t, "testdata/debezium.txt")
	their, our := theirs.allRecords(), ours.allRecords()
	for _, topic := range slices.Sorted(maps.Keys(their)) {
		compareTopic(t, known, topic, their[topic], our[topic])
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
	}
	maps.Copy(c, v.config)
	return c
}

// compareTopic reports each difference once for a topic, not once for each record.
func compareTopic(t *testing.T, known *rig.Differences, topic string, theirs, ours []*kgo.Record) {
	t.Helper()
	if a, b := summarizeAll(theirs), summarizeAll(ours); len(a) != len(b) {
		known.Check(t, fmt.Sprintf("%s: records\ndebezium\n%s\nweir\n%s", topic, strings.Join(a, "\n"), strings.Join(b, "\n")))
		return
	}
	reported := map[string]bool{}
	report := func(side string, some, others []string) {
		for _, line := range some {
			if text := fmt.Sprintf("%s: %s %s", topic, side, line); !slices.Contains(others, line) && !reported[text] {
				reported[text] = true
				known.Check(t, text)
			}
		}
	}
	for i := range theirs {
		a, b := lines(theirs[i]), lines(ours[i])
		report("debezium", a, b)
		report("weir", b, a)
	}
}

// allRecords waits for the last changes, and returns the records of all topics except the worker's internal ones.
func (w *worker) allRecords() map[string][]*kgo.Record {
	w.t.Helper()
	waiting := map[string]bool{}
	for _, f := range variants() {
		if f.last == "" {
			f.last = f.name + ".public.done"
		}
		waiting[f.last] = true
	}
	cl, err := kgo.NewClient(kgo.SeedBrokers(w.Broker), kgo.ConsumeRegex(), kgo.ConsumeTopics(`^[^_].*\..*`), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.MetadataMinAge(50*time.Millisecond), kgo.MetadataMaxAge(200*time.Millisecond), kgo.FetchMaxWait(200*time.Millisecond))
	if err != nil {
		w.t.Fatal(err)
	}
	defer cl.Close()
	all, end := map[string][]*kgo.Record{}, time.Now().Add(time.Minute)
	for quiet := time.Now(); len(waiting) > 0 || time.Since(quiet) < 2*time.Second; {
		if time.Now().After(end) {
			for _, f := range variants() {
				w.t.Log(w.status(f.name))
			}
			w.t.Errorf("no last record in %v after a minute", slices.Sorted(maps.Keys(waiting)))
			return all
		}
		ctx, stop := context.WithTimeout(w.t.Context(), 300*time.Millisecond)
		for _, r := range cl.PollFetches(ctx).Records() {
			all[r.Topic] = append(all[r.Topic], r)
			delete(waiting, r.Topic)
			quiet = time.Now()
		}
		stop()
	}
	return all
}

// awaitStreams waits until n connectors have finished their snapshots and are streaming changes.
func (d *database) awaitStreams(n int) {
	d.t.Helper()
	rig.Wait(d.t, "stream of each connector", func() bool {
		return slices.Equal(d.column("SELECT count(*) FROM pg_replication_slots WHERE active AND database = current_database()"), []string{fmt.Sprint(n)})
	})
}

// script runs the statements of a file, each in a transaction.
func (d *database) script(file string) {
	d.t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		d.t.Fatal(err)
	}
	for statement := range strings.SplitSeq(string(text), ";\n") {
		if strings.TrimSpace(statement) != "" {
			d.run(statement)
		}
	}
}

// column returns the first column of a query as strings.
func (d *database) column(query string) []string {
	d.t.Helper()
	rows, err := d.Query(query)
	if err != nil {
		d.t.Fatalf("%s: %v", query, err)
	}
	defer rows.Close()
	var all []string
	for rows.Next() {
		var text string
		if err := rows.Scan(&text); err != nil {
			d.t.Fatal(err)
		}
		all = append(all, text)
	}
	if err := rows.Err(); err != nil {
		d.t.Fatal(err)
	}
	return all
}
