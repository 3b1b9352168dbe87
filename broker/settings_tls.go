package broker

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/weirstream/weir/broker/internal/config/tlsconfig"
	"github.com/weirstream/weir/internal/config"
	"github.com/weirstream/weir/internal/security/secure"
)

// readListenerSecurity checks the security configs that each listener uses, and reads its principal mapping.
func (s *settings) readListenerSecurity() error {
	for i := range s.listeners {
		l := &s.listeners[i]
		builder := s.listenerValue(l, "", "principal.builder.class")
		usesPrincipals := l.protocol != "PLAINTEXT" || strings.TrimSpace(s.static["authorizer.class.name"]) != ""
		if usesPrincipals && builder != "" && builder != tlsconfig.DefaultPrincipalBuilder {
			return &config.ValueError{
				Key: "principal.builder.class", Value: builder,
				Reason: "Java classes cannot be loaded; remove it, and use ssl.principal.mapping.rules",
			}
		}
		if err := s.checkReferences(l); err != nil {
			return err
		}
		if !l.usesTLS() {
			continue
		}
		values := s.tlsValues(l, nil)
		if err := tlsconfig.Check(l.name, values); err != nil {
			return err
		}
		var err error
		if l.principals, err = secure.ParseMapping(values["ssl.principal.mapping.rules"]); err != nil {
			return &config.ValueError{Key: "ssl.principal.mapping.rules", Reason: "listener " + l.name + ": " + err.Error()}
		}
	}
	return nil
}

// normalizeListenerKeys renames the prefixed keys to the spelling of config.ListenerKey. Case, and the difference between
// dots, dashes and underscores, do not matter: KAFKA_LISTENER_NAME_SASL_SSL_SSL_CLIENT_AUTH has too few underscores, but
// ignoring it would leave the listener with less protection than was asked for.
func (s *settings) normalizeListenerKeys() {
	for _, name := range slices.Sorted(maps.Keys(s.static)) {
		k, known := s.keys.Key(name)
		if !known || k.Plain == "" {
			continue
		}
		scope, found := s.findScope(k)
		normal := config.ListenerKey(scope, k.Plain)
		if _, taken := s.static[normal]; !found || taken && normal != name {
			s.unusedKeys = append(s.unusedKeys, name)
		} else if normal != name {
			s.static[normal] = s.static[name]
			delete(s.static, name)
		}
	}
}

// findScope returns the listener, or listener and mechanism, that a prefixed key means.
func (s *settings) findScope(k *config.Key) (scope string, found bool) {
	loose := strings.NewReplacer("_", ".", "-", ".").Replace
	suffixes := []string{"", ".plain", ".scram-sha-256", ".scram-sha-512", ".oauthbearer", ".gssapi"}
	if strings.HasPrefix(k.Plain, "ssl.") {
		suffixes = suffixes[:1]
	}
	for _, l := range s.withAdmin() {
		for _, suffix := range suffixes {
			if strings.EqualFold(l.name+suffix, k.Scope()) {
				return l.name + suffix, true
			}
			if strings.EqualFold(loose(l.name+suffix), loose(k.Scope())) {
				scope, found = l.name+suffix, true
			}
		}
	}
	return scope, found
}

// checkReferences refuses a config provider's reference that was not resolved, so that it never serves as a password.
func (s *settings) checkReferences(l *listener) error {
	reference := regexp.MustCompile(`\$\{[\w.-]+:[^}]*\}`)
	for _, name := range slices.Sorted(maps.Keys(s.static)) {
		plain, _ := strings.CutPrefix(name, config.ListenerKey(l.name, ""))
		isTLS := strings.HasPrefix(plain, "ssl.")
		isSASL := strings.HasPrefix(plain, "sasl.") || plain != name && !isTLS
		if (isTLS && l.usesTLS() || isSASL && l.usesSASL()) && reference.MatchString(s.static[name]) {
			return &config.ValueError{Key: name, Reason: "has a ${PROVIDER:...} reference that was not resolved; " +
				"give weir server config.providers=PROVIDER and config.providers.PROVIDER.class, or set the value itself"}
		}
	}
	return nil
}

// tlsValues returns the ssl.* values of a listener by their plain names. dynamic holds this broker's dynamic configs.
func (s *settings) tlsValues(l *listener, dynamic map[string]string) map[string]string {
	values := map[string]string{}
	for _, k := range tlsconfig.Keys() {
		if !strings.HasPrefix(k.Name, "ssl.") {
			continue
		}
		value, set := dynamic[config.ListenerKey(l.name, k.Name)]
		if !set {
			value = s.listenerValue(l, "", k.Name)
		}
		values[k.Name] = strings.TrimSpace(value)
	}
	if _, own := s.static[config.ListenerKey(l.name, "ssl.client.auth")]; (l.usesSASL() || l.name == adminListenerName) && !own {
		values["ssl.client.auth"] = "none" // KIP-684
	}
	return values
}
