package server

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/broker/internal/api"
	"github.com/weirstream/weir/broker/internal/api/data"
	"github.com/weirstream/weir/broker/internal/api/route"
	"github.com/weirstream/weir/broker/internal/auth"
	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/security/secure"
)

func TestCertificateNamesTheClient(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p := newTestPKI(t)
		alice := p.clientWith(p.issue(secure.Request{CommonName: "alice"}))
		f := newSecuredFixture(t, Listener{Protocol: "SSL", TLS: p.server}, Options{})
		c := f.dialTLS(alice)
		c.wantPrincipal("User:CN=alice")
		time.Sleep(time.Minute) // many read timeouts, and the login timeout
		c.wantPrincipal("User:CN=alice")
		f.dialTLS(p.client).wantPrincipal(auth.Anonymous)
		f.wantEvents(LoginSucceeded, 2)

		mapped := Listener{Protocol: "SSL", TLS: p.server, Principal: func(c *x509.Certificate) (string, error) {
			if c.Subject.CommonName != "alice" {
				return "", errors.New("no rule matches")
			}
			return "ALICE", nil
		}}
		f = newSecuredFixture(t, mapped, Options{})
		f.dialTLS(alice).wantPrincipal("User:ALICE")
		bob := p.clientWith(p.issue(secure.Request{CommonName: "bob"}))
		c = f.dialTLS(bob)
		c.send(new(kmsg.FindCoordinatorRequest))
		c.wantFIN()
		f.wantLog("no rule matches")

		mapped.Protocol, mapped.SASL = "SASL_SSL", fakeSASL{}
		c = newSecuredFixture(t, mapped, Options{}).dialTLS(bob)
		c.login("carol ok")
		c.wantPrincipal("User:carol")
	})
}

func TestFailedHandshakesAreLoggedWithTheRemedy(t *testing.T) {
	for want, config := range map[string]func(p *testPKI) *tls.Config{
		"renew the certificate": func(p *testPKI) *tls.Config {
			return p.clientWith(p.issue(secure.Request{CommonName: "old", NotAfter: time.Now().Add(-time.Hour)}))
		},
		"add its CA": func(p *testPKI) *tls.Config {
			return p.clientWith(newTestPKI(p.t).issue(secure.Request{CommonName: "foreign"}))
		},
		"ssl.client.auth": func(p *testPKI) *tls.Config {
			p.server.ClientAuth = tls.RequireAndVerifyClientCert
			return p.client
		},
		"trusts the broker's CA": func(p *testPKI) *tls.Config { return newTestPKI(p.t).client },
		"names the host": func(p *testPKI) *tls.Config {
			p.client.ServerName = "other"
			return p.client
		},
	} {
		t.Run(want, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				p := newTestPKI(t)
				client := config(p)
				f := newSecuredFixture(t, Listener{Protocol: "SSL", TLS: p.server}, Options{})
				c := f.dialTLS(client)
				c.send(new(kmsg.FindCoordinatorRequest))
				if _, err := c.Read(make([]byte, 1)); err == nil || !strings.Contains(err.Error(), "certificate") {
					t.Errorf("the client got %v", err)
				}
				f.wantLog("TLS handshake failed", want)
				f.wantEvents(HandshakeFailed, 1)
			})
		})
	}
}

func TestUnencryptedAlertOfOpenSSLIsExplained(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p := newTestPKI(t)
		f := newSecuredFixture(t, Listener{Protocol: "SSL", TLS: p.server}, Options{})
		socket := f.dial("client")
		p.client.VerifyConnection = func(tls.ConnectionState) error {
			_, err := io.WriteString(socket, "\x15\x03\x03\x00\x02\x02\x30") // unknown_ca
			return err
		}
		_ = tls.Client(socket, p.client).HandshakeContext(t.Context()) // only the server's view matters
		f.wantLog("bad record MAC", "trusts the broker's CA")
	})
}

func TestWrongProtocolIsNamed(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p := newTestPKI(t)
		f := newSecuredFixture(t, Listener{Protocol: "SSL", TLS: p.server}, Options{})
		_ = f.dial("probe").Close()
		f.wantLog()
		c := f.dial("client")
		c.send(new(kmsg.ApiVersionsRequest))
		if got, err := io.ReadAll(c); string(got) != alertUnexpected || err != nil {
			t.Errorf("plaintext got %q, %v", got, err)
		}
		f.wantLog("sent plaintext to a TLS listener; set security.protocol=SSL")

		f = newSecuredFixture(t, Listener{Protocol: "PLAINTEXT"}, Options{})
		f.dialTLS(p.client).send(new(kmsg.ApiVersionsRequest))
		f.wantLog("sent a TLS handshake to a listener without TLS")
	})
}

func TestHandshakeThatNeverEndsBlocksNobody(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p := newTestPKI(t)
		f := newSecuredFixture(t, Listener{Protocol: "SSL", TLS: p.server}, Options{})
		slow, began := f.dial("client"), time.Now()
		_, _ = slow.Write([]byte{0x16, 3, 1, 2, 0})
		f.dialTLS(p.client).wantPrincipal(auth.Anonymous)
		for range 14 {
			time.Sleep(time.Second)
			_, _ = slow.Write([]byte{1})
		}
		if slow.wantFIN(); time.Since(began) != 15*time.Second {
			t.Errorf("closed after %v", time.Since(began))
		}
		f.wantLog("login_timeout")
	})
}

func TestStopDoesNotWaitForAHandshake(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newSecuredFixture(t, Listener{Protocol: "SSL", TLS: newTestPKI(t).server}, Options{})
		_, _ = f.dial("client").Write([]byte{0x16})
		f.wantLog()
		began := time.Now()
		if f.stop(); time.Since(began) != 0 {
			t.Errorf("stopped after %v", time.Since(began))
		}
		f.wantLog()
	})
}

func TestCorruptRecordIsNoHandlerError(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p := newTestPKI(t)
		f := newSecuredFixture(t, Listener{Protocol: "SSL", TLS: p.server}, Options{})
		c := f.dialTLS(p.client)
		c.wantPrincipal(auth.Anonymous)
		_, _ = c.Conn.(*tls.Conn).NetConn().Write([]byte("plaintext"))
		f.wantLog("level=WARN", "malformed_request")
	})
}

func TestListenerInTransitionTakesEveryProtocol(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p := newTestPKI(t)
		l := Listener{Protocol: "SASL_SSL", TLS: p.server, SASL: fakeSASL{}, AllowPlaintext: true, AllowAnonymous: true}
		f := newSecuredFixture(t, l, Options{})
		anonymous := f.dial("client")
		anonymous.wantPrincipal(auth.Anonymous)
		f.dialTLS(p.clientWith(p.issue(secure.Request{CommonName: "bob"}))).wantPrincipal("User:CN=bob")
		for _, c := range []*testClient{f.dial("client"), f.dialTLS(p.client)} {
			c.login("alice ok")
			c.wantPrincipal("User:alice")
		}
		time.Sleep(time.Minute)
		anonymous.wantPrincipal(auth.Anonymous)
	})
}

func TestTLSListenerNeedsACertificate(t *testing.T) {
	t.Parallel()
	s := New(Options{
		Env: env.Env{Clock: env.RealClock(), Net: env.NewMemNetwork()}, Logger: slog.New(slog.DiscardHandler),
		Listeners: []Listener{{Name: "SSL", Addr: "broker:9093", Protocol: "SASL_SSL"}},
	})
	if err := s.Run(t.Context()); err == nil || !strings.Contains(err.Error(), "ssl.keystore.location") {
		t.Errorf("Run returned %v", err)
	}
}

func TestAPIVersionsListsTheRoutesOfItsListener(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var own []route.Route
		for _, r := range api.Table(api.Deps{Data: data.Deps{Image: metadata.Empty}}) {
			if r.Key == keyVersions {
				own = append(own, r)
			}
		}
		c := newSecuredFixture(t, Listener{Routes: own}, Options{}).dial("client")
		c.send(new(kmsg.ApiVersionsRequest))
		if keys := receive(c, new(kmsg.ApiVersionsResponse)).ApiKeys; len(keys) != 1 || keys[0].ApiKey != keyVersions {
			t.Errorf("the keys are %v", keys)
		}
		c.send(new(kmsg.HeartbeatRequest))
		c.wantFIN()
	})
}
