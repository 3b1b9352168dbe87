package plugin

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
)

// Connector describes one kind of connector. Either Source or Sink is set.
type Connector struct {
	Class   string   // the value of connector.class
	Aliases []string // other values that mean it, such as those of Java connectors
	Version string
	Doc     string // one sentence
	Keys    []Key

	// Check finds what is wrong beyond single keys, such as a database that cannot be
	// reached. It is asked with values that fit their keys. It may be nil.
	Check func(ctx context.Context, c Config) []Problem
	// Tasks divides the work. It returns at most most configurations, each complete.
	// If it is nil, there is one task with the configuration of the connector.
	Tasks func(ctx context.Context, c Config, most int) ([]map[string]string, error)
	// Watch returns nil when Tasks would divide the work in another way, for example
	// because a table appeared, and an error when ctx ends. It may be nil.
	Watch func(ctx context.Context, c Config) error
	// Clean removes what the connector left in the system that it reads or writes. It
	// is called when a connector is deleted and the user asks for it. It may be nil.
	Clean func(ctx context.Context, c Config) error
	// Remains says what a connector leaves there if Clean is not called. It may be nil.
	Remains func(c Config) string

	// Move sets the offsets that the tasks of a connector keep in the system itself, see
	// [Keeper]; -1 forgets one, and a nil map all. It is nil for connectors that keep none.
	Move func(ctx context.Context, name string, c Config, next map[Place]int64) error

	// CheckOffset refuses an offset of a source that a user wrote and that no task could
	// go on from. It may be nil.
	CheckOffset func(c Config, p Position) error

	Source func(ctx context.Context, t Task) (Source, error)
	Sink   func(ctx context.Context, t Task) (Sink, error)
}

// Task is what the worker tells a task of itself.
type Task struct {
	Connector string // its name
	Number    int
	Version   string // of the connector
	Config    Config
	Log       *slog.Logger

	// Position returns where a source stands in one of its partitions, nil if it never
	// was there. Whole numbers are int64, others float64.
	Position func(partition map[string]any) map[string]any
	// Progress shows how far a long piece of work is, in the status of the task, in the
	// log and as a metric. It may be called often. total is 0 if it is not known; the work is over
	// when done is total.
	Progress func(what string, done, total int64)
	// Backlog tells how many bytes the system keeps for the task, such as the log behind a
	// replication slot, in the status of the task and as a metric. note says what users have to
	// know of it, "" for nothing.
	Backlog func(bytes int64, note string)
}

// Position is where a source stands in one of its partitions. Both maps are shown to
// users and hold what JSON knows.
type Position struct {
	Partition, Offset map[string]any
}

// Batch is what a source read at once.
type Batch struct {
	Records   []*Record
	Positions []Position // after all records; those of partitions that did not move may be left out
	// More means that the next batch belongs to the same transaction, because no position stands
	// behind these records yet. Nothing of the transaction is committed before a batch without More,
	// even an empty one. If it is aborted, the source is closed, and opened at its committed positions.
	More bool
}

// Source is a task that reads a system.
type Source interface {
	// Read waits for records and returns them, or an empty batch to be asked again.
	// Records are the worker's from then on. It returns an error when ctx ends.
	Read(ctx context.Context) (Batch, error)
	Close() error
}

// Confirmer is a [Source] that wants to know what is safe in Kafka, for example to let
// a database forget it.
type Confirmer interface {
	Source
	// Committed is called after the transaction that holds these positions.
	Committed(ctx context.Context, positions []Position) error
}

// Sink is a task that writes a system.
type Sink interface {
	// Write returns nil when all records are safe in the system. They belong to the
	// worker again when it returns, and come again after any error but [BadRecord]s.
	Write(ctx context.Context, records []*Record) error
	Close() error
}

// Keeper is a [Sink] that keeps offsets in the system it writes, in the same transaction
// as the records, so that none is written twice.
type Keeper interface {
	Sink
	// Kept returns the next offsets of the places it knows. The worker reads on from
	// there, and from the committed offsets of the group elsewhere.
	Kept(ctx context.Context, places []Place) (map[Place]int64, error)
	// WriteKept is Write, and keeps the end of each span in the same transaction. It
	// fails with [ErrMoved] when a kept offset is not where its span begins: another task
	// has gone on. Spans also cover records that were filtered out or are dead letters.
	WriteKept(ctx context.Context, records []*Record, spans []Span) error
}

// ErrMoved means that another task keeps the offsets of a partition now.
var ErrMoved = errors.New("another task has gone on with this partition")

// recordError is a failure of one record, or of one among many.
type recordError struct {
	index int
	err   error
}

// BadRecord returns an error that a sink gives for the record at an index of what it was
// given: the system refuses it and would refuse it again. Several are joined by
// [errors.Join]. An index of -1 means that it is not known which record it is; the worker
// then finds it by halving. A [Keeper] leaves nothing of the batch written with such an
// error; what another sink has written of it comes again.
func BadRecord(index int, err error) error { return &recordError{index: index, err: err} }

// Error returns the reason.
func (e *recordError) Error() string {
	if e.index < 0 {
		return fmt.Sprintf("one of the records: %v", e.err)
	}
	return fmt.Sprintf("record %d: %v", e.index, e.err)
}

// Unwrap returns the reason.
func (e *recordError) Unwrap() error { return e.err }

// BadRecords returns the failures of records that err is made of, by index. They are nil
// if it holds anything else, which is a failure of the system.
func BadRecords(err error) map[int]error {
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		all := map[int]error{}
		for _, e := range joined.Unwrap() {
			some := BadRecords(e)
			if some == nil {
				return nil
			}
			maps.Copy(all, some)
		}
		return all
	}
	if bad := (*recordError)(nil); errors.As(err, &bad) {
		return map[int]error{bad.index: bad.err}
	}
	return nil
}
