package config

import (
	"cmp"
	"net/url"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/debezium"
	"github.com/weirstream/weir/connect/plugin"
)

// Debezium passes the keys that begin with database. or driver. on to pgJDBC. This file reads those that protect the connection.

const (
	libpqFactory         = "org.postgresql.ssl.LibPQFactory"
	javaFactory          = "org.postgresql.ssl.DefaultJavaSSLFactory"
	nonValidatingFactory = "org.postgresql.ssl.NonValidatingFactory"
)

// sslModes returns the modes from weakest to strongest.
func sslModes() []string {
	return []string{"disable", "allow", "prefer", "require", "verify-ca", "verify-full"}
}

// driverKeys are pgJDBC's properties that databaseKeys does not have, under both prefixes.
func driverKeys() []plugin.Key {
	const files = "use database.sslmode, database.sslrootcert, database.sslcert and database.sslkey"
	both := []plugin.Key{
		{Name: "ssl", Type: plugin.Flag, Doc: "With true and no sslmode, the same as sslmode=verify-full."},
		{Name: "sslfactory", Doc: "One of pgJDBC's LibPQFactory, DefaultJavaSSLFactory and NonValidatingFactory.", Refuse: validateFactory},
		{Name: "channelBinding", OneOf: []string{"disable", "prefer", "require"}, Doc: "Whether SCRAM is bound to the TLS connection."},
		{Name: "requireAuth", Doc: "Authentication methods that the server may request."},
		{Name: "options", Doc: "Options for the server, such as -c role=reader."},
		{Name: "currentSchema", Doc: "Search path of the statements in the configuration."},
		{Name: "gssEncMode", Doc: "Any value but require: connections are encrypted only with TLS.", Refuse: validateGSS},
		{Name: "sslhostnameverifier", Doc: "Not supported.", Refused: "Java classes are not loaded; " + files},
		{Name: "socketFactory", Doc: "Not supported.", Refused: "Java classes are not loaded; connect through a proxy, or " + files},
	}
	both = append(both, debezium.Ignored("it is specific to the Java driver", `tcpKeepAlive connectTimeout socketTimeout loginTimeout
		ApplicationName sslNegotiation sslfactoryarg socketFactoryArg sslpasswordcallback targetServerType prepareThreshold`)...)
	var all []plugin.Key
	for _, prefix := range []string{"database.", "driver."} {
		for _, k := range both {
			k.Name, k.Importance = prefix+k.Name, plugin.Low
			all = append(all, k)
		}
	}
	for _, k := range databaseKeys() {
		if name, ok := strings.CutPrefix(k.Name, "database.ssl"); ok {
			k.Name, k.Default, k.Importance, k.Doc = "driver.ssl"+name, "", plugin.Low, "The same as "+k.Name+"."
			all = append(all, k)
		}
	}
	return debezium.InGroup(debezium.GroupDatabase, all...)
}

func validateFactory(class string) string {
	if !slices.Contains([]string{libpqFactory, javaFactory, nonValidatingFactory}, strings.TrimSpace(class)) {
		return "Java classes are not loaded; use database.sslmode=verify-full and database.sslrootcert"
	}
	return ""
}

func validateGSS(mode string) string {
	if strings.EqualFold(strings.TrimSpace(mode), "require") {
		return "GSS encryption is not supported; use database.sslmode=verify-full"
	}
	return ""
}

// property returns a property of the driver.
func (s *Settings) property(name string) string {
	return cmp.Or(s.String("driver."+name), s.String("database."+name))
}

// sslMode returns the strongest mode that any key requests.
func (s *Settings) sslMode() string {
	modes, level := sslModes(), -1
	for _, key := range []string{"database.sslmode", "driver.sslmode"} {
		if s.Has(key) {
			level = max(level, slices.Index(modes, strings.ToLower(strings.TrimSpace(s.String(key)))))
		}
	}
	mode, factory := "prefer", strings.TrimSpace(s.property("sslfactory"))
	switch ssl := s.Flag("database.ssl") || s.Flag("driver.ssl"); {
	case level >= 0:
		mode = modes[level]
	case ssl && factory == nonValidatingFactory:
		mode = "require"
	case ssl:
		mode = "verify-full"
	}
	if factory == javaFactory && mode == "require" { // this factory checks the certificate in every mode
		return "verify-ca"
	}
	return mode
}

// parameters returns the query of the database's URL.
func (s *Settings) parameters() string {
	q := url.Values{"sslmode": {s.sslMode()}}
	for name, property := range map[string]string{
		"sslcert": "sslcert", "sslkey": "sslkey", "sslpassword": "sslpassword", "sslrootcert": "sslrootcert",
		"channel_binding": "channelBinding", "require_auth": "requireAuth", "options": "options", "search_path": "currentSchema",
	} {
		if value := s.property(property); value != "" {
			q.Set(name, value)
		}
	}
	return strings.ReplaceAll(q.Encode(), "+", "%20") // a plus is not a space in PostgreSQL's URLs
}
