package rest_test

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/weirstream/weir/internal/httpapi/rest"
)

func api(style rest.Style) http.Handler {
	mux := http.NewServeMux()
	style.Mount(mux,
		rest.Route{Pattern: "POST /echo", Permission: anyone, Handle: func(r *http.Request) (any, error) {
			var body struct{ Value any }
			return &body, rest.Read(r, 40, &body)
		}},
		rest.Route{Pattern: "DELETE /things/{name}", Permission: anyone, Handle: func(r *http.Request) (any, error) {
			return rest.Response{Status: http.StatusNoContent, Header: http.Header{"Name": {r.PathValue("name")}}}, nil
		}},
		rest.Route{Pattern: "GET /broken", Permission: anyone, Handle: func(*http.Request) (any, error) { return nil, errors.New("why") }},
		rest.Route{Pattern: "GET /wrapped", Permission: anyone, Handle: func(*http.Request) (any, error) {
			return nil, fmt.Errorf("a: %w", rest.Errorf(http.StatusConflict, "b"))
		}},
	)
	return mux
}

func TestResponses(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		style              rest.Style
		method, path, body string
		status             int
		want               string
	}{
		{rest.Style{}, "POST", "/echo", `{"Value":9007199254740993}`, 200, `{"Value":9007199254740993}`},
		{rest.Style{}, "POST", "/echo", `{"Valeu":1}`, 400, `unknown field`},
		{rest.Style{}, "POST", "/echo", strings.Repeat(" ", 41), 413, `larger than 40 bytes`},
		{rest.Style{}, "GET", "/broken", "", 500, `{"error_code":500,"message":"why"}`},
		{rest.Style{Fallback: 503}, "GET", "/broken", "", 503, `{"error_code":503,"message":"why"}`},
		{rest.Style{MessageOnly: true}, "GET", "/wrapped", "", 409, `{"message":"a: b"}`},
	} {
		w := httptest.NewRecorder()
		api(c.style).ServeHTTP(w, httptest.NewRequest(c.method, c.path, strings.NewReader(c.body)))
		if w.Code != c.status || !strings.Contains(w.Body.String(), c.want) || w.Header().Get("X-Content-Type-Options") != "nosniff" {
			t.Errorf("%+v: %d %s", c, w.Code, w.Body)
		}
	}
}

func TestClient(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(api(rest.Style{}))
	defer server.Close()
	for _, client := range []rest.Client{{URL: server.URL + "/", Name: "shop"}, {Handler: api(rest.Style{}), Name: "shop"}} {
		var got struct{ Value string }
		if _, err := client.Call(t.Context(), "POST", "/echo", map[string]string{"Value": "a"}, &got); err != nil || got.Value != "a" {
			t.Errorf("%+v, %v", got, err)
		}
		for _, name := range []string{"a/b", "..", "a b?"} {
			if header, err := client.Call(t.Context(), "DELETE", "/things/"+rest.Segment(name), nil, nil); header.Get("Name") != name {
				t.Errorf("%s arrives as %v, %v", name, header, err)
			}
		}
		for path, want := range map[string]rest.Error{
			"/wrapped": {Status: 409, Text: "a: b"}, "/none": {Status: 404, Text: "returned 404 Not Found"},
		} {
			_, err := client.Call(t.Context(), "GET", path, nil, nil)
			if e, ok := errors.AsType[*rest.Error](err); !ok || e.Status != want.Status || !strings.HasSuffix(e.Text, want.Text) {
				t.Errorf("%s: %v", path, err)
			}
		}
		if _, err := client.Call(t.Context(), "DELETE", "/things/a", nil, &got); err == nil || !strings.Contains(err.Error(), "is not a shop") {
			t.Errorf("a response without JSON: %v", err)
		}
	}
	if _, err := (rest.Client{URL: "localhost:8083"}).Call(t.Context(), "GET", "/", nil, nil); !errors.Is(err, rest.ErrURL) {
		t.Errorf("a URL without a scheme: %v", err)
	}
	server.Close()
	gone := rest.Client{URL: strings.Replace(server.URL, "//", "//me:secret@", 1), Name: "shop", Advice: "open it"}
	_, err := gone.Call(t.Context(), "GET", "/", nil, nil)
	text := fmt.Sprint(err)
	if !strings.HasPrefix(text, "cannot reach the shop") || !strings.HasSuffix(text, "; open it") || strings.Contains(text, "secret") {
		t.Errorf("without a server: %v", err)
	}
}

func anyone(*http.Request) error { return nil }
