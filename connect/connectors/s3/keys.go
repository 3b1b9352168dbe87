package s3

import (
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors/s3/internal/bucket"
	"github.com/weirstream/weir/connect/connectors/s3/internal/format"
	"github.com/weirstream/weir/connect/connectors/s3/internal/partitioner"
	"github.com/weirstream/weir/connect/plugin"
)

const scheduleKey = "rotate.schedule.interval.ms"

func keys() []plugin.Key {
	return slices.Concat(
		inGroup("Bucket", bucket.Keys()), inGroup("Format", format.Keys()), inGroup("Object names", partitioner.Keys()),
		inGroup("Objects", objectKeys()), inGroup("Compatibility", unsupportedKeys()),
	)
}

func inGroup(group string, keys []plugin.Key) []plugin.Key {
	for i := range keys {
		keys[i].Group = group
	}
	return keys
}

func objectKeys() []plugin.Key {
	return []plugin.Key{
		{
			Name: "flush.size", Type: plugin.Whole, Required: true, Min: new(int64(1)), Importance: plugin.High,
			Doc: "Number of records after which the objects of a Kafka partition are written.",
		},
		{
			Name: scheduleKey, Type: plugin.Long, Former: "-1", Importance: plugin.High,
			Doc: "Interval at which objects are written, by the clock and counted from midnight; -1 for none. " +
				"Without it, an object is written after a quarter of the time that its topic still keeps its records, and within an hour.",
		},
		{
			Name: "rotate.interval.ms", Type: plugin.Long, Default: "-1",
			Doc: "Time after an object's first record at which it is written, by timestamp.extractor; -1 for none.",
		},
		{
			Name: "s3.buffer.bytes", Type: plugin.Long, Default: "134217728", Min: new(int64(1024)), Max: new(int64(1 << 34)),
			Doc: "Memory for the buffered records of a task, above which the largest partitions are written early.",
		},
		{
			Name: "behavior.on.null.values", Default: "fail",
			Doc: "What to do with a tombstone: fail the record, ignore it, or write its key.",
			Refuse: func(value string) string {
				if !slices.Contains([]string{"fail", "ignore", "write"}, strings.ToLower(value)) {
					return "want fail, ignore or write"
				}
				return ""
			},
		},
		{
			Name: "replace.null.with.default", Type: plugin.Flag, Default: "false", Importance: plugin.Low,
			Doc: "Whether converters and transforms replace a null with the field's default, unless their own key of this name is set.",
		},
		{Name: "store.kafka.keys", Type: plugin.Flag, Default: "false", Doc: "Whether to write the keys to a second object."},
		{Name: "store.kafka.headers", Type: plugin.Flag, Default: "false", Doc: "Whether to write the headers to a further object."},
	}
}

func unsupportedKeys() []plugin.Key {
	const noAvro, grows = "the sink does not convert records to Avro", "buffers grow as needed, up to s3.buffer.bytes"
	const backoff = "the backoff of requests and tasks is fixed"
	return []plugin.Key{
		{
			Name: "storage.class", Default: "io.confluent.connect.s3.storage.S3Storage", Doc: "Class of the storage.",
			Refused: "Java classes cannot be loaded; remove the key",
		},
		{
			Name: "s3.schema.partition.affix.type", Default: "NONE", Doc: "Whether names include the schema's name.",
			Refused: "remove the key, and partition by a field instead",
		},
		{
			Name: "schema.compatibility", Default: "NONE", Doc: "Schema to which records are projected.",
			Ignored: "each record is written with its own schema",
		},
		{Name: "schema.generator.class", Doc: "Class for Hive schemas.", Ignored: "there is no Hive integration"},
		{
			Name: "schemas.cache.config", Aliases: []string{"schema.cache.size"}, Default: "1000", Doc: "Number of cached schemas.",
			Ignored: "the size of the cache is fixed",
		},
		{Name: "avro.codec", Default: "null", Doc: "Compression of Avro.", Ignored: noAvro},
		{Name: "enhanced.avro.schema.support", Default: "true", Doc: "Whether Avro keeps enums and packages.", Ignored: noAvro},
		{Name: "connect.meta.data", Default: "true", Doc: "Whether Avro has Connect's metadata.", Ignored: noAvro},
		{
			Name: "allow.optional.map.keys", Default: "false", Doc: "Whether map keys may be optional.",
			Ignored: "only a map key that is null fails its record",
		},
		{
			Name: "report.null.values.to.dlq", Default: "false", Doc: "Whether ignored tombstones are dead letters.",
			Ignored: "tombstones become dead letters with behavior.on.null.values=fail",
		},
		{
			Name: "rotate.file.on.partition.change", Default: "false", Doc: "Whether a new directory closes the object.",
			Ignored: "objects in several directories stay open together",
		},
		{Name: "retry.backoff.ms", Default: "5000", Doc: "Backoff of a task.", Ignored: backoff},
		{Name: "s3.retry.backoff.ms", Default: "200", Doc: "Backoff of a request.", Ignored: backoff},
		{Name: "shutdown.timeout.ms", Default: "3000", Doc: "Time to stop.", Ignored: "the worker limits the time to stop"},
		{Name: "s3.elastic.buffer.enable", Default: "true", Doc: "Whether buffers grow.", Ignored: grows},
		{Name: "s3.elastic.buffer.init.capacity", Doc: "Initial size of a buffer.", Ignored: grows},
		{Name: "s3.send.digest", Default: "true", Doc: "Whether to send checksums.", Ignored: "each part is sent with its digest"},
		{
			Name: "s3.http.send.expect.continue", Default: "false", Doc: "Whether to send Expect: 100-continue.",
			Ignored: "requests are sent without this header",
		},
		{Name: "s3.wan.mode", Default: "false", Doc: "Whether to use transfer acceleration.", Ignored: "transfer acceleration is not used"},
		{
			Name: "s3.object.behavior.on.tagging.error", Default: "fail", Doc: "What to do if tagging fails.",
			Ignored: "an object is created together with its tags",
		},
	}
}
