package broker

import (
	"slices"
	"strconv"
	"strings"
	"time"

	apiadmin "github.com/weirstream/weir/broker/internal/api/admin"
	"github.com/weirstream/weir/broker/internal/commitlog"
	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/broker/internal/partition"
	"github.com/weirstream/weir/broker/internal/record"
	"github.com/weirstream/weir/internal/config"
)

// configs resolves the effective values of broker and topic configs on this node.
type configs struct {
	nodeID   int32
	topics   *config.Set
	brokers  *config.Set
	static   map[string]string
	internal commitlog.Durability // of internal topics
}

// topic returns the log and partition configuration that results from a topic's effective configs.
func (c configs) topic(image *metadata.Image, t *metadata.Topic) (commitlog.Config, partition.Config) {
	v := topicValues{keys: c.topics, internal: c.internal, scopes: apiadmin.Scopes(image, c.nodeID, c.static, t.Configs)}
	return v.log(t.Internal), v.partition(t.Internal)
}

// topicDefault returns the value of a topic config for topics that do not override it.
func (c configs) topicDefault(image *metadata.Image, name string) string {
	v := topicValues{keys: c.topics, scopes: apiadmin.Scopes(image, c.nodeID, c.static, nil)}
	return v.text(name)
}

// node returns the effective broker configs. They were validated when they were set.
func (c configs) node(image *metadata.Image) *configReader {
	return &configReader{keys: c.brokers, scopes: apiadmin.Scopes(image, c.nodeID, c.static, nil)}
}

// topicValues reads the configs of one topic. Values were validated when they were set; one that cannot be parsed
// reads as zero.
type topicValues struct {
	keys     *config.Set
	scopes   config.Scopes
	internal commitlog.Durability
}

func (v topicValues) text(name string) string {
	key, ok := v.keys.Key(name)
	if !ok {
		panic("bug: no such topic key: " + name)
	}
	return key.Effective(v.scopes)
}

func (v topicValues) int(name string) int64 {
	n, _ := strconv.ParseInt(v.text(name), 10, 64)
	return n
}

func (v topicValues) float(name string) float64 {
	n, _ := strconv.ParseFloat(v.text(name), 64)
	return n
}

func (v topicValues) is(name, word string) bool { return strings.EqualFold(v.text(name), word) }

func (v topicValues) hasCleanupPolicy(policy string) bool {
	return slices.Contains(config.SplitList(v.text("cleanup.policy")), policy)
}

// durability returns the topic's durability mode. Internal topics use weir.internal.durability instead.
func (v topicValues) durability(internal bool) commitlog.Durability {
	switch {
	case internal:
		return v.internal
	case v.is("weir.durability", "pagecache"):
		return commitlog.PageCache
	}
	return commitlog.Fsync
}

// minInternalSegmentBytes is the minimum segment size of an internal topic. A coordinator's largest append must fit: a
// record of up to 1 MiB, or the offset commits of many groups.
const minInternalSegmentBytes = 2 << 20

// log returns the configuration of a partition's log.
func (v topicValues) log(internal bool) commitlog.Config {
	segment := v.int("segment.bytes")
	if internal {
		segment = max(segment, minInternalSegmentBytes)
	}
	return commitlog.Config{
		SegmentBytes:       segment,
		SegmentMs:          v.int("segment.ms"),
		SegmentJitterMs:    v.int("segment.jitter.ms"),
		IndexIntervalBytes: int(v.int("index.interval.bytes")),
		SegmentIndexBytes:  int(v.int("segment.index.bytes")),
		RetentionMs:        v.int("retention.ms"),
		RetentionBytes:     v.int("retention.bytes"),
		FileDeleteDelayMs:  v.int("file.delete.delay.ms"),
		Preallocate:        v.is("preallocate", "true"),
		Durability:         v.durability(internal),
		FlushMessages:      v.int("flush.messages"),
		FlushMs:            v.int("flush.ms"),
		Compact:            v.hasCleanupPolicy("compact"),
		Delete:             v.hasCleanupPolicy("delete"),
		MinDirtyRatio:      v.float("min.cleanable.dirty.ratio"),
		MinLagMs:           v.int("min.compaction.lag.ms"),
		MaxLagMs:           v.int("max.compaction.lag.ms"),
		DeleteRetentionMs:  v.int("delete.retention.ms"),
	}
}

// partition returns the configuration of a partition. Internal topics always use deep batch validation.
func (v topicValues) partition(internal bool) partition.Config {
	codec, recompress := v.codec()
	maxBytes := v.int("max.message.bytes")
	return partition.Config{
		Durability:      v.durability(internal),
		MinInSync:       int(v.int("min.insync.replicas")),
		MaxMessageBytes: int(maxBytes),
		LogAppendTime:   v.is("message.timestamp.type", "LogAppendTime"),
		BeforeMax:       limitMillis(v.int("message.timestamp.before.max.ms")),
		AfterMax:        limitMillis(v.int("message.timestamp.after.max.ms")),
		Compact:         v.hasCleanupPolicy("compact"),
		Delete:          v.hasCleanupPolicy("delete"),
		DeepValidation:  internal || v.is("weir.batch.validation", "deep"),
		Recompress:      recompress,
		Codec:           codec,
		MaxDecompressed: int(min(max(maxBytes, minBatchLimit)*maxCompressionRatio, partition.DefaultMaxDecompressed)),
	}
}

// A batch whose records are decoded may decompress to at most maxCompressionRatio times the topic's max.message.bytes.
// For this limit, max.message.bytes counts as at least minBatchLimit.
const (
	minBatchLimit       = 64 << 10
	maxCompressionRatio = 64
)

// codec returns the codec for stored batches, or false if the producer's codec is kept.
func (v topicValues) codec() (record.Codec, bool) {
	codec, err := record.ParseCodec(v.text("compression.type"))
	return codec, err == nil
}

// limitMillis converts a limit in milliseconds for partition.Config. There 0 means no limit, so a limit of 0 becomes one
// nanosecond. A limit that overflows a Duration means no limit.
func limitMillis(n int64) time.Duration {
	if d := millis(n); d != 1<<63-1 {
		return max(d, 1)
	}
	return -1
}
