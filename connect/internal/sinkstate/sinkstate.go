// Package sinkstate lets a built-in sink remember a decision across restarts without a table for it in the target.
// The worker keeps the state in its offsets topic, and clears it when the connector's offsets are reset.
package sinkstate

import (
	"context"
	"time"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/kafka"
)

// UserOffsets is a key that the worker sets when the first offsets of a connector come from a user. Such offsets
// do not show that the connector has written anything.
const UserOffsets = "user offsets"

// Store holds the state of one connector, which all of its tasks share.
type Store interface {
	// Get returns the latest value of a key, or "" if it has none.
	Get(ctx context.Context, key string) (string, error)
	// Set returns when the value is durable.
	Set(ctx context.Context, key, value string) error
	// GroupTopics returns the topics for which the connector's consumer group has offsets.
	GroupTopics(ctx context.Context) ([]string, error)
}

// User is a sink that needs a [Store]. The worker calls UseState once, before the task reads any record.
type User interface {
	UseState(ctx context.Context, s Store) error
}

// AssignmentUser is a sink that must know its partitions before it gets their records. A [plugin.Keeper] also learns them from Kept.
type AssignmentUser interface {
	// Assigned is called with the partitions that the task has gained. It may be called during a write.
	Assigned(partitions []plugin.Place)
}

// Ticker is a sink that has work left after a write.
type Ticker interface {
	// Tick is called between writes, about every ten seconds, also while there are no records.
	Tick(ctx context.Context) error
}

// LineageUser is a sink that must know from which logs a mirror has copied a topic. The worker calls UseLineage once, before the
// task reads any record. The function may be called during a write, and returns the zero value for an unknown topic.
type LineageUser interface {
	UseLineage(describe func(ctx context.Context, topic string) (kafka.Lineage, error))
}

// RetentionUser is a sink that buffers records, and must write them before their topic deletes them. The worker calls UseRetention once,
// before the task reads any record. The function returns a topic's retention.ms, which is negative if there is no limit.
type RetentionUser interface {
	UseRetention(describe func(ctx context.Context, topic string) (time.Duration, error))
}

// ResendUser is a sink that follows migrations. The worker calls UseResends once, before the task reads any record.
type ResendUser interface {
	UseResends(r Resends)
}

// Resends has what sources have recorded about sending their rows again. Its functions may be called during a write.
type Resends struct {
	// Promised reports whether the source of a topic sends all rows again after a migration.
	Promised func(ctx context.Context, topic string) (bool, error)
	// Done reports whether it has sent them all after a record. A sweep then deletes the others.
	Done func(ctx context.Context, p plugin.Place, offset int64) (bool, error)
}

// LogUser is a sink that reads from its topics. The worker calls UseLogs once, before the task reads any record.
type LogUser interface {
	// UseLogs takes a function that may be called during a write or a sweep. alone says that no other task writes, so that the records
	// of each target come in the order in which they were sent.
	UseLogs(logs func() Logs, alone bool)
}

// Logs reads the topics of a sink.
type Logs interface {
	// Partitions returns how many a topic has.
	Partitions(ctx context.Context, topic string) (int, error)
	// Timestamp returns that of the record at an offset, or the zero time if the log no longer has it.
	Timestamp(ctx context.Context, p plugin.Place, offset int64) (time.Time, error)
}

// Deduplicator is a sink that recognizes redelivered records by their offsets. A truncated log reuses offsets, so the worker
// stops such a sink until a user alters its offsets.
type Deduplicator interface {
	// TruncationAdvice says what to do with the target before the sink gets offsets that it has seen.
	TruncationAdvice() string
}
