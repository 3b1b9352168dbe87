package secure

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"testing"
	"time"

	"github.com/pavlo-v-chernykh/keystore-go/v4"
	"software.sslmate.com/src/go-pkcs12"
)

func TestStoresWithSeveralKeys(t *testing.T) {
	t.Parallel()
	f := newFixture()
	own := must(ParseKeyStore(f.files["own"], "", ""))
	// parts returns the encrypted certificates and the key bag of a store with one key.
	parts := func(key any) (certs, bag []byte) {
		var pfx struct {
			Version int
			Safe    plainContent
		}
		var plain plainContent
		must(asn1.Unmarshal(must(pkcs12.Modern.Encode(key, own.Leaf, []*x509.Certificate{f.ca.cert}, "pw")), &pfx))
		must(asn1.Unmarshal(members(pfx.Safe.Content)[1], &plain))
		return members(pfx.Safe.Content)[0], members(plain.Content)[0]
	}
	certs, caBag := parts(f.ca.key)
	_, ownBag := parts(own.PrivateKey)
	p12 := must(newStore(sequence(data(sequence(caBag, ownBag)), certs), "pw"))

	jks := func(key []byte) []byte {
		store := keystore.New()
		add := func(alias string, key []byte, cert *x509.Certificate) {
			chain := []keystore.Certificate{{Type: "X.509", Content: cert.Raw}}
			must(0, store.SetPrivateKeyEntry(alias, keystore.PrivateKeyEntry{PrivateKey: key, CertificateChain: chain}, []byte("pw")))
		}
		add("ca", must(x509.MarshalPKCS8PrivateKey(f.ca.key)), f.ca.cert)
		add("own", key, own.Leaf)
		var b bytes.Buffer
		must(0, store.Store(&b, []byte("pw")))
		return b.Bytes()
	}
	for name, store := range map[string][]byte{"PKCS12": p12, "JKS": jks(must(x509.MarshalPKCS8PrivateKey(own.PrivateKey)))} {
		if got, err := ParseKeyStore(store, "pw", ""); err != nil || !got.Leaf.Equal(own.Leaf) {
			t.Errorf("%s: the broker's key was not chosen: %v", name, err)
		}
		if trusted, err := ParseTrustStore(store, "pw"); len(trusted) != 2 {
			t.Errorf("%s: %d trusted certificates; %v", name, len(trusted), err)
		}
		_, err := ParseKeyStore(store, "wrong", "")
		wantError(t, name, err, "password")
	}
	dsa := sequence([]byte{2, 1, 0}, sequence(oid([]int{1, 2, 840, 10040, 4, 1})), octets(nil))
	_, err := ParseKeyStore(jks(dsa), "pw", "")
	wantError(t, "DSA", err, "-keyalg RSA")
}

func TestKeyStoreAsTrustStoreDoesNotAdmitTheClientsOfItsIssuer(t *testing.T) {
	t.Parallel()
	f := newFixture()
	own := must(ParseKeyStore(f.files["own"], "", ""))
	client := ForHost(f.reloader(nil).ClientTLS(), "host")
	client.Certificates = []tls.Certificate{*must(ParseKeyStore(f.issue("stranger"), "", ""))}
	for want, others := range map[string][]*x509.Certificate{"certificate required": {f.ca.cert}, "": {f.ca.cert, f.ca.cert}} {
		f.files["trust"] = must(pkcs12.Modern.Encode(own.PrivateKey, own.Leaf, others, "pw"))
		r := f.reloader(map[string]string{"ssl.client.auth": "required", "ssl.truststore.password": "pw"})
		_, err := handshake(t, r.ServerTLS(), client)
		wantError(t, "a client of the issuer", err, want)
	}
}

func TestCommonNameDoesNotEscapeTheLimitsOfACA(t *testing.T) {
	t.Parallel()
	f := &fixture{ca: must(ParseCA(must(sign(&x509.Certificate{
		Subject: pkix.Name{CommonName: "ca"}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		BasicConstraintsValid: true, IsCA: true, PermittedDNSDomains: []string{"example.com"},
	}, nil))))}
	f.files = map[string][]byte{"own": f.issue("host"), "trust": f.ca.CertPEM()}
	r := f.reloader(nil)
	_, err := handshake(t, r.ServerTLS(), ForHost(r.ClientTLS(), "host"))
	wantError(t, "a common name outside the CA's domain", err, "failed to verify")
}
