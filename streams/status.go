package streams

import (
	"github.com/weirstream/weir/streams/internal/app"
	"github.com/weirstream/weir/streams/internal/runtime"
	"github.com/weirstream/weir/streams/processor"
)

// State is the lifecycle state of an [App].
type State int

// States of an app. It alternates between Rebalancing and Running.
const (
	Created     = State(app.Created)
	Waiting     = State(app.Waiting)     // source topics are missing; only with [Config.WaitForSources]
	Rebalancing = State(app.Rebalancing) // joining the group, or opening or restoring tasks
	Running     = State(app.Running)     // all assigned tasks are running
	Stopping    = State(app.Stopping)
	Stopped     = State(app.Stopped)
	Failed      = State(app.Failed)
)

// String returns the name of the state.
func (s State) String() string { return app.State(s).String() }

// TopicPartition identifies a partition.
type TopicPartition struct {
	// Topic is the name of the topic.
	Topic string
	// Partition is the number of the partition.
	Partition int32
}

// TaskStatus describes one task; see [App.Tasks].
type TaskStatus struct {
	// ID identifies the task.
	ID processor.TaskID
	// Worker is the index of its worker.
	Worker int
	// Standby reports whether it is a standby or warm-up replica.
	Standby bool
	// State is "opening", "restoring", "upgrading" while it fills or migrates stores, or "running";
	// for a standby, "opening" or "following".
	State string
	// Partitions are its input partitions.
	Partitions []TopicPartition
	// Processed counts the records since the task was opened.
	Processed int64
	// Dropped counts the records that operators have dropped since the task was opened.
	Dropped int64
	// Restored counts the changelog records read since the task was assigned.
	Restored int64
	// Unrestored is the number of changelog offsets still to be read.
	Unrestored int64
	// Waiting is the serde's error while the task waits for a service such as a schema registry. See [serde.ErrUnavailable].
	// It also names a global table for which a record without a row has had to wait.
	// Once its watermark has been held for a minute, or a record has waited that long for its turn, it names the app, task or
	// partition that is behind.
	Waiting string
}

func newTaskStatus(t *runtime.TaskStatus) TaskStatus {
	s := TaskStatus{
		ID: t.ID, Worker: t.Worker, Standby: t.Standby, State: t.State, Waiting: t.Waiting,
		Processed: t.Processed, Dropped: t.Dropped, Restored: t.Restored, Unrestored: t.Unrestored,
	}
	for _, tp := range t.Partitions {
		s.Partitions = append(s.Partitions, TopicPartition(tp))
	}
	return s
}

// Warning says that the results of an app may be wrong or lost; see [App.Warnings].
type Warning struct {
	// Code is "input_expired". A saved warning may also have the code of a refusal, such as "table_incomplete".
	Code string
	// Topic is the topic that it is about.
	Topic string
	// Message describes the cause and the remedy.
	Message string
	// ID dismisses the warning in [Config.AcceptChanges].
	ID string
}

// NotReadyError means that a task cannot be queried yet.
type NotReadyError struct {
	// Task identifies the task.
	Task processor.TaskID
	// Standby reports whether the active task is on another instance.
	Standby bool
	// State is "opening", "restoring", "upgrading", "following", or "waiting" while a serde's service is unavailable.
	State string
	// Left is the number of changelog offsets still to be read.
	Left int64
}

// Error describes the task, its state and its remaining lag.
func (e *NotReadyError) Error() string { return (*runtime.NotReadyError)(e).Error() }

// queryError gives the result of a query its public type.
func queryError(err error) error {
	if notReady, ok := err.(*runtime.NotReadyError); ok { //nolint:errorlint // the runtime does not wrap it
		return (*NotReadyError)(notReady)
	}
	return err
}
