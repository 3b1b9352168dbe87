package mapping

import (
	"fmt"
	"math/big"
	"strings"
	"testing"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/bsonjson"
	"github.com/weirstream/weir/internal/schema/fill"
)

const (
	ids          = idKey + "=" + classPrefix + "processor.id.strategy."
	models       = modelKey + "=" + classPrefix + "writemodel.strategy."
	chain        = chainKey + "="
	changeStream = handlerKey + "=" + changeStreamHandler
	debezium     = handlerKey + "=debezium.rdbms.RdbmsHandler"
	byValue      = ids + partialValue + " value.projection.type=AllowList value.projection.list="
	byKey        = ids + partialKey + " " + idKey + ".partial.key.projection.type=BlockList " + idKey + ".partial.key.projection.list=x "
	byFields     = mapperKey + "=FieldPathNamespaceMapper " + mapperKey + ".key.database.field=a.b " + mapperKey + ".value.collection.field=c.d "
	series       = timeFieldKey + "=at " + timeFieldKey + ".auto.convert=true "
	placeholder  = "__debezium_unavailable_value"
)

// newMapper takes key=value settings, separated by spaces.
func newMapper(settings string) (*Mapper, error) {
	values := map[string]string{"database": "d"}
	for setting := range strings.FieldsSeq(settings) {
		key, value, _ := strings.Cut(setting, "=")
		values[key] = value
	}
	return New("c", plugin.NewConfig(Keys(), values), Namespace{"d", "offsets"})
}

func record(key, value any) *plugin.Record {
	r := &plugin.Record{Topic: "t", Partition: 1, Offset: 2, Time: time.UnixMilli(3000), Key: plugin.Value{Data: key}, Value: plugin.Value{Data: value}}
	if typed, ok := value.(plugin.Value); ok {
		r.Value = typed
	}
	return r
}

// describe returns a write without spaces and double quotes, or the error.
func describe(t *testing.T, settings string, r *plugin.Record) string {
	t.Helper()
	m, err := newMapper(settings)
	if err != nil {
		t.Fatal(err)
	}
	w, err := m.Map(r)
	if err != nil {
		return "error: " + err.Error()
	}
	parts := []string{[]string{"replace", "insert", "update", "delete", "complete", "patch", "truncate", "skip", "drop"}[w.Kind], w.Namespace.String()}
	compact := strings.NewReplacer(" ", "", `"`, "")
	if w.ID.Type != 0 {
		parts = append(parts, compact.Replace(string(bsonjson.Legacy.AppendValue(nil, w.ID))))
	}
	for _, raw := range [][]byte{w.Filter, w.Document, w.OnInsert} {
		if raw != nil {
			parts = append(parts, compact.Replace(string(bsonjson.Legacy.AppendDocument(nil, raw))))
		}
	}
	return strings.Join(append(parts, w.Note), " ")
}

type example struct {
	settings   string
	key, value any
	want       string
}

func check(t *testing.T, examples []example) {
	t.Helper()
	for _, e := range examples {
		got := describe(t, e.settings, record(e.key, e.value))
		if want, isError := strings.CutPrefix(e.want, "error: "); !strings.Contains(got, want) || isError != strings.HasPrefix(got, "error: ") {
			t.Errorf("%s, %v, %v:\ngot  %s\nwant %s", e.settings, e.key, e.value, got, e.want)
		}
	}
}

func TestIDs(t *testing.T) {
	check(t, []example{
		{"", "{not JSON", `{a: 1, _id: 2}`, "replace d.t 2 {_id:2,a:1}"},
		{"", nil, `{a: 1}`, "replace d.t {$oid:00000003"},
		{ids + uuidID + " " + idKey + ".uuid.format=Binary", nil, `{}`, "$type:04"},
		{ids + positionID, nil, `{}`, "{_id:t#1#2}"},
		{ids + fullKey, `{k: 1}`, `{a: 1}`, "{_id:{k:1},a:1}"},
		{ids + fullKey, "k", `{_id: 1}`, "{_id:1}"},
		{ids + fullKey + " " + idKey + ".overwrite.existing=true", "k", `{_id: 1}`, "{_id:k}"},
		{ids + fullKey, []byte{1}, `{}`, "{_id:{$binary:AQ==,$type:00}}"},
		{ids + fullKey, "{}\x00", `{}`, "{_id:{$binary:e30A,$type:00}}"}, // a JSON key with a window
		{ids + fullKey, nil, `{}`, "error: no key"},
		{ids + fullKey, `{k`, `{}`, "error: key: the text is not a JSON object"},
		{ids + providedInKey, `{_id: null}`, `{}`, "{_id:null}"},
		{ids + providedInKey, int32(5), `{}`, "{_id:5}"},
		{ids + providedInKey, `{k: 1}`, `{}`, "error: the key has no _id"},
		{ids + providedInValue, nil, `{}`, "error: the value has no _id"},
		{byKey, `{k: 1, x: 2}`, `{}`, "{_id:{k:1}}"},
		{byKey, "k", `{}`, "error: none of the fields"},
		{byValue + "k", nil, `{k: 1, a: 2}`, "{_id:{k:1},k:1,a:2}"},
		{"", nil, `{_id: undefined}`, "error: undefined"},
	})
}

func TestGeneratedIDsFollowTheOrigin(t *testing.T) {
	for _, settings := range []string{"", ids + uuidID} {
		seen := map[string]bool{}
		for _, o := range []plugin.Origin{{}, {Offset: 1}, {Log: "re-created"}, {Place: plugin.Place{Partition: 1}}} {
			r := record(nil, `{}`)
			r.Origin = o
			got := describe(t, settings, r)
			if seen[got] || got != describe(t, settings, r) {
				t.Errorf("%+v: %s is not unique, or not stable", o, got)
			}
			seen[got] = true
		}
	}
}

func TestWriteModels(t *testing.T) {
	const (
		deletes     = " " + deleteKey + "=true "
		byBusiness  = " " + models + "ReplaceOneBusinessKeyStrategy"
		withoutLong = `{_id: 1, long: "` + placeholder + `"}`
	)
	check(t, []example{
		{models + "InsertOneDefaultStrategy", nil, `{_id: 1}`, "insert d.t 1 {_id:1}"},
		{models + "UpdateOneDefaultStrategy", nil, `{_id: 1, a: 2}`, "update d.t 1 {a:2}"},
		{models + "UpdateOneTimestampsStrategy", nil, `{_id: 1, _insertedTS: 0}`, "update d.t 1 {_modifiedTS:{$date:3000}} {_insertedTS:{$date:3000}}"},
		{byValue + "k.a" + byBusiness, nil, `{k: {a: 1, b: 2}}`, "replace d.t {k.a:1} {k:{a:1,b:2}}"},
		{byValue + "k" + byBusiness, nil, `{k: /a/}`, "replace d.t {k:{$eq:{$regex:a"},
		{ids + fullKey + byBusiness, `{k: {$ne: null}}`, `{}`, "replace d.t {k:{$eq:{$ne:null}}} {}"},
		{ids + fullKey + byBusiness, `{$where: "true"}`, `{}`, "error: operator"},
		{ids + fullKey + byBusiness, `{"a.b": 1}`, `{}`, "error: path"},
		{ids + fullKey + byBusiness, `{}`, `{}`, "error: any document"},
		{byBusiness, nil, `{}`, "error: business key"},
		{byValue + "k " + models + "DeleteOneBusinessKeyStrategy", nil, `{k: 1, a: 2}`, "delete d.t {k:1} "},
		{models + deleteByKey, `{_id: 1}`, `{}`, "delete d.t 1 "},
		{models + deleteByKey, `{k: 1}`, `{}`, "delete d.t {k:1} "},
		{models + deleteByKey, nil, `{}`, "error: needs a key"},
		{ids + fullKey, "k", nil, "error: tombstone"},
		{ids + providedInKey + deletes, `{_id: 1}`, nil, "delete d.t 1 "},
		{byKey + deletes + "delete." + models + "DeleteOneTombstoneBusinessKeyStrategy", `{k: {a: 1}, x: 2}`, nil, "delete d.t {k.a:1} "},
		{"", nil, withoutLong, "complete d.t 1"},
		{"unavailable.value.placeholder=", nil, withoutLong, "replace d.t 1"},
		{models + "UpdateOneDefaultStrategy", nil, withoutLong, "update d.t 1 {} "},
		{models + "InsertOneDefaultStrategy", nil, withoutLong, "{_id:1} may lack long values"},
		{ids + fullKey + byBusiness, `{k: 1}`, map[string]any{"long": placeholder}, "error: would overwrite"},
		{byValue + "long" + byBusiness, nil, map[string]any{"long": placeholder}, "error: the key's field"},
	})
}

func TestPostProcessors(t *testing.T) {
	const (
		user  = `{_id: 1, name: "n", age: 2, home: {city: "c", zip: 3}, tags: [{a: 1, b: 2}, 4]}`
		allow = chain + "AllowListValueProjector value.projection.list=_id,"
		block = chain + "BlockListValueProjector value.projection.list="
	)
	check(t, []example{
		{allow + "name,home.city,tags.a", nil, user, "{_id:1,name:n,home:{city:c},tags:[{a:1},4]}"},
		{allow + "home", nil, user, "{_id:1,home:{}}"},
		{allow + "home.**,a*", nil, user, "{_id:1,age:2,home:{city:c,zip:3}}"},
		{allow + "*.zip", nil, user, "{_id:1,name:n,age:2,home:{zip:3},tags:[{},4]}"},
		{block + "n*,home.zip,tags.a", nil, user, "{_id:1,age:2,home:{city:c},tags:[{b:2},4]}"},
		{block + "*.zip", nil, user, ",home:{city:c}}"},
		{block + "home.**,name,age,tags", nil, user, "{_id:1,home:{}}"},
		{block + "_id " + ids + providedInValue, nil, user, "error: removed the _id"},
		{chain + "AllowListKeyProjector key.projection.list=a " + ids + fullKey, `{a: 1, b: 2}`, `{}`, "{_id:{a:1}}"},
		{chain + "NullFieldValueRemover", nil, `{_id: 1, a: null, b: [{c: null}, null]}`, "{_id:1,b:[{},null]}"},
		{chain + "KafkaMetaAdder", nil, `{_id: 1}`, "{_id:1,topic-partition-offset:t-1-2,CREATE_TIME:{$numberLong:3000}}"},
		{
			chain + mappingRenamer + " " + ids + providedInKey + ` field.renamer.mapping=[{oldName:"key._id.a",newName:"b"},{oldName:"value.c",newName:"d"}]`,
			`{_id: {a: 1}}`, `{c: 1, e: 2}`, "{_id:{b:1},e:2,d:1}",
		},
		{
			chain + regexpRenamer + ` field.renamer.regexp=[{regexp:"value\\..*-.*",pattern:"(.)-",replace:"$1_\\$"}]`,
			nil, `{_id: 1, "a-b": {"c-d": 1}}`, "{_id:1,a_$b:{c_$d:1}}",
		},
		{series, nil, `{_id: 1, at: "1970-01-01 00:00:01.5"}`, "insert d.t 1 {_id:1,at:{$date:1500}}"},
		{series, nil, `{_id: 1, at: 7}`, "{_id:1,at:{$date:7}}"},
		{series + formatKey + "=dd/MM/yyyy'T'HH:mmXXX", nil, `{_id: 1, at: "01/01/1970T01:01+01:00"}`, "{_id:1,at:{$date:60000}}"},
	})
}

func TestNamespaces(t *testing.T) {
	check(t, []example{
		{"collection=c topic.override.tt.collection=x", nil, `{}`, " d.c "},
		{"collection=c topic.override.t.collection=x", nil, `{}`, " d.x "},
		{byFields, `{a: {b: "x"}}`, `{"c.d": "y"}`, " x.y "},
		{byFields, "k", `{c: {d: 1}}`, " d.t "},
		{byFields + mapperKey + ".error.if.invalid=true", "k", `{}`, "error: no string at a.b"},
		{byFields, `{a: {b: "x.y"}}`, `{}`, "error: name for a database"},
		{byFields, `{a: {b: "Admin"}}`, `{}`, "error: reserved"},
		{byFields, nil, `{c: {d: "$cmd"}}`, "error: name for a collection"},
		{byFields, nil, `{c: {d: "offsets"}}`, "error: offsets"},
	})
	m, err := newMapper("topic.override.a.b.delete.writemodel.strategy=" + deleteByKey)
	if err != nil || m.Overrides["a.b"] == nil {
		t.Errorf("a topic with a dot: %v", err)
	}
}

func structOf(fields ...any) plugin.Value {
	v, data := plugin.Value{Schema: &plugin.Schema{Kind: plugin.Object}}, plugin.Struct{}
	for i := 0; i < len(fields); i += 2 {
		field, ok := fields[i+1].(plugin.Value)
		if !ok {
			field = plugin.Value{Schema: &plugin.Schema{}, Data: fields[i+1]}
		}
		v.Schema.Fields, data = append(v.Schema.Fields, plugin.Field{Name: fields[i].(string), Schema: field.Schema}), append(data, field.Data)
	}
	v.Data = data
	return v
}

func named(name string, data any) plugin.Value {
	return plugin.Value{Schema: &plugin.Schema{Name: "io.debezium." + name}, Data: data}
}

func TestValues(t *testing.T) {
	raw, _ := bson.Marshal(bson.M{"_id": 1})
	defaulted := structOf("a", plugin.Value{Schema: &plugin.Schema{Default: "x"}})
	var deep any
	for range 181 {
		deep = map[string]any{"a": deep}
	}
	check(t, []example{
		{"", nil, raw, "{_id:1}"},
		{
			"", nil, structOf("_id", int8(1), "s", int16(2), "f", float32(0.5), "b", true, "t", time.UnixMilli(4), "l", []any{nil, 1.5},
				"d", plugin.Decimal{Unscaled: big.NewInt(1250), Scale: 2}, "z", plugin.Decimal{}, "m", []plugin.Entry{{Key: int32(1), Value: "a"}}),
			"{_id:1,s:2,f:0.5,b:true,t:{$date:4},l:[null,1.5],d:{$numberDecimal:12.50},z:{$numberDecimal:0},m:{1:a}}",
		},
		{ids + fullKey, map[string]any{"id": true, "name": true, "age": true}, `{}`, "{_id:{name:true,id:true,age:true}}"}, // as Java prints it
		{"", nil, defaulted, "a:null}"},
		{"replace.null.with.default=true", nil, defaulted, "a:x}"},
		{"", nil, structOf("op", "c", "after", structOf("t", named("time.Timestamp", int32(1)))), "op:c,after:{t:1}}"},
		{"", nil, structOf("d", plugin.Decimal{Unscaled: new(big.Int).Lsh(big.NewInt(1), 120)}), "error: field d: the decimal does not fit"},
		{"", nil, map[string]any{"a\x00": nil}, "error: not valid in BSON"},
		{"", nil, map[string]any{"a": "\xff"}, "error: UTF-8"},
		{"", nil, map[string]any{"a": uint8(1)}, "error: no BSON type"},
		{"", nil, deep, "error: deeply"},
		{"", nil, int64(1), "error: HoistField"},
		{"", nil, raw[:len(raw)-1], "error: not a BSON document"},
	})
}

func TestChangeStream(t *testing.T) {
	const event = `{documentKey: {"shard.key": 2, _id: 1}, operationType: `
	check(t, []example{
		{changeStream, nil, event + `"insert", fullDocument: {_id: 1, a: "` + placeholder + `"}}`, "replace d.t 1 {_id:1,a:" + placeholder + "}"},
		{changeStream, nil, structOf("operationType", "update", "documentKey", `{"_id": 1}`, "fullDocument", `{"_id": 1}`), "replace d.t 1 {_id:1}"},
		{changeStream, nil, event + `"update", fullDocument: null, updateDescription: {}}`, "patch d.t 1"},
		{changeStream, nil, event + `"update", fullDocument: null}`, "skip d.t"},
		{changeStream, nil, event + `"update", fullDocument: {_id: 1.0}, updateDescription: {}}`, "patch d.t 1"},
		{changeStream, nil, event + `"update", fullDocument: {tag: 1}, updateDescription: {}}`, "patch d.t 1 {tag:1}"},
		{changeStream, nil, event + `"update", fullDocument: {a: 1}}`, "replace d.t 1 {a:1}"},
		{changeStream, nil, event + `"delete"}`, "delete d.t 1"},
		{changeStream, nil, `{operationType: "drop"}`, "drop d.t keeps documents"},
		{changeStream, nil, `{operationType: "createIndexes"}`, "skip"},
		{changeStream, "k", nil, "skip"},
		{changeStream, nil, `{}`, "error: no operationType"},
		{changeStream, nil, `{operationType: "delete"}`, "error: documentKey"},
		{changeStream, nil, event + `"insert"}`, "error: no document"},
		{changeStream, nil, event + `"insert", fullDocument: "{"}`, "error: fullDocument:"},
		{changeStream, nil, event + `"update"}`, "error: updateDescription: it is missing"},
	})
}

func TestHeaderSaysWhyADocumentIsNull(t *testing.T) {
	for _, c := range []struct{ key, lookup, want string }{
		{`{_id: 1}`, "none", "error"}, {`"{_id: 1}"`, "", "error"}, {`"{_id: 1}"`, "failed", "skip"},
	} {
		r := record(nil, `{operationType: "update", fullDocument: null, documentKey: `+c.key+`}`)
		r.Headers = []plugin.Header{{Name: "weir.mongodb.lookup", Value: plugin.Value{Data: c.lookup}}}
		if got := describe(t, changeStream, r); !strings.HasPrefix(got, c.want) {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func TestRows(t *testing.T) {
	scaled := structOf("scale", int32(1), "value", []byte{15})
	scaled.Schema.Kind, scaled.Schema.Name = plugin.Object, "io.debezium.data.VariableScaleDecimal"
	typed := structOf("op", "u", "before", uint8(0), "after", structOf("n", scaled, "day", named("time.Date", int32(1)),
		"ms", named("time.Timestamp", int64(2)), "us", named("time.MicroTimestamp", int64(3001)), "z", named("time.ZonedTimestamp", "1970-01-01T00:00:01Z")))
	check(t, []example{
		{debezium, `{id: 1}`, `{op: "r", after: {a: 2, id: 1}}`, "replace d.t {id:1} {_id:{id:1},a:2}"},
		{debezium, `{id: 1}`, `{op: "u", after: {a: "` + placeholder + `"}}`, "complete d.t {id:1}"},
		{debezium, `{id: 1}`, structOf("op", "u", "after", structOf("a", placeholder)), "complete d.t {id:1}"},
		{debezium, `{id: 1}`, `{op: "d"}`, "delete d.t {id:1} "},
		{debezium, "k", typed, "n:{$numberDecimal:1.5},day:{$date:86400000},ms:{$date:2},us:{$numberLong:3001},z:1970-01-01T00:00:01Z} "},
		{debezium + " " + datesKey + "=all", "k", typed, "us:{$date:3},z:{$date:1000}} has times that were cut"},
		{debezium + " " + datesKey + "=none", "k", typed, "day:1,ms:{$numberLong:2}"},
		{debezium, nil, `{op: "c", after: {}}`, "replace d.t {$oid:"},
		{debezium, nil, `{op: "u", before: {a: 1}, after: {a: 2}}`, "replace d.t {a:1} {a:2}"},
		{debezium, nil, `{op: "t"}`, "truncate d.t"},
		{debezium, nil, `{op: "m"}`, "skip"},
		{debezium, nil, `{ddl: ""}`, "skip"},
		{debezium, nil, `{op: "d"}`, "error: neither a key"},
		{debezium, "{", `{op: "d"}`, "error: key:"},
		{debezium, "k", `{a: 1}`, "error: not a change event"},
		{debezium, "k", `{op: "c"}`, "error: no row"},
		{debezium, "k", `{op: "c", after: {_id: 1}}`, "error: column _id"},
	})
	replay := record(nil, `{op: "t"}`)
	replay.Origin.Replay = true
	if got := describe(t, debezium, replay); !strings.Contains(got, "cannot be replayed") {
		t.Errorf("got %s", got)
	}
}

func TestFills(t *testing.T) {
	column := func(name string, value any) plugin.Value {
		return plugin.Value{Schema: &plugin.Schema{Kind: plugin.String, Name: name, Default: value}}
	}
	changed, unknown := column("", "new"), column("", "new")
	fill.Set(changed.Schema, "old")
	fill.Set(unknown.Schema, nil)
	m, _ := newMapper(debezium)
	w, err := m.Map(record("k", structOf("op", "c", "after", structOf("plain", column("", "0"), "changed", changed, "unknown", unknown,
		"now", column("io.debezium.time.ZonedTimestamp", "1970-01-01T00:00:00Z"), "random", column("io.debezium.data.Uuid", "0000-0000"),
		"today", column("io.debezium.time.Date", int32(0)), "clock", column(plugin.TimestampName, time.Unix(0, 0))))))
	if err != nil {
		t.Fatal(err)
	}
	var got string
	for _, f := range w.Table.Fills {
		got += fmt.Sprintf("%s=%s ", f.Name, f.StringValue())
	}
	if got != "plain=0 changed=old " {
		t.Errorf("got %s", got)
	}
}

func TestInvalidConfigurations(t *testing.T) {
	for settings, want := range map[string]string{
		idKey + "=com.example.Own":                            "not available",
		handlerKey + "=qlik.rdbms.RdbmsHandler":               "not available",
		"topic.override.t.rate.limiting.every.n=5":            "topic.override.t.rate.limiting.every.n: it is not supported",
		"topic.override.t.errors.tolerance=all":               "a connector for each topic",
		"database=local":                                      "database: local.c is reserved",
		"collection=a$":                                       "collection:",
		mapperKey + "=FieldPathNamespaceMapper":               "needs a field",
		byFields + mapperKey + ".value.database.field=a":      "either",
		ids + partialKey:                                      "AllowList or BlockList",
		deleteKey + "=true":                                   "has only a key",
		"timeseries.metafield=m":                              "need it",
		series + changeStream:                                 "only inserts",
		series + formatKey + "=MMM":                           "TimestampConverter",
		changeStream + " " + chain + "KafkaMetaAdder":         "do not run",
		"unavailable.value.placeholder=hex:x":                 "unavailable.value.placeholder:",
		chain + mappingRenamer + " field.renamer.mapping={}":  "JSON array",
		chain + mappingRenamer + " field.renamer.mapping=[1]": "oldName",
		chain + regexpRenamer + " field.renamer.regexp=[1]":   "regexp, pattern",
		chain + regexpRenamer + ` field.renamer.regexp=[{regexp:"(?=a)",pattern:"",replace:""}]`:             "lookaround",
		ids + fullKey + " " + deleteKey + "=true delete." + models + "DeleteOneTombstoneBusinessKeyStrategy": partialKey,
	} {
		if _, err := newMapper(settings); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", settings, err, want)
		}
	}
}

func TestWarnings(t *testing.T) {
	for _, settings := range []string{
		"value.projection.list=a", mapperKey + ".value.database.field=a", changeStream + " " + ids + fullKey,
		byKey + deleteKey + "=true " + models + "ReplaceOneBusinessKeyStrategy",
	} {
		if m, err := newMapper(settings); err != nil || len(m.Default.Warnings) != 1 {
			t.Errorf("%s: want one warning; error: %v", settings, err)
		}
	}
}

func TestPlainRecordsDoNotAllocate(t *testing.T) {
	for _, settings := range []string{"", ids + fullKey} {
		m, _ := newMapper(settings)
		r := record("k", map[string]any{"a": int64(1), "b": "text"})
		if n := testing.AllocsPerRun(100, func() {
			m.Reset()
			_, _ = m.Map(r)
		}); n > 0 {
			t.Errorf("%s: %v allocations", settings, n)
		}
	}
}

func TestDeletesFindTheirDocuments(t *testing.T) {
	const (
		compound = ids + fullKey + " " + deleteKey + "=true "
		routed   = " " + mapperKey + "=FieldPathNamespaceMapper " + mapperKey
	)
	check(t, []example{
		{compound + chain + "AllowListValueProjector value.projection.list=_id,a", `{k: 1}`, `{a: 1, b: 2}`, "{_id:{k:1},a:1}"},
		{compound + chain + "BlockListValueProjector value.projection.list=a.b", `{k: 1}`, `{a: [[{b: 1}]]}`, "a:[[{}]]"},
		{compound + chain + "NullFieldValueRemover", `{k: 1, r: null}`, nil, "delete d.t {k:1} "},
		{debezium + routed + ".value.collection.field=after.c", `{k: 1}`, `{op: "d", before: {c: "x"}, after: null}`, "delete d.x {k:1}"},
		{debezium + routed + ".key.collection.field=c", nil, `{op: "t"}`, "error: no string at c"},
		{debezium + routed + ".key.collection.field=c", `{k: 1}`, `{op: "d"}`, "delete d.t {k:1}"},
		{compound + routed + ".value.collection.field=c", `{k: 1}`, nil, "error: in which collection"},
	})
}

func TestValuesThatBSONLacksAreText(t *testing.T) {
	const row = `{day: null, span: 2629800000000, price: 0.1}`
	for settings, value := range map[string]string{debezium: `{op: "c", after: ` + row + `}`, "": row} {
		r := record(`{id: 1}`, value)
		r.SetExact(map[string]string{"day": "2020-00-15", "span": "P1M", "price": "0.10000000000000000001", "hidden": "P1D"}, nil)
		if got := describe(t, settings, r); !strings.Contains(got, "day:2020-00-15,span:P1M,price:0.1}") {
			t.Errorf("%s: %s", settings, got)
		}
	}
}
