package keys

import (
	"slices"
	"strconv"
	"strings"

	"github.com/weirstream/weir/broker/internal/config/groupconfig"
	"github.com/weirstream/weir/internal/config"
)

// Topic returns all topic configs.
func Topic() (*config.Set, error) {
	return config.NewSet(slices.Concat(supportedTopicKeys(), remoteTopicKeys(), ignoredTopicKeys())...)
}

func supportedTopicKeys() []config.Key {
	return []config.Key{
		{Name: "cleanup.policy", Type: config.List, Default: "delete", OneOf: []string{"delete", "compact"}, Synonyms: []string{"log.cleanup.policy"}, Doc: "delete discards old segments; compact keeps the latest record for each key."},
		{Name: "retention.ms", Type: config.Long, Default: "604800000", Min: new(int64(-1)), Synonyms: []string{"log.retention.ms", "log.retention.minutes", "log.retention.hours"}, Doc: "How long records are retained; -1 means no time limit."},
		{Name: "retention.bytes", Type: config.Long, Default: "-1", Synonyms: []string{"log.retention.bytes"}, Doc: "The maximum size of a partition before old segments are deleted; -1 means no size limit."},
		{Name: "min.cleanable.dirty.ratio", Type: config.Double, Default: "0.5", Min: new(int64(0)), Max: new(int64(1)), Synonyms: []string{"log.cleaner.min.cleanable.ratio"}, Doc: "A log is compacted once its uncompacted (dirty) fraction exceeds this ratio, from 0 to 1; 1 disables this trigger."},
		{Name: "min.compaction.lag.ms", Type: config.Long, Default: "0", Min: new(int64(0)), Synonyms: []string{"log.cleaner.min.compaction.lag.ms"}, Doc: "The minimum time that a record remains uncompacted."},
		{Name: "max.compaction.lag.ms", Type: config.Long, Default: "9223372036854775807", Min: new(int64(1)), Synonyms: []string{"log.cleaner.max.compaction.lag.ms"}, Doc: "The maximum time before a record becomes eligible for compaction, regardless of min.cleanable.dirty.ratio."},
		{Name: "delete.retention.ms", Type: config.Long, Default: "86400000", Min: new(int64(0)), Synonyms: []string{"log.cleaner.delete.retention.ms"}, Doc: "How long compaction retains tombstones and transaction markers, so that consumers can read them."},
		{Name: "segment.bytes", Type: config.Int, Default: "1073741824", Min: new(int64(1024)), Synonyms: []string{"log.segment.bytes"}, Doc: "The size at which a new segment is rolled."},
		{Name: "segment.ms", Type: config.Long, Default: "604800000", Min: new(int64(1)), Synonyms: []string{"log.roll.ms", "log.roll.hours"}, Doc: "The age at which a new segment is rolled."},
		{Name: "segment.jitter.ms", Type: config.Long, Default: "0", Min: new(int64(0)), Synonyms: []string{"log.roll.jitter.ms", "log.roll.jitter.hours"}, Doc: "The maximum random jitter subtracted from segment.ms, so that partitions do not all roll at the same time."},
		{Name: "segment.index.bytes", Type: config.Int, Default: "10485760", Min: new(int64(4)), Synonyms: []string{"log.index.size.max.bytes"}, Doc: "The index size at which a new segment is rolled."},
		{Name: "index.interval.bytes", Type: config.Int, Default: "4096", Min: new(int64(0)), Synonyms: []string{"log.index.interval.bytes"}, Doc: "The number of log bytes between two index entries."},
		{Name: "leader.replication.throttled.replicas", Type: config.List, Default: "", Validate: checkThrottledReplicas, Doc: "partition:broker of each leader to which leader.replication.throttled.rate applies, or * for all."},
		{Name: "follower.replication.throttled.replicas", Type: config.List, Default: "", Validate: checkThrottledReplicas, Doc: "partition:broker of each follower to which follower.replication.throttled.rate applies, or * for all."},
		{Name: "min.insync.replicas", Type: config.Int, Default: "1", Min: new(int64(1)), Synonyms: []string{"min.insync.replicas"}, Doc: "The minimum ISR size; with fewer in-sync replicas, writes with acks=all are rejected."},
		{Name: "max.message.bytes", Type: config.Int, Default: "1048588", Min: new(int64(0)), Synonyms: []string{"message.max.bytes"}, Doc: "The maximum size of a record batch after compression, in bytes."},
		{Name: "compression.type", Type: config.String, Default: "producer", OneOf: codecNames(), Synonyms: []string{"compression.type"}, Doc: "The codec for stored batches: producer keeps the producer's codec; any other value recompresses them."},
		{Name: "message.timestamp.type", Type: config.String, Default: "CreateTime", OneOf: []string{"CreateTime", "LogAppendTime"}, Synonyms: []string{"log.message.timestamp.type"}, Doc: "CreateTime keeps the producer's timestamps; LogAppendTime overwrites them with the broker's time."},
		{Name: "message.timestamp.before.max.ms", Type: config.Long, Default: "9223372036854775807", Min: new(int64(0)), Synonyms: []string{"log.message.timestamp.before.max.ms"}, Doc: "How far a record's timestamp may be behind the broker's clock."},
		{Name: "message.timestamp.after.max.ms", Type: config.Long, Default: "3600000", Min: new(int64(0)), Synonyms: []string{"log.message.timestamp.after.max.ms"}, Doc: "How far a record's timestamp may be ahead of the broker's clock."},
		{Name: "flush.messages", Type: config.Long, Default: "9223372036854775807", Min: new(int64(1)), Synonyms: []string{"log.flush.interval.messages"}, Doc: "With weir.durability=pagecache, the number of records after which a log is fsynced."},
		{Name: "flush.ms", Type: config.Long, Default: "9223372036854775807", Min: new(int64(0)), Synonyms: []string{"log.flush.interval.ms"}, Doc: "With weir.durability=pagecache, the time after which a log is fsynced."},
		{Name: "file.delete.delay.ms", Type: config.Long, Default: "60000", Min: new(int64(0)), Synonyms: []string{"log.segment.delete.delay.ms"}, Doc: "How long the file of a deleted segment is kept for reads in progress."},
		{Name: "preallocate", Type: config.Bool, Default: "false", Synonyms: []string{"log.preallocate"}, Doc: "Whether the file of a new segment is preallocated on disk."},
		{Name: "unclean.leader.election.enable", Type: config.Bool, Default: "false", Synonyms: []string{"unclean.leader.election.enable"}, Doc: "Whether a replica outside the ISR may be elected leader if no in-sync replica is available. This restores availability but may lose records."},
		{Name: groupconfig.DeadLetterEnable, Type: config.Bool, Default: "false", Doc: "Whether share groups may use this topic for their dead letters."},
		{Name: "weir.durability", Type: config.String, Default: "fsync", OneOf: []string{"fsync", "pagecache"}, Synonyms: []string{"weir.durability"}, Doc: "When acks=all is acknowledged: with fsync, once the record is on disk; with pagecache, once it is in the page cache, as in Kafka, where an OS crash or power loss may lose it."},
		{Name: "weir.batch.validation", Type: config.String, Default: "shallow", OneOf: []string{"shallow", "deep"}, Synonyms: []string{"weir.batch.validation"}, Doc: "deep validates every record of a produced batch; shallow validates only the batch header and checksum."},
	}
}

// codecNames are the values of compression.type.
func codecNames() []string {
	return []string{"uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"}
}

// ignoredTopicKeys returns the topic configs that are accepted, stored and described, but have no effect.
func ignoredTopicKeys() []config.Key {
	const levels = "recompression uses the codec's default level"
	return []config.Key{
		{Name: "compression.gzip.level", Type: config.Int, Default: "-1", Min: new(int64(-1)), Max: new(int64(9)), Validate: checkGzipLevel, Synonyms: []string{"compression.gzip.level"}, Ignored: levels},
		{Name: "compression.lz4.level", Type: config.Int, Default: "9", Min: new(int64(1)), Max: new(int64(17)), Synonyms: []string{"compression.lz4.level"}, Ignored: levels},
		{Name: "compression.zstd.level", Type: config.Int, Default: "3", Min: new(int64(-131072)), Max: new(int64(22)), Synonyms: []string{"compression.zstd.level"}, Ignored: levels},
		{
			Name: "max.decompressed.message.bytes", Type: config.Int, Default: "2147483639", Min: new(int64(1)), Max: new(int64(2147483639)),
			Synonyms: []string{"max.decompressed.message.bytes"},
			Ignored:  "a batch may decompress to 64 times max.message.bytes; single records have no limit",
		},
	}
}

func checkGzipLevel(value string) string {
	if value == "0" {
		return "want 1 to 9, or -1 for the default"
	}
	return ""
}

func checkThrottledReplicas(value string) string {
	if value == "*" {
		return ""
	}
	for _, item := range config.SplitList(value) {
		partition, broker, _ := strings.Cut(item, ":")
		_, err := strconv.ParseUint(partition, 10, 31)
		if _, brokerErr := strconv.ParseUint(broker, 10, 31); err != nil || brokerErr != nil {
			return "want * or a list of partition:broker"
		}
	}
	return ""
}

// topicDefaultKeys returns the broker configs that supply the defaults of topic configs.
func topicDefaultKeys() []config.Key {
	const max64 = "9223372036854775807"
	return []config.Key{
		{Name: "log.cleanup.policy", Type: config.List, Default: "delete", OneOf: []string{"delete", "compact"}, Dynamic: true, Doc: "The default of cleanup.policy."},
		{Name: "log.retention.ms", Type: config.Long, NoDefault: true, Min: new(int64(-1)), Dynamic: true, Doc: "The default of retention.ms."},
		{Name: "log.retention.minutes", Type: config.Int, NoDefault: true, Min: new(int64(-1)), Doc: "Used when log.retention.ms is unset."},
		{Name: "log.retention.hours", Type: config.Int, Default: "168", Min: new(int64(-1)), Doc: "Used when log.retention.minutes is unset."},
		{Name: "log.retention.bytes", Type: config.Long, Default: "-1", Dynamic: true, Doc: "The default of retention.bytes."},
		{Name: "log.cleaner.min.cleanable.ratio", Type: config.Double, Default: "0.5", Min: new(int64(0)), Max: new(int64(1)), Dynamic: true, Doc: "The default of min.cleanable.dirty.ratio."},
		{Name: "log.cleaner.min.compaction.lag.ms", Type: config.Long, Default: "0", Min: new(int64(0)), Dynamic: true, Doc: "The default of min.compaction.lag.ms."},
		{Name: "log.cleaner.max.compaction.lag.ms", Type: config.Long, Default: max64, Min: new(int64(1)), Dynamic: true, Doc: "The default of max.compaction.lag.ms."},
		{Name: "log.cleaner.delete.retention.ms", Type: config.Long, Default: "86400000", Min: new(int64(0)), Dynamic: true, Doc: "The default of delete.retention.ms."},
		{Name: "log.segment.bytes", Type: config.Int, Default: "1073741824", Min: new(int64(1024)), Dynamic: true, Doc: "The default of segment.bytes."},
		{Name: "log.roll.ms", Type: config.Long, NoDefault: true, Min: new(int64(1)), Dynamic: true, Doc: "The default of segment.ms."},
		{Name: "log.roll.hours", Type: config.Int, Default: "168", Min: new(int64(1)), Doc: "Used when log.roll.ms is unset."},
		{Name: "log.roll.jitter.ms", Type: config.Long, NoDefault: true, Min: new(int64(0)), Dynamic: true, Doc: "The default of segment.jitter.ms."},
		{Name: "log.roll.jitter.hours", Type: config.Int, Default: "0", Min: new(int64(0)), Doc: "Used when log.roll.jitter.ms is unset."},
		{Name: "log.index.size.max.bytes", Type: config.Int, Default: "10485760", Min: new(int64(4)), Dynamic: true, Doc: "The default of segment.index.bytes."},
		{Name: "log.index.interval.bytes", Type: config.Int, Default: "4096", Min: new(int64(0)), Dynamic: true, Doc: "The default of index.interval.bytes."},
		{Name: "min.insync.replicas", Type: config.Int, Default: "1", Min: new(int64(1)), Dynamic: true, Doc: "The default of the topic key of the same name."},
		{Name: "message.max.bytes", Type: config.Int, Default: "1048588", Min: new(int64(0)), Dynamic: true, Doc: "The default of max.message.bytes."},
		{Name: "compression.type", Type: config.String, Default: "producer", OneOf: codecNames(), Dynamic: true, Doc: "The default of the topic key of the same name."},
		{Name: "log.message.timestamp.type", Type: config.String, Default: "CreateTime", OneOf: []string{"CreateTime", "LogAppendTime"}, Dynamic: true, Doc: "The default of message.timestamp.type."},
		{Name: "log.message.timestamp.before.max.ms", Type: config.Long, Default: max64, Min: new(int64(0)), Dynamic: true, Doc: "The default of message.timestamp.before.max.ms."},
		{Name: "log.message.timestamp.after.max.ms", Type: config.Long, Default: "3600000", Min: new(int64(0)), Dynamic: true, Doc: "The default of message.timestamp.after.max.ms."},
		{Name: "log.flush.interval.messages", Type: config.Long, Default: max64, Min: new(int64(1)), Dynamic: true, Doc: "The default of flush.messages."},
		{Name: "log.flush.interval.ms", Type: config.Long, NoDefault: true, Min: new(int64(0)), Dynamic: true, Doc: "The default of flush.ms."},
		{Name: "log.segment.delete.delay.ms", Type: config.Long, Default: "60000", Min: new(int64(0)), Dynamic: true, Doc: "The default of file.delete.delay.ms."},
		{Name: "log.preallocate", Type: config.Bool, Default: "false", Dynamic: true, Doc: "The default of preallocate."},
	}
}
