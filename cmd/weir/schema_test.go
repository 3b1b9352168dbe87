package main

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

	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/registry/registrytest"
)

func TestSchemaImport(t *testing.T) {
	t.Parallel()
	var urls [3]string
	registries := map[string]http.Handler{}
	for i := range urls {
		registry := registrytest.New()
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if _, password, _ := r.BasicAuth(); i > 0 && password != "secret" {
				w.WriteHeader(http.StatusUnauthorized)
				return
			}
			registry.ServeHTTP(w, r)
		}))
		defer server.Close()
		urls[i], registries[server.URL] = server.URL, registry
	}
	from, to, taken := urls[0], urls[1], urls[2]
	config := filepath.Join(t.TempDir(), "client.properties")
	weir := func(code int, url, args, input string) string {
		t.Helper()
		var out strings.Builder
		line := append(strings.Fields("schema "+args), "--command-config", config)
		if err := os.WriteFile(config, []byte("schema.registry.url="+url+"\nbasic.auth.user.info=ann:secret"), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := cli.Run(t.Context(), line, cli.Streams{In: strings.NewReader(input), Out: &out, Err: &out}, commands); got != code {
			t.Fatalf("%s: exit code %d, want %d: %s", args, got, code, &out)
		}
		return out.String()
	}
	api := func(url, method, path, body string) string {
		w := httptest.NewRecorder()
		registries[url].ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), method, path, strings.NewReader(body)))
		return w.Body.String()
	}
	const money = `{"type":"fixed","name":"Money","size":8}`
	weir(0, from, "register a - --type avro", `"int"`)
	weir(0, from, "register a - --type avro", `"long"`)
	weir(0, from, "register money - --type avro", money)
	weir(0, from, "register b - --type avro --reference Money=money:1", `{"type":"array","items":"Money"}`)
	weir(0, from, "register :.eu:a - --type avro", money)
	weir(0, from, "delete a 1", "")
	weir(0, from, "compatibility b --set FULL", "")
	weir(0, from, "compatibility :.eu: --set NONE", "")
	weir(0, from, "register gone - --type avro", `"bytes"`)
	weir(0, from, "delete gone", "")
	weir(0, from, "delete gone --permanent", "")
	api(from, "PUT", "/config/alias", `{"alias":"b"}`)
	api(from, "PUT", "/mode/b", `{"mode":"READONLY"}`)
	api(from, "PUT", "/mode/:.eu:", `{"mode":"READONLY_OVERRIDE"}`)
	api(from, "PUT", "/mode", `{"mode":"READONLY"}`)
	for range 2 {
		weir(0, to, "import --from "+from, "")
		for _, path := range []string{"/subjects/alias/versions", "/mode/b", "/mode/:.eu:", "/mode/a"} {
			if got, want := api(to, "GET", path, ""), api(from, "GET", path, ""); got != want {
				t.Errorf("%s: %s, want %s", path, got, want)
			}
		}
		for _, args := range []string{"list --all", "list --all --deleted", "show b", "compatibility b", "compatibility :.eu:a"} {
			if got, want := weir(0, to, args, ""), weir(0, from, args, ""); got != want {
				t.Errorf("%s:\n%s\nwant:\n%s", args, got, want)
			}
		}
	}
	if got := weir(0, to, "register a - --type avro", `"double"`); got != "a version 3, id 6\n" {
		t.Errorf("after the import: %s", got)
	}

	weir(0, taken, "register other - --type avro", `"string"`)
	api(taken, "PUT", "/mode/a", `{"mode":"READONLY"}`)
	if got := weir(1, taken, "import --from "+from, ""); !strings.Contains(got, "a version 1, id 1") {
		t.Errorf("an id that is taken: %s", got)
	}
	if got := api(taken, "GET", "/mode/a", ""); !strings.Contains(got, "READONLY") {
		t.Errorf("the mode after a failed import: %s", got)
	}
	weir(2, to, "import", "")
}

func TestSchemaTLSAndBearerToken(t *testing.T) {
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
			cli.Streams{In: strings.NewReader(`"int"`), Out: &out, Err: &out}, commands)
		if !strings.Contains(out.String(), want) || (code == 0) != (want == "id 1") {
			t.Errorf("%s: exit code %d, %s; want %s", properties, code, &out, want)
		}
	}
}
