package broker

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weirstream/weir/broker/internal/commitlog"
	"github.com/weirstream/weir/broker/internal/config/groupconfig"
	"github.com/weirstream/weir/broker/internal/controller/raftstore"
	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/broker/internal/peer"
	"github.com/weirstream/weir/internal/config"
)

// settings holds a node's validated and parsed configuration.
type settings struct {
	nodeID    int32
	hasNodeID bool // nodeID was set explicitly
	clusterID string
	rack      string
	selector  string // replica.selector.class
	role      metadata.Role
	dir       string
	listeners []listener
	client    listener // the first client listener, as configured
	admin     string

	adminRequired bool // admin was set by the user, so the node does not start without it

	maxRequestBytes int32
	maxQueuedBytes  int
	sendBuffer      int
	receiveBuffer   int
	idleTimeout     time.Duration
	fetchMaxBytes   int32
	fetchSessions   int
	producerCheck   time.Duration
	readAhead       int64
	retentionCheck  time.Duration
	flushCheckpoint time.Duration
	hwCheckpoint    time.Duration

	acl         aclSettings
	cluster     clusterSettings
	interBroker interBrokerSettings
	cleaner     commitlog.CleanerOptions
	group       groupSettings
	groups      *groupconfig.Resolver
	share       shareSettings
	remote      remoteSettings
	transaction transactionSettings
	internal    commitlog.Durability // of internal topics
	// static holds the statically set configs by key. Dynamic configs in the cluster metadata override them.
	static map[string]string
	keys   *config.Set
	// unusedKeys holds the keys with the prefix of a listener that does not exist.
	unusedKeys []string
	// corrections describes the values in static that replace unusable ones.
	corrections []error
}

// clusterSettings holds the seeds and the settings for replication and failure detection.
type clusterSettings struct {
	seeds                                                             []peer.Voter // Node is -1 if only the address is configured
	session, request, lag, fetchWait, rebalanceInterval, maxClockSkew time.Duration
	fetchBytes                                                        int
	snapshotBytes                                                     int64
	controlledShutdown                                                bool
}

// groupSettings holds the settings of the group coordinator.
type groupSettings struct {
	minSession, maxSession, initialDelay time.Duration
	maxSize, metadataBytes, partitions   int32
	retention, retentionCheck            time.Duration
}

// shareSettings holds the static settings of share partitions and their coordinator.
type shareSettings struct {
	partitions                      int32 // of __share_group_state
	maxSessions, updatesPerSnapshot int
}

func readShareSettings(r *configReader) shareSettings {
	return shareSettings{
		partitions:         int32(r.int("share.coordinator.state.topic.num.partitions")),
		maxSessions:        int(r.int("group.share.max.share.sessions")),
		updatesPerSnapshot: int(r.int("share.coordinator.snapshot.update.records.per.snapshot")),
	}
}

// transactionSettings holds the settings of the transaction coordinator.
type transactionSettings struct {
	maxTimeout, abortCheck, expiration, expireCheck time.Duration
	partitions                                      int32
}

// parseSettings validates values against the broker configs and converts them to settings. Its errors are shown to
// users: each names the config and says what to do. dir takes the place of log.dirs, unless it is "".
func parseSettings(keys *config.Set, values map[string]string, dir string) (settings, error) {
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(values)) {
		errs = append(errs, keys.Check(name, values[name]))
	}
	values, corrections := groupconfig.Correct(values)
	r := &configReader{keys: keys, scopes: config.Scopes{Static: values}}
	s := settings{
		nodeID:    int32(r.int("node.id")),
		clusterID: r.text("cluster.id"),
		rack:      r.text("broker.rack"),
		selector:  r.text("replica.selector.class"),
		dir:       cmp.Or(dir, r.firstOf("log.dirs", "log.dir")),
		admin:     r.text("weir.admin.listener"),

		maxRequestBytes: int32(r.int("socket.request.max.bytes")),
		maxQueuedBytes:  int(r.int("queued.max.request.bytes")),
		sendBuffer:      int(r.int("socket.send.buffer.bytes")),
		receiveBuffer:   int(r.int("socket.receive.buffer.bytes")),
		idleTimeout:     r.millis("connections.max.idle.ms"),
		fetchMaxBytes:   int32(r.int("fetch.max.bytes")),
		fetchSessions:   int(r.int("max.incremental.fetch.session.cache.slots")),
		producerCheck:   r.millis("producer.id.expiration.check.interval.ms"),
		readAhead:       r.int("weir.read.ahead.bytes"),
		retentionCheck:  r.millis("log.retention.check.interval.ms"),
		flushCheckpoint: r.millis("log.flush.offset.checkpoint.interval.ms"),
		hwCheckpoint:    r.millis("replica.high.watermark.checkpoint.interval.ms"),
		cleaner:         cleanerOptions(r),
		acl:             readACLSettings(r),
		groups:          groupconfig.NewResolver(values),
		share:           readShareSettings(r),
		corrections:     corrections,
		group: groupSettings{
			minSession:     r.millis("group.min.session.timeout.ms"),
			maxSession:     r.millis("group.max.session.timeout.ms"),
			initialDelay:   r.millis("group.initial.rebalance.delay.ms"),
			maxSize:        int32(r.int("group.max.size")),
			metadataBytes:  int32(r.int("offset.metadata.max.bytes")),
			partitions:     int32(r.int("offsets.topic.num.partitions")),
			retention:      time.Duration(r.int("offsets.retention.minutes")) * time.Minute,
			retentionCheck: r.millis("offsets.retention.check.interval.ms"),
		},
		transaction: transactionSettings{
			maxTimeout:  r.millis("transaction.max.timeout.ms"),
			abortCheck:  r.millis("transaction.abort.timed.out.transaction.cleanup.interval.ms"),
			expiration:  r.millis("transactional.id.expiration.ms"),
			expireCheck: r.millis("transaction.remove.expired.transaction.cleanup.interval.ms"),
			partitions:  int32(r.int("transaction.state.log.num.partitions")),
		},
		cluster: clusterSettings{
			session:            r.millis("broker.session.timeout.ms"),
			request:            r.millis("request.timeout.ms"),
			maxClockSkew:       r.millis("weir.clock.skew.max.ms"),
			lag:                r.millis("replica.lag.time.max.ms"),
			fetchWait:          r.millis("replica.fetch.wait.max.ms"),
			fetchBytes:         int(r.int("replica.fetch.response.max.bytes")),
			snapshotBytes:      r.int("metadata.log.max.record.bytes.between.snapshots"),
			controlledShutdown: r.bool("controlled.shutdown.enable"),
		},
		hasNodeID: values["node.id"]+values["broker.id"] != "",
		internal:  commitlog.Fsync,
		static:    values,
		keys:      keys,
	}
	if r.bool("auto.leader.rebalance.enable") {
		s.cluster.rebalanceInterval = time.Duration(min(r.int("leader.imbalance.check.interval.seconds"), 1<<32)) * time.Second
	}
	if strings.EqualFold(r.text("weir.internal.durability"), "pagecache") {
		s.internal = commitlog.PageCache
	}
	if id := r.text("broker.id"); id != "" && values["node.id"] == "" {
		s.nodeID = int32(r.int("broker.id"))
	}
	var roleErr error
	s.role, roleErr = readRole(r)
	errs = append(errs, roleErr, s.readListeners(r), s.readSeeds(r), s.checkDir(r), s.checkSeedsOfRole(), s.checkVoters(), s.checkPolicies(r), s.readRemote(r))
	return s, errors.Join(append(errs, s.checkSASL())...)
}

// cleanerOptions reads the log cleaner's configs.
func cleanerOptions(r *configReader) commitlog.CleanerOptions {
	return commitlog.CleanerOptions{
		Disabled:       !r.bool("log.cleaner.enable"),
		Interval:       r.millis("log.cleaner.backoff.ms"),
		MapBytes:       r.int("log.cleaner.dedupe.buffer.size"),
		MapLoad:        r.float("log.cleaner.io.buffer.load.factor"),
		BytesPerSecond: r.float("log.cleaner.io.max.bytes.per.second"),
	}
}

func (s *settings) checkDir(r *configReader) error {
	switch {
	case s.dir == "":
		return &config.ValueError{Key: "log.dirs", Reason: "specify the data directory"}
	case strings.Contains(r.firstOf("log.dirs", "log.dir"), ","):
		return &config.ValueError{Key: "log.dirs", Value: s.dir, Reason: "only one directory per node is supported"}
	}
	return nil
}

// checkPolicies refuses the classes with which a secured Kafka limits what its users may do. An open broker only warns about
// them, because earlier versions started with them.
func (s *settings) checkPolicies(r *configReader) error {
	if !s.acl.enabled && !slices.ContainsFunc(s.listeners, func(l listener) bool { return l.protocol != "PLAINTEXT" }) {
		return nil
	}
	var errs []error
	for _, key := range []string{"create.topic.policy.class.name", "alter.config.policy.class.name"} {
		if class := r.text(key); class != "" {
			errs = append(errs, &config.ValueError{
				Key: key, Value: class,
				Reason: "Java classes cannot be loaded, so the policy would not be enforced; remove it, and limit Create and AlterConfigs with ACLs",
			})
		}
	}
	return errors.Join(errs...)
}

// explainKafkaDir adds advice on SCRAM users to the refusal of a directory that kafka-storage may have formatted.
func (s *settings) explainKafkaDir(err error) error {
	foreign := errors.Is(err, commitlog.ErrForeign) || errors.Is(err, raftstore.ErrForeign)
	if !foreign || !slices.ContainsFunc(s.listeners, listener.usesSASL) {
		return err
	}
	return fmt.Errorf("%w; Weir needs no kafka-storage format: put the values of --add-scram into %s", err, initialUsersKey)
}

// checkVoters refuses a number of voters in the properties, where it would have no effect.
func (s *settings) checkVoters() error {
	const key = "weir.quorum.voters"
	if value, set := s.static[key]; set && value != "3" {
		return &config.ValueError{Key: key, Value: value, Reason: "all brokers must agree on it; remove it, and run weir cluster voters " + value}
	}
	return nil
}

// readSeeds reads the nodes that an empty node contacts to discover its cluster.
func (s *settings) readSeeds(r *configReader) error {
	const voters, servers = "controller.quorum.voters", "controller.quorum.bootstrap.servers"
	for _, voter := range config.SplitList(r.text(voters)) {
		text, address, ok := strings.Cut(voter, "@")
		id, err := strconv.ParseInt(text, 10, 32)
		if !ok || err != nil || checkAddress(address) != nil {
			return &config.ValueError{Key: voters, Value: voter, Reason: "want id@host:port"}
		}
		s.cluster.seeds = append(s.cluster.seeds, peer.Voter{Node: int32(id), Address: address})
	}
	if len(s.cluster.seeds) > 1 && !s.hasNodeID {
		return &config.ValueError{Key: "node.id", Reason: "is required with several voters: it identifies this node in " + voters}
	}
	for _, address := range config.SplitList(r.text(servers)) {
		if checkAddress(address) != nil {
			return &config.ValueError{Key: servers, Value: address, Reason: "want host:port"}
		}
		if !slices.ContainsFunc(s.cluster.seeds, func(v peer.Voter) bool { return v.Address == address }) {
			s.cluster.seeds = append(s.cluster.seeds, peer.Voter{Node: -1, Address: address})
		}
	}
	return nil
}

func checkAddress(address string) error {
	_, port, err := net.SplitHostPort(address)
	if err == nil {
		_, err = strconv.ParseUint(port, 10, 16)
	}
	return err
}

// configReader reads typed config values. It returns the default if a value is unset or invalid.
type configReader struct {
	keys   *config.Set
	scopes config.Scopes
}

func (r *configReader) text(name string) string {
	key, known := r.keys.Key(name)
	if !known {
		panic("bug: no such broker key: " + name)
	}
	effective := key.Candidates(r.scopes)[0]
	if effective.Source == config.SourceDefault || key.Check(effective.Value) != nil {
		return key.Default
	}
	return strings.TrimSpace(effective.Value)
}

// int returns 0 for a key that is unset and has no default.
func (r *configReader) int(name string) int64 {
	n, _ := strconv.ParseInt(r.text(name), 10, 64)
	return n
}

func (r *configReader) float(name string) float64 {
	n, _ := strconv.ParseFloat(r.text(name), 64)
	return n
}

func (r *configReader) bool(name string) bool { return strings.EqualFold(r.text(name), "true") }

func (r *configReader) millis(name string) time.Duration { return millis(r.int(name)) }

// millis converts n milliseconds to a Duration, saturating on overflow.
func millis(n int64) time.Duration {
	if n > int64(time.Duration(1<<63-1)/time.Millisecond) {
		return time.Duration(1<<63 - 1)
	}
	return time.Duration(n) * time.Millisecond
}

func (r *configReader) firstOf(names ...string) string {
	for _, name := range names {
		if v := r.text(name); v != "" {
			return v
		}
	}
	return ""
}
