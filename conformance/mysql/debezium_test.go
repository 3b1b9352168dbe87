package mysql

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/cdc"
)

// debeziumVariants returns the configurations that both connectors run with, by topic prefix.
func debeziumVariants() map[string]config {
	tables := func(names string) string { return `own\.(` + names + `|zz_done)` }
	return map[string]config{
		"plain": {"skipped.operations": "none", "table.exclude.list": "own.extremes"},
		"precise": {
			"table.include.list": tables("extremes|presets|times"), "bigint.unsigned.handling.mode": "precise",
		},
		"text": {
			"table.include.list": tables("numbers|texts|times|presets|zeros"), "decimal.handling.mode": "string",
			"time.precision.mode": "connect", "binary.handling.mode": "hex", "tombstones.on.delete": false,
			"converters": "flags", "flags.type": "io.debezium.connector.binlog.converters.TinyIntOneToBooleanConverter",
		},
		"double": {
			"table.include.list": tables("numbers|texts|times"), "decimal.handling.mode": "double", "time.precision.mode": "isostring",
			"binary.handling.mode": "base64", "column.exclude.list": "own.texts.j",
		},
		"micros": {
			"table.include.list": tables("texts|times"), "time.precision.mode": "microseconds", "binary.handling.mode": "base64-url-safe",
			"column.include.list": `.*\.id,own\.times\..*,own.texts.vb`, "skip.messages.without.change": true,
		},
		"nanos": {
			"table.include.list": tables("times|pairs"), "time.precision.mode": "nanoseconds", "provide.transaction.metadata": true,
		},
		"named": {
			"table.include.list": tables("texts|pairs|keyless|Mixed Case"), "message.key.columns": "own.pairs:c;own.keyless:a",
			"column.mask.with.3.chars": "own.texts.c", "column.mask.hash.SHA-256.with.salt.pepper": "own.texts.v",
			"column.mask.hash.v2.MD5.with.salt.pepper": "own.texts.tt", "column.truncate.to.2.chars": "own.texts.vl,own.texts.vb",
			"schema.name.adjustment.mode": "avro", "field.name.adjustment.mode": "avro", "include.schema.comments": true,
		},
		"rows": {
			"table.include.list": tables("pairs"), "transforms": "x", "transforms.x.type": "io.debezium.transforms.ExtractNewRecordState",
			"transforms.x.add.fields": "op,db,table",
		},
	}
}

// TestDebezium has Debezium's connector and Weir's read the same tables, and compares their keys, values, headers and
// schemas. testdata/debezium.txt lists the intended differences.
func TestDebezium(t *testing.T) {
	theirs, _ := cdc.StartDebezium(t, "plugin.discovery=service_load")
	ours, db := cdc.StartWorker(t), openOn(t, startServer(t))
	// Debezium cannot parse a table with an INET4 column, and its binlog client lacks the types of compressed columns.
	tables := slices.DeleteFunc(typeTables(t), func(x *typeTable) bool { return x.name == "addresses" || x.name == "packed" })
	for _, x := range tables {
		x.create(db)
		x.insert(db, 0)
	}
	db.script("testdata/tables.sql")
	db.run("UPDATE presets SET updated = '2024-02-29 01:02:03.456'") // Debezium's snapshot drops a last digit that happens to be 0
	if !rig.IsMySQL() {
		db.run("UPDATE extremes SET y = NULL") // Debezium's snapshot fails on the year 0000
	}
	var last []string
	for name, variant := range debeziumVariants() {
		maps.Copy(variant, config{
			"connector.class": "io.debezium.connector." + byFlavor("mysql.MySqlConnector", "mariadb.MariaDbConnector"),
			"topic.prefix":    name, "key.converter.schemas.enable": true, "value.converter.schemas.enable": true, "database.password": "",
			"schema.history.internal": "io.debezium.relational.history.MemorySchemaHistory", "include.schema.changes": false,
			"schema.history.internal.store.only.captured.databases.ddl": true,

			"replace.null.with.default": true, // as in Kafka Connect's converters and transforms
		})
		if variant["skipped.operations"] == nil {
			variant["skipped.operations"] = "t" // the default of both; once it is set, no repair adds records
		}
		theirs.Create(name, db.source(variant))
		ours.Create(name, db.source(variant))
		last = append(last, name+".own.zz_done")
	}
	await := func(records int) {
		for _, w := range []*cdc.Worker{theirs, ours} {
			for name := range debeziumVariants() {
				rig.Wait(t, "records of "+name, func() bool {
					if status := w.Status(name); strings.Contains(status, "FAILED") {
						t.Fatal(status)
					}
					return w.EndOffsets(name+".own.zz_done") >= int64(records)
				})
			}
			w.Reader(last...).Next(records * len(last))
		}
	}
	await(1)
	for _, x := range tables {
		x.insert(db, 10)
	}
	db.script("testdata/changes.sql")
	await(2)
	known, their, our, compared := intendedDifferences(t), theirs.AllRecords(last...), ours.AllRecords(last...), 0
	their["nanos.transaction"] = withoutEmptyTransactions(t, known, their["nanos.transaction"])
	for _, topic := range slices.Sorted(maps.Keys(their)) {
		cdc.CompareTopic(t, known, topic, their[topic], our[topic])
		compared += len(their[topic])
	}
	for topic := range our {
		if their[topic] == nil {
			known.Check(t, "weir has topic "+topic)
		}
	}
	known.CheckUnused(t)
	t.Logf("Debezium wrote %d records to %d topics", compared, len(their))
}

// withoutEmptyTransactions reports and removes the transactions without events, so that the others can be compared.
func withoutEmptyTransactions(t *testing.T, known *rig.Differences, records []*kgo.Record) []*kgo.Record {
	t.Helper()
	empty := map[string]bool{}
	for _, r := range records {
		if strings.Contains(string(r.Value), `"event_count":0,`) {
			known.Check(t, r.Topic+": debezium has an empty transaction")
			empty[string(r.Key)] = true
		}
	}
	return slices.DeleteFunc(records, func(r *kgo.Record) bool { return empty[string(r.Key)] })
}

// intendedDifferences reads the differences, except the section for the other kind of server.
func intendedDifferences(t *testing.T) *rig.Differences {
	t.Helper()
	text, err := os.ReadFile("testdata/debezium.txt")
	if err != nil {
		t.Fatal(err)
	}
	sections := slices.DeleteFunc(strings.Split(string(text), "\n["), func(section string) bool {
		return strings.HasPrefix(section, byFlavor("mariadb]", "mysql]"))
	})
	file := filepath.Join(t.TempDir(), "differences.txt")
	if err := os.WriteFile(file, []byte(strings.Join(sections, "\n[")), 0o600); err != nil {
		t.Fatal(err)
	}
	return rig.ReadDifferences(t, file)
}
