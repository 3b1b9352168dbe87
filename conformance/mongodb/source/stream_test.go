package source

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/conformance/rig/cdc"
)

func TestUnrepairedDropLeavesANote(t *testing.T) {
	const onlyInserts = `[{$match: {operationType: "insert", "ns.coll": {$ne: "other"}}}]`
	for name, c := range map[string]config{
		"collection": {"collection": "c", "repair.mode": "archive"}, "database": {"repair.mode": "archive"},
		"collection_pipeline": {"collection": "c", "pipeline": onlyInserts}, "database_pipeline": {"pipeline": onlyInserts},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.insert("c", `{_id: 1}`)
			task := f.streaming(1, c)
			if c["pipeline"] != nil {
				f.insert("other", `{}`)
				f.run(`{drop: "other"}`)
			}
			task.Stop()
			f.run(`{drop: "c"}`)
			f.insert("c", `{_id: 2}`)
			f.runIn("admin", `{renameCollection: "%s.c", to: "%[1]s.d"}`, f.Name())
			f.insert("c", `{_id: 3}`)
			if task.MustStart(); c["pipeline"] == nil {
				want(t, task, "c drop", "c insert {_id: 2}", "c rename", "c insert {_id: 3}")
			} else {
				want(t, task, "c insert {_id: 2}", "c insert {_id: 3}")
			}
			wantNote(t, task, ".c was renamed to "+f.Name()+".d", "It is not repaired", "weir connect offsets NAME --reset")
			if strings.Contains(task.Conditions, "other") {
				t.Errorf("the note names a collection that the pipeline omits: %s", task.Conditions)
			}
		})
	}
}

func TestDropMattersOnlyWithDocuments(t *testing.T) {
	f := newFixture(t)
	f.insert("full", `{_id: 1}`)
	f.run(`{create: "empty"}`)
	task := f.streaming(1, config{"repair.mode": "archive"})
	f.runIn("admin", `{renameCollection: "%s.empty", to: "%[1]s.emptyToo"}`, f.Name())
	f.run(`{dropDatabase: 1}`)
	task.Next(4)
	if wantNote(t, task, ".full was dropped"); strings.Contains(task.Conditions, "empty") {
		t.Error(task.Conditions)
	}
}

func TestValueThatJSONChanges(t *testing.T) {
	f := newFixture(t)
	if _, err := f.Collection("c").InsertOne(t.Context(), map[string]any{"q": map[string]any{"$numberLong": "5"}}); err != nil {
		t.Fatal(err)
	}
	wantNote(t, f.streaming(1, nil), ".c has a stored object", "output.format.value=bson")
	if note := f.streaming(1, config{"output.format.value": "bson"}).Conditions; note != "" {
		t.Error(note)
	}
}

func TestTimeSeriesIsReported(t *testing.T) {
	f := newFixture(t)
	f.run(`{create: "readings", timeseries: {timeField: "at"}}`)
	wantNote(t, f.task(nil).MustStart(), ".readings is a time series")
}

func TestRestartAtEachEventOfADroppedDatabase(t *testing.T) {
	f := newFixture(t)
	f.insert("c", `{_id: 1}`)
	task := f.streaming(1, config{"poll.max.batch.size": 1})
	f.run(`{dropDatabase: 1}`)
	f.insert("c", `{_id: 2}`)
	for _, operation := range []string{"drop", "dropDatabase", "insert"} {
		if got := eventOf(t, task.Next(1)[0]).Lookup("operationType").StringValue(); got != operation {
			t.Fatalf("got %s, want %s", got, operation)
		}
		task.Stop()
		task.MustStart()
	}
	task.WantNoRecords()
}

func TestEventAbove16MB(t *testing.T) {
	f := newFixture(t)
	large := func(letter string) string { return strings.Repeat(letter, 9<<20) }
	f.run(`{create: "c", changeStreamPreAndPostImages: {enabled: true}}`)
	f.insert("c", fmt.Sprintf(`{_id: 1, text: %q}`, large("a")))
	task := f.streaming(1, config{"change.stream.full.document": "updateLookup", "change.stream.full.document.before.change": "required", "pipeline": `[{$match: {}}]`})
	f.update("c", "1", fmt.Sprintf(`{$set: {text: %q}}`, large("b")))
	event := eventOf(t, task.Next(1)[0])
	if event.Lookup("fullDocumentBeforeChange", "text").StringValue() != large("a") || event.Lookup("fullDocument", "text").StringValue() != large("b") ||
		event.Lookup("updateDescription", "updatedFields", "text").StringValue() != large("b") || event.Lookup("splitEvent").Type != 0 {
		t.Error("the event is not whole")
	}
	// Without its images, the same event is not split.
	task.Stop()
	delete(task.Values, "change.stream.full.document")
	delete(task.Values, "change.stream.full.document.before.change")
	f.insert("c", `{_id: 2}`)
	want(t, task.MustStart(), "c insert {_id: 2}")

	task.Stop()
	task.Values["pipeline"] = `[{$set: {twice: ["$fullDocument", "$fullDocument"]}}]`
	f.insert("c", fmt.Sprintf(`{_id: 3, text: %q}`, large("c")))
	cdc.WantError(t, task.Failure(), "above 16 MB", "let the pipeline remove")
}

func TestMissingImage(t *testing.T) {
	f := newFixture(t)
	f.insert("c", `{_id: 1}`)
	task := f.streaming(1, config{"change.stream.full.document": "required"})
	task.WantFinding(true, ".c keeps no pre- and post-images")
	f.update("c", "1", `{$set: {n: 1}}`)
	cdc.WantError(t, task.Failure(), "changeStreamPreAndPostImages", "whenAvailable")
	task.Values["change.stream.full.document"] = "whenAvailable"
	want(t, task.MustStart(), "c update {_id: 1}")
}

func TestChangedPipelineContinues(t *testing.T) {
	f := newFixture(t)
	task := f.streaming(0, config{"startup.mode": "latest"})
	task.ReadUntil("the first offset", func() bool { return task.Offset != nil })
	f.insert("c", `{_id: 1}`)
	want(t, task, "c insert {_id: 1}")
	task.Stop()
	f.insert("c", `{_id: 2}`)
	f.update("c", "1", `{$set: {n: 1}}`)
	task.Values["pipeline"] = `[{$match: {operationType: "update"}}]`
	want(t, task.MustStart(), "c update {_id: 1}")
}

func TestStartAtATime(t *testing.T) {
	f := newFixture(t)
	f.insert("c", `{_id: 1}`)
	at := time.Now().Add(-time.Hour).Format(time.RFC3339)
	want(t, f.task(config{"startup.mode": "timestamp", "startup.mode.timestamp.start.at.operation.time": at}).MustStart(), "c insert {_id: 1}")
}

func TestOnlyADottedNameKeepsItsDisambiguatedPath(t *testing.T) {
	f := newFixture(t)
	f.insert("c", `{_id: 1, a: {"0": 1}, padding: "`+strings.Repeat("x", 200)+`"}`)
	task := f.streaming(1, nil)
	f.update("c", "1", `{$set: {"a.0": 2}}`)
	f.update("c", "1", `[{$replaceWith: {$setField: {field: "a.b", input: "$$ROOT", value: 3}}}]`)
	for i, r := range task.Next(2) {
		if text := r.Value.Data.(string); strings.Contains(text, "disambiguatedPaths") != (i == 1) || strings.Contains(text, "collectionUUID") {
			t.Error(text)
		}
	}
}

func TestPostImageOfAMovedField(t *testing.T) {
	f, padding := newFixture(t), strings.Repeat("x", 200)
	f.run(`{create: "c", changeStreamPreAndPostImages: {enabled: true}}`)
	f.insert("c", `{_id: 1, padding: "`+padding+`", list: [{a: 1, b: 2}]}`)
	task := f.streaming(1, config{"change.stream.full.document": "required"})
	f.update("c", "1", `[{$set: {list: [{b: 2, a: 3}]}}]`)
	want(t, task, "c update {_id: 1, padding: "+padding+", list: [{b: 2, a: 3}]}")
}

func TestOffsetsOfASinkAreOmitted(t *testing.T) {
	f := newFixture(t)
	f.insert("weir_offsets", `{}`)
	task := f.streaming(0, nil)
	task.WantNoRecords()
	f.insert("weir_offsets", `{}`)
	f.insert("c", `{_id: 1}`)
	want(t, task, "c insert {_id: 1}")
}

func TestRenameIntoAWantedCollectionLeavesANote(t *testing.T) {
	f := newFixture(t)
	f.insert("c", `{_id: 1}`)
	task := f.streaming(1, config{"pipeline": `[{$match: {operationType: "insert", "ns.coll": {$in: ["c", "wanted"]}}}]`})
	f.run(`{aggregate: "c", pipeline: [{$out: "other"}], cursor: {}}`)
	f.run(`{aggregate: "c", pipeline: [{$out: "wanted"}], cursor: {}}`)
	if wantNote(t, task, "renamed to "+f.Name()+".wanted"); strings.Contains(task.Conditions, "other") {
		t.Error(task.Conditions)
	}
}

// The worker warns if such a topic is compacted.
func TestUpdatesWithoutTheirDocumentAreDeltas(t *testing.T) {
	const images = "change.stream.full.document"
	for name, c := range map[string]struct {
		config config
		deltas bool
	}{
		"default":        {nil, true},
		"no_post_image":  {config{images: "whenAvailable"}, true},
		"document_unset": {config{images: "updateLookup", "pipeline": `[{$unset: "fullDocument"}]`}, true},
		"lookup":         {config{images: "updateLookup"}, false},
		"document_only":  {config{"publish.full.document.only": true, "publish.full.document.only.tombstone.on.delete": true}, false},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.insert("c", `{_id: 1}, {_id: 2}`)
			task, topic := f.streaming(2, c.config), f.Name()+".c"
			task.WantDeltas(topic, false)
			task.Stop() // so that the lookup of the second document finds nothing
			f.update("c", "1", `{$set: {n: 1}}`)
			f.update("c", "2", `{$set: {n: 1}}`)
			f.run(`{delete: "c", deletes: [{q: {_id: 2}, limit: 1}]}`)
			task.MustStart().Next(2)
			task.WantDeltas(topic, c.deltas)
		})
	}
}
