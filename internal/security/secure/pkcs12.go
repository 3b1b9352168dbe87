package secure

import (
	"bytes"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/asn1"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/crypto/cryptobyte"
	der "golang.org/x/crypto/cryptobyte/asn1"
	"software.sslmate.com/src/go-pkcs12"
)

// pkcs12KeyPairs returns the keys of a store, at least one, and all its certificates.
func pkcs12KeyPairs(raw []byte, password string) (keys []*tls.Certificate, certs []*x509.Certificate, err error) {
	for stores := [][]byte{raw}; len(stores) > 0; stores = stores[1:] {
		key, first, others, err := pkcs12.DecodeChain(stores[0], password)
		// The library has no error value for this. It has verified the checksum by then.
		if err != nil && strings.HasSuffix(err.Error(), "exactly one key bag") && bytes.Equal(stores[0], raw) {
			if parts := splitKeys(raw, password); len(parts) > 1 {
				stores = append(stores, parts...)
				continue
			}
		}
		if err != nil {
			return nil, nil, explainKey(fmt.Errorf("want PEM, JKS, or PKCS12 with a key and the password ssl.keystore.password: %w", err))
		}
		certs = append([]*x509.Certificate{first}, others...)
		own, err := assemble(key, slices.Clone(certs))
		if err != nil {
			return nil, nil, err
		}
		keys = append(keys, own)
	}
	return keys, certs, nil
}

// plainContent is a ContentInfo that is not encrypted.
type plainContent struct {
	Type    asn1.ObjectIdentifier
	Content []byte `asn1:"tag:0,explicit"`
}

// splitKeys returns a store for each key of a store, because go-pkcs12 reads only one. The keys stay encrypted.
func splitKeys(raw []byte, password string) (stores [][]byte) {
	var pfx struct {
		Version int
		Safe    plainContent
	}
	if _, err := asn1.Unmarshal(raw, &pfx); err != nil {
		return nil
	}
	var encrypted, keys, others [][]byte
	for _, info := range members(pfx.Safe.Content) {
		var plain plainContent
		if _, err := asn1.Unmarshal(info, &plain); err != nil {
			encrypted = append(encrypted, info)
			continue
		}
		for _, bag := range members(plain.Content) {
			if m := members(bag); len(m) > 0 && (bytes.Equal(m[0], pkcs(1, 12, 10, 1, 1)) || bytes.Equal(m[0], pkcs(1, 12, 10, 1, 2))) {
				keys = append(keys, bag)
			} else {
				others = append(others, bag)
			}
		}
	}
	for _, key := range keys {
		store, err := newStore(sequence(slices.Concat(encrypted...), data(sequence(key, slices.Concat(others...)))), password)
		if err != nil {
			return nil
		}
		stores = append(stores, store)
	}
	return stores
}

// members returns the elements of a SEQUENCE, or nil if it is malformed.
func members(raw []byte) (all [][]byte) {
	var values []asn1.RawValue
	if _, err := asn1.Unmarshal(raw, &values); err != nil {
		return nil
	}
	for _, v := range values {
		all = append(all, v.FullBytes)
	}
	return all
}

// decryptPKCS8 decrypts an EncryptedPrivateKeyInfo. go-pkcs12 knows both OpenSSL's default (PBES2) and the
// PBE-SHA1-3DES that Java needs, but only decrypts keys in a store. So the key is put into one, with the certificate.
func decryptPKCS8(encrypted, cert []byte, password string) (any, error) {
	keyBag := sequence(pkcs(1, 12, 10, 1, 2), explicit(encrypted))
	certBag := sequence(pkcs(1, 12, 10, 1, 3), explicit(sequence(pkcs(1, 9, 22, 1), explicit(octets(cert)))))
	store, err := newStore(sequence(data(sequence(keyBag, certBag))), password)
	if err != nil {
		return nil, err
	}
	key, _, _, err := pkcs12.DecodeChain(store, password)
	if err != nil {
		return nil, fmt.Errorf("cannot decrypt the key; check ssl.key.password, or convert the key with openssl pkcs8 -topk8: %w", err)
	}
	return key, nil
}

// newStore makes a store in memory, with the checksum (RFC 9579) without which the library does not read it.
func newStore(content []byte, password string) ([]byte, error) {
	integer := func(n byte) []byte { return element(der.INTEGER, []byte{n}) }
	salt := make([]byte, 16) // the checksum protects nothing
	macKey, err := pbkdf2.Key(sha256.New, password, salt, 1, sha256.Size)
	if err != nil {
		return nil, err
	}
	mac := hmac.New(sha256.New, macKey)
	mac.Write(content)
	hmacSHA256 := sequence(pkcs(2, 9))
	kdf := sequence(pkcs(1, 5, 12), sequence(octets(salt), integer(1), integer(sha256.Size), hmacSHA256))
	checksum := sequence(sequence(sequence(pkcs(1, 5, 14), sequence(kdf, hmacSHA256)), octets(mac.Sum(nil))), octets(salt))
	return sequence(integer(3), data(content), checksum), nil
}

func pkcs(arcs ...int) []byte         { return oid(append([]int{1, 2, 840, 113549}, arcs...)) }
func sequence(parts ...[]byte) []byte { return element(der.SEQUENCE, parts...) }
func explicit(part []byte) []byte     { return element(der.Tag(0).ContextSpecific().Constructed(), part) }
func octets(part []byte) []byte       { return element(der.OCTET_STRING, part) }
func data(content []byte) []byte      { return sequence(pkcs(1, 7, 1), explicit(octets(content))) }

func element(tag der.Tag, parts ...[]byte) []byte {
	var b cryptobyte.Builder
	b.AddASN1(tag, func(b *cryptobyte.Builder) {
		for _, part := range parts {
			b.AddBytes(part)
		}
	})
	return b.BytesOrPanic() // fails only for an invalid tag
}

func oid(id asn1.ObjectIdentifier) []byte {
	var b cryptobyte.Builder
	b.AddASN1ObjectIdentifier(id)
	return b.BytesOrPanic() // fails only for an invalid identifier
}
