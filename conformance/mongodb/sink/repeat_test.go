package sink

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/connect/connectors/mongodb"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/testing/testkit"
	"go.mongodb.org/mongo-driver/v2/bson"
)

// modelFields has the fields of a document as JSON text.
type modelFields map[string]string

func (f modelFields) String() string {
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(f)) {
		parts = append(parts, name+": "+f[name])
	}
	return "{" + strings.Join(parts, ", ") + "}"
}

// model makes random records, and keeps the documents that they must leave. It has few keys and values, so that states recur.
type model struct {
	*rand.Rand
	documents map[int]modelFields
	offset    int
}

// modelCase is a configuration of the sink, and its effect.
type modelCase struct {
	settings []string
	id       string // the format of the _id of a key; empty if it is generated
	step     func(m *model, key int, id string) *plugin.Record
}

func (m *model) fields() modelFields {
	f := modelFields{}
	for _, name := range []string{"a", "b"} {
		if n := m.IntN(3); n > 0 {
			f[name] = fmt.Sprint(n)
		}
	}
	return f
}

func (m *model) put(key int, id string, f modelFields) {
	if m.documents[key] = maps.Clone(f); id != "" {
		m.documents[key]["_id"] = id
	}
}

// modelWrite describes a write strategy.
type modelWrite struct{ appends, merges, timestamps, tombstones, idInValue bool }

func (w modelWrite) step(m *model, key int, id string) *plugin.Record {
	keyText := fmt.Sprintf(`{k: %d}`, key)
	if id == fmt.Sprint(key) {
		keyText = `{_id: ` + id + `}`
	}
	if w.tombstones && m.IntN(4) == 0 {
		delete(m.documents, key)
		return record(keyText, nil)
	}
	f := m.fields()
	if f["k"] = fmt.Sprint(key); w.idInValue {
		f["_id"] = id
	}
	r := record(keyText, f.String())
	r.Time = time.UnixMilli(int64(1000 + m.offset))
	if w.appends {
		key = m.offset
	}
	old := m.documents[key]
	if w.timestamps {
		if f["_modifiedTS"] = fmt.Sprintf(`{$date: %d}`, r.Time.UnixMilli()); old == nil {
			f["_insertedTS"] = f["_modifiedTS"]
		}
	}
	if w.merges && old != nil {
		maps.Copy(old, f)
		f = old
	}
	m.put(key, id, f)
	return r
}

func changeStreamStep(m *model, key int, id string) *plugin.Record {
	f, old := m.fields(), m.documents[key]
	event := func(op, rest string) *plugin.Record {
		return record(`{_id: `+id+`}`, fmt.Sprintf(`{operationType: %q, documentKey: {_id: %s}%s}`, op, id, rest))
	}
	switch n := m.IntN(8); {
	case old == nil:
		m.put(key, id, f)
		return event("insert", ", fullDocument: "+m.documents[key].String())
	case n < 2:
		delete(m.documents, key)
		return event("delete", "")
	case n < 4:
		m.put(key, id, f)
		return event([]string{"replace", "update"}[n-2], ", fullDocument: "+m.documents[key].String())
	}
	removed := ""
	if name := []string{"a", "b"}[m.IntN(2)]; f[name] == "" && old[name] != "" {
		delete(old, name)
		removed = `"` + name + `"`
	}
	maps.Copy(old, f)
	return event("update", fmt.Sprintf(`, updateDescription: {updatedFields: %s, removedFields: [%s]}`, f, removed))
}

func rowStep(m *model, key int, id string) *plugin.Record {
	switch m.IntN(16) {
	case 0:
		clear(m.documents)
		return record(nil, `{op: "t"}`)
	case 1, 2:
		delete(m.documents, key)
		return record(id, `{op: "d", before: `+id+`}`)
	case 3, 4:
		delete(m.documents, key)
		return record(id, nil)
	}
	f, old, op := m.fields(), m.documents[key], "u"
	if old == nil {
		op = "c"
	}
	m.put(key, id, f)
	if old["a"] != "" && m.IntN(2) == 0 {
		f["a"], m.documents[key]["a"] = `"__debezium_unavailable_value"`, old["a"]
	}
	f["k"] = fmt.Sprint(key)
	return record(id, fmt.Sprintf(`{op: %q, after: %s}`, op, f))
}

// deleteStep is for a strategy that only deletes. Its collection starts with a document for each key.
func deleteStep(m *model, key int, id string) *plugin.Record {
	delete(m.documents, key)
	return record(`{_id: `+id+`}`, fmt.Sprintf(`{k: %d}`, key))
}

func modelCases() map[string]modelCase {
	const compound = `{k: %d}`
	partialKey := []string{
		ids + "PartialKeyStrategy", "document.id.strategy.partial.key.projection.type=AllowList", "document.id.strategy.partial.key.projection.list=k",
	}
	cases := map[string]modelCase{
		"ChangeStreamHandler":  {[]string{changeStream}, "%d", changeStreamStep},
		"DeleteOneDefault":     {[]string{ids + "ProvidedInKeyStrategy", models + "DeleteOneDefaultStrategy"}, "%d", deleteStep},
		"DeleteOneBusinessKey": {append(slices.Clone(businessKey), models+"DeleteOneBusinessKeyStrategy"), "%d", deleteStep},
	}
	for _, name := range []string{"RdbmsHandler", "postgres.PostgresHandler", "mysql.MysqlHandler"} {
		cases[name] = modelCase{[]string{strings.Replace(debezium, "RdbmsHandler", name, 1)}, compound, rowStep}
	}
	add := func(name, id string, w modelWrite, settings ...string) {
		cases[name] = modelCase{slices.Clone(settings), id, w.step}
	}
	for name, w := range map[string]modelWrite{
		"ReplaceOneDefault": {}, "InsertOneDefault": {}, "UpdateOneDefault": {merges: true}, "UpdateOneTimestamps": {merges: true, timestamps: true},
	} {
		strategy, generated, inValue, inKey := models+name+"Strategy", w, w, w
		generated.appends, inValue.idInValue, inKey.tombstones = true, true, true
		for _, id := range []string{"BsonOid", "Uuid", "KafkaMetaData"} {
			add(name+","+id, "", generated, strategy, ids+id+"Strategy")
		}
		if name == "InsertOneDefault" {
			cases[name+",FullKey"] = modelCase{[]string{strategy, ids + "FullKeyStrategy", deletes}, compound, insertStep}
			continue
		}
		add(name+",ProvidedInValue", "%d", inValue, strategy, ids+"ProvidedInValueStrategy")
		add(name+",PartialValue", compound, w, append(slices.Clone(businessKey), strategy)...)
		add(name+",ProvidedInKey", "%d", inKey, strategy, ids+"ProvidedInKeyStrategy", deletes)
		add(name+",FullKey", compound, inKey, strategy, ids+"FullKeyStrategy", deletes)
		add(name+",PartialKey", compound, inKey, append(slices.Clone(partialKey), strategy, deletes)...)
	}
	for name, w := range map[string]modelWrite{"ReplaceOneBusinessKey": {}, "UpdateOneBusinessKeyTimestamp": {merges: true, timestamps: true}} {
		strategy := models + name + "Strategy"
		add(name+",PartialValue", "", w, append(slices.Clone(businessKey), strategy)...)
		w.tombstones = true
		add(name+",PartialKey", "", w, append(slices.Clone(partialKey), strategy, deletes, "delete."+models+"DeleteOneTombstoneBusinessKeyStrategy")...)
	}
	return cases
}

// insertStep alternates inserts and tombstones, since a second insert of a key is rejected.
func insertStep(m *model, key int, id string) *plugin.Record {
	if m.documents[key] != nil {
		delete(m.documents, key)
		return record(id, nil)
	}
	f := m.fields()
	m.put(key, id, f)
	return record(id, f.String())
}

// TestRepeatsMatchAModel writes random records in random batches, while the stored offset is set back and the task is replaced.
func TestRepeatsMatchAModel(t *testing.T) {
	t.Parallel()
	cases := modelCases()
	// All combinations take too long for the gate, so it has each kind of write once.
	for _, name := range testkit.Size([]string{
		"ChangeStreamHandler", "RdbmsHandler", "InsertOneDefault,BsonOid", "ReplaceOneDefault,FullKey", "UpdateOneDefault,ProvidedInKey",
		"UpdateOneTimestamps,PartialKey", "ReplaceOneBusinessKey,PartialKey", "UpdateOneBusinessKeyTimestamp,PartialKey",
	}, slices.Sorted(maps.Keys(cases))) {
		c := cases[name]
		t.Run(name, func(t *testing.T) {
			onBoth(t, func(t *testing.T, d *database) {
				for seed := range uint64(testkit.Size(1, 20)) {
					t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { c.run(use(t, d.server, c.settings...), seed) })
				}
			})
		})
	}
}

func (c modelCase) idOf(key int) string {
	if c.id == "" {
		return ""
	}
	return fmt.Sprintf(c.id, key)
}

func (c modelCase) run(d *database, seed uint64) {
	const keys, length = 3, 16
	m := &model{Rand: rand.New(rand.NewPCG(seed, uint64(len(strings.Join(c.settings, ""))))), documents: map[int]modelFields{}}
	if strings.Contains(d.config()["writemodel.strategy"], "DeleteOne") {
		for key := range keys + 1 {
			m.put(key, c.idOf(key), modelFields{"k": fmt.Sprint(key)})
			d.run(fmt.Sprintf(`{insert: "t", documents: [%s]}`, m.documents[key]))
		}
	}
	var records []*plugin.Record
	for m.offset = range length {
		key := m.IntN(keys)
		r := c.step(m, key, c.idOf(key))
		d.tb.Logf("%d: %v %v", m.offset, r.Key.Data, r.Value.Data)
		records = append(records, r)
	}
	k := d.open()
	for rewinds := 2; k.next[k.place()] < length; {
		from := k.next[k.place()]
		to := min(length, from+1+m.Int64N(8))
		d.tb.Logf("write %d to %d", from, to-1)
		k.write(records[from:to]...)
		switch n := m.IntN(6); {
		case rewinds > 0 && (n < 2 || to == length):
			rewinds--
			must(d.tb, mongodb.Sink().Move(d.tb.Context(), "c", d.pluginConfig(), map[plugin.Place]int64{k.place(): m.Int64N(to)}))
			k = d.open()
		case n == 2:
			k = d.open()
		}
	}
	var got, want []string
	cursor, err := d.Collection("t").Find(d.tb.Context(), bson.M{})
	must(d.tb, err)
	for cursor.Next(d.tb.Context()) {
		got = append(got, c.describe(d.tb, cursor.Current))
	}
	must(d.tb, cursor.Err())
	for _, f := range m.documents {
		want = append(want, c.describe(d.tb, parse(d.tb, f.String())))
	}
	slices.Sort(got)
	if slices.Sort(want); !slices.Equal(got, want) {
		d.tb.Errorf("got\n%s\nwant\n%s\nnote: %s", strings.Join(got, "\n"), strings.Join(want, "\n"), k.note())
	}
}

// describe sorts the fields of a document, and leaves out a generated _id.
func (c modelCase) describe(tb testing.TB, document bson.Raw) string {
	elements, err := document.Elements()
	must(tb, err)
	f := modelFields{}
	for _, e := range elements {
		if e.Key() != "_id" || c.id != "" {
			f[e.Key()] = e.Value().String()
		}
	}
	return f.String()
}
