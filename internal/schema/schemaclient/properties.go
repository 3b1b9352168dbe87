package schemaclient

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/config"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/security/secure"
)

// KeyURL is the property that lists the addresses of the registry.
const KeyURL = "schema.registry.url"

// Confluent's client accepts each of these keys also with keyPrefix.
const (
	keyPrefix       = "schema.registry."
	sslPrefix       = keyPrefix + "ssl."
	keyBasicSource  = "basic.auth.credentials.source"
	keyUserInfo     = "basic.auth.user.info"
	keyBearerSource = "bearer.auth.credentials.source" //nolint:gosec // the name of a key
	keyToken        = "bearer.auth.token"              //nolint:gosec // the name of a key
	keyCluster      = "bearer.auth.logical.cluster"
	keyPool         = "bearer.auth.identity.pool.id"
	keyIssuer       = "bearer.auth.issuer.endpoint.url"
	keyClientID     = "bearer.auth.client.id"
	keyClientSecret = "bearer.auth.client.secret" //nolint:gosec // the name of a key
	keyScope        = "bearer.auth.scope"
	keyJAAS         = "sasl.jaas.config"
	keySASLUser     = "sasl.username"
	keySASLPassword = "sasl.password"
)

type props map[string]string

func (p props) get(key string) string { return cmp.Or(p[keyPrefix+key], p[key]) }

// Properties returns those of a Kafka client's properties that are meant for the registry's client.
func Properties(all map[string]string) map[string]string {
	inherits := strings.EqualFold(props(all).get(keyBasicSource), "SASL_INHERIT")
	own := map[string]string{}
	for key, value := range all {
		if strings.HasPrefix(key, keyPrefix) || strings.HasPrefix(key, "basic.auth.") || strings.HasPrefix(key, "bearer.auth.") ||
			inherits && isKnown(key) {
			own[key] = value
		}
	}
	return own
}

func isKnown(key string) bool {
	if name, ok := strings.CutPrefix(key, sslPrefix); ok {
		return slices.Contains([]string{
			"truststore.location", "truststore.password", "truststore.certificates", "keystore.location", "keystore.password",
			"keystore.key", "keystore.certificate.chain", "key.password", "enabled.protocols", "cipher.suites",
			"endpoint.identification.algorithm",
			"truststore.type", "keystore.type", "protocol", // harmless: detected and negotiated
		}, name)
	}
	return key == KeyURL || slices.Contains([]string{
		keyBasicSource, keyUserInfo, keyBearerSource, keyToken, keyCluster, keyPool, keyIssuer, keyClientID, keyClientSecret, keyScope,
		keyJAAS, keySASLUser, keySASLPassword,
	}, strings.TrimPrefix(key, keyPrefix))
}

func parseServers(urls []string, properties map[string]string) ([]server, error) {
	for _, key := range slices.Sorted(maps.Keys(properties)) {
		if !isKnown(key) {
			return nil, fmt.Errorf("the schema registry's client does not support %s; remove it", key)
		}
	}
	var servers []server
	for _, text := range config.SplitList(cmp.Or(strings.Join(urls, ","), properties[KeyURL])) {
		u, err := url.Parse(text)
		if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" || u.RawQuery != "" || u.Fragment != "" {
			// The text is left out because it may hold a password.
			return nil, errors.New("the URL of a schema registry must be http://host:port or https://host:port, with an optional path")
		}
		if strings.Contains(u.Path, "@") { // part of a password was taken for the port and the path, which errors show
			return nil, errors.New("the URL of a schema registry has @ in its path; write a slash in a password as %2F")
		}
		s := server{header: requestHeader(properties)}
		if u.User != nil {
			password, _ := u.User.Password()
			s.header.Set("Authorization", basic(u.User.Username()+":"+password))
		}
		u.User = nil
		s.url = strings.TrimRight(u.String(), "/")
		servers = append(servers, s)
	}
	if len(servers) == 0 {
		return nil, errors.New("no schema registry is named; set " + KeyURL)
	}
	return servers, nil
}

func requestHeader(p props) http.Header {
	header := http.Header{"Content-Type": {contentType}, "Accept": {contentType}, "Confluent-Accept-Unknown-Properties": {"true"}}
	for key, name := range map[string]string{keyCluster: "Target-Sr-Cluster", keyPool: "Confluent-Identity-Pool-Id"} {
		if value := p.get(key); value != "" {
			header.Set(name, value)
		}
	}
	return header
}

func tlsSettings(properties map[string]string) secure.Settings {
	values := map[string]string{}
	for key, value := range properties {
		if strings.HasPrefix(key, sslPrefix) {
			values[strings.TrimPrefix(key, keyPrefix)] = value
		}
	}
	return secure.Settings{Values: values, ReadFile: func(name string) ([]byte, error) { return env.ReadFile(env.RealFS(), name) }}
}
