package weirenv

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestCluster(t *testing.T) {
	const login = "\ufeffbootstrap.servers=file:1\r\nsasl.jaas.config=Module required \\\r\n  username=\"ada\";\r\n"
	file := filepath.Join(t.TempDir(), "client.properties")
	if err := os.WriteFile(file, []byte(login), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ brokers, file, want string }{
		{"", "", "; "},
		{"a:1, b:2", "", "a:1 b:2; "},
		{"", file, `file:1; Module required username="ada";`},
		{"a:1", file, `a:1; Module required username="ada";`},
	} {
		t.Setenv("WEIR_BROKERS", c.brokers)
		t.Setenv("WEIR_COMMAND_CONFIG", c.file)
		brokers, properties, err := Cluster()
		if got := strings.Join(brokers, " ") + "; " + properties["sasl.jaas.config"]; got != c.want || err != nil {
			t.Errorf("%+v: got %q, %v", c, got, err)
		}
	}
	t.Setenv("WEIR_COMMAND_CONFIG", file+".missing")
	if _, _, err := Cluster(); err == nil || !strings.HasPrefix(err.Error(), "WEIR_COMMAND_CONFIG: ") {
		t.Errorf("got %v", err)
	}
}
