package client

import (
	"crypto/tls"
	"crypto/x509"
	"net/http/httptest"
	"testing"
)

func TestOptionsThatRelaxTLS(t *testing.T) {
	server := httptest.NewTLSServer(nil)
	defer server.Close()
	for _, c := range []struct {
		option        string
		trusted, want bool
	}{
		{"tlsAllowInvalidHostnames=false", true, false},
		{"tlsAllowInvalidHostnames=true", true, true},
		{"sslInvalidHostNameAllowed=true", true, true},
		{"tlsAllowInvalidHostnames=true", false, false},
		{"tlsAllowInvalidHostnames=true&tlsAllowInvalidCertificates=true", false, true},
	} {
		config := &tls.Config{ServerName: "other.invalid", RootCAs: x509.NewCertPool()}
		if c.trusted {
			config.RootCAs.AddCert(server.Certificate())
		}
		if ignored, err := applyOtherOptions("mongodb://127.0.0.1/?tls=true&"+c.option, config); ignored != "" || err != nil {
			t.Fatal(ignored, err)
		}
		conn, err := tls.Dial("tcp", server.Listener.Addr().String(), config)
		if err == nil {
			conn.Close()
		}
		if (err == nil) != c.want {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
