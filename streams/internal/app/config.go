package app

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/dlqheaders"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/runtime"
	"github.com/weirstream/weir/streams/internal/runtime/task"
)

// ErrConfig means that a [Config] cannot work; the text names the field.
var ErrConfig = errors.New("bad streams configuration")

// Config is what an [App] needs to know. ApplicationID and Brokers are
// required; the zero value of every other field is a working default.
type Config struct {
	// ApplicationID is the consumer group and the prefix of internal topics.
	// Apps with the same id share the work, and must have the same topology but for
	// the time of a deploy.
	ApplicationID string
	// Brokers are host:port addresses to start from.
	Brokers []string
	// Workers is how many goroutines process, each with a client of its own. 0
	// is 1. More than there are tasks is no use.
	Workers int
	// StateDir is where state is kept, one folder for each application id. Empty
	// is $XDG_DATA_HOME/weir/streams, or ~/.local/share/weir/streams. Two apps
	// with the same id need different folders on one machine.
	StateDir string
	// StateCleanupDelay is how long the state of a task that runs elsewhere stays in
	// the folder, counted from when the app last had it open and from when it began
	// to run. State without a changelog always stays. 0 is 10 min; below 0 deletes
	// nothing.
	StateCleanupDelay time.Duration
	// CommitInterval is the time between commits, and so how late results may be,
	// and at least once how much is repeated after a crash. 0 is 30 s, and 100 ms
	// with ExactlyOnceV2.
	CommitInterval time.Duration
	// CacheBytes is how much of uncommitted changes all workers together keep in
	// memory before they commit early. 0 is 10 MiB; below 0 commits after every
	// change.
	CacheBytes int
	// RestoreBytes is how much all workers together keep in memory of state that they
	// restore, and as much of what they have committed, before it goes to the state
	// folder. With more of it less is written twice. 0 is 64 MiB.
	RestoreBytes int
	// Buffered is how many records of a partition wait in memory before its
	// fetching pauses. 0 is 1000.
	Buffered int
	// Guarantee says how often a record takes effect. The zero value is
	// AtLeastOnce.
	Guarantee Guarantee
	// TransactionTimeout is how long a transaction of ExactlyOnceV2 may be open
	// before the brokers abort it, and so how long readers may wait for one of an
	// app that is gone. 0 is 10 s. It has to be longer than CommitInterval and
	// than it takes to write the results of one record: slow work is done before its
	// transaction opens, and in smaller commits. Brokers allow 15 minutes at most by default.
	TransactionTimeout time.Duration
	// ResetToEnd starts partitions without a commit at their end, not at their start.
	// ResetTo of a source wins over it, and repartition topics are never passed over.
	// Nor are partitions that are added after the application first ran.
	ResetToEnd bool
	// SessionTimeout is how long the group waits for a worker that is gone. 0 is
	// 45 s. An app that comes back sooner with its state folder takes its tasks
	// over at once.
	SessionTimeout time.Duration
	// LeaveOnStop leaves the group at a graceful stop, so that other instances
	// take over at once. Otherwise the tasks wait for the restart, for as long as
	// the session timeout.
	LeaveOnStop bool
	// Standbys is how many copies of the state of every task other instances keep,
	// to take over without a restore. They follow the changelogs into state folders
	// of their own. This and the next three fields are those of the instance that
	// leads the group.
	Standbys int
	// AcceptableLag is how many offsets of its changelogs a copy may lack for its
	// instance to take a task over. A task whose state is further behind there stays
	// where it is, while the new place warms up. 0 is 10,000; below 0 is none.
	AcceptableLag int64
	// Warmups is how many tasks may warm up at a time, in all instances. 0 is 2.
	Warmups int
	// ProbingInterval is how long a warm-up that has caught up waits before it asks
	// for its task again. 0 is 10 min.
	ProbingInterval time.Duration
	// StopTimeout is how long the last commit of a graceful stop may take. 0 is
	// 30 s.
	StopTimeout time.Duration

	// Replication is the replication factor of internal topics. 0 is the default
	// of the cluster.
	Replication int16
	// ChangelogConfig and RepartitionConfig override the configuration of
	// internal topics when they are created, under Kafka's keys.
	ChangelogConfig   map[string]string
	RepartitionConfig map[string]string
	// MetadataMaxAge is how long a topic that appears may go unnoticed
	// where a pattern reads it (metadata.max.age.ms). An instance that notices tells
	// the others. 0 is 5 min. Topics in use are checked at least every 5 s.
	MetadataMaxAge time.Duration
	// PurgeInterval is the time between deletions of processed records from
	// repartition topics. 0 is 30 s; below 0 never deletes.
	PurgeInterval time.Duration

	// AcceptChanges lets the app start although its topology does not fit the data of
	// the previous one. Each element is the ID of one change, as the refusal prints it
	// together with what accepting does: some changes delete a changelog. An ID accepts
	// no other change, so it can stay in the program.
	AcceptChanges []string

	// Engine keeps persistent stores. Nil is Pebble.
	Engine statestore.Engine
	// OnError decides about records that could not be read, processed, written or
	// sent. Nil fails. A panic in a lambda comes here too; one in the handler fails.
	// Of a record that was processed in part when it failed, that part counts,
	// unless it is tried again.
	OnError task.ErrorHandler
	// OnRestore is told of every restore of a store: where it begins, each batch of
	// records, and its end or that it was suspended. It is called from the goroutine
	// of the worker, which waits for it, and must not call methods of the app.
	OnRestore func(e runtime.RestoreEvent)
	// OnStandby is told of every copy of a store that the app keeps for others
	// (KIP-988): where it begins, each batch of records, and that it ended, because it
	// became the task itself or closed. It is called as OnRestore is.
	OnStandby func(e runtime.StandbyEvent)
	// Retries is how often a record is tried again at most, after which Retry is
	// the same as Fail. 0 is 10. While a record waits its task stands still and
	// other tasks go on. A record that had sent or stored something before it failed
	// takes the worker back to its last commit.
	Retries int
	// RetryBackoff is the wait before a record is tried again. It doubles with each
	// failure, up to 64 times as much. 0 is 100 ms.
	RetryBackoff time.Duration
	// ErrorDelay is how long a record is away that OnError answers Delay for. 0 is 1 min.
	ErrorDelay time.Duration
	// DeadLetterTopic is where records go that OnError answers DeadLetter for:
	// key, value and headers as they came, and behind them headers that say what
	// failed (KIP-1034, and more under names that begin with "dlq."). A letter counts
	// when the progress past its record does: exactly once, both are one transaction.
	// If it cannot be written the app fails. Empty is "dlq." and the application id.
	// If there is an OnError, a missing topic is created, with as many partitions
	// as the largest source.
	DeadLetterTopic string
	// OnState is told of every change of the app's state, in order, from one
	// goroutine; while it runs, later changes wait.
	OnState func(old, now State)
	// Logger is where the app logs. Nil sends warnings and errors to slog.Default(); slog.DiscardHandler silences it.
	Logger *slog.Logger
	// ClientProperties say how to reach a Kafka that asks for TLS or a login, as the
	// client.properties of Kafka's own tools do: security.protocol, sasl.* and ssl.*.
	// Others, such as bootstrap.servers, have no effect.
	ClientProperties map[string]string
	// ClientOptions are given to every Kafka client after the app's own options:
	// TLS, SASL, a dialer. Those that change group or offsets break the app.
	ClientOptions []kgo.Opt
}

// withDefaults checks the configuration and fills what is zero.
func (c Config) withDefaults() (Config, error) {
	bad := func(field, why string) (Config, error) {
		return Config{}, fmt.Errorf("%w: %s %s", ErrConfig, field, why)
	}
	c.DeadLetterTopic = cmp.Or(c.DeadLetterTopic, dlqheaders.Topic(c.ApplicationID))
	if field, why := c.badName(); field != "" {
		return bad(field, why)
	}
	switch {
	case len(c.Brokers) == 0:
		return bad("Brokers", "is empty")
	case c.Guarantee != AtLeastOnce && c.Guarantee != ExactlyOnceV2:
		return bad("Guarantee", "is unknown")
	case c.Workers < 0, c.Standbys < 0, c.Warmups < 0, c.ProbingInterval < 0, c.MetadataMaxAge < 0:
		return bad("Workers, Standbys, Warmups, ProbingInterval and MetadataMaxAge", "must not be negative")
	case c.Buffered < 0, c.RestoreBytes < 0, c.CommitInterval < 0, c.SessionTimeout < 0, c.StopTimeout < 0, c.TransactionTimeout < 0, c.Retries < 0, c.RetryBackoff < 0, c.ErrorDelay < 0:
		return bad("Buffered, RestoreBytes, CommitInterval, SessionTimeout, StopTimeout, TransactionTimeout, Retries, RetryBackoff and ErrorDelay", "must not be negative")
	}
	interval := 30 * time.Second
	if c.Guarantee == ExactlyOnceV2 {
		interval = 100 * time.Millisecond
	}
	c.CommitInterval = cmp.Or(c.CommitInterval, interval)
	c.TransactionTimeout = cmp.Or(c.TransactionTimeout, 10*time.Second)
	if c.Guarantee == ExactlyOnceV2 && c.TransactionTimeout <= c.CommitInterval {
		return bad("TransactionTimeout", fmt.Sprintf("is %s, and transactions take a CommitInterval of %s", c.TransactionTimeout, c.CommitInterval))
	}
	reach, err := kafka.FromProperties(c.ClientProperties, func(name string) ([]byte, error) { return env.ReadFile(env.Real().FS, name) })
	if err != nil {
		return bad("ClientProperties", err.Error())
	}
	c.ClientOptions = slices.Concat(reach.Options, c.ClientOptions)
	if c.StateDir == "" {
		dir, err := dataDir()
		if err != nil {
			return bad("StateDir", err.Error())
		}
		c.StateDir = dir
	}
	return c.filled(), nil
}

// filled returns the configuration with defaults in the fields that are zero, where those follow from nothing else.
func (c Config) filled() Config {
	c.Workers = cmp.Or(c.Workers, 1)
	c.CacheBytes = cmp.Or(c.CacheBytes, 10<<20)
	c.RestoreBytes = cmp.Or(c.RestoreBytes, 64<<20)
	c.Buffered = cmp.Or(c.Buffered, 1000)
	c.SessionTimeout = cmp.Or(c.SessionTimeout, 45*time.Second)
	c.StopTimeout = cmp.Or(c.StopTimeout, 30*time.Second)
	c.AcceptableLag = max(0, cmp.Or(c.AcceptableLag, 10_000))
	c.Warmups = cmp.Or(c.Warmups, 2)
	c.StateCleanupDelay = cmp.Or(c.StateCleanupDelay, 10*time.Minute)
	c.ProbingInterval = cmp.Or(c.ProbingInterval, 10*time.Minute)
	c.Retries = cmp.Or(c.Retries, 10)
	c.RetryBackoff = cmp.Or(c.RetryBackoff, 100*time.Millisecond)
	c.ErrorDelay = cmp.Or(c.ErrorDelay, time.Minute)
	c.Replication = cmp.Or(c.Replication, -1)
	c.MetadataMaxAge = cmp.Or(c.MetadataMaxAge, 5*time.Minute)
	c.PurgeInterval = cmp.Or(c.PurgeInterval, 30*time.Second)
	if c.Engine == nil {
		c.Engine = defaultEngine()
	}
	if c.Logger == nil {
		c.Logger = slog.New(warnings{slog.Default().Handler()})
	}
	return c
}

// badName returns the field that names something in a way that Kafka does not
// allow, and why.
func (c Config) badName() (field, why string) {
	if c.ApplicationID == "" {
		return "ApplicationID", "is empty"
	}
	if err := graph.Legal(c.ApplicationID); err != nil {
		return "ApplicationID", err.Error()
	}
	if err := graph.Legal(c.DeadLetterTopic); err != nil {
		return "DeadLetterTopic", err.Error()
	}
	return "", ""
}

// dataDir is the folder for the data of programs, never a temporary one.
func dataDir() (string, error) {
	if dir := os.Getenv("XDG_DATA_HOME"); filepath.IsAbs(dir) {
		return filepath.Join(dir, "weir", "streams"), nil
	}
	home, err := os.UserHomeDir()
	if err != nil {
		return "", errors.New("is empty and there is no home directory to keep state in")
	}
	return filepath.Join(home, ".local", "share", "weir", "streams"), nil
}
