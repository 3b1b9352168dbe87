package saslconfig

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/weirstream/weir/broker/internal/auth/sasl"
	"github.com/weirstream/weir/internal/config"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/security/secure"
)

// loginModule returns the class of Kafka's login module for a mechanism.
func loginModule(mechanism string) string {
	switch mechanism {
	case sasl.Plain:
		return javaSecurity + "plain.PlainLoginModule"
	case sasl.OAuthBearer:
		return javaSecurity + "oauthbearer.OAuthBearerLoginModule"
	}
	return javaSecurity + "scram.ScramLoginModule"
}

// JAAS returns the options of the login module of a listener and mechanism. As in Kafka, the config with both
// prefixes precedes the JAAS file. The less specific configs, which Kafka ignores, come last.
func (l *Listener) JAAS(fsys env.FS, mechanism string) (map[string]string, error) {
	var entries []secure.JAASEntry
	if l.Static[config.ListenerKey(l.Name+"."+mechanism, jaasKey)] == "" {
		var err error
		if entries, err = l.jaasSection(fsys); err != nil {
			return nil, err
		}
	}
	if len(entries) == 0 {
		module, options, err := secure.ParseJAAS(l.Value(mechanism, jaasKey))
		if err != nil {
			return nil, fmt.Errorf("listener %s, %s: %w", l.Name, mechanism, err)
		}
		entries = append(entries, secure.JAASEntry{Module: module, Options: options})
	}
	if i := slices.IndexFunc(entries, func(e secure.JAASEntry) bool { return e.Module == loginModule(mechanism) }); i >= 0 {
		return entries[i].Options, nil
	}
	for _, e := range entries {
		if !slices.Contains([]string{"", loginModule(sasl.Plain), loginModule(sasl.ScramSHA512), loginModule(sasl.OAuthBearer)}, e.Module) {
			return nil, fmt.Errorf("listener %s, %s: login module %s is not supported; use %s", l.Name, mechanism, e.Module, loginModule(mechanism))
		}
	}
	if mechanism != sasl.Plain { // the users of PLAIN are not those of another mechanism
		maps.DeleteFunc(entries[0].Options, func(name, _ string) bool { return strings.HasPrefix(name, "user_") })
	}
	return entries[0].Options, nil
}

// jaasSection returns a listener's section of the JAAS file, if there is one.
func (l *Listener) jaasSection(fsys env.FS) ([]secure.JAASEntry, error) {
	path := strings.TrimSpace(l.Static[config.JAASFileKey])
	if path == "" {
		return nil, nil
	}
	var sections map[string][]secure.JAASEntry
	text, err := env.ReadFile(fsys, strings.TrimPrefix(path, "file:"))
	if err == nil {
		sections, err = secure.ParseJAASFile(string(text))
	}
	if err != nil {
		return nil, fmt.Errorf("JAAS file %s, from %s or KAFKA_OPTS: %w", path, config.JAASFileKey, err)
	}
	section := sections[strings.ToLower(l.Name)+".KafkaServer"]
	if len(section) == 0 {
		section = sections["KafkaServer"]
	}
	// Java replaces a reference with a system property. Taken as text, it would be a password that is easy to guess.
	reference := regexp.MustCompile(`\$\{[^}]*\}`)
	for _, e := range section {
		for _, name := range slices.Sorted(maps.Keys(e.Options)) {
			if reference.MatchString(e.Options[name]) {
				return nil, fmt.Errorf("JAAS file %s: option %s refers to a Java system property with ${...}, which is not supported; "+
					"write the value itself, or use %s with a config provider", path, name, jaasKey)
			}
		}
	}
	return section, nil
}

// jaasUsers returns the passwords in the user_NAME options of a login module.
func jaasUsers(options map[string]string) map[string]string {
	users := map[string]string{}
	for name, password := range options {
		if user, ok := strings.CutPrefix(name, "user_"); ok {
			users[user] = password
		}
	}
	return users
}

// brokerUsers returns the passwords with which brokers may log in: this broker's own login, and the users beside it.
func brokerUsers(options map[string]string) map[string]string {
	users := jaasUsers(options)
	users[options["username"]] = cmp.Or(options["password"], users[options["username"]])
	maps.DeleteFunc(users, func(user, password string) bool { return user == "" || password == "" })
	return users
}
