package redis

import (
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/unchanged"
	"github.com/weirstream/weir/connect/plugin"
)

const noCluster = "records and their offsets cannot be written atomically in Redis Cluster; use a single primary"

func keys() []plugin.Key {
	return slices.Concat(
		grouped("Connection", connectionKeys()), grouped("TLS", tlsKeys()), grouped("Writes", writeKeys()),
		grouped("Other products", unsupportedKeys()),
	)
}

func grouped(group string, keys []plugin.Key) []plugin.Key {
	for i := range keys {
		keys[i].Group = group
	}
	return keys
}

func trimmed(c plugin.Config, name string) string { return strings.TrimSpace(c.String(name)) }

func enumValue(c plugin.Config, name string) string { return strings.ToLower(trimmed(c, name)) }

// oneOf returns a validator that ignores case.
func oneOf(allowed ...string) func(string) string {
	return func(value string) string {
		if slices.Contains(allowed, strings.ToLower(strings.TrimSpace(value))) {
			return ""
		}
		return "want one of " + strings.Join(allowed, ", ")
	}
}

func connectionKeys() []plugin.Key {
	zero, one := new(int64(0)), new(int64(1))
	return []plugin.Key{
		{
			Name: "redis.uri", Type: plugin.Secret, Importance: plugin.High,
			Doc: "The server, as redis://user:password@host:port/database, or with rediss:// for TLS.",
		},
		{Name: "redis.hosts", Type: plugin.Items, Doc: "The server as one host:port, if redis.uri is not set."},
		{Name: "redis.host", Default: "localhost", Doc: "Host of the server, if neither redis.uri nor redis.hosts is set."},
		{Name: "redis.port", Type: plugin.Whole, Default: "6379", Min: one, Max: new(int64(65535)), Doc: "Port, if the address has none."},
		{
			Name: "redis.database", Type: plugin.Whole, Min: zero,
			Doc: "Number of the database. It overrides the URI. The default is 0, or 1 for Custenborder's class.",
		},
		{Name: "redis.username", Doc: "Name of the ACL user. It overrides the URI."},
		{Name: "redis.password", Type: plugin.Secret, Doc: "Password. It overrides the URI."},
		{Name: "redis.timeout", Type: plugin.Whole, Default: "60", Min: one, Doc: "Timeout of a request, in seconds."},
		{Name: "redis.operation.timeout.ms", Type: plugin.Whole, Min: one, Doc: "Timeout of a request. It overrides redis.timeout."},
		{Name: "redis.socket.connect.timeout.ms", Type: plugin.Whole, Default: "10000", Min: one, Doc: "Timeout for connecting."},
	}
}

func tlsKeys() []plugin.Key {
	return []plugin.Key{
		{Name: "redis.tls", Aliases: []string{"redis.ssl.enabled"}, Type: plugin.Flag, Default: "false", Doc: "Whether to use TLS, even without rediss://."},
		{Name: "redis.insecure", Type: plugin.Flag, Default: "false", Doc: "Whether to accept any server certificate."},
		{
			Name: "redis.cacert", Aliases: []string{"redis.ssl.truststore.path"},
			Doc: "File with the trusted CAs, in PEM, PKCS12 or JKS. The default is the system's CAs.",
		},
		{Name: "redis.ssl.truststore.password", Type: plugin.Secret, Doc: "Password of redis.cacert."},
		{
			Name: "redis.key.cert", Aliases: []string{"redis.ssl.keystore.path"},
			Doc: "File with the client certificate, in PEM, PKCS12 or JKS.",
		},
		{Name: "redis.key.file", Doc: "PEM file with the client's private key, if redis.key.cert does not contain it."},
		{Name: "redis.key.password", Aliases: []string{"redis.ssl.keystore.password"}, Type: plugin.Secret, Doc: "Password of the private key."},
	}
}

func writeKeys() []plugin.Key {
	zero := new(int64(0))
	return []plugin.Key{
		{
			Name: "redis.type", Importance: plugin.High, Refuse: oneOf(typeString, typeHash, typeSortedSet, typeSet, typeStream),
			Doc: "Data type to write: string, hash, zset, set or stream. The default is stream, or string for Custenborder's class.",
		},
		{
			Name: "redis.command", Refuse: oneOf("set", "hset", "zadd", "sadd", "xadd"),
			Doc: "Another way to set redis.type: SET, HSET, ZADD, SADD or XADD.",
		},
		{
			Name: "redis.keyspace", Aliases: []string{"redis.key"}, Default: topicPlaceholder, Importance: plugin.High,
			Doc: "Prefix of the keys of strings and hashes, which may be empty, or the whole key of the other types. " +
				"The default is empty for Custenborder's class.",
		},
		{Name: "redis.separator", Default: ":", Doc: "Text between the keyspace and the record's key."},
		{
			Name: ttlKey, Type: plugin.Long, Default: "-1", Min: new(int64(-1)), Max: new(int64(maxTTL)),
			Doc: "Seconds from the last write until a key expires; 0 or -1 for never. A record header of this name overrides it.",
		},
		{
			Name: "redis.hash.mode", Default: "merge", Refuse: oneOf("merge", "replace"),
			Doc: "Whether a hash keeps the fields that a record does not have (merge) or loses them (replace).",
		},
		{
			Name: "redis.offset.behavior", Default: "fail", Refuse: oneOf("fail", "earliest", "none"),
			Doc: "What to do if Redis has lost the connector's offsets: fail, write the topics again (earliest), " +
				"or continue at the consumer group's offsets (none).",
		},
		{Name: "redis.offset.namespace", Doc: "Name of the offsets hash, after " + offsetsPrefix + ". The default is the connector's name."},
		unchanged.Key(),
		{
			Name: "replace.null.with.default", Type: plugin.Flag, Default: "false", Importance: plugin.Low,
			Doc: "Whether converters and transforms replace a null with the field's default, unless their own key of this name is set.",
		},
		{Name: "redis.wait.replicas", Type: plugin.Whole, Default: "0", Min: zero, Doc: "Number of replicas that must acknowledge each batch."},
		{Name: "redis.wait.timeout", Type: plugin.Whole, Default: "1000", Min: zero, Doc: "Milliseconds to wait for the replicas."},
	}
}

func unsupportedKeys() []plugin.Key {
	const (
		oneRequest  = "each task sends one request at a time"
		restarts    = "the worker restarts a failed task until it succeeds"
		alwaysOn    = "it is always enabled"
		noHashField = "the type HASH_FIELD is not available; use redis.type=hash"
	)
	return []plugin.Key{
		{Name: "redis.cluster", Type: plugin.Flag, Default: "false", Refused: noCluster},
		{Name: "redis.client.mode", Default: "Standalone", Refused: noCluster},
		{Name: "redis.charset", Default: "UTF-8", Refused: "text is written as UTF-8; use ByteArrayConverter to keep another encoding"},
		{Name: "redis.hashfield.hash", Refused: noHashField},
		{Name: "redis.hashfield.field", Refused: noHashField},
		{Name: "redis.hashfield.hexpire.enabled", Type: plugin.Flag, Default: "false", Refused: noHashField},
		{Name: "redis.hashfield.hexpire.ttl", Type: plugin.Long, Default: "-1", Refused: noHashField},
		{Name: "redis.multiexec", Type: plugin.Flag, Ignored: "each batch is always atomic"},
		{Name: "redis.pool", Type: plugin.Whole, Ignored: oneRequest},
		{Name: "redis.request.queue.size", Type: plugin.Whole, Ignored: oneRequest},
		{Name: "redis.auto.reconnect.enabled", Type: plugin.Flag, Default: "true", Ignored: restarts},
		{Name: "redis.connection.attempts", Type: plugin.Whole, Ignored: restarts},
		{Name: "redis.connection.retry.delay.ms", Type: plugin.Whole, Ignored: restarts},
		{Name: "redis.socket.tcp.no.delay.enabled", Type: plugin.Flag, Default: "true", Ignored: alwaysOn},
		{Name: "redis.socket.keep.alive.enabled", Type: plugin.Flag, Default: "true", Ignored: alwaysOn},
		{Name: "redis.ssl.provider", Ignored: "Go has one TLS implementation"},
	}
}
