package login

import (
	"context"
	"encoding/base64"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/httpapi/ops"
	"github.com/weirstream/weir/internal/httpapi/rest"
)

func saslProperties(more map[string]string) map[string]string {
	all := map[string]string{Key: "true", "security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN"}
	maps.Copy(all, more)
	return all
}

func TestSettingsThatWouldNotProtectAreRefused(t *testing.T) {
	t.Parallel()
	for setting, want := range map[string]string{
		"security.protocol=SSL": "would accept any", "security.protocol=": "would accept any", Key + "=yes": "want true or false",
		MechanismsKey + "=GSSAPI": "cannot check passwords", "sasl.mechanism=": "cannot check passwords",
	} {
		name, value, _ := strings.Cut(setting, "=")
		if _, err := New(Options{Properties: saslProperties(map[string]string{name: value})}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", setting, err)
		}
	}
}

// api serves a route for each kind of permission.
func api(g *Gate) http.Handler {
	mux, ok := http.NewServeMux(), func(*http.Request) (any, error) { return "ok", nil }
	rest.Style{}.Mount(mux, []rest.Route{
		{Pattern: "GET /metrics", Permission: Open, Handle: ok},
		{Pattern: "GET /healthz", Permission: AnyUser, Handle: ok}, // a mistake, which must not make the route open
		{Pattern: "GET /look", Permission: OnCluster(Describe), Handle: ok},
		{Pattern: "POST /change", Permission: OnCluster(Alter), Handle: ok},
		{Pattern: "POST /topics/{name}", Permission: ByTopic, Handle: func(r *http.Request) (any, error) {
			return "ok", From(r.Context()).Require(r.Context(), Write, r.PathValue("name"))
		}},
	}...)
	return g.Protect(mux)
}

func basic(user, password string) string {
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password))
}

func send(ctx context.Context, h http.Handler, request, authorization, address string) *httptest.ResponseRecorder {
	method, path, _ := strings.Cut(request, " ")
	r, w := httptest.NewRequestWithContext(ctx, method, path, nil), httptest.NewRecorder()
	r.Header.Set("Authorization", authorization)
	r.RemoteAddr = address + ":1"
	h.ServeHTTP(w, r)
	return w
}

// fakeKafka accepts every secret that ends in "right".
type fakeKafka struct {
	gate    *Gate
	logins  atomic.Int64
	cluster operations
	err     error
	last    credential
	log     strings.Builder
}

func newFake(t *testing.T, more map[string]string) *fakeKafka {
	t.Helper()
	k := &fakeKafka{cluster: 1 << Describe}
	var err error
	k.gate, err = New(Options{Properties: saslProperties(more), Clock: env.RealClock(), Log: slog.New(slog.NewTextHandler(&k.log, nil))})
	if err != nil {
		t.Fatal(err)
	}
	k.gate.ask = func(_ context.Context, c credential, _ question) (answer, error) {
		k.logins.Add(1)
		if k.last = c; k.err == nil && !strings.HasSuffix(c.secret, "right") {
			return answer{}, errLoginFailed
		}
		return answer{mechanism: c.mechanisms[0], cluster: k.cluster, topics: map[string]operations{"mine": 1 << Write, "omitted": -1 << 31}}, k.err
	}
	return k
}

func TestResponsesAndAuditLog(t *testing.T) {
	t.Parallel()
	k, ann := newFake(t, nil), basic("ann", "right")
	token := "Bearer e30." + base64.RawURLEncoding.EncodeToString([]byte(`{"sub":"bot"}`)) + ".right"
	for _, c := range []struct {
		request, authorization string
		status                 int
		text                   string
	}{
		{"GET /metrics", "", 200, "ok"},
		{"GET /healthz", "", 401, "needs a login"},
		{"GET /look", "", 401, "needs a login"},
		{"GET /unknown", "", 401, "needs a login"},
		{"GET /look", "Basic !", 401, "needs a login"},
		{"GET /look", basic("ann", "wrong"), 401, "rejected"},
		{"GET /look", basic("ann\x00admin", "right"), 401, "rejected"},
		{"GET /look", basic("", "right"), 401, "rejected"},
		{"GET /look", ann, 200, "ok"},
		{"GET /look", basic("ann", "wrong"), 401, "rejected"},
		{"POST /change", ann, 403, "user ann lacks the ACL Alter on the cluster"},
		{"POST /topics/mine", ann, 200, "ok"},
		{"POST /topics/other", ann, 403, "Write on topic other"},
		{"POST /topics/omitted", ann, 403, "Write on topic omitted"},
		{"POST /change", token, 403, "user bot lacks"},
	} {
		w := send(t.Context(), api(k.gate), c.request, c.authorization, "192.0.2.1")
		challenged := strings.HasPrefix(w.Header().Get("WWW-Authenticate"), "Basic ")
		if w.Code != c.status || !strings.Contains(w.Body.String(), c.text) || challenged != (c.status == http.StatusUnauthorized) {
			t.Errorf("%+v: %d %s %v", c, w.Code, w.Body, w.Header())
		}
	}
	for _, want := range []string{
		`login failed" user=ann address=192.0.2.1:1`, `user=ann address=192.0.2.1:1 method=POST path=/topics/mine status=200 topics=[mine]`,
		`status=403 missing="Alter on the cluster"`,
	} {
		if log := k.log.String(); !strings.Contains(log, want) || strings.Contains(log, "right") || strings.Contains(log, "wrong") {
			t.Errorf("want %s and no password in:\n%s", want, log)
		}
	}
}

func TestWithOnlyTokensAPasswordIsAToken(t *testing.T) {
	t.Parallel()
	k := newFake(t, map[string]string{"sasl.mechanism": "OAUTHBEARER"})
	w := send(t.Context(), api(k.gate), "GET /look", basic("admin", "right"), "192.0.2.1")
	if w.Code != http.StatusOK || k.last.mechanisms[0] != bearer || k.last.user == "admin" {
		t.Error(w.Code, k.last)
	}
}

func TestAnswersAreCachedBriefly(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		k := newFake(t, nil)
		want := func(status int) {
			t.Helper()
			if w := send(t.Context(), api(k.gate), "GET /look", basic("ann", "right"), "192.0.2.1"); w.Code != status {
				t.Errorf("got %d, want %d", w.Code, status)
			}
		}
		var group sync.WaitGroup
		for range 20 {
			group.Go(func() { want(200) })
		}
		if group.Wait(); k.logins.Load() != 1 {
			t.Errorf("%d logins for one credential", k.logins.Load())
		}
		k.cluster = 0
		time.Sleep(MaxAge)
		want(403)
		k.err = errNotSent
		time.Sleep(MaxAge)
		want(503)
		k.err = errLoginFailed
		want(401)
		if len(k.gate.sessions.all) != 0 {
			t.Error("a rejected credential is cached")
		}
		k.err = nil
		for i := range maxSessions + 10 {
			send(t.Context(), api(k.gate), "GET /look", basic("ann", fmt.Sprint(i, "right")), "192.0.2.1")
		}
		if len(k.gate.sessions.all) != maxSessions {
			t.Errorf("%d sessions", len(k.gate.sessions.all))
		}
	})
}

func TestFailedLoginsAreLimited(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		k := newFake(t, nil)
		try := func(user, password, address string) int {
			return send(t.Context(), api(k.gate), "GET /look", basic(user, password), address).Code
		}
		try("ann", "right", "192.0.2.1")
		time.Sleep(MaxAge)
		for i := range 100 {
			try("ann", fmt.Sprint(i), "192.0.2.1")
		}
		if n := k.logins.Load(); n != 1+addressBurst || try("bob", "right", "192.0.2.1") != 429 || try("bob", "right", "192.0.2.2") != 200 {
			t.Errorf("one address caused %d logins, or locked out another", n)
		}
		for i := range 500 {
			try("ann", "wrong", fmt.Sprintf("[2001:db8:%x::1]", i))
		}
		if n := k.logins.Load(); n != 2+totalBurst {
			t.Errorf("all addresses caused %d logins", n)
		}
		if try("ann", "right", "192.0.2.1") != 200 {
			t.Error("a user at work is locked out")
		}
		time.Sleep(time.Second)
		if try("cy", "right", "192.0.2.1") != 200 {
			t.Error("the limit does not end")
		}
	})
}

func TestExposedListenersAreWarnedAbout(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		gate *Gate
		ip   string
		want string
	}{{nil, "127.0.0.1", ""}, {nil, "192.0.2.1", "has no login"}, {&Gate{}, "192.0.2.1", "no TLS"}, {&Gate{}, "127.0.0.1", ""}} {
		l := ops.New(ops.Options{Net: boundTo{}, Addr: c.ip + ":1"})
		if err := l.Listen(t.Context()); err != nil {
			t.Fatal(err)
		}
		var log strings.Builder
		c.gate.WarnIfExposed(slog.New(slog.NewTextHandler(&log, nil)), l, "do harm")
		if !strings.Contains(log.String(), c.want) || c.want == "" && log.Len() > 0 {
			t.Errorf("%+v: %s", c, log.String())
		}
	}
}

// boundTo is a network whose listeners only report their address.
type boundTo struct {
	env.Network
	net.Listener
	addr string
}

func (boundTo) Listen(_ context.Context, addr string) (net.Listener, error) {
	return boundTo{addr: addr}, nil
}

func (b boundTo) Addr() net.Addr { return net.TCPAddrFromAddrPort(netip.MustParseAddrPort(b.addr)) }

func TestAnotherSiteCannotUseARememberedPassword(t *testing.T) {
	t.Parallel()
	h := ops.Guard{Origins: []string{"*"}}.Protect(api(newFake(t, nil).gate))
	for _, c := range []struct {
		site, authorization, contentType string
		status                           int
	}{
		{"cross-site", basic("ann", "right"), "text/plain", 403},
		{"same-site", basic("ann", "right"), "", 403},
		{"cross-site", basic("ann", "right"), "application/json", 200},
		{"cross-site", "Bearer right", "", 200},
		{"same-origin", basic("ann", "right"), "", 200},
	} {
		r, w := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/topics/mine", nil), httptest.NewRecorder()
		r.Header = http.Header{
			"Origin": {"https://page.example"}, "Sec-Fetch-Site": {c.site}, "Authorization": {c.authorization}, "Content-Type": {c.contentType},
		}
		if h.ServeHTTP(w, r); w.Code != c.status {
			t.Errorf("%+v: %d %s", c, w.Code, w.Body)
		}
	}
}
