package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"
)

func TestClientPropertiesOfCommands(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "client.properties")
	if err := os.WriteFile(file, []byte("bootstrap.servers=a:1,b:2\nsecurity.protocol=SASL_SSL\nsasl.mechanism=PLAIN\n"+
		`sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="me" password="secret";`), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		args    []string
		brokers []string
		options int
		failure string
	}{
		{nil, []string{"127.0.0.1:9092"}, 0, ""},
		{[]string{"--command-config", file}, []string{"a:1", "b:2"}, 2, ""},
		{[]string{"--command-config", file, "-b", "c:3"}, []string{"c:3"}, 2, ""},
		{[]string{"--command-config", file + "x"}, nil, 0, "--command-config: open"},
		{[]string{"-b", ""}, nil, 0, "want host:port"},
	} {
		c, cmd := &CLI{}, &cobra.Command{}
		c.BrokersFlag(cmd)
		if err := cmd.ParseFlags(test.args); err != nil {
			t.Fatal(err)
		}
		got, err := c.Cluster()
		if test.failure != "" {
			if err == nil || !strings.Contains(err.Error(), test.failure) {
				t.Errorf("%v: %v, want %q", test.args, err, test.failure)
			}
			continue
		}
		if d := cmp.Diff(test.brokers, got.Brokers); err != nil || d != "" || len(got.Options) != test.options {
			t.Errorf("%v: %v, %d options, %s", test.args, err, len(got.Options), d)
		}
	}
}

// A pipe, as in --command-config <(vault read ...), is empty the second time, and some commands create two clients.
func TestClientPropertiesAreReadOnce(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "client.properties")
	c, cmd := &CLI{}, &cobra.Command{}
	c.BrokersFlag(cmd)
	if err := cmd.ParseFlags([]string{"--command-config", file}); err != nil {
		t.Fatal(err)
	}
	for _, content := range []string{"bootstrap.servers=a:1\nsecurity.protocol=SSL\n", ""} {
		if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		got, err := c.Cluster()
		if err != nil || !cmp.Equal(got.Brokers, []string{"a:1"}) || len(got.Options) != 1 {
			t.Errorf("brokers %v, %d options, error %v; want a:1 with TLS", got.Brokers, len(got.Options), err)
		}
	}
}
