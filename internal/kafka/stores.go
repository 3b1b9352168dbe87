package kafka

import (
	"crypto/tls"
	"crypto/x509"
)

// ParseTrustStore returns the certificates in a PEM, PKCS12 or JKS store.
func ParseTrustStore(store []byte, password string) ([]*x509.Certificate, error) {
	values := map[string]string{"ssl.truststore.location": "the file", "ssl.truststore.password": password}
	return props{values: values, read: func(string) ([]byte, error) { return store, nil }}.trustedCerts()
}

// ParseKeyStore returns the certificate and private key in a PEM, PKCS12 or JKS store.
func ParseKeyStore(store []byte, password, keyPassword string) (*tls.Certificate, error) {
	values := map[string]string{"ssl.keystore.location": "the file", "ssl.keystore.password": password, "ssl.key.password": keyPassword}
	return props{values: values, read: func(string) ([]byte, error) { return store, nil }}.keyPair()
}
