package main

import (
	"log/slog"
	"net"
	"strings"
	"testing"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/cmd/weir/internal/connect"
	"github.com/weirstream/weir/cmd/weir/internal/delay"
	"github.com/weirstream/weir/internal/testing/testkit"
)

func TestEmbeddedServiceRunsIfPortIsInUse(t *testing.T) {
	t.Parallel()
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	addr := taken.Addr().String()
	for name, service := range map[string]embeddedService{"connect": {"", connect.Embedded, addr, true}, "delay": {"", delay.Embedded, addr, true}} {
		var output strings.Builder
		opened, err := service.open(&cli.CLI{Streams: cli.Streams{Err: &output}}, cli.Embedding{
			Properties: map[string]string{"bootstrap.servers": addr}, Log: slog.New(slog.NewTextHandler(&output, nil)),
		})
		if opened.Run == nil || err != nil || !strings.Contains(output.String(), "without its REST API") {
			t.Errorf("%s: %v; output: %s", name, err, output.String())
		}
	}
}

func TestServicesUseTheEmbeddedRegistry(t *testing.T) {
	t.Parallel()
	const key = "schema.registry.url"
	for _, c := range []struct {
		flags       serverFlags
		named, want string
	}{
		{serverFlags{}, "", ""},
		{serverFlags{registry: true}, "", "http://127.0.0.1:8081"},
		{serverFlags{registry: true}, "http://other", "http://other"},
		{serverFlags{registryListen: "https://registry:443"}, "", "https://registry:443"},
		{serverFlags{registryListen: "127.0.0.1:0"}, "", "http://127.0.0.1:1234"},
	} {
		shared := map[string]string{key: c.named}
		var got string
		start := c.flags.addresses().withRegistry(func(_ *cli.CLI, e cli.Embedding) (cli.Service, error) {
			got = e.Properties[key]
			return cli.Service{}, nil
		})
		_, err := start(nil, cli.Embedding{Properties: shared, Services: cli.Services{Registry: cli.Service{URL: "http://127.0.0.1:1234"}}})
		if err != nil || got != c.want || shared[key] != c.named {
			t.Errorf("got %q, want %q; the other services get %q", got, c.want, shared[key])
		}
	}
}

func TestListenFlagsStartTheirServices(t *testing.T) {
	t.Parallel()
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	for _, service := range []string{"connect", "delay", "dlq", "mirror"} {
		// The port is in use, so the error shows both that the service starts there, and that it does not go on without its API.
		args := []string{"server", "--data", t.TempDir(), "--listen=127.0.0.1:0", "--admin=", "--" + service + "-listen", taken.Addr().String()}
		output := &testkit.LogBuffer{}
		code := cli.Run(t.Context(), args, cli.Streams{Out: output, Err: output}, commands)
		if code != 1 || !strings.Contains(output.String(), taken.Addr().String()+": address already in use; choose another port with --"+service) {
			t.Errorf("%s: exit code %d: %s", service, code, output)
		}
	}
}
