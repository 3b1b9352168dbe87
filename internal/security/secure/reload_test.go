package secure

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"os/exec"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"software.sslmate.com/src/go-pkcs12"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/testing/testkit"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// fixture is a server's files, named "own" and "trust".
type fixture struct {
	ca    *CA
	files map[string][]byte
	log   bytes.Buffer
}

func newFixture() *fixture {
	f := &fixture{ca: must(NewCA("ca", time.Now()))}
	f.files = map[string][]byte{"own": f.issue("broker", "host"), "trust": f.ca.CertPEM()}
	return f
}

func (f *fixture) issue(name string, hosts ...string) []byte {
	return must(f.ca.Issue(Request{CommonName: name, Hosts: hosts}))
}

func (f *fixture) settings(more map[string]string) Settings {
	values := map[string]string{"ssl.keystore.location": "own", "ssl.truststore.location": "trust"}
	maps.Copy(values, more)
	return Settings{Values: values, ReadFile: func(name string) ([]byte, error) {
		if content, ok := f.files[name]; ok {
			return content, nil
		}
		return nil, fs.ErrNotExist
	}}
}

func (f *fixture) reloader(more map[string]string) *Reloader {
	return must(NewReloader(f.settings(more), env.RealClock(), slog.New(slog.NewTextHandler(&f.log, nil))))
}

// handshake connects a client to a server, and returns the client's view and the first error of either side.
func handshake(t *testing.T, server, client *tls.Config) (tls.ConnectionState, error) {
	t.Helper()
	network := env.NewMemNetwork()
	l := must(network.Listen(t.Context(), "host:1"))
	defer l.Close()
	done := make(chan error, 1)
	go func() {
		c := tls.Server(must(l.Accept()), server)
		defer c.Close()
		_, err := c.Write([]byte{1})
		done <- err
	}()
	c := tls.Client(must(network.Dial(t.Context(), "host:1")), client)
	_, err := io.ReadFull(c, make([]byte, 1)) // also receives session tickets
	c.Close()
	return c.ConnectionState(), cmp.Or(err, <-done)
}

func wantError(t *testing.T, what string, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
		t.Errorf("%s: error %v, want %q", what, err, want)
	}
}

func TestReloadKeepsTheOldStoresUnlessTheNewOnesAreUsable(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFixture()
		r := f.reloader(nil)
		server := r.ServerTLS()
		served := func(content []byte) *x509.Certificate {
			f.files["own"] = content
			time.Sleep(checkInterval)
			return must(handshake(t, server, ForHost(r.ClientTLS(), "host"))).PeerCertificates[0]
		}
		first, renewed := r.Certificate(), f.issue("broker", "host", "more")
		_, otherChain := pem.Decode(renewed)
		expired := must(f.ca.Issue(Request{CommonName: "broker", Hosts: []string{"host"}, NotAfter: time.Now().Add(-time.Minute)}))
		for want, content := range map[string][]byte{
			"is empty": {}, "incomplete": renewed[:len(renewed)-100],
			"does not match":       append(f.ca.KeyPEM(), otherChain[:bytes.Index(otherChain, f.ca.CertPEM())]...),
			"ssl.allow.dn.changes": f.issue("other", "host"), "ssl.allow.san.changes": f.issue("broker", "other"),
			"only valid from": expired,
		} {
			once, again := served(content), served(content)
			if !once.Equal(first) || !again.Equal(first) || strings.Count(f.log.String(), want) != 1 {
				t.Errorf("%s: the certificate changed, or the cause was not logged once:\n%s", want, &f.log)
			}
		}
		if served(renewed).Equal(first) {
			t.Error("the renewed certificate is not served")
		}
		f.files["new"] = f.issue("other", "other")
		allowed := f.settings(map[string]string{"ssl.keystore.location": "new", "ssl.allow.dn.changes": "true", "ssl.allow.san.changes": "true"})
		wantError(t, "allowed changes", r.Check(allowed), "")
		wantError(t, "no key store", r.Check(f.settings(map[string]string{"ssl.keystore.location": ""})), "cannot be removed")
		if r.Update(allowed); r.Certificate().Subject.CommonName != "other" {
			t.Error("Update has no effect")
		}
		f.files["trust"] = newFixture().ca.CertPEM()
		allowed.Peers = true
		wantError(t, "a foreign trust store", r.Check(allowed), "refuse each other")
	})
}

func TestEveryRenewalChecksThatPeersAcceptIt(t *testing.T) {
	t.Parallel()
	only := func(usage x509.ExtKeyUsage) func(*fixture) []byte {
		return func(f *fixture) []byte {
			return must(sign(&x509.Certificate{
				Subject: pkix.Name{CommonName: "broker"}, DNSNames: []string{"host"}, ExtKeyUsage: []x509.ExtKeyUsage{usage},
				NotBefore: f.ca.cert.NotBefore, NotAfter: f.ca.cert.NotAfter,
			}, f.ca))
		}
	}
	for name, c := range map[string]struct {
		renew            func(*fixture) []byte
		clientAuth, want string
	}{
		"for servers":            {only(x509.ExtKeyUsageServerAuth), "required", "client authentication"},
		"for servers, requested": {only(x509.ExtKeyUsageServerAuth), "requested", "client authentication"},
		"for servers, one-way":   {only(x509.ExtKeyUsageServerAuth), "none", ""},
		"for clients":            {only(x509.ExtKeyUsageClientAuth), "none", "server authentication"},
		"another CA":             {func(*fixture) []byte { return newFixture().issue("broker", "host") }, "none", "add the CA"},
	} {
		f := newFixture()
		s := f.settings(map[string]string{"ssl.client.auth": c.clientAuth})
		s.Peers = true
		start := func() *Reloader { return must(NewReloader(s, env.RealClock(), slog.New(slog.DiscardHandler))) }
		r := start()
		first := r.Certificate()
		f.files["own"] = c.renew(f)
		wantError(t, name+": Check", r.Check(s), c.want)
		wantError(t, name+": PeerError", r.PeerError(), c.want)
		if kept := r.Certificate().Equal(first); kept != (c.want != "") {
			t.Errorf("%s: kept the old certificate: %v", name, kept)
		}
		restarted := start()
		wantError(t, name+": after a restart", restarted.PeerError(), c.want)
		f.files["own"] = c.renew(f)
		wantError(t, name+": a renewal that is no worse", restarted.Check(s), "")
		f.files["own"] = f.issue("broker", "host")
		r.Update(s)
		wantError(t, name+": corrected", r.PeerError(), "")
	}
}

func TestChangedTrustStoreHoldsForReturningClients(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFixture()
		r := f.reloader(map[string]string{"ssl.client.auth": "required"})
		server, client := r.ServerTLS(), ForHost(r.ClientTLS(), "host")
		client.ClientSessionCache = tls.NewLRUClientSessionCache(1)
		_, err := handshake(t, server, client)
		wantError(t, "before", err, "")
		f.files["trust"] = newFixture().ca.CertPEM()
		time.Sleep(checkInterval)
		_, err = handshake(t, server, client)
		wantError(t, "after", err, "remote error")
	})
}

// withOnlyP384 makes a TLS 1.3 handshake need a HelloRetryRequest, because Go's client sends no share of that group.
func withOnlyP384(server *tls.Config) *tls.Config {
	return &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		c := must(server.GetConfigForClient(hello)).Clone()
		c.CurvePreferences = []tls.CurveID{tls.CurveP384}
		if c.MaxVersion == tls.VersionTLS12 {
			c.CurvePreferences = nil
		}
		return c, nil
	}}
}

func TestServerSettings(t *testing.T) {
	t.Parallel()
	f := newFixture()
	client := ForHost(f.reloader(nil).ClientTLS(), "host")
	const tls12 = "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384"
	for list, want := range map[string]uint16{
		tls12: tls.VersionTLS12, "TLS_AES_256_GCM_SHA384," + tls12: tls.VersionTLS12,
		"TLS_AES_128_GCM_SHA256,TLS_CHACHA20_POLY1305_SHA256," + tls12: tls.VersionTLS13,
	} {
		server := f.reloader(map[string]string{"ssl.cipher.suites": list}).ServerTLS()
		state, err := handshake(t, withOnlyP384(server), client)
		if err != nil || state.Version != want || !strings.Contains(list, tls.CipherSuiteName(state.CipherSuite)) {
			t.Errorf("%s: %s, %v", list, tls.CipherSuiteName(state.CipherSuite), err)
		}
	}
	for want, values := range map[string]map[string]string{
		"needs a trust store":  {"ssl.client.auth": "requested", "ssl.truststore.location": ""},
		"want one of required": {"ssl.client.auth": "true"},
		"none of them":         {"ssl.cipher.suites": "TLS_RSA_WITH_RC4_128_SHA"},
		"cannot turn off":      {"ssl.cipher.suites": "TLS_AES_256_GCM_SHA384"},
		"does not exist":       {"ssl.keystore.location": "missing"},
		"want a private key":   {"ssl.keystore.location": "trust"},
	} {
		_, err := NewReloader(f.settings(values), env.RealClock(), slog.New(slog.DiscardHandler))
		wantError(t, want, err, want)
	}
}

func TestClientChecksTheServerAsJavaDoes(t *testing.T) {
	t.Parallel()
	f := newFixture()
	expired := must(f.ca.Issue(Request{CommonName: "host", NotAfter: time.Now().Add(-time.Minute)}))
	for _, c := range []struct {
		own                   []byte
		host, algorithm, want string
	}{
		{f.issue("host"), "host", "https", ""},
		{f.issue("host", "other"), "host", "https", "not host"},
		{f.issue("x", "10.0.0.1"), "10.0.0.1", "https", ""},
		{f.issue("10.0.0.1"), "10.0.0.1", "https", "failed to verify"},
		{f.issue("x"), "host", "", ""},
		{newFixture().issue("host"), "host", "", "unknown authority"},
		{expired, "host", "https", "expired"},
	} {
		f.files["own"] = c.own
		r := f.reloader(map[string]string{"ssl.endpoint.identification.algorithm": c.algorithm})
		_, err := handshake(t, r.ServerTLS(), ForHost(r.ClientTLS(), c.host))
		wantError(t, c.host, err, c.want)
	}
	if own, trusted := f.reloader(nil).Expiry(); own.After(time.Now()) || !trusted.Equal(f.ca.cert.NotAfter) {
		t.Errorf("expiries: %v and %v", own, trusted)
	}
	if !strings.Contains(f.log.String(), "has expired") {
		t.Error("no warning about the expired certificate")
	}
}

func TestPKCS12WithCAEntriesBesideTheKey(t *testing.T) {
	t.Parallel()
	f := newFixture()
	own := must(ParseKeyStore(f.files["own"], "", ""))
	store := must(pkcs12.Modern.Encode(own.PrivateKey, f.ca.cert, []*x509.Certificate{must(NewCA("x", time.Now())).cert, own.Leaf, f.ca.cert}, "pw"))
	if got := must(ParseKeyStore(store, "pw", "")); !bytes.Equal(bytes.Join(got.Certificate, nil), bytes.Join(own.Certificate, nil)) {
		t.Errorf("the chain has %d certificates, and begins with %s", len(got.Certificate), got.Leaf.Subject)
	}
	_, err := ParseKeyStore(store, "wrong", "")
	wantError(t, "a wrong password", err, "ssl.keystore.password")
}

func TestEncryptedPEMKeysFromOpenSSL(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("openssl"); err != nil {
		testkit.SkipMissing(t, "openssl is not installed")
	}
	own := newFixture().files["own"]
	_, chain := pem.Decode(own)
	for args, want := range map[string]string{"pkcs8 -topk8": "", "pkcs8 -topk8 -v1 PBE-SHA1-3DES": "", "ec -aes128": "legacy encryption"} {
		cmd := exec.CommandContext(t.Context(), "openssl", strings.Fields(args+" -passout pass:pässword")...)
		cmd.Stdin = bytes.NewReader(own)
		store := append(must(cmd.Output()), chain...)
		_, err := ParseKeyStore(store, "", "pässword")
		wantError(t, args, err, want)
		for _, password := range []string{"", "wrong"} {
			_, err = ParseKeyStore(store, "", password)
			wantError(t, args, err, cmp.Or(want, "ssl.key.password"))
		}
	}
}

func TestParseCA(t *testing.T) {
	t.Parallel()
	f := newFixture()
	if ca, err := ParseCA(append(f.ca.CertPEM(), f.ca.KeyPEM()...)); err != nil || !ca.cert.Equal(f.ca.cert) {
		t.Errorf("the CA was not read back: %v", err)
	}
	for want, text := range map[string][]byte{"not that of a CA": f.files["own"], "the private key": f.ca.CertPEM()} {
		_, err := ParseCA(text)
		wantError(t, want, err, want)
	}
}
