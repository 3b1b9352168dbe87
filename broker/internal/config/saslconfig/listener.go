// Package saslconfig declares Kafka's SASL configs, checks them, and turns those of a listener into the options of package sasl.
package saslconfig

import (
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstream/weir/broker/internal/auth/sasl"
	"github.com/weirstream/weir/internal/config"
)

// Listener is the configuration of one SASL listener.
type Listener struct {
	Name  string
	Peers bool // other brokers log in here
	// Value returns the most specific value of a config for this listener and a mechanism, which may be empty.
	Value func(mechanism, key string) string
	// Static holds the broker's configs as they were set.
	Static map[string]string
}

const javaSecurity = "org.apache.kafka.common.security."

// builtinClasses returns, by key, the Java classes in javaSecurity whose behavior Weir implements.
func builtinClasses() map[string][]string {
	return map[string][]string{
		"sasl.server.callback.handler.class": {
			"plain.internals.PlainServerCallbackHandler", "scram.internals.ScramServerCallbackHandler",
			"oauthbearer.OAuthBearerValidatorCallbackHandler", "oauthbearer.secured.OAuthBearerValidatorCallbackHandler",
		},
		"sasl.client.callback.handler.class": {
			"authenticator.SaslClientCallbackHandler", "oauthbearer.internals.OAuthBearerSaslClientCallbackHandler",
		},
		"sasl.login.callback.handler.class": {
			"oauthbearer.OAuthBearerLoginCallbackHandler", "oauthbearer.secured.OAuthBearerLoginCallbackHandler",
			"oauthbearer.internals.unsecured.OAuthBearerUnsecuredLoginCallbackHandler",
		},
		"sasl.login.class":                  {"authenticator.DefaultLogin", "oauthbearer.internals.OAuthBearerRefreshingLogin"},
		oauthPrefix + "jwt.validator.class": {"oauthbearer.DefaultJwtValidator", "oauthbearer.BrokerJwtValidator"},
	}
}

// Mechanisms returns the enabled mechanisms of a SASL listener.
func (l *Listener) Mechanisms() (names []string) {
	for _, name := range config.SplitList(strings.ToUpper(l.Value("", mechanismsKey))) {
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// Int returns the value of a numeric config, which has been validated.
func (l *Listener) Int(mechanism, key string) int64 {
	n, _ := strconv.ParseInt(l.Value(mechanism, key), 10, 64)
	return max(n, 0)
}

// Check rejects the settings that the listener would use and Weir cannot obey. It reads no file.
func (l *Listener) Check() error {
	if len(l.Mechanisms()) == 0 {
		return &config.ValueError{Key: mechanismsKey, Reason: "listener " + l.Name + " needs one, such as SCRAM-SHA-512"}
	}
	var errs []error
	for _, mechanism := range l.Mechanisms() {
		errs = append(errs, l.checkMechanism(mechanism))
	}
	return errors.Join(errs...)
}

func (l *Listener) checkMechanism(mechanism string) error {
	if !sasl.Supported(mechanism) {
		what := "this mechanism"
		if mechanism == "GSSAPI" {
			what = "Kerberos (Kafka's default)"
		}
		return &config.ValueError{Key: mechanismsKey, Value: mechanism, Reason: fmt.Sprintf(
			"listener %s would use %s, which is not supported; list only PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER", l.Name, what)}
	}
	classes := builtinClasses()
	for _, key := range slices.Sorted(maps.Keys(classes)) {
		class := l.Value(mechanism, key)
		if name, ok := strings.CutPrefix(class, javaSecurity); class != "" && (!ok || !slices.Contains(classes[key], name)) {
			return &config.ValueError{Key: key, Value: class, Reason: fmt.Sprintf(
				"listener %s would use this Java class for %s, and Weir does not implement it; remove the key to use the built-in checks",
				l.Name, mechanism)}
		}
	}
	if mechanism == sasl.OAuthBearer {
		return l.checkOAuth()
	}
	for _, key := range []string{"delegation.token.secret.key", "delegation.token.master.key"} {
		if mechanism != sasl.Plain && strings.TrimSpace(l.Static[key]) != "" {
			return &config.ValueError{Key: key, Reason: "listener " + l.Name +
				" would accept delegation tokens, which are not supported; remove the key"}
		}
	}
	return nil
}

// checkOAuth requires the configs without which Kafka accepts unsigned tokens, or tokens that are meant for others.
func (l *Listener) checkOAuth() error {
	var errs []error
	for _, key := range []string{jwksKey, oauthPrefix + "expected.issuer", oauthPrefix + "expected.audience"} {
		if len(config.SplitList(l.Value(sasl.OAuthBearer, key))) == 0 {
			errs = append(errs, &config.ValueError{Key: key, Reason: "set it: listener " + l.Name + " needs it to verify OAUTHBEARER tokens"})
		}
	}
	if len(errs) > 0 {
		return errors.Join(errs...)
	}
	u, err := url.Parse(l.Value(sasl.OAuthBearer, jwksKey))
	if err != nil || u.Scheme != "file" && (u.Host == "" || u.Scheme != "http" && u.Scheme != "https") {
		return &config.ValueError{Key: jwksKey, Reason: "want https://HOST/PATH, http://HOST/PATH or file:///PATH"}
	}
	return nil
}
