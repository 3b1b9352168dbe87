package saslconfig

import "github.com/weirstream/weir/internal/config"

// InitialUsersKey is the config that holds the first SCRAM users.
const InitialUsersKey = "weir.sasl.initial.users"

const (
	mechanismsKey = "sasl.enabled.mechanisms"
	jaasKey       = "sasl.jaas.config"
	oauthPrefix   = "sasl.oauthbearer."
	jwksKey       = oauthPrefix + "jwks.endpoint.url"
)

// Keys returns the configs of SASL listeners. Their values are checked only if a listener uses them.
func Keys() []config.Key {
	const onlyKafka = "Only Kafka's own classes are accepted on a SASL listener."
	const validator = javaSecurity + "oauthbearer.DefaultJwtValidator"
	return []config.Key{
		{
			Name: mechanismsKey, Type: config.List, Default: "GSSAPI",
			Doc: "The mechanisms of SASL listeners: PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER. Kafka's default, GSSAPI, is rejected.",
		},
		{
			Name: jaasKey, Type: config.Password, NoDefault: true,
			Doc: "The login module of a listener and mechanism. It holds the users of PLAIN, and the login that brokers use.",
		},
		{
			Name: config.JAASFileKey, Type: config.String, NoDefault: true,
			Doc: "A JAAS file with a KafkaServer section. -Djava.security.auth.login.config in KAFKA_OPTS sets it too.",
		},
		{
			Name: InitialUsersKey, Type: config.Password, NoDefault: true,
			Doc: "SCRAM users to create if the cluster never had one, separated by semicolons: SCRAM-SHA-512=[name=admin,password=secret].",
		},
		{
			Name: "connections.max.reauth.ms", Type: config.Long, Default: "0",
			Doc: "How long a SASL login is valid before the client must log in again; 0 is unlimited.",
		},
		{
			Name: "connection.failed.authentication.delay.ms", Type: config.Int, Default: "100", Min: new(int64(0)),
			Doc: "How long the response to a failed login is delayed.",
		},
		{Name: "sasl.server.max.receive.size", Type: config.Int, Default: "524288", Doc: "The maximum size of a SASL message."},
		{Name: "sasl.server.callback.handler.class", Type: config.Class, NoDefault: true, Doc: onlyKafka},
		{Name: "sasl.client.callback.handler.class", Type: config.Class, NoDefault: true, Doc: onlyKafka},
		{Name: "sasl.login.callback.handler.class", Type: config.Class, NoDefault: true, Doc: onlyKafka},
		{Name: "sasl.login.class", Type: config.Class, NoDefault: true, Doc: onlyKafka},
		{Name: oauthPrefix + "jwt.validator.class", Type: config.Class, Default: validator, Doc: onlyKafka},
		{Name: jwksKey, Type: config.String, NoDefault: true, Doc: "The https, http or file URL of the identity provider's public keys."},
		{Name: oauthPrefix + "expected.issuer", Type: config.String, NoDefault: true, Doc: "The iss claim that a token must have."},
		{Name: oauthPrefix + "expected.audience", Type: config.List, Doc: "The aud claim of a token must contain one of these."},
		{Name: oauthPrefix + "sub.claim.name", Type: config.String, Default: "sub", Doc: "The claim that names the principal."},
		{Name: oauthPrefix + "clock.skew.seconds", Type: config.Int, Default: "30", Doc: "The tolerance for a token's exp and nbf claims."},
		{Name: oauthPrefix + "jwks.endpoint.refresh.ms", Type: config.Long, Default: "3600000", Doc: "How often the keys are fetched."},
		{
			Name: oauthPrefix + "jwks.endpoint.retry.backoff.ms", Type: config.Long, Default: "100",
			Doc: "The first wait after a failed fetch of the keys. Fetches are at least one second apart.",
		},
		{
			Name: oauthPrefix + "jwks.endpoint.retry.backoff.max.ms", Type: config.Long, Default: "10000",
			Doc: "The longest wait after a failed fetch of the keys.",
		},
	}
}
