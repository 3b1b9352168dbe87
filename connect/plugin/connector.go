package plugin

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
)

// Connector describes a connector plugin. Exactly one of Source and Sink is set.
type Connector struct {
	Class   string   // the value of connector.class
	Aliases []string // other accepted class names, such as those of Java connectors
	Version string
	Doc     string // one sentence
	Keys    []Key
	// Conditions are those that its tasks may raise. A code that is not declared counts as [Advice].
	Conditions []ConditionType

	// Files returns the paths of the local files, directories and sockets that a configuration names, without opening them. A
	// worker without a login accepts those only from its own user, or inside connectors.file.paths. The values may be invalid.
	// Keys that end in keystore.location or truststore.location need not be reported. It may be nil.
	Files func(c Config) []string
	// Address returns the host and port on which its task listens. A worker refuses two connectors with the same. It may be nil.
	Address func(c Config) string
	// Converters returns converter properties, such as value.converter, that take the place of the worker's. Those in the connector's
	// configuration still win. It may be nil.
	Converters func(c Config) map[string]string
	// Check validates the configuration as a whole, for example that the database is reachable. It is called only
	// after each value has passed its key's validation. It must change nothing, since the configuration may never
	// be stored. It may be nil.
	Check func(ctx context.Context, c Config) []Problem
	// Tasks returns the task configurations: at most maxTasks, each complete. If it is nil, there is one task with
	// the connector's configuration.
	Tasks func(ctx context.Context, c Config, maxTasks int) ([]map[string]string, error)
	// Watch blocks until the tasks need to be reconfigured, for example because a table was created, and then returns
	// nil. It returns an error when ctx is done. It may be nil.
	Watch func(ctx context.Context, c Config) error
	// Clean removes the connector's resources from the external system. It is called when a connector is deleted and
	// the user requests cleanup. It may be nil.
	Clean func(ctx context.Context, c Config) error
	// Remains describes the leftover resources in the external system if Clean is not called. It may be nil.
	Remains func(c Config) string
	// HasSlot reports whether the external system retains its log for the connector even while no task runs, as PostgreSQL does
	// for a replication slot. It is called for each scrape of the metrics, and must not block. It may be nil.
	HasSlot func(c Config) bool

	// Move alters the offsets that the connector's tasks store in the external system; see [Keeper]. An offset of -1
	// resets one partition, and a nil map resets all. It is nil for connectors that store no offsets.
	Move func(ctx context.Context, name string, c Config, next map[Place]int64) error

	// CheckOffset validates a source offset that a user supplied, and rejects one that no task could resume from. It
	// may be nil.
	CheckOffset func(c Config, p Position) error

	Source func(ctx context.Context, t Task) (Source, error)
	Sink   func(ctx context.Context, t Task) (Sink, error)
}

// Task is the task context: the identity, configuration and callbacks that the worker gives a task.
type Task struct {
	Connector string // the connector's name
	Number    int
	Version   string // the connector's version
	Config    Config
	Log       *slog.Logger

	// Position returns the committed offset of a source partition, or nil if there is none. Integers are int64, and
	// other numbers float64.
	Position func(partition map[string]any) map[string]any
	// Progress reports the progress of a long operation in the task status, the log and a metric. It may be called
	// often. total is 0 if it is unknown; the operation is complete when done equals total.
	Progress func(what string, done, total int64)
	// Backlog reports, in the task status and a metric, how many bytes the external system retains for the task, such
	// as the WAL held by a replication slot.
	Backlog func(bytes int64)
	// Conditions tells users what keeps a copy from being equal to its source.
	Conditions Conditions
}

// Position is a source partition and its source offset. Both maps are shown to users and must be encodable as JSON.
type Position struct {
	Partition, Offset map[string]any
}

// Batch is the result of one [Source.Read].
type Batch struct {
	Records   []*Record
	Positions []Position // the offsets after all records; unchanged partitions may be omitted
	// More means that the next batch belongs to the same transaction, because the source cannot resume after these
	// records yet. The transaction is committed only after a batch without More, which may be empty. If it is aborted,
	// the source is closed and reopened at its committed positions.
	More bool
	// Behind means that the source has a backlog, so that the next Read returns without waiting for new data. The worker
	// may then call Read while it sends this batch, and commit several batches in one transaction. It never calls two
	// methods of a source at once. If the transaction is aborted, the source is reopened at its committed positions, so a
	// source that could not read the records again must not set Behind.
	Behind bool
}

// Source is a source task, which reads from an external system.
type Source interface {
	// Read blocks until records are available and returns them. It may return an empty batch, and is then called
	// again. The worker takes ownership of the records. Read returns an error when ctx is done.
	Read(ctx context.Context) (Batch, error)
	Close() error
}

// Confirmer is a [Source] with a commit callback. It is notified of the offsets that are committed to Kafka, for
// example so that a database can discard its log.
type Confirmer interface {
	Source
	// Committed is called after the transaction that contains these positions has committed.
	Committed(ctx context.Context, positions []Position) error
}

// Sink is a sink task, which writes to an external system.
type Sink interface {
	// Write returns nil once all records are durably written. It must not retain the records after it returns. They
	// are redelivered after any error other than a [BadRecord].
	Write(ctx context.Context, records []*Record) error
	Close() error
}

// Flusher is a [Sink] that buffers records, for example to write large files. Its Write may keep copies of the records and
// return before they are durable. If Write returns a [BadRecord], it must have buffered none of the batch.
//
// The worker commits the result of each Flush, with the dead letters before those offsets, before it calls the sink again. If it
// cannot, or loses its partitions, it closes the sink. Close must discard the buffer: those records are redelivered.
// A [Keeper] cannot be a Flusher.
type Flusher interface {
	Sink
	// Flush writes the buffered records that are due. For each partition that still has records in the buffer, it returns the
	// [Origin] offset of the first. It is called after each batch, and every second while records are pending.
	//
	// all is set before a rebalance and a stop, and when many dead letters wait for the commit. Flush must then write
	// everything, and forget what it has cached about partitions, since another task may write to them next. At a stop it has five seconds.
	Flush(ctx context.Context, all bool) (pending map[Place]int64, err error)
}

// Keeper is an exactly-once [Sink] that stores its offsets in the external system, in the same transaction as the
// records.
type Keeper interface {
	Sink
	// Kept returns the stored offsets of the given partitions, each the next offset to read. The worker resumes from
	// these, and from the group's committed offsets for partitions that have none.
	Kept(ctx context.Context, partitions []Place) (map[Place]int64, error)
	// WriteKept writes records like Write, and stores the end offset of each span in the same transaction. It fails
	// with [ErrMoved] if a stored offset differs from the start of its span, which means that another task has written
	// to the partition. Spans also cover records that were filtered out or dead-lettered.
	WriteKept(ctx context.Context, records []*Record, spans []Span) error
}

// ErrMoved means that the task is fenced: another task has advanced the stored offset of a partition.
var ErrMoved = errors.New("another task has advanced the stored offset of this partition")

// recordError is the failure of a single record, whose index may be unknown.
type recordError struct {
	index int
	err   error
}

// BadRecord returns a sink's non-retriable error for the record at the given index of a batch. Combine several with
// [errors.Join]. An index of -1 means that the sink does not know which record failed; the worker then finds it by
// bisection. A [Keeper] that returns such an error must have written none of the batch. For other sinks, the records
// that were already written are redelivered.
func BadRecord(index int, err error) error { return &recordError{index: index, err: err} }

// Error implements error.
func (e *recordError) Error() string {
	if e.index < 0 {
		return fmt.Sprintf("one of the records: %v", e.err)
	}
	return fmt.Sprintf("record %d: %v", e.index, e.err)
}

// Unwrap returns the cause.
func (e *recordError) Unwrap() error { return e.err }

// BadRecords returns the [BadRecord] errors in err, by index. It returns nil if err contains any other error, which
// indicates a failure of the external system.
func BadRecords(err error) map[int]error {
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		all := map[int]error{}
		for _, e := range joined.Unwrap() {
			sub := BadRecords(e)
			if sub == nil {
				return nil
			}
			maps.Copy(all, sub)
		}
		return all
	}
	if bad := (*recordError)(nil); errors.As(err, &bad) {
		return map[int]error{bad.index: bad.err}
	}
	return nil
}
