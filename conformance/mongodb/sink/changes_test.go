package sink

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/connect/plugin"

	"github.com/weirstream/weir/conformance/rig"
)

func update(description string) string {
	return `{operationType: "update", documentKey: {_id: 1}, fullDocument: null, updateDescription: {` + description + `}}`
}

func TestChangeStream(t *testing.T) {
	onBoth(t, func(_ *testing.T, d *database) {
		k := d.open()
		k.write(values(`{operationType: "insert", documentKey: {_id: 1}, fullDocument: {_id: NumberLong(1), list: [1, 2, 3], "a.b": 1, a: {b: 1}}}`)...)
		k.write(values(
			update(`updatedFields: {"list.1": 5, "a.b": 2}, truncatedArrays: [{field: "list", newSize: 1}], disambiguatedPaths: {"a.b": ["a.b"]}`),
			update(`updatedFields: '{"$[]": "$a"}', removedFields: ["a.b"]`))...)
		d.expect(`{_id: NumberLong(1), list: [1, 5], "a.b": 2, a: {}, "$[]": "$a"}`)

		misfit := `{operationType: "update", documentKey: {_id: 1}, updateDescription: {updatedFields: {"list.x": 1}}}`
		k.write(values(misfit)...)
		k.expectNote("parts of their updates were skipped")
		k.write(values(`{operationType: "delete", documentKey: {_id: 1}}`, misfit)...)
		d.expect()
		d.open().expectNote("lacks documents")

		rig.Wait(d.tb, "a write to find the collection dropped", func() bool {
			d.run(`{drop: "t"}`)
			k.write(insert("1"))
			return !strings.Contains(k.note(), "were skipped")
		})
		k.write(record(nil, `{operationType: "rename"}`))
		d.open().expectNote("in a rename")
	}, changeStream)
}

// TestConditionDoesNotDescribeForEachBatch is not parallel, because the server counts the commands of all clients.
func TestConditionDoesNotDescribeForEachBatch(t *testing.T) {
	const batches = 20
	d := use(t, replicaSet, changeStream)
	described := func() int64 {
		status, err := d.RunCommand(t.Context(), parse(t, `{serverStatus: 1}`)).Raw()
		must(t, err)
		return status.Lookup("metrics", "commands", "listCollections", "total").AsInt64()
	}
	k := d.open()
	k.write(set("n: 1"))
	before := described()
	for range batches {
		k.write(insert("1"))
	}
	if d.expectCodes("update_misfit"); described()-before >= batches {
		t.Error("the collection was described for each batch")
	}
}

func TestUpdateWithADocumentThatHasNoID(t *testing.T) {
	t.Parallel()
	d := use(t, replicaSet, changeStream)
	k := d.open()
	k.write(event("insert", "1", `fullDocument: {_id: 1, a: 1, tag: 1}`), event("insert", "2", `fullDocument: {_id: 2, m: {a: 1, tag: 1}}`),
		event("insert", "3", `fullDocument: {a: 1, b: 1}`))
	k.write( // a pipeline tags the first two, and projects the others
		event("update", "1", `fullDocument: {tag: 1}, updateDescription: {updatedFields: {a: 2}}`),
		event("update", "2", `fullDocument: {m: {tag: 1}}, updateDescription: {updatedFields: {"m.a": 2}}`),
		event("update", "3", `fullDocument: {a: 2}, updateDescription: {updatedFields: {a: 2, secret: 1}, removedFields: ["b"]}`),
		event("update", "4", `fullDocument: {a: 2}, updateDescription: {updatedFields: {a: 2}}`))
	d.expect(`{_id: 1, a: 2, tag: 1}`, `{_id: 2, m: {a: 2, tag: 1}}`, `{_id: 3, a: 2}`, `{_id: 4, a: 2}`)
	d.expectCodes()
}

// table makes the change events of a table with the key id.
type table struct {
	key     plugin.Kind
	columns []plugin.Field
}

var text = &plugin.Schema{Kind: plugin.String, Optional: true}

func (x table) event(millis int64, op string, id int32, row ...any) *plugin.Record {
	key := plugin.Field{Name: "id", Schema: &plugin.Schema{Kind: x.key}}
	var keyData any = id
	if x.key == plugin.Int64 {
		keyData = int64(id)
	}
	after := &plugin.Schema{Kind: plugin.Object, Fields: append([]plugin.Field{key}, x.columns...)}
	return &plugin.Record{
		Time: time.UnixMilli(millis),
		Key:  plugin.Value{Schema: &plugin.Schema{Kind: plugin.Object, Fields: []plugin.Field{key}}, Data: plugin.Struct{keyData}},
		Value: plugin.Value{
			Schema: &plugin.Schema{Kind: plugin.Object, Fields: []plugin.Field{{Name: "after", Schema: after}, {Name: "op", Schema: text}}},
			Data:   plugin.Struct{append(plugin.Struct{keyData}, row...), op},
		},
	}
}

func TestUnchangedValues(t *testing.T) {
	onBoth(t, func(_ *testing.T, d *database) {
		const unchanged = "__debezium_unavailable_value"
		x, k := table{plugin.Int32, []plugin.Field{{Name: "long", Schema: text}, {Name: "n", Schema: text}}}, d.open(debezium)
		k.write(x.event(1, "c", 1, "kept", "a"), x.event(2, "u", 1, unchanged, "b"))
		k.write(x.event(3, "u", 1, unchanged, "c"), x.event(4, "c", 2, unchanged, "d"))
		d.expect(`{_id: {id: 1}, long: "kept", n: "c"}`, `{_id: {id: 2}, n: "d"}`)
		k.expectNote("may lack long values")
		d.open().write(values(`{_id: {id: 1}, long: "` + unchanged + `"}`)...)
		d.expect(`{_id: {id: 1}, long: "kept"}`, `{_id: {id: 2}, n: "d"}`)
	})
}

func TestRowsWithoutAKey(t *testing.T) {
	onBoth(t, func(t *testing.T, d *database) {
		d.open().write(values(`{op: "c", after: {a: 1}}`, `{op: "c", after: {a: 1}}`, `{op: "u", before: {a: 1}, after: {a: 2}}`,
			`{op: "d", before: {a: {$ne: null}}}`, `{op: "d", before: {a: 1}}`)...)
		if d.count(`{}`) != 1 || d.count(`{a: 2}`) != 1 {
			t.Errorf("got %v", d.documents("t"))
		}
	}, debezium, "allow.repeated.writes=true")
}

// After a crash, the delete would also remove the other row.
func TestRowsWithoutAKeyNeedTransactions(t *testing.T) {
	onBoth(t, func(_ *testing.T, d *database) {
		k, records := d.open(), values(`{op: "c", after: {a: 1}}`, `{op: "c", after: {a: 1}}`, `{op: "d", before: {a: 1}}`)
		want := 1
		if d.server == standalone {
			k.expectFailure("allow.repeated.writes=true", records...)
			want = 2
		} else {
			k.write(records...)
		}
		if d.count(`{}`) != want {
			d.tb.Errorf("got %v", d.documents("t"))
		}
	}, debezium)
}

func TestTruncate(t *testing.T) {
	onBoth(t, func(_ *testing.T, d *database) {
		var records []*plugin.Record
		for i := range 1001 {
			records = append(records, record(fmt.Sprintf(`{id: %d}`, i), `{op: "c", after: {}}`))
		}
		k := d.open()
		k.write(append(records, record(nil, `{op: "t"}`), record(`{id: 5}`, `{op: "c", after: {}}`))...)
		d.expect(`{_id: {id: 5}}`)
		k.partition = 1
		k.write(record(nil, `{op: "t"}`))
		d.expect(`{_id: {id: 5}}`)
		k.expectNote("has truncated")
	}, debezium)
}

func TestMigrations(t *testing.T) {
	onBoth(t, func(_ *testing.T, d *database) {
		old := table{key: plugin.Int32}
		added := table{plugin.Int32, []plugin.Field{{Name: "$c.d", Schema: &plugin.Schema{Kind: plugin.String, Optional: true, Default: "$x"}}}}
		k := d.open()
		k.write(old.event(1, "c", 1))
		k.write(old.event(2, "c", 2), added.event(5, "c", 3, nil))
		k = d.open()
		k.partition = 1
		k.write(old.event(3, "c", 4), old.event(9, "c", 5)) // the column was dropped before the second
		d.expect(`{_id: {id: 1}, "$c.d": "$x"}`, `{_id: {id: 2}, "$c.d": "$x"}`, `{_id: {id: 3}, "$c.d": null}`,
			`{_id: {id: 4}, "$c.d": "$x"}`, `{_id: {id: 5}}`)

		if k.write(table{key: plugin.Int64}.event(20, "d", 1)); d.count(`{}`) != 4 || strings.Contains(k.note(), "outdated") {
			d.tb.Errorf("got %v and the note %s", d.documents("t"), k.note())
		}
		k.partition = 2
		k.write(old.event(10, "u", 1))
		k.expectNote("table t may have outdated rows")
	}, debezium)
}

func TestSharedCollectionIsNotFilled(t *testing.T) {
	t.Parallel()
	d := use(t, replicaSet, debezium, "collection=t")
	k := d.open()
	_, err := k.Kept(t.Context(), []plugin.Place{{Topic: "other"}})
	must(t, err)
	k.write(table{key: plugin.Int32}.event(1, "c", 1))
	k.write(table{plugin.Int32, []plugin.Field{{Name: "c", Schema: &plugin.Schema{Kind: plugin.String, Default: "x"}}}}.event(2, "c", 2, "y"))
	d.expect(`{_id: {id: 1}}`, `{_id: {id: 2}, c: "y"}`)
	k.expectNote("several tables")
}

func TestTombstoneOfACompactedTopicDeletes(t *testing.T) {
	d := use(t, replicaSet, debezium)
	k := d.open()
	k.write(record(`{id: 1}`, `{op: "c", after: {id: 1, v: 1}}`))
	k.write(record(`{id: 1}`, nil))
	d.expect()
}

func TestTruncateKeepsTheRowsOfARoutedTopic(t *testing.T) {
	d := use(t, replicaSet, debezium)
	k := d.open()
	write := func(topic string, key any, value string) {
		r, p := record(key, value), plugin.Place{Topic: topic}
		r.Topic, r.Origin = "t", plugin.Origin{Place: p, Log: topic, SourceTopic: topic}
		must(t, k.WriteKept(t.Context(), []*plugin.Record{r}, []plugin.Span{{Place: p, Next: 1}}))
	}
	write("us.t", `{id: 2}`, `{op: "c", after: {id: 2}}`)
	write("eu.t", nil, `{op: "t"}`)
	d.expect(`{_id: {id: 2}}`)
	k.expectNote("keeps rows that the source has truncated")
}

func TestNotesNeedACollectionThatMayDiffer(t *testing.T) {
	d := use(t, replicaSet, changeStream)
	k, drop := d.open(), `{operationType: "drop"}`
	k.write(values(drop)...)
	k.write(values(`{operationType: "insert", documentKey: {_id: 1}, fullDocument: {_id: 1, a: null}}`, update(`updatedFields: {"a.b": 1}`))...)
	d.expectCodes()
	k.write(values(drop)...)
	k.expectNote("in a drop")
	d.run(`{drop: "t"}`)
	d.open()
	d.expectCodes()
	k.write(insert("1"), event("delete", "1", ""), record(nil, drop), record(nil, update(`updatedFields: {n: 1}`)))
	d.expectCodes() // the copy was empty, and the lookup has found that the source lacks the document too
}

func TestRejectedUpdateLeavesANote(t *testing.T) {
	d := use(t, replicaSet, changeStream, "errors.tolerance=all")
	d.run(`{create: "t", validator: {n: {$ne: 1}}}`)
	k := d.open()
	_, err := k.deliver(values(`{operationType: "insert", documentKey: {_id: 1}, fullDocument: {_id: 1}}`,
		`{operationType: "update", documentKey: {_id: 1}, updateDescription: {updatedFields: {n: 1}}}`)...)
	must(t, err)
	d.open().expectNote("has rejected an update")
}

func TestRepeatedUpdateDoesNotUndoADelete(t *testing.T) {
	d := use(t, replicaSet, deletes, ids+"ProvidedInKeyStrategy", models+"UpdateOneDefaultStrategy")
	for range 2 {
		d.open().write(record(`{_id: 1}`, `{v: 1}`), record(`{_id: 1}`, nil))
		d.expect()
		d.run(`{update: "weir_offsets", updates: [{q: {}, u: {$unset: {next: ""}}}]}`)
	}
}

func TestInvalidBinaryIsADeadLetter(t *testing.T) {
	d := use(t, replicaSet)
	dead, err := d.open().deliver(values(`{_id: 1, a: BinData(7, "VQ==")}`, `{_id: 2}`)...)
	if must(t, err); len(dead) != 1 {
		t.Errorf("the dead letters are %v", dead)
	}
	d.expect(`{_id: 2}`)
}
