package metric

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestHandler(t *testing.T) {
	t.Parallel()
	metrics := []Description{{Name: "n_total", Kind: Counter, Help: "Things.", Labels: []string{"a", "b"}}}
	h := Handler(metrics, func(context.Context) (s Samples) {
		s.Add("n_total", 2, "y", "\"\\\n\xff")
		s.Add("n_total", 123456789012, "x", "")
		s.Add("undeclared", 1)
		return s
	})
	const want = `# HELP n_total Things.
# TYPE n_total counter
n_total{a="x",b=""} 123456789012
n_total{a="y",b="\"\\\n?"} 2
`
	for _, path := range []string{"/metrics", "/app/one"} {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
		if got := w.Body.String(); got != want {
			t.Errorf("%s: got\n%s", path, got)
		}
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/metrics", nil))
	if w.Code != http.StatusMethodNotAllowed {
		t.Errorf("POST: status %d", w.Code)
	}
}
