package ops_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/httpapi/ops"
	"github.com/weirstream/weir/internal/httpapi/rest"
)

// serveGuarded returns the response of a guarded API that accepts everything.
func serveGuarded(g ops.Guard, r *http.Request) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	g.Protect(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})).ServeHTTP(w, r)
	return w
}

func TestHostNames(t *testing.T) {
	t.Parallel()
	hostname, _ := os.Hostname()
	const loopback, all = "127.0.0.1:80", "[::]:80"
	for _, c := range []struct {
		guard        ops.Guard
		bound, local string // of the server and of the connection
		target       string
		rejected     bool
	}{
		{bound: loopback, local: "127.0.0.1", target: "other.example/x", rejected: true},
		{bound: "[::1]:80", local: "::1", target: "other.example/x", rejected: true},
		{bound: "localhost:80", local: "127.0.0.1", target: "other.example/x", rejected: true},
		{bound: "", local: "127.0.0.1", target: "other.example/x", rejected: true}, // a user's Serve(listener)
		{bound: loopback, local: "127.0.0.1", target: "localhost.other.example/x", rejected: true},
		{bound: loopback, local: "127.0.0.1", target: "127.0.0.1.other.example/x", rejected: true},
		{bound: loopback, local: "127.0.0.1", target: "other.example/health/x", rejected: true},
		{bound: loopback, local: "127.0.0.1", target: "other.example/health/"},
		{bound: loopback, local: "127.0.0.1", target: "LOCALHOST.:80/x"},
		{bound: loopback, local: "127.0.0.1", target: "[fe80::1%25eth0]:80/x"},
		{bound: loopback, local: "127.0.0.1", target: hostname + "/x"},
		{guard: ops.Guard{Addrs: []string{"worker-1:8083"}}, bound: loopback, local: "127.0.0.1", target: "worker-1/x"},
		{guard: ops.Guard{Hosts: []string{"a.example:443"}}, bound: loopback, local: "127.0.0.1", target: "a.example/x"},
		{guard: ops.Guard{Hosts: []string{"*"}}, bound: loopback, local: "127.0.0.1", target: "other.example/x"},
		{bound: all, local: "127.0.0.1", target: "other.example/x"}, // a sidecar proxy
		{bound: ":80", local: "127.0.0.1", target: "other.example/x"},
		{bound: "", local: "192.0.2.1", target: "other.example/x"},
		{guard: ops.Guard{Addrs: []string{"worker-1"}}, bound: all, local: "192.0.2.1", target: "other.example/x"},
		{guard: ops.Guard{Hosts: []string{"a.example"}}, bound: all, local: "192.0.2.1", target: "other.example/x", rejected: true},
		{guard: ops.Guard{Strict: true}, bound: all, local: "192.0.2.1", target: "other.example/x", rejected: true},
	} {
		ctx := context.WithValue(t.Context(), http.LocalAddrContextKey, &net.TCPAddr{IP: net.ParseIP(c.local)})
		ctx = context.WithValue(ctx, http.ServerContextKey, &http.Server{Addr: c.bound})
		w := serveGuarded(c.guard, httptest.NewRequestWithContext(ctx, http.MethodGet, "http://"+c.target, nil))
		if (w.Code == http.StatusForbidden) != c.rejected {
			t.Errorf("%+v: %d %s", c, w.Code, w.Body)
		}
	}
}

func TestAllowedOrigins(t *testing.T) {
	t.Parallel()
	const ui = "https://ui.example"
	for _, c := range []struct {
		origins, methods, method, origin string
		status                           int
		allow, allowMethods              string
	}{
		{"", "", "POST", ui, 403, "", ""},
		{"", "", "GET", ui, 200, "", ""}, // which the page cannot read
		{"", "", "OPTIONS", ui, 200, "", ""},
		{ui, "", "POST", ui, 200, ui, ""},
		{ui, "", "OPTIONS", ui, 204, ui, "GET,POST,HEAD"},
		{ui, "get put", "OPTIONS", ui, 204, ui, "GET,PUT"},
		{ui, "get put", "PUT", ui, 200, ui, ""},
		{ui, "get put", "POST", ui, 403, ui, ""},
		{ui, "*", "DELETE", ui, 200, ui, ""},
		{ui, "", "OPTIONS", "https://other.example", 204, "", ""},
		{ui, "", "POST", ui + ".other.example", 403, "", ""},
		{ui, "", "POST", "https://uixexample", 403, "", ""},
		{ui, "", "POST", "http://ui.example", 403, "", ""},
		{ui, "", "POST", "null", 403, "", ""},
		{ui, "", "POST", "", 403, "", ""},
		{"https://a.example https://UI.example/", "", "POST", ui, 200, ui, ""},
		{"https://*.example", "", "POST", ui, 200, ui, ""},
		{`https://.*\.example`, "", "POST", ui, 200, ui, ""},
		{`https://(.*`, "", "POST", ui, 403, "", ""},
		{"*", "", "POST", "null", 200, "*", ""},
	} {
		r := httptest.NewRequest(c.method, "http://localhost/x", nil)
		r.Header.Set("Origin", c.origin)
		r.Header.Set("Sec-Fetch-Site", "cross-site")
		guard := ops.Guard{Origins: strings.Fields(c.origins), Methods: strings.Fields(c.methods), OriginsKey: "access.control.allow.origin"}
		w := serveGuarded(guard, r)
		h := w.Header()
		if w.Code != c.status || h.Get("Access-Control-Allow-Origin") != c.allow || h.Get("Access-Control-Allow-Methods") != c.allowMethods {
			t.Errorf("%+v: %d %v", c, w.Code, h)
		}
		if w.Code == http.StatusForbidden && !strings.Contains(w.Body.String(), "access.control.allow.") {
			t.Errorf("%+v: %s names no key", c, w.Body)
		}
	}
}

// TestSlowRoutesOutlastTheTimeouts checks that a route may wait for minutes, but the request must still arrive in time.
func TestSlowRoutesOutlastTheTimeouts(t *testing.T) {
	for name, c := range map[string]struct {
		slow       bool
		body, want string
	}{
		"slow":        {true, "[42]", "[42]"},
		"ordinary":    {false, "[42]", ""},
		"half a body": {true, "[4", "read the request body"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mux := http.NewServeMux()
				rest.Style{Slow: c.slow}.Mount(mux, rest.Route{Pattern: "POST /", Permission: anyone, Handle: func(r *http.Request) (any, error) {
					if err := rest.Buffer(r, 10); err != nil {
						return nil, err
					}
					time.Sleep(5 * time.Minute)
					var body []int
					if err := rest.Read(r, 10, &body); err != nil {
						return nil, err
					}
					return body, r.Context().Err()
				}})
				network := env.NewMemNetwork()
				l := ops.New(ops.Options{Net: network, Addr: "a:1", API: ops.Guard{}.Protect(mux)})
				if err := l.Listen(t.Context()); err != nil {
					t.Fatal(err)
				}
				go func() { _ = l.Run(t.Context()) }()
				conn, err := network.Dial(t.Context(), "a:1")
				if err != nil {
					t.Fatal(err)
				}
				defer conn.Close()
				_, _ = io.WriteString(conn, "POST / HTTP/1.1\r\nHost: a\r\nConnection: close\r\nContent-Length: 4\r\n\r\n"+c.body)
				text, _ := io.ReadAll(conn)
				if got := string(text); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
					t.Errorf("got %q, want %q", got, c.want)
				}
			})
		})
	}
}

func anyone(*http.Request) error { return nil }
