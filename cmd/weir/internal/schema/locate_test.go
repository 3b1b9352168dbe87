package schema

import (
	"encoding/pem"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/registry/registrytest"
)

func TestTLSAndBearerToken(t *testing.T) {
	t.Parallel()
	registry := registrytest.New()
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/token":
			fmt.Fprint(w, `{"access_token":"right"}`)
		case r.Header.Get("Authorization") == "Bearer right":
			registry.ServeHTTP(w, r)
		default:
			w.WriteHeader(http.StatusUnauthorized)
		}
	}))
	server.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	server.StartTLS()
	defer server.Close()
	write := func(text string) string {
		name := filepath.Join(t.TempDir(), "file")
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return name
	}
	trust := "ssl.truststore.location=" + write(string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
	oauth := " bearer.auth.credentials.source=OAUTHBEARER bearer.auth.client.id=a bearer.auth.client.secret=b"
	for properties, want := range map[string]string{
		trust + " bearer.auth.token=right":                                                               "id 1",
		"schema.registry." + trust + " schema.registry.bearer.auth.token=right":                          "id 1",
		"schema.registry." + trust + oauth + " bearer.auth.issuer.endpoint.url=" + server.URL + "/token": "id 1",
		trust + oauth:                      "needs an http",
		trust + " bearer.auth.token=wrong": "401",
		"bearer.auth.token=right":          "certificate",
	} {
		var out strings.Builder
		config := write(strings.ReplaceAll(properties, " ", "\n"))
		code := cli.Run(t.Context(), []string{"schema", "register", "s", "-", "--type", "avro", "--url", server.URL, "--command-config", config},
			cli.Streams{In: strings.NewReader(`"int"`), Out: &out, Err: &out},
			func(c *cli.CLI) []*cobra.Command { return []*cobra.Command{Command(c)} })
		if !strings.Contains(out.String(), want) || (code == 0) != (want == "id 1") {
			t.Errorf("%s: exit code %d, %s; want %s", properties, code, &out, want)
		}
	}
}
