package broker

import (
	_ "embed"
	"fmt"
	"strings"

	"github.com/weirstream/weir/internal/config"
)

// ignoredKeys lists the broker keys that Kafka knows, or knew in a version 3, and Weir
// accepts without effect: name, type, default ("-" is null), "dynamic" where Kafka changes
// it for a running cluster or "read-only", and why, separated by tabs.
//
//go:embed kafka_keys.tsv
var ignoredKeys string

// Keys returns every broker key: what a properties file, a WEIR_ or KAFKA_
// environment variable and DescribeConfigs of a broker may name.
func Keys() (*config.Set, error) {
	keys := nodeKeys()
	keys = append(keys, listenerKeys()...)
	keys = append(keys, clusterKeys()...)
	keys = append(keys, storageKeys()...)
	keys = append(keys, cleanerKeys()...)
	keys = append(keys, topicDefaultKeys()...)
	keys = append(keys, groupKeys()...)
	keys = append(keys, transactionKeys()...)
	ignored, err := parseIgnored(ignoredKeys)
	if err != nil {
		return nil, err
	}
	return config.NewSet(append(keys, ignored...)...)
}

// nodeKeys say who the node is and what it may do.
func nodeKeys() []config.Key {
	return []config.Key{
		{Name: "node.id", Type: config.Int, Default: "1", Min: new(int64(0)), Doc: "The id of this node; it must stay the same for a data directory. A node that joins a cluster and has none gets one."},
		{Name: "broker.id", Type: config.Int, NoDefault: true, Min: new(int64(0)), Doc: "The old name of node.id."},
		{Name: "cluster.id", Type: config.String, NoDefault: true, Doc: "The cluster id written at the first start; without it one is made."},
		{Name: "process.roles", Type: config.List, Default: "broker,controller", OneOf: []string{"broker", "controller"}, Doc: "Must be broker,controller: a node is both in one process."},
		{Name: "broker.rack", Type: config.String, NoDefault: true, Doc: "The rack reported to clients."},
		{Name: "auto.create.topics.enable", Type: config.Bool, Default: "true", Doc: "Whether a topic is created when a client asks for its metadata."},
		{Name: "authorizer.class.name", Type: config.String, Default: "", Doc: "Must be empty: ACLs are not enforced yet, and a node that asks for them does not start."},
		{Name: "delete.topic.enable", Type: config.Bool, Default: "true", Doc: "Whether DeleteTopics is allowed."},
		{Name: "num.partitions", Type: config.Int, Default: "1", Min: new(int64(1)), Doc: "Partitions of a topic created without a count."},
		{
			Name: "default.replication.factor", Type: config.Int, Default: "1", Min: new(int64(1)), Dynamic: true,
			Fallback: "weir.fallback.replication.factor",
			Doc: "Replicas of a topic created without a factor; one that is created because a client asked for it has no more than " +
				"there are brokers.",
		},
		{
			Name: "weir.fallback.replication.factor", Type: config.Int, NoDefault: true, Min: new(int64(1)), Dynamic: true,
			Doc: "Used where default.replication.factor is not set, but no more than there are brokers. weir cluster replicate sets it.",
		},
		{Name: "producer.id.expiration.ms", Type: config.Int, Default: "86400000", Min: new(int64(1)), Dynamic: true, Doc: "How long a partition remembers an idle producer, to recognise batches that it sends twice."},
		{Name: "producer.id.expiration.check.interval.ms", Type: config.Int, Default: "600000", Min: new(int64(1)), Doc: "How often idle producers are looked for."},
		{Name: "weir.admin.listener", Type: config.String, Default: "127.0.0.1:9644", Doc: "The host:port of /metrics, /healthz and /readyz; empty turns it off."},
	}
}

// listenerKeys say where clients connect and what a connection may cost.
func listenerKeys() []config.Key {
	return []config.Key{
		{Name: "listeners", Type: config.List, Default: "PLAINTEXT://127.0.0.1:9092", Doc: "NAME://host:port of each listener; without a host, or with 0.0.0.0, it listens on every interface."},
		{Name: "advertised.listeners", Type: config.List, NoDefault: true, Doc: "NAME://host:port that clients are told to connect to. Unset, it is that of the listener, with this machine's name for one on every interface."},
		{Name: "listener.security.protocol.map", Type: config.List, Default: "SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT", Doc: "NAME:PROTOCOL of each listener name; only PLAINTEXT is served."},
		{Name: "controller.listener.names", Type: config.List, NoDefault: true, Doc: "The listeners of the controller; unset means the one named CONTROLLER."},
		{Name: "socket.request.max.bytes", Type: config.Int, Default: "104857600", Min: new(int64(1)), Doc: "The largest request a client may send, in bytes."},
		{Name: "queued.max.request.bytes", Type: config.Long, Default: "-1", Min: new(int64(-1)), Doc: "The most memory, in bytes, for requests above 64 KiB while they arrive; further requests wait. -1 is 1 GiB."},
		{Name: "socket.send.buffer.bytes", Type: config.Int, Default: "393216", Min: new(int64(-1)), Doc: "The kernel's send buffer of a connection; -1 leaves its size to the kernel. A larger one serves distant clients faster and near ones slower."},
		{Name: "socket.receive.buffer.bytes", Type: config.Int, Default: "-1", Min: new(int64(-1)), Doc: "The kernel's receive buffer of a connection; -1 leaves its size to the kernel."},
		{Name: "max.connections", Type: config.Int, Default: "2147483647", Min: new(int64(0)), Dynamic: true, Doc: "The most connections of the node at one time; fewer where the process may not open as many files. Brokers on a listener of their own always get in."},
		{Name: "max.connections.per.ip", Type: config.Int, Default: "2147483647", Min: new(int64(0)), Dynamic: true, Doc: "The most connections of one client address."},
		{Name: "connections.max.idle.ms", Type: config.Long, Default: "600000", Doc: "How long a connection may be idle before it is closed; a negative time closes none."},
		{Name: "fetch.max.bytes", Type: config.Int, Default: "57671680", Min: new(int64(1024)), Doc: "The most bytes one fetch answers, whatever the client asks."},
		{Name: "max.incremental.fetch.session.cache.slots", Type: config.Int, Default: "1000", Min: new(int64(0)), Doc: "How many incremental fetch sessions are kept."},
		{Name: "max.request.partition.size.limit", Type: config.Int, Default: "2000", Min: new(int64(1)), Doc: "The most partitions in one answer to DescribeTopicPartitions."},
	}
}

// storageKeys say where and how the log directory is kept.
func storageKeys() []config.Key {
	return []config.Key{
		{Name: "log.dirs", Type: config.List, NoDefault: true, Doc: "The data directory; one per node."},
		{Name: "log.dir", Type: config.List, NoDefault: true, Doc: "The data directory where log.dirs is unset."},
		{Name: "weir.durability", Type: config.String, Default: "fsync", OneOf: []string{"fsync", "pagecache"}, Dynamic: true, Doc: "fsync answers acks=all when the record is on disk; pagecache when the kernel has it, as Kafka does, and a crash of the machine may lose it."},
		{Name: "weir.internal.durability", Type: config.String, Default: "fsync", OneOf: []string{"fsync", "pagecache"}, Doc: "The weir.durability of the topics that hold offsets and transactions. With pagecache a crash of the machine may lose both; it is for benchmarks."},
		{Name: "weir.batch.validation", Type: config.String, Default: "shallow", OneOf: []string{"shallow", "deep"}, Dynamic: true, Doc: "deep checks every record of a produced batch; shallow its header and checksum."},
		{Name: "weir.read.ahead.bytes", Type: config.Long, Default: "67108864", Min: new(int64(1)), Doc: "The most memory for reading ahead, in bytes: 64 KiB for each partition that is fetched in small pieces, taken when first needed. Below 65536 nothing is read ahead."},
		{Name: "log.retention.check.interval.ms", Type: config.Long, Default: "300000", Min: new(int64(1)), Doc: "How often old segments are looked for; topics that are also compacted use log.cleaner.backoff.ms."},
		{Name: "log.flush.offset.checkpoint.interval.ms", Type: config.Int, Default: "60000", Min: new(int64(0)), Doc: "How often the node notes how far each log is safely on disk; a start after a crash checks what follows."},
		{Name: "replica.high.watermark.checkpoint.interval.ms", Type: config.Long, Default: "5000", Min: new(int64(1)), Doc: "How often the high watermark of each partition is noted on disk."},
	}
}

// cleanerKeys say what compaction may take of the machine.
func cleanerKeys() []config.Key {
	return []config.Key{
		{Name: "log.cleaner.enable", Type: config.Bool, Default: "true", Doc: "Whether compacted topics are compacted."},
		{Name: "log.cleaner.backoff.ms", Type: config.Long, Default: "15000", Min: new(int64(1)), Dynamic: true, Doc: "How often logs that need compaction are looked for."},
		{Name: "log.cleaner.dedupe.buffer.size", Type: config.Long, Default: "134217728", Min: new(int64(1024)), Dynamic: true, Doc: "The most memory, in bytes, for the keys of a log while it is compacted; each key takes 24."},
		{Name: "log.cleaner.io.buffer.load.factor", Type: config.Double, Default: "0.9", Min: new(int64(0)), Max: new(int64(1)), Dynamic: true, Doc: "How full log.cleaner.dedupe.buffer.size may get, from 0 to 1; a log with more keys is compacted in several rounds."},
		{Name: "log.cleaner.io.max.bytes.per.second", Type: config.Double, Default: "1.7976931348623157E308", Min: new(int64(1)), Dynamic: true, Doc: "The most bytes that compaction reads in a second, on average."},
	}
}

// groupKeys bound consumer groups and their offsets.
func groupKeys() []config.Key {
	return []config.Key{
		{Name: "group.min.session.timeout.ms", Type: config.Int, Default: "6000", Min: new(int64(0)), Doc: "The shortest session a member may ask for."},
		{Name: "group.max.session.timeout.ms", Type: config.Int, Default: "1800000", Min: new(int64(0)), Doc: "The longest session a member may ask for."},
		{Name: "group.initial.rebalance.delay.ms", Type: config.Int, Default: "3000", Min: new(int64(0)), Doc: "How long an empty group waits for more members before its first rebalance."},
		{Name: "group.max.size", Type: config.Int, Default: "2147483647", Min: new(int64(1)), Doc: "The most members of one group."},
		{Name: "offset.metadata.max.bytes", Type: config.Int, Default: "4096", Min: new(int64(0)), Doc: "The longest text that may be committed with an offset, in bytes."},
		{Name: "offsets.retention.minutes", Type: config.Int, Default: "10080", Min: new(int64(1)), Doc: "How long the offsets of a group are kept after its last member left."},
		{Name: "offsets.retention.check.interval.ms", Type: config.Long, Default: "600000", Min: new(int64(1)), Doc: "How often expired offsets are looked for."},
		{Name: "offsets.topic.num.partitions", Type: config.Int, Default: "50", Min: new(int64(1)), Doc: "Partitions of __consumer_offsets when it is created."},
		{Name: "offsets.topic.replication.factor", Type: config.Short, Default: "3", Min: new(int64(1)), Doc: "Replicas of __consumer_offsets, but no more than there are brokers."},
		{Name: "offsets.topic.segment.bytes", Type: config.Int, Default: "104857600", Min: new(int64(1)), Doc: "Segment size of __consumer_offsets, 2 MiB at least."},
	}
}

// transactionKeys bound transactions and their log.
func transactionKeys() []config.Key {
	return []config.Key{
		{Name: "transaction.max.timeout.ms", Type: config.Int, Default: "900000", Min: new(int64(1)), Doc: "The longest timeout a transactional producer may ask for."},
		{Name: "transaction.abort.timed.out.transaction.cleanup.interval.ms", Type: config.Int, Default: "10000", Min: new(int64(1)), Doc: "How often transactions that exceed their timeout are looked for, to abort them."},
		{Name: "transactional.id.expiration.ms", Type: config.Int, Default: "604800000", Min: new(int64(1)), Doc: "How long an unused transactional id is remembered."},
		{Name: "transaction.remove.expired.transaction.cleanup.interval.ms", Type: config.Int, Default: "3600000", Min: new(int64(1)), Doc: "How often unused transactional ids are looked for."},
		{Name: "transaction.state.log.num.partitions", Type: config.Int, Default: "50", Min: new(int64(1)), Doc: "Partitions of __transaction_state when it is created."},
		{Name: "transaction.state.log.replication.factor", Type: config.Short, Default: "3", Min: new(int64(1)), Doc: "Replicas of __transaction_state, but no more than there are brokers."},
		{Name: "transaction.state.log.min.isr", Type: config.Int, Default: "2", Min: new(int64(1)), Doc: "The min.insync.replicas of __transaction_state, but no more than it has replicas."},
		{Name: "transaction.state.log.segment.bytes", Type: config.Int, Default: "104857600", Min: new(int64(1024)), Doc: "Segment size of __transaction_state, 2 MiB at least."},
	}
}

// parseIgnored turns the table of accepted keys without effect into keys.
func parseIgnored(table string) ([]config.Key, error) {
	types := map[string]config.Type{}
	for t := config.Bool; t <= config.Password; t++ {
		types[t.String()] = t
	}
	var keys []config.Key
	for line := range strings.Lines(table) {
		field := strings.Split(strings.TrimSuffix(line, "\n"), "\t")
		if len(field) != 5 || types[field[1]] == 0 || field[3] != "dynamic" && field[3] != "read-only" {
			return nil, fmt.Errorf("bug: bad line in the key table: %q", line)
		}
		k := config.Key{Name: field[0], Type: types[field[1]], Default: field[2], Dynamic: field[3] == "dynamic", Ignored: field[4]}
		if field[2] == "-" {
			k.Default, k.NoDefault = "", true
		}
		keys = append(keys, k)
	}
	return keys, nil
}
