package rest

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
)

// guarded asks for a login at /closed and /moves, and counts the credentials that arrive anywhere else.
func guarded(leaks *atomic.Int64) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		given := r.Header.Get("Authorization")
		switch {
		case r.URL.Path != "/closed" && r.URL.Path != "/moves" && given != "":
			leaks.Add(1)
		case r.URL.Path == "/open":
		case r.URL.Path == "/moved":
			http.Redirect(w, r, "/closed", http.StatusTemporaryRedirect)
		case given != "Basic right":
			Style{}.Fail(w, Errorf(http.StatusUnauthorized, "log in"))
		case r.URL.Path == "/moves":
			http.Redirect(w, r, "/open", http.StatusTemporaryRedirect)
		default:
			if body, _ := io.ReadAll(r.Body); string(body) != `"body"` {
				Style{}.Fail(w, Errorf(http.StatusBadRequest, "the body is lost"))
			}
		}
	})
}

func TestCredentialsGoOnlyToAServerThatAsks(t *testing.T) {
	t.Parallel()
	var leaks atomic.Int64
	plain, secured := httptest.NewServer(guarded(&leaks)), httptest.NewUnstartedServer(guarded(&leaks))
	defer plain.Close()
	secured.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelWarn)
	secured.StartTLS()
	defer secured.Close()
	trusted := x509.NewCertPool()
	trusted.AddCert(secured.Certificate())
	for _, c := range []struct {
		url, path, header string
		roots             *x509.CertPool
		want              string
	}{
		{plain.URL, "/open", "Basic right", nil, ""},
		{plain.URL, "/closed", "Basic right", nil, ""},
		{secured.URL, "/closed", "Basic right", trusted, ""},
		{secured.URL, "/closed", "Basic wrong", trusted, "log in; the credential is taken from"},
		{secured.URL, "/closed", "", trusted, "--command-config"},
		{secured.URL, "/closed", "Basic right", x509.NewCertPool(), "set ssl.truststore.location"},
		{secured.URL, "/moves", "Basic right", trusted, "do not follow redirects"},
		{secured.URL, "/moved", "Basic right", trusted, "do not follow redirects"},
		{strings.Replace(secured.URL, "https", "http", 1), "/open", "", nil, "uses TLS"},
		{strings.Replace(plain.URL, "http", "https", 1), "/open", "", nil, "does not use TLS"},
	} {
		client := Client{
			URL: c.url, Login: func(context.Context) (string, error) { return c.header, nil },
			TLS: func() (*tls.Config, error) { return &tls.Config{RootCAs: c.roots, MinVersion: tls.VersionTLS12}, nil },
		}
		_, err := client.Call(t.Context(), http.MethodPost, c.path, "body", nil)
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) || leaks.Load() > 0 {
			t.Errorf("%s%s with %q: %v; %d leaks", c.url, c.path, c.header, err, leaks.Load())
		}
	}
}

func TestCredentialsDoNotCrossTheNetworkUnencrypted(t *testing.T) {
	t.Parallel()
	client := Client{Handler: guarded(&atomic.Int64{}), Login: func(context.Context) (string, error) { return "Basic right", nil }}
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://worker.example/closed", strings.NewReader(`"body"`))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := client.Exchange(req); err == nil || !strings.Contains(err.Error(), "plain HTTP") { //nolint:bodyclose // there is none
		t.Error(err)
	}
}

func TestARouteWithoutARightCannotBeMounted(t *testing.T) {
	t.Parallel()
	defer func() {
		if recover() == nil {
			t.Error("the route was mounted")
		}
	}()
	Style{}.Mount(http.NewServeMux(), Route{Pattern: "GET /"})
}
