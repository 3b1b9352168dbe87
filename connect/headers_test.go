package connect

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestResponsesHaveTheConfiguredHeaders(t *testing.T) {
	t.Parallel()
	start := func(rules string) (*Worker, error) {
		properties := map[string]string{"listeners": "", "response.http.headers.config": rules}
		return New(Config{Properties: properties, Logger: slog.New(slog.DiscardHandler)})
	}
	w, err := start(`add X-A: 1; mode=block, "add X-A: no-cache, no-store", add X-B: 1, SET X-B: 2, setDate Expires: 3600000`)
	if err != nil {
		t.Fatal(err)
	}
	response := httptest.NewRecorder()
	w.Handler().ServeHTTP(response, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://localhost/connector-plugins", nil))
	h := response.Header()
	expires, _ := http.ParseTime(h.Get("Expires"))
	if !slices.Equal(h["X-A"], []string{"1; mode=block", "no-cache, no-store"}) || !slices.Equal(h["X-B"], []string{"2"}) ||
		time.Until(expires) < time.Minute {
		t.Error(h)
	}
	for _, rules := range []string{"X-A: 1", "remove X-A: 1", "setDate Expires: soon"} {
		if _, err := start(rules); err == nil || !strings.Contains(err.Error(), "want rules such as") {
			t.Errorf("%s: %v", rules, err)
		}
	}
}
