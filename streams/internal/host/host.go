// Package host declares what a task and its operators call on each other.
package host

import (
	"errors"
	"log/slog"
	"time"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/fill"
	"github.com/weirstream/weir/streams/internal/route"
	"github.com/weirstream/weir/streams/internal/watermark"
	"github.com/weirstream/weir/streams/processor"
)

// Task is what the operators get from their task. Its methods are called only from the task's goroutine.
type Task interface {
	Counters
	Failures
	History
	KeyTask

	// ApplicationID returns the prefix of the application's internal topics.
	ApplicationID() string
	// Store returns the named store, or an error if the sub-topology does not have it.
	Store(name string) (statestore.Store, error)
	// Keys returns nil if the task does not check its keys.
	Keys() Keys
	// Global returns a reader of a global table, for use by this task only.
	Global(store string) (GlobalRows, error)
	// ConfirmMiss is called when the global table of a topic lacks a row. It waits until the table has the rows that were written before the
	// current record, and reports whether to look again. After an error, the task repeats the record.
	ConfirmMiss(topic string) (again bool, _ error)
	// Send passes a record to the producer without waiting for the broker. The error of an earlier record may be returned
	// here or by the next commit.
	Send(o Outgoing) error
	// Handle calls the application's error handler for an error that belongs to no input message, such as one during a store
	// flush. It returns nil if processing should skip the failed work and continue.
	Handle(err error) error
	// StreamTime returns the largest timestamp that the task has processed, in
	// milliseconds, and -1 before the first.
	StreamTime() int64
	// Now returns the time of the wall clock.
	Now() time.Time
	// EmitInterval returns the wall-clock interval at which operators check for results that have become due in stream time.
	EmitInterval() time.Duration
	// Remember includes n in all future commits, under a name that must be unique within the task.
	Remember(name string, n int64)
	// Remembered returns the value stored by Remember; after a task starts, that is the last committed value. If the task's
	// partitions were committed with different values, it returns the largest.
	Remembered(name string) (n int64, ok bool)
	// CountRemembered returns the number of values that the task commits.
	CountRemembered() int
	// Forget removes the values of Remember whose names start with a prefix. If there were any, the next commit covers all partitions,
	// so a name that is remembered again does not get the larger of two values.
	Forget(prefix string)
	// Meta returns the position of the message being processed. ok is false if there is none, for example in a punctuation.
	Meta() (topic string, partition int32, offset int64, ok bool)
	// Schedule calls f periodically on the task's goroutine until cancel is called or the task closes. now is in
	// milliseconds.
	Schedule(every time.Duration, t processor.PunctuationType, f func(now int64) error) (cancel func())
	// SkipsPunctuations reports whether the user's punctuations pass without a call.
	SkipsPunctuations() bool
	// RequestCommit requests a commit after the current record.
	RequestCommit()
	// Drop counts one record that an operator dropped.
	Drop(reason string)
	// Logger returns the logger of the task.
	Logger() *slog.Logger

	// Timeline returns the watermarks of the task, or nil if it has none.
	Timeline() *watermark.Timeline
	// Waker returns a function with which any goroutine tells the task's driver that there is work, or nil if the driver does not listen.
	Waker() func()
	// MayFit reports whether a topic might accept a value that exceeds its RecordLimit, for example once it is compressed. It is slow.
	MayFit(topic string, value []byte) bool
	// RecordLimit returns the size of a key and a value that a topic is expected to accept.
	RecordLimit(topic string) int
	// OnExpire registers the function with which a table deletes an expired row from its store and forwards the deletion.
	OnExpire(store string, f func(key []byte, now int64) error)
	// TTLTime returns the clock for TTLs.
	TTLTime() int64
	// OrderTime returns the highest timestamp up to the record in progress in its source partition, or 0 if it has none. It is
	// watermark.None if the record stems from before its topic was sorted.
	OrderTime() int64
	// Source is Meta for the record that the one in progress stems from. It is the one in a repartition topic unless that is sorted.
	Source() (topic string, partition int32, offset int64)
	// Keeps returns what the last reset has a node drop.
	Keeps(node string) Keep
	// SourcePartition identifies the partition of the user's that the record in progress stems from. It is empty unless the record is sorted.
	// The bytes are valid until the next record.
	SourcePartition() []byte
	// PlaceResult gives the records that are sent until end is called the position of a due result.
	PlaceResult(r *DueResult) (end func())
	// HasPassed reports whether the task has processed its sorted input up to a time. The rows of a snapshot do not count.
	HasPassed(at int64) bool
	// PrecedesRows reports whether the record in progress may be older than the retained history of the table in a repartition topic.
	PrecedesRows(topic string) bool
	// LacksVersions reports whether compaction may have removed the version that a row of that table had at a time.
	LacksVersions(topic string, at int64) bool
	// OldestRow returns the first of those changes that has a key, or nil.
	OldestRow(topic string, key []byte) (*processor.Message, error)
}

// DeletedMark has the latest timestamp of the deletions in the stores of the task's ToTable operators.
const DeletedMark = "weir.deleted"

// The marks of a recomputation.
const (
	LeftMark  = "weir.left"  // the end of the last session that it has left alone
	FirstMark = "weir.first" // the negative of the earliest time that an extractor has returned
)

// Keep has the limits of recompute.Keep.
type Keep struct {
	Input, Output, Windows          int64
	Sessions, NotesFirst, KnowsGaps bool
	// MayBeOld reports whether the recomputation is under way, and the app may have processed a record before it. The topic is empty if unknown.
	MayBeOld func(topic string, partition int32, offset int64) bool
}

// AnyPartition lets the partitioner choose: murmur2 of PartitionKey if there is
// one, else of Key, and round robin for a record without a key.
const AnyPartition int32 = -1

// Outgoing is a serialized record to be produced. Its slices are valid only during [Task.Send], which copies them as needed.
type Outgoing struct {
	Topic        string
	Partition    int32                        // AnyPartition, or a partition number
	Choose       func(partitions int32) int32 // optional partitioner for AnyPartition; a negative result selects the default
	PartitionKey []byte                       // hashed instead of Key if not nil
	Key, Value   []byte
	Timestamp    int64 // milliseconds since the epoch
	Headers      []processor.Header
	OrderTime    int64      // see [Task.OrderTime]
	Due          *DueResult // the result that has caused it, or nil
	Deferred     bool       // it does not stem from the record in progress alone
}

// DueResult is the place of a result that an operator emits because its time has come.
type DueResult struct {
	watermark.Place

	Start int64 // of its window, or another number that orders the results of one time before their keys do
	Key   []byte
}

// GlobalRows reads the serialized rows of a global table. The table is updated concurrently, and each read sees the
// latest value.
type GlobalRows interface {
	// Get appends the value of key to dst and returns it with its timestamp in milliseconds.
	Get(dst, key []byte) (value []byte, at int64, ok bool, err error)
}

// The reasons under which a task counts a record that it processes, but not at its place in the order.
const (
	Overtaken       = "overtaken"
	OvertakenAdvice = "later records were processed while its partition was silent, or over 5 s behind, so a replay may give " +
		"another result: check the producer's clock, and load history before the app starts; for timers and windows, take the time with " +
		"TimestampFromValue instead of a processor, and compute final results in this app instead of another"
	NoTime       = "no_time"
	NoTimeAdvice = "another app has written a record without an event time, such as a tombstone, so it is placed by its timestamp: " +
		"compute the records in this app"
)

// Counters counts what becomes of records.
type Counters interface {
	// DropAt counts a record that an operator drops.
	DropAt(operator, reason, advice string)
	// MissAt counts a record for which a join finds no match. usual is set if one may still come.
	MissAt(operator, reason, advice string, usual bool)
	// FlowCounter returns the counter of a node's output or input, or nil if nothing is counted.
	FlowCounter(node string, out bool) *int64
}

// Failures attributes errors to records, and retries them.
type Failures interface {
	// Origin returns the tag of the input record that has caused the current work, or 0 if there is none.
	Origin() uint64
	// TrackResults registers a function that describes the buffered result that an operator is emitting, if any. f returns the
	// encoded result, a name that is stable across attempts, and the origin if the operator knows it.
	TrackResults(f func() (m *processor.Message, name string, origin uint64))
	// NoteEffect records that an operator has changed something in its memory, which a retry of the record would change again.
	NoteEffect()
	// CommitsBeforeResult reports whether the result that is being emitted has to wait for a commit, and requests that.
	CommitsBeforeResult() bool
	// Attempt calls emit for the result that is being emitted. If that fails without effects, it calls putBack, which returns the result
	// to its store. again is then set if the result is to be retried.
	Attempt(emit, putBack func() error) (again bool, err error)
	// Await is called when a serde reports an outage, and reports whether to call the serde again.
	Await(err error) (again bool)
	// DeadLetter writes the record in progress to the dead-letter topic, without asking the error handler.
	DeadLetter(cause *processor.Error) error
	// Trail returns nil unless failed records can return.
	Trail() *route.Trail
}

// History says what earlier runs, versions and tasks have left.
type History interface {
	// HasCommitted reports whether the task, or an earlier run of it, has committed input.
	HasCommitted() bool
	// Resumed reports whether the task continues an earlier run without transactions.
	Resumed() bool
	// Replaying reports whether the task's uncommitted work may include records that an earlier run has processed.
	Replaying() bool
	// OwnState reports whether this process has written all that the stores have, so that their keys need no check.
	OwnState() bool
	// Router returns nil unless the task has stored rows to send through its operators. See package fill.
	Router() *fill.Router
	// Incomplete reports whether a store may get the deletion of a row before the row.
	Incomplete(store string) bool
	// EmittedElsewhere returns a function that gives the close time up to which other tasks have emitted the windows of a key, before a
	// resize. It is nil if this task has passed all such times.
	EmittedElsewhere(store string) func(key []byte) int64
}

// Cause identifies a step in the history that a trial records. 0 means none.
type Cause uint64

// Causes is a [Task] that records where its results come from. Only a trial's task implements it. It learns what the operators read and write
// from their stores, so they need to call it only if they keep records in memory.
type Causes interface {
	// Forward calls f, in which a node passes a record to a child. child may be empty.
	Forward(node, child string, f func() error) error
	// Hold returns the cause of what a node has been given, together with an earlier one, for a result that it keeps.
	Hold(node string, earlier Cause) Cause
	// TakeRow returns the cause of the row that was read last, which then has no part in the record in progress.
	TakeRow() Cause
	// Emit begins a result that does not stem from the record in progress. Without a cause it stems from the row that was read last.
	Emit(c Cause) (end func())
}

// StoreWatcher is the interface watcher of package statestore.
type StoreWatcher = interface {
	Read(r statestore.Row[[]byte, []byte], flushed bool)
	Wrote(r statestore.Row[[]byte, []byte])
	Flushing(r statestore.Row[[]byte, []byte], send, repeat func() error) error
}

// Watchable is the part of a store that a trial needs.
type Watchable interface{ Watch(w StoreWatcher) }

// GlobalHeaders is a [GlobalRows] that has headers for the row that was last read.
type GlobalHeaders interface {
	Headers() ([]processor.Header, error)
}

// ErrPartitionTime means that a message gets the time of its partition.
var ErrPartitionTime = errors.New("the record has no time of its own")

// Operators is what a task calls on the operators of its sub-topology.
type Operators interface {
	// Timestamp extracts the timestamp of m in milliseconds. partitionTime is the highest timestamp processed in m's
	// partition, or -1 if there is none. [processor.ErrSkip] means that m has no valid timestamp and must be skipped.
	Timestamp(m *processor.Message, partitionTime int64) (int64, error)
	// Process runs m through all operators before it returns. m.Timestamp is the value that Timestamp returned. Any error
	// from a serde, a user function (including a panic) or a store is returned as an [*processor.Error].
	Process(m *processor.Message) error
	// Close closes the processors. The stores belong to the runtime.
	Close() error

	// Flush makes the combiners forward what they hold, and reports whether any held something.
	Flush() (flushed bool, err error)
	// Settle releases the results of joins that no longer wait for a change.
	Settle() error
	// Tick lets all operators catch up with their watermarks.
	Tick() (watermark.Due, error)
	// Follow takes over the clocks of the operators of another task of the sub-topology.
	Follow(sibling Operators)
	// AwaitsWatermark reports whether an operator holds results that only its watermark keeps from being emitted.
	AwaitsWatermark() bool
	// NextWindows calls f for each operator that has a window that will close, with its time and that of the close.
	NextWindows(f func(operator string, now, closes int64, holds bool))
	// SortTime returns the timestamp of a message, or 0 and an error, which may be [ErrPartitionTime]. Unlike Timestamp, it counts and logs nothing.
	SortTime(m *processor.Message) (int64, error)
	// IsSnapshot reports whether a message is a change event for a row of a snapshot. It fails only if a serde reports an outage.
	IsSnapshot(m *processor.Message) (bool, error)
	// Prepares reports whether the source of a message has asynchronous operators, and whether those want more records.
	Prepares(m *processor.Message) (prepares, hasRoom bool)
	// Prepare runs the operators for a message as far as they run ahead of time. It takes the place of Process.
	Prepare(m *processor.Message) Prepared
}

// NoOperators returns operators that do nothing, for a task that has not started. They must not be given a record to process.
func NoOperators() Operators { return none{} }

type none struct{ Operators }

func (none) Flush() (bool, error)                                 { return false, nil }
func (none) Settle() error                                        { return nil }
func (none) Tick() (watermark.Due, error)                         { return watermark.NotDue, nil }
func (none) Follow(Operators)                                     {}
func (none) AwaitsWatermark() bool                                { return false }
func (none) NextWindows(func(string, int64, int64, bool))         {}
func (none) SortTime(m *processor.Message) (int64, error)         { return m.Timestamp, nil }
func (none) IsSnapshot(*processor.Message) (bool, error)          { return false, nil }
func (none) Prepares(*processor.Message) (prepares, hasRoom bool) { return false, false }
func (none) Prepare(*processor.Message) Prepared                  { return nil }

// Prepared is what remains to be done for a message whose asynchronous calls have started. See package async for its methods.
type Prepared interface {
	Ready() bool
	InOutage() bool
	RepeatFailed()
	Repeat() bool
	Skip() error
	Process() error
}
