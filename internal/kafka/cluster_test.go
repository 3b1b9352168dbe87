package kafka

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"io/fs"
	"math/big"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/pavlo-v-chernykh/keystore-go/v4"
	"software.sslmate.com/src/go-pkcs12"

	"github.com/weirstream/weir/internal/security/oauthtoken"
	"github.com/weirstream/weir/internal/security/secure"
)

func TestJAAS(t *testing.T) {
	const module = "org.apache.kafka.common.security.plain.PlainLoginModule required "
	for text, want := range map[string]map[string]string{
		"":                                       {},
		module + `username="me" password="a b";`: {"username": "me", "password": "a b"},
		module + `username='me'  password="q\"u;o=te" ;`: {"username": "me", "password": `q"u;o=te`},
		module + "username=me serviceName=kafka;":        {"username": "me", "serviceName": "kafka"},
	} {
		_, got, err := secure.ParseJAAS(text)
		if d := cmp.Diff(want, got); err != nil || d != "" {
			t.Errorf("%s: %v %s", text, err, d)
		}
	}
	for _, text := range []string{"x", module + `password="secret"`, module + `password="secret;`, module + "secret;"} {
		if _, _, err := secure.ParseJAAS(text); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestInvalidProperties(t *testing.T) {
	for text, want := range map[string]string{
		"security.protocol=TLS":                                 "want one of PLAINTEXT",
		"security.protocol=SASL_SSL":                            "sasl.mechanism",
		"security.protocol=SASL_SSL sasl.mechanism=GSSAPI":      "want one of PLAIN",
		"security.protocol=SASL_SSL sasl.mechanism=PLAIN":       "needs a name",
		"security.protocol=SSL ssl.truststore.location=gone":    "ssl.truststore",
		"security.protocol=SSL ssl.keystore.location=gone":      "ssl.keystore",
		"security.protocol=SASL_SSL sasl.mechanism=OAUTHBEARER": "token.endpoint",
	} {
		values := map[string]string{}
		for pair := range strings.SplitSeq(text, " ") {
			name, value, _ := strings.Cut(pair, "=")
			values[name] = value
		}
		_, err := FromProperties(values, func(string) ([]byte, error) { return nil, fs.ErrNotExist })
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
	if _, err := (Cluster{}).Client(t.Context()); err == nil {
		t.Error("a cluster without brokers has a client")
	}
}

// authority signs certificates for a test.
type authority struct {
	t    *testing.T
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

func (a *authority) sign(name string) (*x509.Certificate, *ecdsa.PrivateKey) {
	a.t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		a.t.Fatal(err)
	}
	c := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: name}, NotBefore: time.Now().Add(-time.Hour),
		NotAfter: time.Now().Add(time.Hour),
		DNSNames: []string{name}, BasicConstraintsValid: true, IsCA: a.cert == nil,
		KeyUsage: x509.KeyUsageDigitalSignature | x509.KeyUsageCertSign,
	}
	parent, parentKey := a.cert, a.key
	if parent == nil {
		parent, parentKey = c, key
	}
	der, err := x509.CreateCertificate(rand.Reader, c, parent, &key.PublicKey, parentKey)
	if err != nil {
		a.t.Fatal(err)
	}
	signed, err := x509.ParseCertificate(der)
	if err != nil {
		a.t.Fatal(err)
	}
	return signed, key
}

// stores returns a trust store and a key store in each format that Java clients use.
func stores(t *testing.T, ca, own *x509.Certificate, key *ecdsa.PrivateKey) map[string][]byte {
	t.Helper()
	raw, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	block := func(kind string, der []byte) []byte { return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}) }
	p12, err := pkcs12.Modern.Encode(key, own, []*x509.Certificate{ca}, "changeit")
	if err != nil {
		t.Fatal(err)
	}
	trust12, err := pkcs12.Modern.EncodeTrustStore([]*x509.Certificate{ca}, "changeit")
	if err != nil {
		t.Fatal(err)
	}
	jks := func(fill func(s *keystore.KeyStore) error) []byte {
		s, out := keystore.New(), bytes.Buffer{}
		if err := errors.Join(fill(&s), s.Store(&out, []byte("changeit"))); err != nil {
			t.Fatal(err)
		}
		return out.Bytes()
	}
	certificate := func(c *x509.Certificate) keystore.Certificate {
		return keystore.Certificate{Type: "X509", Content: c.Raw}
	}
	return map[string][]byte{
		"trust.pem": block("CERTIFICATE", ca.Raw), "own.pem": append(block("CERTIFICATE", own.Raw), block("PRIVATE KEY", raw)...),
		"trust.p12": trust12, "own.p12": p12,
		"trust.jks": jks(func(s *keystore.KeyStore) error {
			return s.SetTrustedCertificateEntry("ca", keystore.TrustedCertificateEntry{CreationTime: time.Now(), Certificate: certificate(ca)})
		}),
		"own.jks": jks(func(s *keystore.KeyStore) error {
			return s.SetPrivateKeyEntry("own", keystore.PrivateKeyEntry{
				CreationTime: time.Now(), PrivateKey: raw, CertificateChain: []keystore.Certificate{certificate(own)},
			}, []byte("changeit"))
		}),
	}
}

// TestAllStoreFormats performs a handshake with a server that requires a client certificate.
func TestAllStoreFormats(t *testing.T) {
	a := &authority{t: t}
	a.cert, a.key = a.sign("ca")
	server, serverKey := a.sign("broker.example")
	own, key := a.sign("client")
	trusted := x509.NewCertPool()
	trusted.AddCert(a.cert)
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	s.TLS = &tls.Config{
		Certificates: []tls.Certificate{{Certificate: [][]byte{server.Raw}, PrivateKey: serverKey}},
		ClientAuth:   tls.RequireAndVerifyClientCert, ClientCAs: trusted,
	}
	s.StartTLS()
	defer s.Close()
	files := stores(t, a.cert, own, key)
	for _, form := range []string{"pem", "p12", "jks"} {
		values := map[string]string{
			"ssl.truststore.location": "trust." + form, "ssl.truststore.password": "changeit",
			"ssl.keystore.location": "own." + form, "ssl.keystore.password": "changeit",
		}
		handshake := func(name string) error {
			c, err := secure.Settings{Values: values, ReadFile: func(name string) ([]byte, error) { return files[name], nil }}.ClientTLS()
			if err != nil {
				return err
			}
			c.ServerName = name
			conn, err := (&tls.Dialer{Config: c}).DialContext(t.Context(), "tcp", s.Listener.Addr().String())
			if err != nil {
				return err
			}
			_, err = conn.Write([]byte("GET / HTTP/1.0\r\n\r\n"))
			if err == nil {
				_, err = conn.Read(make([]byte, 1)) // the server rejects a client only after the handshake
			}
			return errors.Join(err, conn.Close())
		}
		if err := handshake("broker.example"); err != nil {
			t.Errorf("%s: %v", form, err)
		}
		if err := handshake("other.example"); err == nil {
			t.Errorf("%s: another name was trusted", form)
		}
		values["ssl.endpoint.identification.algorithm"] = ""
		if err := handshake("other.example"); err != nil {
			t.Errorf("%s: a name that is not checked: %v", form, err)
		}
		values["ssl.truststore.password"], values["ssl.keystore.password"] = "wrong", "wrong"
		if err := handshake("broker.example"); form != "pem" && err == nil {
			t.Errorf("%s: opened with a wrong password", form)
		}
	}
}

func TestTokensAreCached(t *testing.T) {
	requests := 0
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests++
		if id, secret, ok := r.BasicAuth(); !ok || id != "me" || secret != "secret" || r.FormValue("grant_type") != "client_credentials" ||
			r.FormValue("scope") != "kafka" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		_, _ = w.Write([]byte(`{"access_token":"abc","expires_in":3600}`))
	}))
	defer s.Close()
	source := &tokenSource{Source: &oauthtoken.Source{Endpoint: s.URL, ID: "me", Secret: "secret", Scope: "kafka"}, client: s.Client()}
	for range 3 {
		if got, err := source.get(context.Background()); err != nil || got.Token != "abc" {
			t.Fatal(got, err)
		}
	}
	if requests != 1 {
		t.Errorf("%d token requests, want 1", requests)
	}
	wrong := &tokenSource{Source: &oauthtoken.Source{Endpoint: s.URL, ID: "me", Secret: "wrong"}, client: s.Client()}
	if _, err := wrong.get(context.Background()); err == nil || !strings.Contains(err.Error(), "401") {
		t.Errorf("a wrong secret: %v", err)
	}
}
