package server

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/broker/internal/api/route"
	"github.com/weirstream/weir/broker/internal/auth/sasl"
	"github.com/weirstream/weir/broker/internal/wire"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/security/secure"
)

// fakeSASL accepts the token "USER ok", and "USER token" for a minute. Other tokens select other behavior.
type fakeSASL struct{ release chan struct{} }

func (fakeSASL) Mechanisms() []string { return []string{"PLAIN", "OTHER"} }

func (f fakeSASL) Start(mechanism string) (sasl.Exchange, bool) {
	return f, mechanism == "PLAIN" || mechanism == "OTHER"
}

func (f fakeSASL) Step(ctx context.Context, token []byte) (sasl.Result, error) {
	user, secret, _ := strings.Cut(strings.TrimSpace(string(token)), " ")
	switch secret {
	case "ok":
		return sasl.Result{Done: true, Principal: user}, nil
	case "token":
		return sasl.Result{Done: true, Principal: user, Expires: time.Now().Add(time.Minute)}, nil
	case "more":
		return sasl.Result{Challenge: []byte("go on")}, nil
	case "refused":
		return sasl.Result{Challenge: []byte("invalid_token"), Refusal: errors.New("foreign audience")}, nil
	case "panic":
		panic("bug: requested by the test")
	case "slow":
		select {
		case f.release <- struct{}{}:
			return sasl.Result{Done: true, Principal: user}, nil
		case <-ctx.Done():
			return sasl.Result{}, ctx.Err()
		}
	}
	return sasl.Result{}, fmt.Errorf("wrong password for user %q", user)
}

// securedFixture is a server with a secured listener in a synctest bubble. It is its own Meter and log.
type securedFixture struct {
	noMeter
	t       *testing.T
	server  *Server
	network *env.MemNetwork
	later   chan *route.Pending
	stop    func() // returns when the server has stopped

	mu     sync.Mutex
	log    bytes.Buffer
	events map[AuthEvent]int
}

const keyPrivate = 1000

// newSecuredFixture serves Heartbeat, ApiVersions, a private key, and FindCoordinator, which returns the principal.
func newSecuredFixture(t *testing.T, l Listener, o Options) *securedFixture {
	t.Helper()
	f := &securedFixture{t: t, network: env.NewMemNetwork(), events: map[AuthEvent]int{}}
	var beat route.Route
	beat, f.later = heartbeat()
	o.Routes = []route.Route{
		beat, route.SASLHandshake(), route.SASLAuthenticate(),
		route.New(0, 3, func(context.Context, *route.Session, *kmsg.ApiVersionsRequest, *kmsg.ApiVersionsResponse) *route.Pending {
			return nil
		}),
		route.New(0, 0, func(
			_ context.Context, s *route.Session, _ *kmsg.FindCoordinatorRequest, resp *kmsg.FindCoordinatorResponse,
		) *route.Pending {
			resp.Host = s.Principal
			return nil
		}),
		route.NewPrivate(keyPrivate, 0, "Private", func(context.Context, *route.Session, int16, []byte) (route.Response, *route.Pending, error) {
			return message{new(kmsg.HeartbeatResponse)}, nil, nil // version 0 is only an error code
		}),
	}
	l.Name, l.Addr = "SECURED", "broker:9093"
	o.Listeners, o.Meter, o.Logger = append([]Listener{l}, o.Listeners...), f, slog.New(slog.NewTextHandler(f, nil))
	o.Env = env.Env{Clock: env.RealClock(), Net: f.network}
	f.server = New(o)
	ctx, cancel := context.WithCancel(t.Context())
	stopped := make(chan error, 1)
	go func() { stopped <- f.server.Run(ctx) }()
	<-f.server.Ready()
	f.stop = sync.OnceFunc(func() {
		cancel()
		if err := <-stopped; err != nil || f.server.listeners[0].lobby.size != 0 {
			t.Errorf("Run: %v, with %d connections in the lobby", err, f.server.listeners[0].lobby.size)
		}
	})
	t.Cleanup(f.stop)
	return f
}

func (f *securedFixture) Write(p []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.log.Write(p)
}

func (f *securedFixture) Authenticated(event AuthEvent) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.events[event]++
}

// wantLog checks that the log contains all texts, or is empty if there are none, and returns it.
func (f *securedFixture) wantLog(texts ...string) string {
	f.t.Helper()
	synctest.Wait()
	f.mu.Lock()
	defer f.mu.Unlock()
	log := f.log.String()
	for _, text := range texts {
		if !strings.Contains(log, text) {
			f.t.Errorf("the log lacks %q:\n%s", text, log)
		}
	}
	if len(texts) == 0 && log != "" {
		f.t.Errorf("the log is not empty:\n%s", log)
	}
	return log
}

func (f *securedFixture) wantEvents(event AuthEvent, want int) {
	f.t.Helper()
	synctest.Wait()
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.events[event] != want {
		f.t.Errorf("events are %v, want %d of kind %d", f.events, want, event)
	}
}

func (f *securedFixture) dial(host string) *testClient {
	f.t.Helper()
	c, err := f.network.Host(host, env.RealClock()).Dial(f.t.Context(), "broker:9093")
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(func() { _ = c.Close() })
	return &testClient{Conn: c, t: f.t, id: "test"}
}

func (f *securedFixture) dialTLS(config *tls.Config) *testClient {
	f.t.Helper()
	c := f.dial("client")
	c.Conn = tls.Client(c.Conn, config)
	return c
}

type testClient struct {
	net.Conn
	t  *testing.T
	id string
}

func (c *testClient) send(req kmsg.Request) {
	_, _ = c.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID(c.id)).AppendRequest(nil, req, 1)) // the next read fails too
}

func (c *testClient) sendFrame(b []byte) {
	_, _ = c.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(b))), b...)) // the next read fails too
}

func (c *testClient) readFrame() []byte {
	c.t.Helper()
	var head [4]byte
	if _, err := io.ReadFull(c, head[:]); err != nil {
		c.t.Fatalf("no response: %v", err)
	}
	body := make([]byte, binary.BigEndian.Uint32(head[:]))
	if _, err := io.ReadFull(c, body); err != nil {
		c.t.Fatalf("truncated response: %v", err)
	}
	return body
}

// receive reads a response of a version that is not flexible.
func receive[Resp kmsg.Response](c *testClient, resp Resp) Resp {
	c.t.Helper()
	if err := wire.ReadResponse(resp, c.readFrame()[4:]); err != nil {
		c.t.Fatal(err)
	}
	return resp
}

func (c *testClient) handshake(mechanism string, version int16) *kmsg.SASLHandshakeResponse {
	c.t.Helper()
	c.send(&kmsg.SASLHandshakeRequest{Version: version, Mechanism: mechanism})
	return receive(c, &kmsg.SASLHandshakeResponse{Version: version})
}

func (c *testClient) authenticate(token string) *kmsg.SASLAuthenticateResponse {
	c.t.Helper()
	c.send(&kmsg.SASLAuthenticateRequest{Version: 1, SASLAuthBytes: []byte(token)})
	return receive(c, &kmsg.SASLAuthenticateResponse{Version: 1})
}

// login logs in and returns the lifetime of the session.
func (c *testClient) login(token string) time.Duration {
	c.t.Helper()
	started := c.handshake("PLAIN", 1)
	resp := c.authenticate(token)
	if started.ErrorCode != 0 || resp.ErrorCode != 0 {
		c.t.Fatalf("login failed with codes %d and %d", started.ErrorCode, resp.ErrorCode)
	}
	return time.Duration(resp.SessionLifetimeMillis) * time.Millisecond
}

func (c *testClient) wantPrincipal(want string) {
	c.t.Helper()
	c.send(new(kmsg.FindCoordinatorRequest))
	if got := receive(c, new(kmsg.FindCoordinatorResponse)).Host; got != want {
		c.t.Errorf("the principal is %s, want %s", got, want)
	}
}

// private sends a private request and returns the error code.
func (c *testClient) private() int16 {
	c.t.Helper()
	c.sendFrame(append(binary.BigEndian.AppendUint16(nil, keyPrivate), 0, 0, 0, 0, 0, 1, 0, 0))
	return int16(binary.BigEndian.Uint16(c.readFrame()[4:]))
}

func (c *testClient) wantFIN() {
	c.t.Helper()
	if n, err := c.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		c.t.Errorf("read %d bytes and %v, want EOF", n, err)
	}
}

// testPKI is a CA with the configurations of a server and of a client without a certificate.
type testPKI struct {
	t              *testing.T
	ca             *secure.CA
	server, client *tls.Config
}

func newTestPKI(t *testing.T) *testPKI {
	t.Helper()
	ca, err := secure.NewCA("test CA", time.Now().Add(-48*time.Hour))
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca.CertPEM())
	p := &testPKI{t: t, ca: ca, client: &tls.Config{RootCAs: roots, ServerName: "broker"}}
	p.server = &tls.Config{
		Certificates: []tls.Certificate{p.issue(secure.Request{CommonName: "broker", Hosts: []string{"broker"}})},
		ClientCAs:    roots, ClientAuth: tls.VerifyClientCertIfGiven,
	}
	return p
}

func (p *testPKI) issue(r secure.Request) tls.Certificate {
	p.t.Helper()
	text, err := p.ca.Issue(r)
	if err != nil {
		p.t.Fatal(err)
	}
	cert, err := tls.X509KeyPair(text, text)
	if err != nil {
		p.t.Fatal(err)
	}
	return cert
}

// clientWith returns the configuration of a client that sends cert whatever the server asks for.
func (p *testPKI) clientWith(cert tls.Certificate) *tls.Config {
	c := p.client.Clone()
	c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &cert, nil }
	return c
}

// bubble runs a parallel test with simulated time.
func bubble(t *testing.T, f func(t *testing.T)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, f)
}
