// Package tlsconfig declares and validates the ssl.* configs of a broker's listeners.
package tlsconfig

import "github.com/weirstream/weir/internal/config"

// Kafka's own classes, which are the only ones that may be configured.
const (
	DefaultPrincipalBuilder = "org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder"
	defaultEngineFactory    = "org.apache.kafka.common.security.ssl.DefaultSslEngineFactory"
)

// Keys returns the configs of SSL and SASL_SSL listeners. Their values are checked only for the listeners that use
// them (see [Check]), because a file with unused ones must start.
func Keys() []config.Key {
	unset := func(name string, t config.Type, doc string) config.Key {
		return config.Key{Name: name, Type: t, NoDefault: true, Doc: doc}
	}
	text := func(name, value, doc string) config.Key {
		return config.Key{Name: name, Type: config.String, Default: value, Doc: doc}
	}
	dynamic := func(k config.Key) config.Key {
		k.Dynamic = true
		return k
	}
	const formats = "JKS, PKCS12 or PEM; the format is detected from the content."
	return []config.Key{
		dynamic(unset("ssl.keystore.location", config.String, "The file with the broker's key and certificate; reloaded on change.")),
		dynamic(text("ssl.keystore.type", "JKS", formats)),
		unset("ssl.keystore.password", config.Password, "The password of a JKS or PKCS12 key store."),
		unset("ssl.key.password", config.Password, "The password of the key in a JKS store, or of an encrypted key in PEM."),
		unset("ssl.keystore.key", config.Password, "The private key in PEM, instead of ssl.keystore.location."),
		unset("ssl.keystore.certificate.chain", config.Password, "The certificates of ssl.keystore.key in PEM."),
		dynamic(unset("ssl.truststore.location", config.String, "The file with the CAs of clients and brokers; reloaded on change.")),
		dynamic(text("ssl.truststore.type", "JKS", formats)),
		unset("ssl.truststore.password", config.Password, "The password of a JKS or PKCS12 trust store."),
		unset("ssl.truststore.certificates", config.Password, "The trusted certificates in PEM, instead of ssl.truststore.location."),
		text("ssl.client.auth", "none",
			"required, requested or none: the use of client certificates. On a SASL_SSL listener it needs the listener's prefix."),
		text("ssl.principal.mapping.rules", "DEFAULT",
			"The rules that turn a certificate's subject into a user name: RULE:pattern/replacement/[LU] or DEFAULT, separated by commas."),
		text("ssl.endpoint.identification.algorithm", "https", "If empty, brokers do not check each other's host names."),
		{Name: "ssl.enabled.protocols", Type: config.List, Default: "TLSv1.2,TLSv1.3", Doc: "The TLS versions, from 1.2 on."},
		{Name: "ssl.cipher.suites", Type: config.List, Doc: "The allowed cipher suites; empty allows Go's secure defaults."},
		{Name: "ssl.allow.dn.changes", Type: config.Bool, Default: "false", Doc: "Whether a reloaded certificate may have another subject."},
		{Name: "ssl.allow.san.changes", Type: config.Bool, Default: "false", Doc: "Whether a reloaded certificate may drop host names."},
		text("ssl.keymanager.algorithm", "SunX509", "Must be one of Java's own, which all mean the same here."),
		text("ssl.trustmanager.algorithm", "PKIX", "Must be one of Java's own, which all mean the same here."),
		unset("ssl.engine.factory.class", config.Class, "Must be unset or Kafka's default; Java classes cannot be loaded."),
		{
			Name: "principal.builder.class", Type: config.Class, Default: DefaultPrincipalBuilder,
			Doc: "Must be Kafka's default; use ssl.principal.mapping.rules instead of a Java class.",
		},
		{
			Name: "config.providers", Type: config.List,
			Doc: "The providers with which weir server resolves references such as ${file:PATH:KEY} at the start. " +
				"Each needs config.providers.NAME.class.",
		},
	}
}
