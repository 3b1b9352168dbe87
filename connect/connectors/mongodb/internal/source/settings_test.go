package source

import (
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
