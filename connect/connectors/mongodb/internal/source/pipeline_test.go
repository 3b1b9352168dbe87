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
		if p, err := parsePipeline(text); err != nil || p.keepsInserts() != want {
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
