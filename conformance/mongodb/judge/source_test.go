package judge

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode"

	"github.com/twmb/franz-go/pkg/kgo"
	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/cdc"
)

// lastID is the _id of the last document that is written to a collection.
const lastID = "the-end"

// TestSource has both sources read the same documents and changes, and compares their topics byte for byte.
// testdata/differences.txt lists the intended differences.
func TestSource(t *testing.T) {
	theirs, _ := judge.Start(t)
	ours, server := cdc.StartWorker(t), rig.StartMongoDB(t, 1)
	runCommands(t, server, "testdata/before.txt")
	insertTypes(t, server, "copied")
	variants := slices.Concat(valueVariants(), eventVariants())
	for _, w := range []*cdc.Worker{ours, theirs} {
		w.Create("heartbeats", source(server, watch("quiet.none"), config{"heartbeat.interval.ms": 100, "poll.await.time.ms": 100}))
		for _, v := range variants {
			w.Create(v.name, source(server, v.config, config{"topic.prefix": v.name}))
		}
		for _, v := range variants {
			awaitRunning(t, w, v.name)
		}
		// A change during a snapshot is repeated by the judge, and not by Weir.
		w.RecordsUntil(userTopics, func(all cdc.Topics) []string { return withoutSnapshot(variants, all) })
	}
	insertTypes(t, server, "streamed")
	runCommands(t, server, "testdata/changes.txt")

	known := rig.ReadDifferences(t, "testdata/differences.txt")
	missing := func(all cdc.Topics) []string { return withoutLastRecord(variants, all) }
	their, our := theirs.RecordsUntil(userTopics, missing), ours.RecordsUntil(userTopics, missing)
	both := maps.Clone(their)
	maps.Copy(both, our)
	records := 0
	for _, topic := range slices.Sorted(maps.Keys(both)) {
		judge.CompareBytes(t, known, topic, their[topic], our[topic])
		records += len(their[topic])
	}
	judge.CompareBytes(t, known, "heartbeats", firstHeartbeat(theirs), firstHeartbeat(ours))
	known.CheckUnused(t)
	t.Logf("%d configurations, %d topics, %d records", len(variants), len(both), records)
}

// userTopics matches all topics but the heartbeats and the worker's own, which begin with "cdc-".
const userTopics = `^([^_c]|c[^d])`

// firstHeartbeat returns it without its resume token, which depends on the time.
func firstHeartbeat(w *cdc.Worker) []*kgo.Record {
	first := w.Reader("__mongodb_heartbeats").Next(1)[:1]
	first[0].Key = regexp.MustCompile(`[0-9A-F]{20,}`).ReplaceAll(first[0].Key, []byte("…"))
	return first
}

// has reports whether one of the variant's records contains text.
func (v variant) has(all cdc.Topics, text string) bool {
	for topic, records := range all {
		if prefix, _, _ := strings.Cut(strings.ReplaceAll(topic, "-", "."), "."); prefix == v.name && slices.ContainsFunc(records, func(r *kgo.Record) bool {
			return bytes.Contains(r.Key, []byte(text)) || bytes.Contains(r.Value, []byte(text))
		}) {
			return true
		}
	}
	return false
}

func withoutSnapshot(variants []variant, all cdc.Topics) (names []string) {
	for _, v := range variants {
		if (v.config["startup.mode"] == "copy_existing" || v.config["copy.existing"] == true) && !v.has(all, "") {
			names = append(names, v.name)
		}
	}
	return names
}

func withoutLastRecord(variants []variant, all cdc.Topics) (names []string) {
	for _, v := range variants {
		if !v.has(all, cmp.Or(v.last, lastID)) {
			names = append(names, v.name)
		}
	}
	return names
}

// insertTypes inserts a document for each line of testdata/types.txt and each Unicode category. It inserts them in the order of
// their _id, because Weir copies in that order and the judge in the order of storage.
func insertTypes(t *testing.T, server *rig.MongoDB, phase string) {
	t.Helper()
	var values, ids []bson.D
	add := func(v any) {
		values = append(values, bson.D{{Key: "_id", Value: fmt.Sprintf("%s%03d", phase, len(values))}, {Key: "v", Value: v}})
	}
	for _, s := range readScript(t, "testdata/types.txt") {
		for _, line := range s.lines {
			if document := parse(t, `{"_id": `+line+`}`); s.verb == "ids" {
				ids = append(ids, document)
			} else {
				add(document[0].Value)
			}
		}
	}
	var latin []rune
	for r := range rune(0x180) {
		latin = append(latin, r)
	}
	add(string(latin))
	for _, name := range slices.Sorted(maps.Keys(unicode.Categories)) {
		// The first characters of a category are old, so they do not depend on the Unicode version of Java.
		if table := unicode.Categories[name]; len(name) == 2 && name != "Cs" {
			text := name + string(rune(table.R16[0].Lo))
			if len(table.R32) > 0 {
				text += string(rune(table.R32[0].Lo))
			}
			add(bson.D{{Key: strings.ReplaceAll(text, "\x00", ""), Value: text}})
		}
	}
	insert(t, server, "types.values", values...)
	insert(t, server, "types.ids_"+phase, ids...)
}
