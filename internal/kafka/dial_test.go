package kafka

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/security/secure"
)

func TestClientsAcceptTheHostInTheCommonName(t *testing.T) {
	t.Parallel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ca, err := secure.NewCA("ca", time.Now())
	must(err)
	store, err := ca.Issue(secure.Request{CommonName: "localhost"})
	must(err)
	own, err := tls.X509KeyPair(store, store)
	must(err)
	s := httptest.NewUnstartedServer(http.NotFoundHandler())
	s.TLS = &tls.Config{Certificates: []tls.Certificate{own}}
	s.StartTLS()
	defer s.Close()
	addr := s.Listener.Addr().String()
	c, err := FromProperties(map[string]string{
		"bootstrap.servers": addr, "security.protocol": "SSL", "ssl.truststore.certificates": string(ca.CertPEM()),
	}, nil)
	must(err)
	cl, err := c.Client(t.Context())
	must(err)
	defer cl.Close()
	dial := cl.OptValue(kgo.Dialer).(func(context.Context, string, string) (net.Conn, error))
	conn, err := dial(t.Context(), "tcp", strings.Replace(addr, "127.0.0.1", "localhost", 1))
	must(err)
	conn.Close()
	if _, err := dial(t.Context(), "tcp", addr); err == nil || !strings.Contains(err.Error(), "127.0.0.1") {
		t.Errorf("an address that the certificate lacks: %v", err)
	}

	c.Options = append(c.Options, kgo.DialTLSConfig(s.TLS))
	other, err := c.Client(t.Context())
	must(err)
	defer other.Close()
	if other.OptValue(kgo.DialTLSConfig) != s.TLS {
		t.Error("the program's own TLS configuration is not used")
	}
	c.Options[1] = kgo.Dialer(new(net.Dialer).DialContext)
	if _, err := c.Client(t.Context()); err == nil {
		t.Error("the program's own dialer turns TLS off")
	}
}
