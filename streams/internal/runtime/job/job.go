// Package job has the work that a task does before or between its records: a deployment with its migrations, handovers and fills,
// the backfill of a changelog, and the expiry of rows by their TTL.
//
// Each is a [Job] that runs in small steps, so that the worker can poll and commit in between. Like their task, jobs have no
// goroutine, clock or Kafka client.
package job

import (
	"log/slog"
	"slices"
	"time"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/fill"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/runtime/commit"
	"github.com/weirstream/weir/streams/internal/runtime/taskdb"
	"github.com/weirstream/weir/streams/internal/watermark"
	"github.com/weirstream/weir/streams/processor"
)

// Job is work that is done in small steps.
type Job interface {
	// Step does the next step, if there is one. After an error the task must be closed.
	Step() (Status, error)
}

// Status is the result of a step.
type Status int

// The results of a step.
const (
	Idle    Status = iota // there was nothing to do, so the task may process a record
	Worked                // there may be more to do
	Waiting               // nothing can be done yet, and records have to wait too
	Done                  // the job is complete
)

// doneIf returns the status of a step that has done work.
func doneIf(done bool) Status {
	if done {
		return Done
	}
	return Worked
}

// rowsPerStep is how many rows or records a step handles.
const rowsPerStep = 64

// Task is what jobs call on their task.
type Task interface {
	Now() time.Time
	// Paused reports whether the task waits for a retry.
	Paused() bool
	// Wake makes the task tick before its next record.
	Wake()
	// StartOperators instantiates the operators.
	StartOperators() error
	// Settle lets joins emit the results that have waited for a cache.
	Settle() error
	// AwaitOutput flushes the stores and waits until all records are acknowledged. In a transaction it does nothing.
	AwaitOutput() error
	// AwaitService reports whether to repeat a call to a serde that has returned err, because its outage may be over.
	AwaitService(err error) (again bool)
	// RewindOnOutage returns err, or an error that makes the task rewind if it has run into an outage.
	RewindOnOutage(err error) error
	// Inputs returns the source partitions.
	Inputs() []Input
	// RereadNext processes the oldest record that is read again.
	RereadNext() (Status, error)
}

// Store is a store of the task.
type Store struct {
	taskdb.Store

	Gate *watermark.Gate // limits the expiry of rows; nil if they do not expire, or the task has no timeline
	Log  Changelog
}

// Changelog sends the changes of a store.
type Changelog interface {
	statestore.Changelog
	// LogNow is like Log, but never holds the change back.
	LogNow(key, value []byte, timestamp int64) error
}

// Env is what the jobs of a task work on.
type Env struct {
	Task

	ID            processor.TaskID
	Graph         *graph.Topology
	Plan          *fill.Plan // nil if no operator can lack rows
	Stores        []*Store   // upstream first
	Commit        *commit.State
	Numbering     *Numbering
	Transactional bool
	AllowFuture   bool // timestamps that are ahead of the wall clock expire rows like any others
	Log           *slog.Logger
}

func (e *Env) subtopology() *graph.Subtopology { return &e.Graph.Subtopologies[e.ID.Subtopology] }

// store returns the store with a name, or nil.
func (e *Env) store(name string) *Store {
	if i := slices.IndexFunc(e.Stores, func(s *Store) bool { return s.Desc.Name == name }); i >= 0 {
		return e.Stores[i]
	}
	return nil
}
