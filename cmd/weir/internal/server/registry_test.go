package server

import (
	"testing"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
)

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
