package worker

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/internal/client"
	"github.com/weirstream/weir/internal/config"
	"github.com/weirstream/weir/internal/kafka"
)

// Keys are those of Kafka Connect's worker.properties that a worker reads itself. See findProperty for the others.
func Keys() []config.Key {
	positive := new(int64(1))
	ignored := func(name string, t config.Type, why string) config.Key {
		return config.Key{Name: name, Type: t, NoDefault: true, Ignored: why}
	}
	return []config.Key{
		{Name: "bootstrap.servers", Type: config.List, Default: "127.0.0.1:9092", Doc: "Brokers to start from, host:port."},
		{Name: "client.id", Type: config.String, Default: "weir-connect", Doc: "Name of the worker's clients in the logs of the brokers."},
		{Name: "group.id", Type: config.String, Default: "weir-connect", Doc: "Name of the cluster of workers; those that have the same share the connectors."},
		{Name: "config.storage.topic", Type: config.String, Default: "connect-configs", Doc: "Topic that holds the configurations of connectors."},
		{Name: "offset.storage.topic", Type: config.String, Default: "connect-offsets", Doc: "Topic that holds the offsets of sources."},
		{Name: "status.storage.topic", Type: config.String, Default: "connect-status", Doc: "Topic that holds the statuses of connectors and tasks."},
		{Name: "config.storage.replication.factor", Type: config.Short, Default: "3", Doc: "Replicas of that topic, at most one for each broker."},
		{Name: "offset.storage.replication.factor", Type: config.Short, Default: "3", Doc: "Replicas of that topic, at most one for each broker."},
		{Name: "status.storage.replication.factor", Type: config.Short, Default: "3", Doc: "Replicas of that topic, at most one for each broker."},
		{Name: "offset.storage.partitions", Type: config.Int, Default: "25", Min: positive, Doc: "Partitions of that topic when it is created."},
		{Name: "status.storage.partitions", Type: config.Int, Default: "5", Min: positive, Doc: "Partitions of that topic when it is created."},
		{Name: "key.converter", Type: config.Class, Default: "org.apache.kafka.connect.json.JsonConverter", Doc: "How keys are written, where a connector does not say."},
		{Name: "value.converter", Type: config.Class, Default: "org.apache.kafka.connect.json.JsonConverter", Doc: "How values are written, where a connector does not say."},
		{Name: "header.converter", Type: config.Class, Default: "org.apache.kafka.connect.storage.SimpleHeaderConverter", Doc: "How headers are written, where a connector does not say."},
		{Name: "listeners", Type: config.List, Default: "http://127.0.0.1:8083", Doc: "Where the REST API listens. It has no log-in: whoever reaches it can run connectors."},
		{Name: "rest.hosts", Type: config.List, NoDefault: true, Doc: "Further host names under which the REST API is reached, * for all. Others are refused on loopback, and on any listener once this is set."},
		{Name: "rest.advertised.host.name", Type: config.String, NoDefault: true, Doc: "Name of the worker for people and other workers; the listener's host if it is empty."},
		{Name: "rest.advertised.port", Type: config.Int, NoDefault: true, Doc: "Port of the worker for people and other workers; the listener's if it is empty."},
		{Name: "session.timeout.ms", Type: config.Int, Default: "6000", Min: positive, Doc: "How long a worker may be silent until others take over its tasks."},
		{Name: "heartbeat.interval.ms", Type: config.Int, Default: "1000", Min: positive, Doc: "How often a worker tells that it is there."},
		{Name: "rebalance.timeout.ms", Type: config.Int, Default: "60000", Min: positive, Doc: "How long workers wait for one another when one comes or goes."},
		{Name: "offset.flush.interval.ms", Type: config.Long, Default: "60000", Min: positive, Doc: "Interval of transactions with transaction.boundary=interval."},
		{Name: "task.shutdown.graceful.timeout.ms", Type: config.Long, Default: "5000", Min: positive, Doc: "How long a task may take to stop."},
		{Name: "topic.creation.enable", Type: config.Bool, Default: "true", Doc: "Whether sources may create topics by their topic.creation keys."},
		{Name: "topic.tracking.enable", Type: config.Bool, Default: "true", Doc: "Whether the topics that connectors use are remembered."},
		{Name: "topic.tracking.allow.reset", Type: config.Bool, Default: "true", Doc: "Whether users may make the worker forget them."},
		{Name: "config.providers", Type: config.List, NoDefault: true, Doc: "Names of the providers that fill references into configurations."},
		{Name: "connectors.file.paths", Type: config.List, NoDefault: true, Doc: "Folders that the file connectors may use; needed when the REST API is not on loopback."},
		{Name: "access.control.allow.origin", Type: config.String, NoDefault: true, Doc: "Web pages that may call the REST API, * for all."},
		{Name: "access.control.allow.methods", Type: config.String, NoDefault: true, Doc: "Methods that they may use."},
		{
			Name: "response.http.headers.config", Type: config.String, NoDefault: true,
			Doc: "Headers for the responses of the REST API, as in: add X-Frame-Options: DENY, setDate Expires: 60000.",
		},
		{
			Name: overridePolicy, Type: config.String, Default: "All", Refuse: refusePolicy,
			Doc: "Which client properties connectors may override: All, None, Principal (those of the login) or Allowlist.",
		},
		{Name: overrideAllowlist, Type: config.List, NoDefault: true, Doc: "The client properties that the policy Allowlist allows."},
		{
			Name: "offset.storage.file.filename", Type: config.String, NoDefault: true, Doc: "File with the offsets of a standalone worker.",
			Ignored: "offsets are in a topic; carry them over with PATCH /connectors/NAME/offsets while the connector is stopped",
		},
		ignored("exactly.once.source.support", config.String, "sources always run in transactions"),
		ignored("scheduled.rebalance.max.delay.ms", config.Int, "the tasks of a lost worker move after session.timeout.ms"),
		ignored("plugin.path", config.List, "connectors are in the program"),
		ignored("plugin.discovery", config.String, "connectors are in the program"),
		ignored("connect.protocol", config.String, "workers find their tasks by themselves"),
		ignored("worker.sync.timeout.ms", config.Int, "workers find their tasks by themselves"),
		ignored("worker.unsync.backoff.ms", config.Int, "workers find their tasks by themselves"),
		ignored("offset.flush.timeout.ms", config.Long, "offsets are in the transaction of their records"),
		ignored("inter.worker.key.ttl.ms", config.Int, "workers talk through topics alone"),
	}
}

// Settings are a worker's properties, checked.
type Settings struct {
	values   map[string]string // as they were given
	resolved map[string]config.Value
	keys     *config.Set
}

// NewSettings checks properties. Those that nobody reads are warnings: they may be for
// plugins that run elsewhere.
func NewSettings(origin string, properties map[string]string) (s *Settings, warnings []string, err error) {
	keys, err := config.NewSet(Keys()...)
	if err != nil {
		return nil, nil, err
	}
	own, warnings, refused := checkProperties(origin, properties)
	resolved, more, err := keys.Resolve(config.Layer{Origin: origin, Values: own, Lax: true})
	return &Settings{values: properties, resolved: resolved, keys: keys}, append(warnings, more...), errors.Join(refused, err)
}

// Get returns a value, or the default of its key.
func (s *Settings) Get(name string) string {
	if v, ok := s.resolved[name]; ok {
		return v.Text
	}
	k, ok := s.keys.Key(name)
	if !ok {
		return ""
	}
	return k.Default
}

// List returns the items of a value.
func (s *Settings) List(name string) []string { return config.SplitList(s.Get(name)) }
func (s *Settings) flag(name string) bool     { return strings.EqualFold(s.Get(name), "true") }

func (s *Settings) number(name string) int64 {
	return parseNumber(s.Get(name))
}

func (s *Settings) duration(name string) time.Duration {
	return time.Duration(s.number(name)) * time.Millisecond
}

// cluster returns the Kafka of the worker, for clients of one kind.
func (s *Settings) cluster(kind string, more map[string]string, read func(string) ([]byte, error)) (kafka.Cluster, error) {
	properties := s.client(kind, more)
	cluster, err := kafka.FromProperties(properties, read)
	cluster.Options = append(cluster.Options, properties.CommonOptions()...)
	return cluster, err
}

// client returns the properties of clients of one kind: those such as producer.sasl.jaas.config
// count before those without the prefix, and those of a connector before both.
func (s *Settings) client(kind string, more map[string]string) client.Properties {
	all := client.Properties{"bootstrap.servers": s.Get("bootstrap.servers"), "client.id": s.Get("client.id")}
	for _, k := range slices.Concat(client.Common(), client.Security()) {
		if value, set := s.values[k.Name]; set {
			all[k.Name] = value
		}
	}
	for name, value := range s.values {
		if rest, ok := strings.CutPrefix(name, kind+"."); ok {
			all[rest] = value
		}
	}
	for name, value := range more {
		if rest, ok := strings.CutPrefix(name, kind+".override."); ok {
			all[rest] = value
		}
	}
	return all
}
