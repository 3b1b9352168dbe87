package kafka

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/pavlo-v-chernykh/keystore-go/v4"
	"software.sslmate.com/src/go-pkcs12"

	"github.com/weirstream/weir/internal/textfile"
)

// tls builds the TLS configuration from the trust store and key store. The store format (PEM, PKCS12 or JKS) is
// detected from the content.
func (p props) tls() (*tls.Config, error) {
	c := &tls.Config{MinVersion: tls.VersionTLS12}
	trusted, err := p.trustedCerts()
	if err != nil {
		return nil, fmt.Errorf("ssl.truststore: %w", err)
	}
	if trusted != nil {
		c.RootCAs = x509.NewCertPool()
		for _, cert := range trusted {
			c.RootCAs.AddCert(cert)
		}
	}
	own, err := p.keyPair()
	if err != nil {
		return nil, fmt.Errorf("ssl.keystore: %w", err)
	}
	if own != nil {
		c.Certificates = []tls.Certificate{*own}
	}
	if check, set := p.values["ssl.endpoint.identification.algorithm"]; set && strings.TrimSpace(check) == "" {
		skipHostnameCheck(c)
	}
	p.limitVersions(c)
	return c, p.limitSuites(c)
}

// limitVersions applies ssl.enabled.protocols. Versions before 1.2 are never used.
func (p props) limitVersions(c *tls.Config) {
	enabled := p.get("ssl.enabled.protocols")
	switch v12, v13 := strings.Contains(enabled, "TLSv1.2"), strings.Contains(enabled, "TLSv1.3"); {
	case v13 && !v12:
		c.MinVersion = tls.VersionTLS13
	case v12 && !v13:
		c.MaxVersion = tls.VersionTLS12
	}
}

// limitSuites applies ssl.cipher.suites. Go does not let a client choose among the suites of TLS 1.3, so the one that the server
// chose is verified.
func (p props) limitSuites(c *tls.Config) error {
	names := strings.Fields(strings.ReplaceAll(p.get("ssl.cipher.suites"), ",", " "))
	if len(names) == 0 {
		return nil
	}
	var versions []uint16
	for _, suite := range tls.CipherSuites() {
		v := slices.Max(suite.SupportedVersions)
		if slices.Contains(names, suite.Name) && v >= c.MinVersion && (c.MaxVersion == 0 || v <= c.MaxVersion) {
			c.CipherSuites, versions = append(c.CipherSuites, suite.ID), append(versions, v)
		}
	}
	if len(versions) == 0 {
		return errors.New("ssl.cipher.suites: none of them is supported with ssl.enabled.protocols; " +
			"add one such as TLS_AES_128_GCM_SHA256 (TLS 1.3) or TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384 (TLS 1.2)")
	}
	c.MinVersion, c.MaxVersion = slices.Min(versions), slices.Max(versions)
	verify := c.VerifyConnection
	c.VerifyConnection = func(s tls.ConnectionState) error {
		if !slices.Contains(c.CipherSuites, s.CipherSuite) {
			return fmt.Errorf("the server chose %s; add it to ssl.cipher.suites, or disable it on the server", tls.CipherSuiteName(s.CipherSuite))
		}
		if verify != nil {
			return verify(s)
		}
		return nil
	}
	return nil
}

// skipHostnameCheck verifies the certificate chain but not the host name, as an empty
// ssl.endpoint.identification.algorithm requires.
func skipHostnameCheck(c *tls.Config) {
	c.InsecureSkipVerify = true
	c.VerifyConnection = func(s tls.ConnectionState) error {
		intermediates := x509.NewCertPool()
		for _, cert := range s.PeerCertificates[1:] {
			intermediates.AddCert(cert)
		}
		_, err := s.PeerCertificates[0].Verify(x509.VerifyOptions{Roots: c.RootCAs, Intermediates: intermediates})
		return err
	}
}

// store returns the content of a store, from the inline property or from the file that the location property names.
func (p props) store(inline, location string) ([]byte, error) {
	if text := p.get(inline); text != "" {
		return inlinePEM(text), nil
	}
	name := p.get(location)
	if name == "" {
		return nil, nil
	}
	raw, err := p.read(name)
	if err != nil {
		return nil, err
	}
	if len(raw) == 0 {
		return nil, fmt.Errorf("%s is empty", name)
	}
	if raw, err = textfile.Certificates(raw); err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return raw, nil
}

// inlinePEM restores the line breaks around PEM markers, which continuation lines in a properties file lose.
func inlinePEM(text string) []byte {
	return regexp.MustCompile(`\s*(-----(?:BEGIN|END) [A-Z0-9 ]+-----)\s*`).ReplaceAll([]byte(text), []byte("\n$1\n"))
}

func isPEM(raw []byte) bool { return bytes.Contains(raw, []byte("-----BEGIN ")) }
func isJKS(raw []byte) bool { return bytes.HasPrefix(raw, []byte{0xfe, 0xed, 0xfe, 0xed}) }

func (p props) trustedCerts() ([]*x509.Certificate, error) {
	raw, err := p.store("ssl.truststore.certificates", "ssl.truststore.location")
	if raw == nil || err != nil {
		return nil, err
	}
	password := p.values["ssl.truststore.password"]
	var certs []*x509.Certificate
	switch {
	case isPEM(raw):
		for block, rest := pem.Decode(raw); block != nil; block, rest = pem.Decode(rest) {
			if block.Type != "CERTIFICATE" {
				continue
			}
			cert, err := x509.ParseCertificate(block.Bytes)
			if err != nil {
				return nil, err
			}
			certs = append(certs, cert)
		}
	case isJKS(raw):
		certs, err = jksTrustedCerts(raw, password)
	default:
		certs, err = pkcs12TrustedCerts(raw, password)
	}
	if err != nil {
		return nil, err
	}
	if len(certs) == 0 {
		return nil, errors.New("the store contains no certificate")
	}
	return certs, nil
}

// jksTrustedCerts also trusts the certificates of the store's own keys, as Java does.
func jksTrustedCerts(raw []byte, password string) (certs []*x509.Certificate, err error) {
	store, err := openJKS(raw, password)
	if err != nil {
		return nil, err
	}
	for _, alias := range store.Aliases() {
		var der []byte
		if entry, err := store.GetTrustedCertificateEntry(alias); err == nil {
			der = entry.Certificate.Content
		} else if chain, err := store.GetPrivateKeyEntryCertificateChain(alias); err == nil && len(chain) > 0 {
			der = chain[0].Content
		}
		cert, err := x509.ParseCertificate(der)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", alias, err)
		}
		certs = append(certs, cert)
	}
	return certs, nil
}

// pkcs12TrustedCerts also accepts a key store, since one file often serves as both.
func pkcs12TrustedCerts(raw []byte, password string) ([]*x509.Certificate, error) {
	certs, err := pkcs12.DecodeTrustStore(raw, password)
	if err == nil {
		return certs, nil
	}
	if _, own, others, asKeyStore := pkcs12.DecodeChain(raw, password); asKeyStore == nil {
		return append(others, own), nil
	}
	return nil, err
}

// openJKS reads a store. Its password only protects the checksum, which is not verified without one, as in Java.
func openJKS(raw []byte, password string) (keystore.KeyStore, error) {
	store := keystore.New(keystore.WithCaseExactAliases(), keystore.WithOrderedAliases())
	err := store.Load(bytes.NewReader(raw), []byte(password))
	if err != nil && err.Error() == "got invalid digest" { // the library's last check, which has no error value
		if password == "" {
			return store, nil
		}
		return store, errors.New("the password is wrong, or the file is damaged")
	}
	return store, err
}

// keyPair returns the key store's certificate and private key, or nil if none is configured.
func (p props) keyPair() (*tls.Certificate, error) {
	raw, err := p.store("ssl.keystore.certificate.chain", "ssl.keystore.location")
	if raw == nil || err != nil {
		return nil, err
	}
	password := p.values["ssl.keystore.password"]
	keyPassword := password
	if own := p.values["ssl.key.password"]; own != "" {
		keyPassword = own
	}
	switch {
	case isPEM(raw):
		key := raw
		if text := p.get("ssl.keystore.key"); text != "" {
			key = inlinePEM(text)
		}
		if bytes.Contains(key, []byte("ENCRYPTED PRIVATE KEY")) {
			return nil, errors.New("the key is encrypted, which is not supported in PEM; use a PKCS12 store, or a key without a password")
		}
		cert, err := tls.X509KeyPair(raw, key)
		return &cert, err
	case isJKS(raw):
		return jksKeyPair(raw, password, keyPassword)
	}
	key, cert, chain, err := pkcs12.DecodeChain(raw, password)
	if err != nil {
		return nil, err
	}
	own := &tls.Certificate{PrivateKey: key, Certificate: [][]byte{cert.Raw}}
	for _, c := range chain {
		own.Certificate = append(own.Certificate, c.Raw)
	}
	return own, nil
}

func jksKeyPair(raw []byte, password, keyPassword string) (*tls.Certificate, error) {
	store, err := openJKS(raw, password)
	if err != nil {
		return nil, err
	}
	for _, alias := range store.Aliases() {
		if !store.IsPrivateKeyEntry(alias) {
			continue
		}
		entry, err := store.GetPrivateKeyEntry(alias, []byte(keyPassword))
		if err != nil {
			return nil, fmt.Errorf("%s: %w", alias, err)
		}
		key, err := x509.ParsePKCS8PrivateKey(entry.PrivateKey)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", alias, err)
		}
		own := &tls.Certificate{PrivateKey: key}
		for _, c := range entry.CertificateChain {
			own.Certificate = append(own.Certificate, c.Content)
		}
		return own, nil
	}
	return nil, errors.New("the store contains no private key")
}
