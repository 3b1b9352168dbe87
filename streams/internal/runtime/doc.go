// Package runtime runs the tasks of a topology on a Kafka: it reads their partitions,
// commits, restores stores and shares tasks among workers.
//
// A [Worker] drives the tasks that its group gives it ([task.Task]), with a Kafka client
// of its own behind [Log].
//
// The order of a commit is the law of this package. Stores flush (cached
// changes go on, all changes go to the changelogs), then the log commits (what
// was sent is acknowledged, then the offsets), then the changes and the
// changelog positions reach the database of the task. A crash between two steps
// leaves the database behind its changelog, which the next start replays. At least
// once, it may leave the committed offset behind the outputs too, which are then
// made again; exactly once, the log's commit is a transaction over outputs,
// changelogs and offsets, so a crash has either all of them or none. Nothing of a
// unit is in a database before it is committed, so no crash makes one unusable.
//
// No commit falls into the work on a record or into a flush, and either may be slow. So tasks take short
// turns (process.go), a slow flush or a timeout makes the next commits smaller (pace.go), and the log
// opens a transaction as late as it can.
//
// A worker keeps copies of tasks that run elsewhere too: a slot that reads the
// changelogs into a database of the same kind, and never processes. When the group
// assigns the task here, the copy becomes the task, and its position is where the
// restore goes on.
package runtime

import (
	"github.com/weirstream/weir/streams/internal/runtime/task"
	"github.com/weirstream/weir/streams/processor"
)

// The words of a [Log], so that it needs no other room.
type (
	// TaskID names a task.
	TaskID = processor.TaskID
	// Message is a polled record.
	Message = processor.Message
	// Outgoing is a record to send.
	Outgoing = processor.Outgoing
	// Header is a record header.
	Header = processor.Header
	// TP is one partition of a topic.
	TP = task.TP
	// Offset is where the reading of a partition goes on.
	Offset = task.Offset
)

// The errors of a [Log]; they come wrapped.
var (
	// ErrRetry is [task.ErrRetry].
	ErrRetry = task.ErrRetry
	// ErrRewind is [task.ErrRewind].
	ErrRewind = task.ErrRewind
	// ErrRefused is [task.ErrRefused].
	ErrRefused = task.ErrRefused
)
