package streams

import (
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/telemetry/tracehook"
	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/app"
	"github.com/weirstream/weir/streams/internal/runtime"
	"github.com/weirstream/weir/streams/internal/runtime/task"
)

// Config configures an [App]. ApplicationID and Brokers are required; the zero value of every other field selects a
// working default. The names in parentheses are the equivalent Kafka Streams configs.
type Config struct {
	// ApplicationID is the consumer group and the prefix of internal topics (application.id). Instances with the same ID
	// share the tasks. They must run the same topology, except during a rolling upgrade.
	ApplicationID string
	// Brokers are the host:port addresses of the bootstrap brokers (bootstrap.servers).
	Brokers []string
	// Workers is the number of processing goroutines, each with its own Kafka client (num.stream.threads). Workers in
	// excess of the task count stay idle. The default is 1; [WorkersPerCPU] selects one for each CPU.
	Workers int
	// StateDir holds local state, in one subdirectory per application ID (state.dir). Instances on the same machine need
	// different directories. The default is $XDG_DATA_HOME/weir/streams, or ~/.local/share/weir/streams.
	StateDir string
	// StateCleanupDelay is how long to keep the local state of a task that has moved to another instance
	// (state.cleanup.delay.ms). It counts from when the state was closed or the app last entered Running, whichever is
	// later. State without a changelog is always kept. The default is 10 minutes; a negative value disables cleanup.
	StateCleanupDelay time.Duration
	// CommitInterval is the time between commits (commit.interval.ms). It bounds how long results are delayed and, without
	// transactions, how much is reprocessed after a crash. By default, a worker commits as soon as it has no input, and then
	// rests for as long as that took. It commits every 100 ms while that merges most updates of its tables, and in a backlog at
	// most every second, or tenth of TransactionTimeout. Without transactions, the default is 30 s. An interval that is set is kept.
	CommitInterval time.Duration
	// MemoryBytes is the budget for the app's resident memory, from which it sizes its caches and buffers. All workers and tasks share
	// them. The default is 512 MiB. Any budget is lowered to three quarters of the memory of the container or machine, or of GOMEMLIMIT.
	// The app sets no limit for the process, so in-memory stores and the program's own data come on top.
	MemoryBytes int64
	// CacheBytes limits the uncommitted store changes that all workers together keep in memory; reaching it triggers an
	// early commit. The default is a share of MemoryBytes, 32 MiB of 512. A negative value commits after every change.
	CacheBytes int
	// RestoreBytes limits the restored state that all workers together buffer in memory before writing it to StateDir. The
	// same amount again buffers committed changes. A larger value saves rewrites on disk. The default is a share of
	// MemoryBytes, 32 MiB of 512.
	RestoreBytes int
	// Buffered is the number of records buffered per partition before fetching pauses (buffered.records.per.partition).
	// The default is 1000.
	Buffered int
	// Guarantee is the processing guarantee (processing.guarantee). Leave it unset: an app runs exactly once unless it sets
	// DisableTransactions. If the brokers, CommitInterval or ClientOptions exclude transactions, the app is refused with the remedy.
	Guarantee Guarantee
	// DisableTransactions runs the app at least once. Records may then count twice after a crash. It is safe to change this at any
	// time. With ExactlyOnceV2, it is an [ErrConfig].
	DisableTransactions bool
	// TransactionTimeout is how long a transaction may stay open before the brokers abort it
	// (transaction.timeout.ms), and thus how long a crashed instance can block read_committed consumers. It must exceed
	// both CommitInterval and the time to write the results of one record. Slow processing does not count, because it is
	// done before the transaction opens and in smaller commits. The default is 10 s; by default, brokers allow at most 15
	// minutes.
	TransactionTimeout time.Duration
	// ResetToEnd starts partitions that have no committed offset at their end instead of their start
	// (auto.offset.reset=latest). A source's ResetTo option overrides it. It never applies to repartition topics, or to
	// partitions that were added after the application first ran.
	ResetToEnd bool
	// SessionTimeout is how long the group waits for an unresponsive worker (session.timeout.ms). The default is 8 s. Up to
	// that, the other instances do not wait for one that is known to be gone: they take over at once after a stop, and on Weir's
	// broker 2 s after a crash. With a longer timeout, the tasks wait that long for a restart with the same StateDir.
	SessionTimeout time.Duration
	// LeaveOnStop always leaves the group on a graceful stop: also as its last instance, so that the app can be reset at once,
	// and with a long SessionTimeout.
	LeaveOnStop bool
	// Standbys is the number of standby replicas of each task (num.standby.replicas). Other instances keep them current
	// from the changelogs, and can take over without a full restore. For this field and the next three, the group leader's
	// values apply.
	Standbys int
	// AcceptableLag is the maximum changelog lag, in offsets, at which an instance may take over a task
	// (acceptable.recovery.lag). With more lag, the task stays where it is while a warm-up replica catches up. The default
	// is 10,000; a negative value allows no lag.
	AcceptableLag int64
	// Warmups is the maximum number of warm-up replicas across all instances (max.warmup.replicas). The default is 2.
	Warmups int
	// ProbingInterval is how long a caught-up warm-up replica waits before it requests another rebalance
	// (probing.rebalance.interval.ms). The default is 10 minutes.
	ProbingInterval time.Duration
	// StopTimeout limits the final commit of a graceful stop. The default is 30 s.
	StopTimeout time.Duration

	// IdleTime lets the last windows close. When all input of an operator has been read, and none has arrived for this long, its
	// watermark follows the wall clock. Records with older timestamps that arrive after that are late. It begins with the first record, and
	// does not count while the brokers are unreachable. The default of 0 means that only records advance time.
	IdleTime time.Duration
	// StopAtEnd makes the run bounded. The app reads its sources up to the end offsets that they have when it starts, closes all
	// windows, commits and leaves the group, and Run returns nil. All instances of the run must set it. A later run continues from
	// there, and finds records for the closed windows late. If a running app writes a source, the run starts once that has caught up.
	// A topology that reads a topic that it writes cannot be bounded.
	StopAtEnd bool
	// KeepWindowsOpen makes a run with StopAtEnd close only the windows that its records close, as a live run would. Use it for a
	// backfill that the live app continues. IdleTime has no effect on such a run.
	KeepWindowsOpen bool

	// WaitForSources makes Run wait for missing source topics instead of failing, until they exist or its context is canceled.
	// That includes the topics of global tables, and a first match for a pattern if the partition count of another topic depends
	// on it. Meanwhile the state is [Waiting], and the app logs the names once a minute. It reads a topic that it has waited
	// for from the start, even with ResetToEnd. A topic that is deleted later still fails the app.
	WaitForSources bool
	// CreateOutputs makes Run create the missing topics that the topology writes, once its other sources exist. Each gets as many
	// partitions as the largest topic that feeds it or, if the app also reads it, as the topics that it is joined with. The app's
	// user needs the ACL Create on the missing ones. A topic that exists is changed in one case only: if it has no retention.ms of its
	// own, and the default would delete a result at once, it gets retention.ms=-1.
	CreateOutputs bool
	// OutputTopics has settings for creating output topics, by name. The topics that it lists are created even without
	// CreateOutputs. A name that the topology does not write is an [ErrConfig].
	OutputTopics map[string]OutputTopic

	// Replication is the replication factor of the topics that the app creates (replication.factor). The default is the cluster's.
	Replication int16
	// ChangelogConfig overrides Kafka topic configs when changelog topics are created.
	ChangelogConfig map[string]string
	// RepartitionConfig overrides Kafka topic configs when repartition topics are created.
	RepartitionConfig map[string]string
	// MetadataMaxAge is the maximum time until a new topic that matches a pattern is discovered (metadata.max.age.ms). The
	// instance that discovers it notifies the others. The default is 5 minutes. Topics already in use are checked at least
	// every 5 s.
	MetadataMaxAge time.Duration
	// PurgeInterval is the time between deletions of processed records from repartition topics
	// (repartition.purge.interval.ms), and of expired windows from changelogs. The default is 30 s; a negative value disables
	// the purging of repartition topics.
	PurgeInterval time.Duration

	// AcceptChanges lets the app start even though its topology is incompatible with existing data. Each element is the ID
	// of one change. The UpgradeError shows the ID and the effect of accepting it, which may be to delete a changelog. An
	// ID accepts no other change, so it can stay in the program. The ID of a [Warning] dismisses that warning, and
	// that of a refusal such as table_incomplete lets the app go on.
	AcceptChanges []string

	// QueryListen is the host:port on which the instance serves its stores to the other instances, to weir streams query and
	// to the console, and also /metrics, /healthz and /readyz. With https:// before it, the listener uses TLS. If it is
	// empty, the app does not listen. Without rest.login=true in ClientProperties, anyone who can connect can read all stores.
	QueryListen string
	// QueryAdvertise is the host:port at which others reach that listener (application.server). It may start with a scheme.
	// The default is the address of QueryListen, unless that is a wildcard.
	QueryAdvertise string
	// QueryNeedsLogin keeps the stores closed if QueryListen is not a loopback address and rest.login is not true. The
	// listener then serves only health and metrics. Set it if the address is chosen for those, as in a container.
	QueryNeedsLogin bool

	// DisableReports stops the app from publishing its topology and figures, which the console and `weir streams` show. An
	// app publishes only if the topic __streams.reports exists and it may write there. It never creates that topic, and
	// never publishes keys or values of records.
	DisableReports bool

	// Engine is the storage engine of persistent stores. The default is Pebble, with a cache that follows MemoryBytes.
	Engine statestore.Engine
	// OnError decides what happens to a record that could not be deserialized, processed, serialized or produced. If it is
	// nil, the app fails. It also receives panics from user functions; a panic in OnError itself fails the app. The effects
	// that a record had in other branches before it failed remain, unless it is retried. With OnError, the app keeps the topic
	// "<ApplicationID>-weir-retries", through which delayed and replayed records return.
	OnError ErrorHandler
	// OnRestore is called when the restore of a store starts, after each batch, and when it ends or is suspended. It blocks
	// the worker's goroutine and must not call methods of the app.
	OnRestore func(e RestoreEvent)
	// OnStandby is called when a standby store starts, after each batch, and when it is promoted or closed (KIP-988). The
	// same rules apply as for OnRestore.
	OnStandby func(e StandbyEvent)
	// Retries is the maximum number of retries per record, after which Retry acts as Fail. The record's task is paused
	// during the backoff, while other tasks continue. If the record had already produced output or changed a store, the
	// worker rolls back to its last commit. The default is 10.
	Retries int
	// RetryBackoff is the backoff before the first retry. It doubles after each failure, up to 64 times its initial value.
	// The default is 100 ms.
	RetryBackoff time.Duration
	// ErrorDelay is the time until a record is redelivered after OnError returns Delay. The default is 1 minute.
	ErrorDelay time.Duration
	// DeadLetterTopic receives the records for which OnError returns DeadLetter: the original key, value and headers,
	// followed by headers that describe the failure (those of KIP-1034, and others prefixed "dlq."). A dead letter is
	// committed with its record's offset, in the same transaction if the app uses them. If it cannot be written, the app
	// fails. If OnError is set, a missing topic is created with as many partitions as the largest source. The default is
	// "dlq.<ApplicationID>".
	DeadLetterTopic string
	// OnState is called for every state transition, in order and never concurrently. Later transitions wait until it
	// returns.
	OnState func(old, now State)
	// Tracer creates a span for each record that a task processes, and for each record that is sent as its result. See
	// package tracing. If it is nil, trace headers pass through unchanged.
	Tracer Tracer
	// Logger receives the app's logs. If it is nil, warnings and errors go to slog.Default(). Use slog.DiscardHandler to
	// disable logging, except for the warning about a missing output topic.
	Logger *slog.Logger
	// ClientProperties configure TLS and authentication, with the keys of Kafka's client.properties: security.protocol,
	// sasl.* and ssl.*. For QueryListen they may also hold rest.login, rest.login.mechanisms, rest.hosts and
	// listeners.https.ssl.*. Other keys, such as bootstrap.servers, are ignored.
	ClientProperties map[string]string
	// ClientOptions are passed to every Kafka client after the app's own options, for example for TLS, SASL or a dialer.
	// Options that change group or offset handling break the app. A hook that sees records turns off the reuse of their memory.
	// The app assigns its own tasks, so kgo.ServerSideBalancer has no effect, and kgo.ShareGroup is an error.
	ClientOptions []kgo.Opt
}

// internal returns the configuration in the types of the runtime.
func (c Config) internal() app.Config {
	in := app.Config{
		ApplicationID: c.ApplicationID, Brokers: c.Brokers, Workers: c.Workers,
		StateDir: c.StateDir, StateCleanupDelay: c.StateCleanupDelay, Engine: c.Engine,
		CommitInterval: c.CommitInterval, MemoryBytes: c.MemoryBytes, CacheBytes: c.CacheBytes, RestoreBytes: c.RestoreBytes, Buffered: c.Buffered,
		Guarantee: app.Guarantee(c.Guarantee), TransactionTimeout: c.TransactionTimeout, ResetToEnd: c.ResetToEnd,
		SessionTimeout: c.SessionTimeout, LeaveOnStop: c.LeaveOnStop, StopTimeout: c.StopTimeout,
		IdleTime: c.IdleTime, StopAtEnd: c.StopAtEnd, KeepWindowsOpen: c.KeepWindowsOpen, DisableTransactions: c.DisableTransactions,
		WaitForSources: c.WaitForSources, CreateOutputs: c.CreateOutputs, OutputTopics: map[string]app.OutputTopic{},
		Standbys: c.Standbys, AcceptableLag: c.AcceptableLag, Warmups: c.Warmups, ProbingInterval: c.ProbingInterval,
		Replication: c.Replication, ChangelogConfig: c.ChangelogConfig, RepartitionConfig: c.RepartitionConfig,
		MetadataMaxAge: c.MetadataMaxAge, PurgeInterval: c.PurgeInterval, AcceptChanges: c.AcceptChanges,
		QueryListen: c.QueryListen, QueryAdvertise: c.QueryAdvertise, QueryNeedsLogin: c.QueryNeedsLogin, DisableReports: c.DisableReports,
		Retries: c.Retries, RetryBackoff: c.RetryBackoff, ErrorDelay: c.ErrorDelay, DeadLetterTopic: c.DeadLetterTopic,
		Tracer: c.Tracer, Logger: c.Logger, ClientProperties: c.ClientProperties, ClientOptions: c.ClientOptions,
	}
	for name, t := range c.OutputTopics {
		in.OutputTopics[name] = app.OutputTopic(t)
	}
	if c.OnError != nil {
		in.OnError = func(e task.ErrorEvent) task.Decision { return task.Decision(c.OnError(ErrorEvent(e))) }
	}
	if c.OnRestore != nil {
		in.OnRestore = func(e runtime.RestoreEvent) {
			// A program that has not asked for transactions was written for changelogs that do not end in a marker.
			if e.Step == runtime.RestoreEnd && e.AfterRecords > 0 && c.Guarantee != ExactlyOnceV2 {
				e.Next, e.End = e.AfterRecords, e.AfterRecords
			}
			c.OnRestore(newRestoreEvent(e))
		}
	}
	if c.OnStandby != nil {
		in.OnStandby = func(e runtime.StandbyEvent) { c.OnStandby(newStandbyEvent(e)) }
	}
	if c.OnState != nil {
		in.OnState = func(old, now app.State) { c.OnState(State(old), State(now)) }
	}
	return in
}

// OutputTopic has the settings with which an app creates an output topic; see [Config.OutputTopics].
type OutputTopic struct {
	// Partitions is the partition count. The default is described at [Config.CreateOutputs].
	Partitions int32
	// Config has Kafka topic configs, such as cleanup.policy=compact for the changes of a table. The others are the cluster's
	// defaults.
	Config map[string]string
}

// Tracer creates spans for records. It is the same type as the Tracer of packages connect and consumer. Package tracing
// implements it with OpenTelemetry, and documents its methods: StartProcess, Inject, OnProduceRecordBuffered and
// OnProduceRecordUnbuffered.
type Tracer = tracehook.Tracer

// WorkersPerCPU is the value of [Config.Workers] that runs one worker for each CPU that the process may use:
// runtime.GOMAXPROCS when [NewApp] is called, which respects a container's CPU limit.
const WorkersPerCPU = app.WorkersPerCPU

// Guarantee is the processing guarantee: [AtLeastOnce] or [ExactlyOnceV2]. It works in flags and configuration files.
type Guarantee int

// Processing guarantees.
const (
	// AtLeastOnce never loses a record, but after a failure it reprocesses the records since the last commit. As the zero value,
	// it selects the default in a [Config]; set [Config.DisableTransactions] to get it.
	AtLeastOnce = Guarantee(app.AtLeastOnce)
	// ExactlyOnceV2 commits each worker's output, state and offsets in one transaction. It is the default.
	// Consumers of the output must use read_committed. It requires Kafka 2.5 or later.
	ExactlyOnceV2 = Guarantee(app.ExactlyOnceV2)
)

// String returns Kafka's name of the guarantee: at_least_once or exactly_once_v2.
func (g Guarantee) String() string { return app.Guarantee(g).String() }

// MarshalText returns the name of the guarantee.
func (g Guarantee) MarshalText() ([]byte, error) { return app.Guarantee(g).MarshalText() }

// UnmarshalText accepts the names that String returns.
func (g *Guarantee) UnmarshalText(text []byte) error { return (*app.Guarantee)(g).UnmarshalText(text) }
