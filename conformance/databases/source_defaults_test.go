package databases

import (
	"errors"
	"fmt"
	"maps"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/weirstream/weir/connect/convert"
	"github.com/weirstream/weir/connect/convert/avro"
	"github.com/weirstream/weir/connect/convert/jsonschema"
	"github.com/weirstream/weir/connect/convert/protobuf"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/testing/testkit"
	"github.com/weirstream/weir/registry/registrytest"
)

// converters returns JsonConverter and the registry's converters, by the name of a topic and a table.
func converters(t *testing.T) map[string]plugin.Converter {
	t.Helper()
	registry := httptest.NewServer(registrytest.New())
	t.Cleanup(registry.Close)
	formats := convert.Formats()
	json := formats[slices.IndexFunc(formats, func(f plugin.Format) bool { return f.Class == "org.apache.kafka.connect.json.JsonConverter" })]
	all := map[string]plugin.Converter{}
	for name, f := range map[string]plugin.Format{
		"c_json": json, "c_avro": avro.Format(), "c_proto": protobuf.Format(), "c_schema": jsonschema.Format(),
	} {
		var err error
		config := plugin.NewConfig(f.Keys, map[string]string{"schema.registry.url": registry.URL, "object.additional.properties": "false"})
		if all[name], err = f.New(config, plugin.ForValue); err != nil {
			t.Fatal(err)
		}
	}
	return all
}

func TestOldRowsOfACopyGetTheDefaults(t *testing.T) {
	t.Parallel()
	forEachDatabase(t, allKinds(), func(t *testing.T, db *database) {
		columns := []string{
			"int DEFAULT 7", "int NOT NULL DEFAULT -7", "varchar(20) NOT NULL DEFAULT 'it''s ?😀'", "varchar(9) DEFAULT ''",
			"decimal(9,2) NOT NULL DEFAULT 1.25", "double precision NOT NULL DEFAULT 0.1", "date NOT NULL DEFAULT '1970-01-01'",
			"boolean DEFAULT true", "text NOT NULL DEFAULT ('it''s é')", `json DEFAULT ('{"a": 1}')`, "int DEFAULT (-1)",
			map[string]string{
				"postgresql": `bytea NOT NULL DEFAULT '\xff0001'`, "mariadb": "varbinary(9) NOT NULL DEFAULT 0xff0001",
				"sqlite": "blob DEFAULT x'ff0001'",
			}[db.kind],
			map[string]string{"postgresql": "timestamp", "mariadb": "datetime", "sqlite": "timestamp"}[db.kind] +
				" NOT NULL DEFAULT '2020-01-02 03:04:05'",
		}
		options := map[string]string{"mariadb": " CHARACTER SET utf8mb4"}[db.kind]
		db.run("CREATE TABLE t (id int PRIMARY KEY)"+options, "INSERT INTO t VALUES (1)")
		source, err := db.source(map[string]string{
			"mode": "incrementing", "incrementing.column.name": "id", "table.whitelist": "t", "transaction.fence": "false",
		})
		if err != nil {
			t.Fatal(err)
		}
		defer source.Close()
		all, sinks := converters(t), map[string]*sink{}
		for name := range all {
			if testkit.Full() || db.kind == "sqlite" || name == "c_avro" {
				sinks[name] = db.sink(map[string]string{
					"table.name.format": name, "auto.create": "true", "auto.evolve": "true", "exactly.once": "false",
				})
			}
		}
		copyRow := func() {
			var b plugin.Batch
			for len(b.Records) == 0 {
				if b, err = source.Read(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
			for name, s := range sinks {
				encoded, err := all[name].Encode(name, b.Records[0].Value)
				if err != nil {
					t.Fatal(name, err)
				}
				value, err := all[name].Decode(name, encoded)
				if err != nil {
					t.Fatal(name, err)
				}
				if err := s.sink.Write(t.Context(), []*plugin.Record{{Topic: name, Value: value}}); err != nil {
					t.Fatal(name, err)
				}
			}
		}
		copyRow()
		names := "c0"
		for i, definition := range columns {
			db.run(fmt.Sprintf("ALTER TABLE t ADD c%d %s", i, definition))
			names += fmt.Sprint(", c", i)
		}
		if db.kind != "sqlite" { // the old row keeps its null
			db.run("ALTER TABLE t ADD later int", "ALTER TABLE t ALTER later SET DEFAULT 5")
		}
		if db.kind == "postgresql" { // the rewrite leaves only the defaults in the catalog; the last column has only its old rows' value
			db.run("VACUUM FULL t", "ALTER TABLE t ADD former int[] NOT NULL DEFAULT '{1,2}'",
				"ALTER TABLE t ALTER former SET DEFAULT ARRAY[1, abs(-2)]")
			names += ", former"
		}
		db.run("INSERT INTO t (id) VALUES (2)")
		copyRow()
		db.run("INSERT INTO t (id, c0) VALUES (3, NULL)")
		copyRow()
		for name := range sinks {
			equal(t, db.rows("SELECT "+names+" FROM "+name+" WHERE id = 1"), db.rows("SELECT "+names+" FROM "+name+" WHERE id = 2")...)
			equal(t, db.rows("SELECT id FROM "+name+" WHERE c0 IS NULL"), "id=3")
			if db.kind != "sqlite" {
				equal(t, db.rows("SELECT id FROM "+name+" WHERE later IS NULL"), "id=1")
			}
		}
	})
}

func TestComputedDefaultsAreLeftOut(t *testing.T) {
	t.Parallel()
	forEachDatabase(t, allKinds(), func(t *testing.T, db *database) {
		random := map[string]string{"postgresql": "random()", "mariadb": "rand()", "sqlite": "random()"}[db.kind]
		db.run("CREATE TABLE t (at timestamp NOT NULL DEFAULT CURRENT_TIMESTAMP, f double precision DEFAULT (1 + "+random+"), n int)",
			"INSERT INTO t (n) VALUES (1)")
		source, err := db.source(map[string]string{"mode": "bulk"})
		if err != nil {
			t.Fatal(err)
		}
		defer source.Close()
		b, err := source.Read(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range b.Records[0].Value.Schema.Fields {
			if f.Schema.Default != nil || f.Schema.Params != nil {
				t.Errorf("%s: %+v", f.Name, f.Schema)
			}
		}
	})
}

// Earlier releases registered the schema without its defaults.
func TestDefaultsAreCompatibleWithRegisteredSchemas(t *testing.T) {
	t.Parallel()
	db, all := open(t, "sqlite"), converters(t)
	db.run("CREATE TABLE t (a int DEFAULT 7, b decimal(9,2) NOT NULL DEFAULT 1, c date NOT NULL DEFAULT '2020-01-01')",
		"INSERT INTO t DEFAULT VALUES")
	source, err := db.source(map[string]string{"mode": "bulk"})
	if err != nil {
		t.Fatal(err)
	}
	b, err := source.Read(t.Context())
	if err := errors.Join(err, source.Close()); err != nil {
		t.Fatal(err)
	}
	now := b.Records[0].Value
	former := plugin.Value{Schema: &plugin.Schema{Kind: plugin.Object, Name: now.Schema.Name}, Data: now.Data}
	for _, f := range now.Schema.Fields {
		bare := *f.Schema
		bare.Default, bare.Params = nil, maps.Clone(bare.Params)
		delete(bare.Params, "weir.default")
		former.Schema.Fields = append(former.Schema.Fields, plugin.Field{Name: f.Name, Schema: &bare})
	}
	for name, converter := range all {
		for _, v := range []plugin.Value{former, now} {
			if _, err := converter.Encode(name, v); err != nil {
				t.Error(name, err)
			}
		}
	}
}
