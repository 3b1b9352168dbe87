package httpclient

import (
	"crypto/tls"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/security/secure"
)

// TLSKeys returns Kafka's ssl.* keys for clients, with a prefix such as "https.".
func TLSKeys(prefix string) []plugin.Key {
	const detected, java = "the format is detected from the content", "it selects a Java implementation"
	keys := []plugin.Key{
		{Name: "truststore.location", Doc: "PEM, PKCS12 or JKS file with the CAs to trust instead of the system's."},
		{Name: "truststore.password", Type: plugin.Secret, Doc: "Password of the trust store."},
		{Name: "truststore.certificates", Doc: "The CAs to trust, as PEM text."},
		{Name: "keystore.location", Doc: "PEM, PKCS12 or JKS file with the client's certificate and key."},
		{Name: "keystore.password", Type: plugin.Secret, Doc: "Password of the key store."},
		{Name: "keystore.certificate.chain", Doc: "The client's certificates, as PEM text."},
		{Name: "keystore.key", Type: plugin.Secret, Doc: "The client's private key, as PEM text."},
		{Name: "key.password", Type: plugin.Secret, Doc: "Password of the private key."},
		{Name: "endpoint.identification.algorithm", Default: "https", Doc: "An empty value turns off the check of the server's host name."},
		{Name: "enabled.protocols", Type: plugin.Items, Default: "TLSv1.2,TLSv1.3", Doc: "TLS versions to use; never one before 1.2."},
		{Name: "cipher.suites", Type: plugin.Items, Doc: "Cipher suites to allow."},
		{Name: "protocol", Default: "TLSv1.3", Ignored: "the newest version in ssl.enabled.protocols that the server supports is used"},
		{Name: "truststore.type", Default: "JKS", Ignored: detected},
		{Name: "keystore.type", Default: "JKS", Ignored: detected},
		{Name: "provider", Ignored: java},
		{Name: "keymanager.algorithm", Default: "SunX509", Ignored: java},
		{Name: "trustmanager.algorithm", Default: "PKIX", Ignored: java},
		{Name: "secure.random.implementation", Ignored: java},
		{Name: "engine.factory.class", Refused: "Java classes cannot be loaded; use a key store and a trust store"},
	}
	for i := range keys {
		keys[i].Name = prefix + "ssl." + keys[i].Name
	}
	return Grouped("TLS", keys...)
}

// TLS reads the stores that the [TLSKeys] with this prefix name.
func TLS(c plugin.Config, prefix string) (*tls.Config, error) {
	s := secure.Settings{
		Values:   map[string]string{},
		ReadFile: func(name string) ([]byte, error) { return env.ReadFile(env.RealFS(), name) },
	}
	for name, value := range c.All() {
		if plain, ok := strings.CutPrefix(name, prefix); ok {
			s.Values[plain] = value
		}
	}
	config, err := s.ClientTLS()
	if err != nil {
		return nil, fmt.Errorf("%s%w", prefix, err) // the error begins with the rest of the key
	}
	return config, nil
}

// ProxyKeys returns the keys of an HTTP proxy. Connectors differ in their prefix, and in the name of the user's key.
func ProxyKeys(prefix, user string) []plugin.Key {
	return Grouped("Proxy",
		plugin.Key{Name: prefix + "host", Doc: "Host of an HTTP proxy; without it, the worker's HTTP_PROXY, HTTPS_PROXY and NO_PROXY apply."},
		plugin.Key{Name: prefix + "port", Type: plugin.Whole, Default: "8080", Min: new(int64(0)), Max: new(int64(65535)), Doc: "Port of the proxy."},
		plugin.Key{Name: prefix + user, Doc: "User name for the proxy."},
		plugin.Key{Name: prefix + "password", Type: plugin.Secret, Doc: "Password for the proxy."},
	)
}

// Proxy returns the proxy that the [ProxyKeys] name, or nil.
func Proxy(c plugin.Config, prefix, user string) *url.URL {
	host := strings.TrimSpace(c.String(prefix + "host"))
	if host == "" {
		return nil
	}
	u := &url.URL{Scheme: "http", Host: net.JoinHostPort(strings.Trim(host, "[]"), strconv.FormatInt(c.Int(prefix+"port"), 10))}
	if c.Has(prefix + user) {
		u.User = url.UserPassword(c.String(prefix+user), c.String(prefix+"password"))
	}
	return u
}

// ValidateURL returns why a value is not an HTTP URL, or "".
func ValidateURL(value string) string {
	if _, err := parseURL(strings.TrimSpace(value)); err != nil {
		return err.Error()
	}
	return ""
}

// Grouped puts keys under one heading.
func Grouped(group string, keys ...plugin.Key) []plugin.Key {
	for i := range keys {
		keys[i].Group = group
	}
	return keys
}

// EnumKey returns a key that accepts the given lowercase values in any case, as Java connectors do. The first is its
// default.
func EnumKey(name, doc string, allowed ...string) plugin.Key {
	return plugin.Key{
		Name: name, Doc: doc, Default: allowed[0],
		Recommend: func(plugin.Config) []string { return allowed },
		Refuse: func(value string) string {
			if slices.Contains(allowed, strings.ToLower(strings.TrimSpace(value))) {
				return ""
			}
			return "want one of " + strings.Join(allowed, ", ")
		},
	}
}

// Enum returns the value of an [EnumKey] in lowercase.
func Enum(c plugin.Config, name string) string {
	return strings.ToLower(strings.TrimSpace(c.String(name)))
}
