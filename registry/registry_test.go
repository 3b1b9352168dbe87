package registry

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/weirstream/weir/internal/schema/schemaformat"
	"github.com/weirstream/weir/internal/schema/schemaformat/all"
	"github.com/weirstream/weir/internal/testing/testcluster"
)

func TestServesTheAPIUntilItIsStopped(t *testing.T) {
	t.Parallel()
	s, err := New(Config{Brokers: testcluster.Start(t), Listen: "127.0.0.1:0", Compatibility: "full", Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	result := make(chan error, 1)
	go func() { result <- s.Run(ctx) }()
	<-s.Ready()
	for _, step := range []struct{ method, path, body, want string }{
		{"GET", "/config", "", `"FULL"`},
		{"POST", "/subjects/a/versions", `{"schema":"\"int\""}`, `"id":1`},
		{"POST", "/subjects/a/versions", `{"schema":"\"long\""}`, "TYPE_MISMATCH"},
		{"GET", "/schemas/ids/2", "", "40403"},
		{"GET", "/metrics", "", "registry_commits_total 1"},
		{"GET", "/healthz", "", "ok"},
		{"GET", "/readyz", "", ""},
	} {
		req, _ := http.NewRequestWithContext(ctx, step.method, s.URL()+step.path, strings.NewReader(step.body))
		req.Header.Set("Content-Type", "application/vnd.schemaregistry.v1+json")
		resp, err := (&http.Client{}).Do(req)
		if err != nil {
			t.Fatal(err)
		}
		body, _ := io.ReadAll(resp.Body)
		resp.Body.Close()
		if !strings.Contains(string(body), step.want) || resp.StatusCode >= 500 {
			t.Errorf("%s %s: %d %s, want %s", step.method, step.path, resp.StatusCode, body, step.want)
		}
	}
	if stop(); <-result != nil {
		t.Error("Run failed although it was asked to stop")
	}
	answer := httptest.NewRecorder()
	s.Handler().ServeHTTP(answer, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://localhost/subjects", nil))
	if answer.Code != http.StatusServiceUnavailable || s.Run(t.Context()) == nil {
		t.Errorf("a stopped registry answered %d, or ran again", answer.Code)
	}
}

func TestNewRefusesABadConfig(t *testing.T) {
	t.Parallel()
	brokers := []string{"unused.invalid:1"}
	for want, c := range map[string]Config{
		"set Brokers":        {},
		"BACKWARD":           {Brokers: brokers, Compatibility: "sideways"},
		"want one of":        {Brokers: brokers, ClientProperties: map[string]string{"security.protocol": "x"}},
		"needs security":     {Brokers: brokers, ClientProperties: map[string]string{"rest.login": "true"}},
		"listeners.https":    {Brokers: brokers, Listen: "https://127.0.0.1:0"},
		"listen=127.0.0.1:x": {Brokers: brokers, Listen: "127.0.0.1:x"},
	} {
		if _, err := New(c); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestCacheIsBoundedAndTellsInputsApart(t *testing.T) {
	t.Parallel()
	avro, _ := all.Format(schemaformat.Avro)
	c := &cachedFormat{Format: avro}
	const invalid = `{"type":"record","name":"R","fields":[{"name":"a","type":"int","default":"x"}]}`
	first, err := c.Parse(invalid, nil, true)
	if again, _ := c.Parse(invalid, nil, true); err != nil || again != first {
		t.Fatalf("parsed twice, or %v", err)
	}
	if _, err := c.Parse(invalid, nil, false); err == nil {
		t.Error("the lenient result served a strict parse")
	}
	for i := range 5 {
		if _, err := c.Parse(`"int"`+strings.Repeat(" ", generationSize/2-10-i), nil, true); err != nil {
			t.Fatal(err)
		}
	}
	if n := len(c.young) + len(c.old); n > 4 {
		t.Errorf("the cache holds %d schemas", n)
	}
}
