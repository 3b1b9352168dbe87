package source

import (
	"database/sql"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"testing"

	"github.com/weirstream/weir/internal/testing/testkit"
	_ "modernc.org/sqlite"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/cdc"
)

// jdbcRoutes returns the settings of a source and of its JDBC sink, by the name of their topic and table.
func jdbcRoutes() map[string][2]config {
	inferred := config{"output.format.value": "schema", "output.schema.infer.value": true}
	plain := config{"value.converter": "org.apache.kafka.connect.storage.StringConverter"}
	renamed := func(more config) config {
		maps.Copy(more, config{
			"pk.fields": "id", "transforms": "key,value",
			"transforms.key.type": "org.apache.kafka.connect.transforms.ExtractField$Key", "transforms.key.field": "_id",
			"transforms.value.type": "org.apache.kafka.connect.transforms.ReplaceField$Value", "transforms.value.renames": "_id:id",
		})
		return more
	}
	return map[string][2]config{
		"inferred":         {inferred, nil},
		"inferred_renamed": {inferred, renamed(config{})},
		"plain":            {plain, {"value.converter.schemas.enable": false}},
		"plain_renamed":    {plain, renamed(config{"value.converter.schemas.enable": false, "missing.fields": "clear"})},
	}
}

func TestSQLTableEqualsCollection(t *testing.T) {
	f, w, random := newFixture(t), cdc.StartWorker(t), rand.New(rand.NewPCG(1, 0))
	file := filepath.Join(t.TempDir(), "copy.db")
	db, err := sql.Open("sqlite", "file:"+file+"?_pragma=busy_timeout(20000)&_pragma=journal_mode(wal)")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	f.insert("c", `{_id: 0, a: 0, b: 0, c: 0}`)
	for name, route := range jdbcRoutes() {
		source, sink := config{
			"connector.class": "mongodb-cdc", "connection.uri": f.server.URI(), "database": f.Name(), "startup.mode": "copy_existing",
			"publish.full.document.only": true, "publish.full.document.only.tombstone.on.delete": true,
			"topic.namespace.map": fmt.Sprintf(`{"*": %q}`, name), "key.converter": "org.apache.kafka.connect.storage.StringConverter",
		}, config{
			"connector.class": "sql-sink", "connection.url": "jdbc:sqlite:" + file, "topics": name, "insert.mode": "upsert", "pk.mode": "record_key",
			"delete.enabled": true, "auto.create": true, "auto.evolve": true,
			"key.converter": "org.apache.kafka.connect.json.JsonConverter", "key.converter.schemas.enable": false,
			"value.converter": "org.apache.kafka.connect.json.JsonConverter",
		}
		maps.Copy(source, route[0])
		maps.Copy(sink, route[1])
		w.Create(name+"-source", source)
		rig.Wait(t, "the snapshot", func() bool { return w.EndOffsets(name) > 0 })
		w.Create(name+"-sink", sink)
	}
	for round := range testkit.Size(1, 5) {
		if round > 0 {
			w.Kill()
			w.Start()
		}
		for range 20 {
			f.changeFields(random)
		}
		marker := 1000 + round
		f.update("c", "0", fmt.Sprintf(`{$set: {a: %d}}`, marker))
		for name := range jdbcRoutes() {
			rig.Wait(t, "the last change in "+name, func() bool {
				return db.QueryRow("SELECT 1 FROM "+name+" WHERE a = ?", marker).Scan(new(int)) == nil
			})
			rows := cdc.Column(t, db, "SELECT coalesce(a, '-') || ' ' || coalesce(b, '-') || ' ' || coalesce(c, '-') FROM "+name+" ORDER BY 1")
			if want := f.fieldsAsRows(); !slices.Equal(rows, want) {
				t.Errorf("round %d, table %s:\ngot  %q\nwant %q", round, name, rows, want)
			}
		}
	}
}

// changeFields sets or removes a field of a random document, or replaces or deletes it.
func (f *fixture) changeFields(random *rand.Rand) {
	id, field := 1+random.IntN(5), "abc"[random.IntN(3)]
	value := fmt.Sprintf(`{%c: %d}`, field, random.IntN(1000))
	switch choice := random.IntN(10); choice {
	case 0:
		f.run(`{delete: "c", deletes: [{q: {_id: %d}, limit: 1}]}`, id)
	case 1:
		f.update("c", fmt.Sprint(id), value)
	case 2, 3, 4:
		f.update("c", fmt.Sprint(id), `{$unset: `+value+`}`)
	default:
		f.run(`{update: "c", updates: [{q: {_id: %d}, u: {$set: %s}, upsert: true}]}`, id, value)
	}
}

// fieldsAsRows returns the fields a, b and c of each document, sorted.
func (f *fixture) fieldsAsRows() (rows []string) {
	var documents []map[string]any
	found, err := f.Collection("c").Find(f.t.Context(), struct{}{})
	if err == nil {
		err = found.All(f.t.Context(), &documents)
	}
	if err != nil {
		f.t.Fatal(err)
	}
	for _, document := range documents {
		row := map[string]any{"a": "-", "b": "-", "c": "-"}
		maps.Copy(row, document)
		rows = append(rows, fmt.Sprintf("%v %v %v", row["a"], row["b"], row["c"]))
	}
	slices.Sort(rows)
	return rows
}
