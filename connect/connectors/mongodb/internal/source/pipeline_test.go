package source

import "testing"

func TestPipelinesThatKeepInserts(t *testing.T) {
	for text, want := range map[string]bool{
		`[]`: true,
		`[{$match: {"ns.coll": /^a/, "documentKey._id": {$gt: 1}}}, {$set: {a: 1}}]`:                   true,
		`[{$match: {$or: [{operationType: "insert"}, {operationType: {$in: ["delete", "insert"]}}]}}]`: true,
		`[{$match: {operationType: {$ne: "delete"}}}]`:                                                 true,
		`[{$match: {operationType: {$ne: "insert"}}}]`:                                                 false,
		`[{$match: {operationType: {$in: ["update"]}}}]`:                                               false,
		`[{$match: {$and: [{operationType: "update"}]}}]`:                                              false,
		`[{$match: {"fullDocument.open": true}}]`:                                                      false,
		`[{$set: {ns: "$fullDocument"}}, {$match: {"ns.open": true}}]`:                                 false,
		`[{$match: {"documentKey.zone": 1}}]`:                                                          false,
		`[{$redact: "$$KEEP"}]`:                                                                        false,
	} {
		if p, err := parsePipeline(text); err != nil || p.keeps("insert") != want {
			t.Errorf("%s: want %v; %v", text, want, err)
		}
	}
}

func TestPipelinesThatKeepTheDocumentKey(t *testing.T) {
	for text, want := range map[string]bool{`[{$match: {"documentKey._id": 1}}, {$set: {a: 1}}]`: true, `[{$set: {"documentKey.a": 1}}]`: false} {
		if p, err := parsePipeline(text); err != nil || p.keepsDocumentKey() != want {
			t.Errorf("%s: want %v; %v", text, want, err)
		}
	}
}

func TestSettingsThatWantEvents(t *testing.T) {
	const documents = "publish.full.document.only"
	for _, c := range []struct {
		values map[string]string
		want   bool
	}{
		{map[string]string{}, false},
		{map[string]string{"pipeline": `[{$match: {operationType: {$ne: "replace"}}}]`}, false},
		{map[string]string{"pipeline": `[{$match: {operationType: "insert"}}]`}, true},
		{map[string]string{"pipeline": `[{$match: {operationType: {$ne: "delete"}}}]`}, true},
		{map[string]string{documents: "true"}, true},
		{map[string]string{documents: "true", documents + ".tombstone.on.delete": "true"}, false},
	} {
		if got := mustSettings(t, c.values).wantsEvents; got != c.want {
			t.Errorf("%v: got %v", c.values, got)
		}
	}
}

func TestPipelinesThatMakeUpADocument(t *testing.T) {
	const tag = `{$addFields: {"fullDocument.a": 1}}`
	for _, c := range []struct {
		stages, key, value string
		want               bool
	}{
		{tag, "", "", true},
		{`{$set: {fullDocument: {a: 1}}}`, "", "", true},
		{tag, "publish.full.document.only", "true", true}, // in deletes
		{tag, postImagesKey, "updateLookup", false},
		{`{$match: {operationType: "insert"}}, ` + tag, "", "", false},
		{`{$set: {fullDocument: {$cond: [1, "$fullDocument", "$$REMOVE"]}, b: 1}}`, "", "", false},
	} {
		if got := mustSettings(t, map[string]string{"pipeline": "[" + c.stages + "]", c.key: c.value}).incompleteDocuments(); (got != "") != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
