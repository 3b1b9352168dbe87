package consumer

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/consumer/internal/flow"
	"github.com/weirstream/weir/internal/dlqheaders"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/topicname"
)

// ErrConfig means that a [Config] cannot work; the text names the field.
var ErrConfig = errors.New("bad consumer configuration")

// Order says which records are handled one after another.
type Order int

// The orders.
const (
	// PerKey handles records with the same key in the order in which they were written. One that fails is
	// tried again while those behind it wait; records with other keys, and those without one, go on.
	PerKey Order = iota
	// PerPartition handles one record of a partition at a time.
	PerPartition
	// Unordered handles records as they come. One that fails waits in the delay topics, and nothing waits for
	// it. Where there are none it waits in memory.
	Unordered
)

// Config is what a consumer needs to know. Brokers, Group and Topics are required; the zero value of every
// other field is a working default.
type Config struct {
	// Brokers are host:port addresses to start from.
	Brokers []string
	// Group is the consumer group. Its members share the partitions, and each record goes to one of them.
	Group string
	// Topics are read by the group. They have to exist.
	Topics []string

	// Order says which records are handled one after another. The zero value is PerKey.
	Order Order
	// Workers is how many handlers run at a time. 0 is 16.
	Workers int
	// Retries are the waits before a record that failed is retried; there is one more attempt than waits. Nil is
	// 1 s, 10 s and 1 min; an empty slice means one attempt. Attempts and waits survive restarts and rebalances.
	//
	// A record that has used its attempts is a dead letter if a record that began after it has succeeded. Without that
	// evidence at most 10 in a row are. Further ones are retried until some record succeeds, so that an outage does not
	// empty a topic into the dead letters; see [Stats.Suspended].
	Retries []time.Duration
	// HandlerTimeout ends the context of an attempt, middleware included, after this time. 0 disables it. The
	// handler's result still decides: an error is a failed attempt, and nil is a success. A handler that ignores
	// its context keeps its worker, and the records that must follow it wait until it returns.
	HandlerTimeout time.Duration
	// Middleware wraps the handler. The first one is the outermost.
	Middleware []Middleware
	// ExactlyOnce makes what handlers write to their Output, retries, dead letters and progress one transaction.
	// Whoever reads them has to read only what is committed. What a handler does elsewhere may happen again.
	ExactlyOnce bool
	// ResetToEnd starts partitions that the group never read at their end, not at their start.
	ResetToEnd bool

	// MaxRecords is how many records that are not done are in memory at a time. 0 is 200,000.
	MaxRecords int
	// MaxBytes is how much memory they take, roughly, with the outputs that have not arrived. The client may have fetched
	// as much again. 0 is 64 MiB.
	MaxBytes int
	// CommitInterval is the time between commits of progress, and with ExactlyOnce how late outputs may be. 0 is
	// 1 s, and 100 ms with ExactlyOnce.
	CommitInterval time.Duration
	// SessionTimeout is how long the group waits for a member that is gone. 0 is 45 s.
	SessionTimeout time.Duration
	// StopTimeout is how long handlers may take to finish when the consumer stops or gives a partition to another
	// member. Then their contexts end, and their records come again. 0 is 30 s.
	StopTimeout time.Duration

	// Logger is where the consumer tells of records that fail, handlers that hang and the like. Nil is
	// slog.Default().
	Logger *slog.Logger
	// ClientProperties say how to reach a Kafka that asks for TLS or a login, as the client.properties of Kafka's
	// own tools do: security.protocol, sasl.* and ssl.*. Others have no effect.
	ClientProperties map[string]string
	// ClientOptions are given to every client after the consumer's own options: TLS, SASL, a dialer. Those that
	// change group or offsets break the consumer.
	ClientOptions []kgo.Opt
}

// withDefaults checks the configuration and fills what is zero.
func (c Config) withDefaults() (Config, error) {
	bad := func(field, why string) (Config, error) {
		return Config{}, fmt.Errorf("%w: %s %s", ErrConfig, field, why)
	}
	switch {
	case len(c.Brokers) == 0:
		return bad("Brokers", "is empty")
	case c.Group == "":
		return bad("Group", "is empty")
	case len(c.Topics) == 0:
		return bad("Topics", "is empty")
	case c.Order < PerKey || c.Order > Unordered:
		return bad("Order", "is unknown")
	case c.Workers < 0, c.MaxRecords < 0, c.MaxBytes < 0, c.CommitInterval < 0, c.SessionTimeout < 0, c.StopTimeout < 0:
		return bad("Workers, MaxRecords, MaxBytes, CommitInterval, SessionTimeout and StopTimeout", "must not be negative")
	case slices.ContainsFunc(c.Retries, func(d time.Duration) bool { return d < 0 }), c.HandlerTimeout < 0:
		return bad("Retries and HandlerTimeout", "must not be negative")
	}
	for _, own := range []string{dlqheaders.RetryTopic(c.Group), dlqheaders.Topic(c.Group)} {
		if slices.Contains(c.Topics, own) {
			return bad("Topics", fmt.Sprintf("has %s, which the consumer writes itself", own))
		}
		if err := topicname.Check(own); err != nil {
			return bad("Group", "must be usable in topic names: "+err.Error())
		}
	}
	reach, err := kafka.FromProperties(c.ClientProperties, func(name string) ([]byte, error) { return env.ReadFile(env.Real().FS, name) })
	if err != nil {
		return bad("ClientProperties", err.Error())
	}
	c.ClientOptions = slices.Concat(reach.Options, c.ClientOptions)
	c.Topics = slices.Compact(slices.Sorted(slices.Values(c.Topics)))
	interval := time.Second
	if c.ExactlyOnce {
		interval = 100 * time.Millisecond
	}
	if c.Retries == nil {
		c.Retries = []time.Duration{time.Second, 10 * time.Second, time.Minute}
	}
	c.Workers = cmp.Or(c.Workers, 16)
	c.MaxRecords = cmp.Or(c.MaxRecords, 200_000)
	c.MaxBytes = cmp.Or(c.MaxBytes, 64<<20)
	c.CommitInterval = cmp.Or(c.CommitInterval, interval)
	c.SessionTimeout = cmp.Or(c.SessionTimeout, 45*time.Second)
	c.StopTimeout = cmp.Or(c.StopTimeout, 30*time.Second)
	if c.Logger == nil {
		c.Logger = slog.Default() // warnings have to be seen by those who did not think of them
	}
	return c, nil
}

// order is the order as the flow knows it.
func (c Config) order() flow.Order {
	switch c.Order {
	case PerPartition:
		return flow.PerPartition
	case Unordered:
		return flow.Unordered
	case PerKey:
	}
	return flow.PerKey
}

// cluster is how a client of the consumer reaches Kafka.
func (c Config) cluster() kafka.Cluster {
	return kafka.Cluster{Brokers: c.Brokers, ClientID: c.Group, Logger: c.Logger, Options: c.ClientOptions}
}
