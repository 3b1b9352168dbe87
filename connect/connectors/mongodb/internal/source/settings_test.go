package source

import (
	"slices"
	"strings"
	"testing"

	"github.com/weirstream/weir/connect/connectors/mongodb/internal/client"
	"github.com/weirstream/weir/connect/plugin"
)

func TestStartTimes(t *testing.T) {
	for _, text := range []string{"30", "1970-01-01T00:00:30.5Z", `{"$timestamp": {"t": 30, "i": 0}}`} {
		if s := mustSettings(t, map[string]string{"startup.mode": "timestamp", startAtKey: text}); s.startAt != 30<<32 {
			t.Errorf("%s: %x", text, uint64(s.startAt))
		}
	}
}

// None of these configurations reaches a server.
func TestInvalidConfigurations(t *testing.T) {
	for want, values := range map[string]map[string]string{
		"database must be set":        {"collection": "c"},
		"pipeline: want an array":     {"pipeline": `{$match: {}}`},
		"existing.pipeline: want an":  {"copy.existing.pipeline": `[1]`},
		"pipeline: invalid JSON":      {"pipeline": `[{`},
		"namespace.regex: error":      {"copy.existing.namespace.regex": `(`},
		"collation: want an object":   {"collation": `"en"`},
		"want seconds since 1970":     {"startup.mode": "timestamp", startAtKey: "-1"},
		"connection.uri: error":       {"connection.uri": "localhost"},
		"write the characters":        {"connection.uri": "mongodb://me:se/cret@127.0.0.1:1"},
		"in a user name":              {"connection.uri": "mongodb://me:se@cret?%@127.0.0.1:1"},
		"authMechanism=GSSAPI is not": {"connection.uri": "mongodb://me@127.0.0.1:1/?authMechanism=GSSAPI"},
		"TLS is off":                  {"connection.uri": "mongodb://127.0.0.1:1", "connection.ssl.truststore": "ca.pem"},
		"connection.ssl.truststore: ": {"connection.uri": "mongodb://127.0.0.1:1/?tls=true", "connection.ssl.truststore": "missing"},
		"connection.ssl.keystore: ":   {"connection.uri": "mongodb://127.0.0.1:1/?tls=true", "connection.ssl.keystore": "missing"},
	} {
		problems := check(t.Context(), plugin.NewConfig(keys(), values))
		if len(problems) != 1 || !strings.Contains(problems[0].Text, want) || strings.Contains(problems[0].Text, "cret") {
			t.Errorf("%v: got %+v, want %q", values, problems, want)
		}
	}
}

func TestOldServerIsRefused(t *testing.T) {
	if err := checkServer(client.Hello{SetName: "rs0", MaxWireVersion: 13}); err == nil || !strings.Contains(err.Error(), "7.0") {
		t.Error(err)
	}
}

func TestShardedClusterLooksUpDocumentsUnlessTheKeyIsSet(t *testing.T) {
	for _, c := range []struct {
		server, setting string
		deltas          bool
	}{{"isdbgrid", "", false}, {"isdbgrid", "default", true}, {"", "", true}} {
		s := mustSettings(t, map[string]string{postImagesKey: c.setting})
		if s.adaptTo(client.Hello{Message: c.server}); s.sendsDeltas() != c.deltas || s.records.LooksUp == c.deltas {
			t.Errorf("%+v: the stream has the option %q", c, s.postImages)
		}
	}
}

func TestOnlyAStateIsRepairedAndCompacted(t *testing.T) {
	const documentKey = `{"type": "record", "name": "k", "fields": [{"name": "documentKey", "type": "string"}]}`
	for _, c := range []struct {
		settings         []string
		repairs, compact bool
	}{
		{nil, true, true},
		{[]string{postImagesKey, "default"}, true, false},
		{[]string{postImagesKey, "whenAvailable"}, true, false},
		{[]string{"transforms", "o", "transforms.o.type", "io.debezium.transforms.outbox.EventRouter"}, false, false},
		{[]string{"startup.mode", "latest"}, false, false},
		{[]string{"pipeline", `[{$match: {operationType: "insert"}}]`}, false, false},
		{[]string{"pipeline", `[{$match: {"ns.coll": "c"}}, {$project: {ns: 1, documentKey: true, "fullDocument.a": 1}}]`}, true, true},
		{[]string{"pipeline", `[{$set: {"ns.coll": "all"}}]`}, false, false},
		{[]string{"pipeline", `[{$unset: "documentKey"}]`}, false, false},
		{[]string{"pipeline", `[{$replaceWith: "$$ROOT"}]`}, false, false},
		{[]string{copyKey + ".pipeline", `[{$match: {old: true}}]`}, false, false},
		{[]string{copyKey + ".namespace.regex", "other"}, false, false},
		{[]string{"topic.namespace.map", `{"*": "d.c"}`}, false, true},
		{[]string{"change.stream.document.key.as.key", "false"}, false, false},
		{[]string{"publish.full.document.only", "true"}, false, false},
		{[]string{"output.format.key", "schema", "output.schema.key", documentKey}, false, false},
		{[]string{
			"output.format.key", "schema", "output.schema.key", documentKey,
			"publish.full.document.only", "true", "publish.full.document.only.tombstone.on.delete", "true",
		}, true, true},
	} {
		values := map[string]string{"startup.mode": "copy_existing", postImagesKey: "updateLookup"}
		for pair := range slices.Chunk(c.settings, 2) {
			values[pair[0]] = pair[1]
		}
		s := &source{settings: mustSettings(t, values)}
		s.sent = []string{"d", "d.c", "d.e"}
		if why := s.refusalFor("d.c"); (why == "") != c.repairs || s.KeepsRows("d.c") != c.compact || s.KeepsRows("d") {
			t.Errorf("%q: the refusal is %q, and the topic is compacted: %v", c.settings, why, s.KeepsRows("d.c"))
		}
		if s.sent, s.pending = nil, []gap{{name: "d.c"}}; s.KeepsRows("d.c") != c.compact {
			t.Errorf("%q: before the first record of its repair, the topic is compacted: %v", c.settings, !c.compact)
		}
	}
}
