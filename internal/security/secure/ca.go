package secure

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"
)

// CA is a certificate authority.
type CA struct {
	cert   *x509.Certificate
	key    any
	keyPEM []byte
}

// NewCA creates a certificate authority that is valid for ten years. Its validity begins an hour before now, for
// machines whose clocks are behind.
func NewCA(name string, now time.Time) (*CA, error) {
	both, err := sign(&x509.Certificate{
		Subject: pkix.Name{CommonName: name}, NotBefore: now.Add(-time.Hour), NotAfter: now.AddDate(10, 0, 0),
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign, BasicConstraintsValid: true, IsCA: true, MaxPathLenZero: true,
	}, nil)
	if err != nil {
		return nil, err
	}
	return ParseCA(both)
}

// ParseCA reads a certificate authority from PEM text that has its certificate and its private key, in any order.
func ParseCA(text []byte) (*CA, error) {
	pair, err := tls.X509KeyPair(text, text)
	if err != nil {
		return nil, fmt.Errorf("want the certificate and the private key of a CA in PEM: %w", err)
	}
	if !pair.Leaf.IsCA {
		return nil, errors.New("the certificate is not that of a CA")
	}
	keyPEM, err := encodeKey(pair.PrivateKey)
	return &CA{cert: pair.Leaf, key: pair.PrivateKey, keyPEM: keyPEM}, err
}

// CertPEM returns the CA's certificate, which is a trust store.
func (ca *CA) CertPEM() []byte { return encodeCert(ca.cert.Raw) }

// KeyPEM returns the CA's private key.
func (ca *CA) KeyPEM() []byte { return slices.Clone(ca.keyPEM) }

// Request describes a certificate to issue.
type Request struct {
	CommonName          string
	Hosts               []string  // DNS names and IP addresses
	NotBefore, NotAfter time.Time // zero means that of the CA
}

// Issue creates an ECDSA P-256 key and a certificate for use by servers and clients. It returns a PEM key store: the
// key, the certificate and the CA's certificate.
func (ca *CA) Issue(r Request) (keyAndChainPEM []byte, err error) {
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: r.CommonName}, NotBefore: r.NotBefore, NotAfter: r.NotAfter, BasicConstraintsValid: true,
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	if r.NotBefore.IsZero() {
		template.NotBefore = ca.cert.NotBefore
	}
	if r.NotAfter.IsZero() {
		template.NotAfter = ca.cert.NotAfter
	}
	for _, host := range r.Hosts {
		if ip := net.ParseIP(host); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, host)
		}
	}
	both, err := sign(template, ca)
	if err != nil {
		return nil, err
	}
	return append(both, ca.CertPEM()...), nil
}

// sign creates a key and its certificate in PEM. Without an issuer the certificate is self-signed.
func sign(template *x509.Certificate, issuer *CA) ([]byte, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("generate a key: %w", err)
	}
	if issuer == nil {
		issuer = &CA{cert: template, key: key}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, issuer.cert, key.Public(), issuer.key)
	if err != nil {
		return nil, fmt.Errorf("create the certificate of %s: %w", template.Subject.CommonName, err)
	}
	keyPEM, err := encodeKey(key)
	return append(keyPEM, encodeCert(der)...), err
}

func encodeCert(der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}

func encodeKey(key any) ([]byte, error) {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), err
}
