package client

import "github.com/weirstream/weir/connect/plugin"

// URIKey has the connection string.
const URIKey = "connection.uri"

// Keys returns the keys of the connection.
func Keys() []plugin.Key {
	const group = "Connection"
	return []plugin.Key{
		{
			Name: URIKey, Default: "mongodb://localhost:27017,localhost:27018,localhost:27019", Importance: plugin.High, Group: group,
			Doc: "Connection string, with the user, the password and options such as tls=true.",
		},
		{Name: "connection.ssl.truststore", Group: group, Doc: "File with the certificates to trust: PEM, PKCS12 or JKS."},
		{Name: "connection.ssl.truststorePassword", Type: plugin.Secret, Group: group, Doc: "Password of the trust store."},
		{Name: "connection.ssl.keystore", Group: group, Doc: "File with the client's certificate and key: PEM, PKCS12 or JKS."},
		{Name: "connection.ssl.keystorePassword", Type: plugin.Secret, Group: group, Doc: "Password of the key store."},
		{Name: "server.api.version", OneOf: []string{"", "1"}, Importance: plugin.Low, Group: group, Doc: "Version of the Stable API to declare."},
		{Name: "server.api.deprecation.errors", Type: plugin.Flag, Default: "false", Ignored: "the connector uses no deprecated command"},
		{Name: "server.api.strict", Type: plugin.Flag, Default: "false", Refused: "the connector needs commands outside the Stable API"},
		{Name: "provider", Ignored: "it only names the hosting service in the server's log"},
		{
			Name: "mongo.custom.auth.mechanism.enable", Type: plugin.Flag, Default: "false",
			Refused: "Java classes cannot be loaded; log in with SCRAM or X.509",
		},
	}
}

// ErrorKeys returns MongoDB's names for the worker's error handling keys. The worker prefers them to its own.
func ErrorKeys() []plugin.Key {
	const group = "Error Handling"
	return []plugin.Key{
		{Name: "mongo.errors.tolerance", OneOf: []string{"none", "data", "all"}, Group: group, Doc: "Overrides errors.tolerance. With all, but not with data, a source also goes on after lost changes."},
		{Name: "mongo.errors.log.enable", Type: plugin.Flag, Group: group, Doc: "Overrides errors.log.enable."},
		{Name: "mongo.errors.deadletterqueue.topic.name", Group: group, Doc: "Overrides errors.deadletterqueue.topic.name."},
	}
}
