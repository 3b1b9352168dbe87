// Package op implements the processors behind the operators of the DSL.
//
// An operator is a closure that passes a record to the operators downstream. It is created once per task and called from the goroutine
// that drives the task. Keys and values have no Go types here (see package untyped), and are serialized only at sources, sinks and
// stores.
package op

import (
	"cmp"
	"errors"
	"fmt"
	"runtime/debug"

	"github.com/weirstream/weir/streams/internal/fill"
	"github.com/weirstream/weir/streams/internal/untyped"
	"github.com/weirstream/weir/streams/internal/watermark"
	"github.com/weirstream/weir/streams/processor"
)

// Env is what the operators of one task share.
type Env struct {
	processor.Host
	// Values has the keys and values of the record in progress.
	Values *untyped.Arena

	current     string  // the operator that is running, for error messages
	tracker     tracker // nil if the host does not implement tracker
	emitting    *Result // the deferred result that is being forwarded, or nil
	punctuating bool
	replaying   bool // see [Env.asReplay]
	windows     []watchedWindow
	lateDrops   int64
	timeline    *watermark.Timeline
	timers      []timer                // downstream first
	unemitted   map[string]*int64      // see [Env.firstUnemitted]
	deferred    map[string]*int        // see [Env.deferredCount]
	settlers    []settler              // downstream first
	combiners   []func() (bool, error) // downstream first; see [Env.Flush]
	timerStores map[string]*timers     // see [TimerStore.open]
	checked     map[checkedKeys]bool
	router      *fill.Router // nil unless the task has stored rows to send

	mappedTombstone bool // see tombstone.go
}

// NewEnv returns the environment of a task.
func NewEnv(h processor.Host) *Env {
	e := &Env{
		Host: h, Values: new(untyped.Arena), timeline: new(watermark.Timeline),
		unemitted: map[string]*int64{}, deferred: map[string]*int{}, timerStores: map[string]*timers{}, checked: map[checkedKeys]bool{},
	}
	if f, ok := h.(filler); ok {
		e.router = f.Router()
	}
	if t, ok := h.(tracker); ok {
		e.tracker, e.timeline = t, cmp.Or(t.Timeline(), e.timeline)
		t.TrackResults(func() (*processor.Message, string, uint64) {
			if e.emitting == nil {
				return nil, "", 0
			}
			return e.emitting.describe()
		})
	}
	return e
}

// Replaying reports whether a failure may have left results downstream that the task's stores do not know of. An operator must
// then forward a deletion even if the row had no old value.
func (e *Env) Replaying() bool {
	return e.replaying || e.tracker != nil && e.tracker.Replaying() || e.router != nil && e.router.Replaying
}

// Continues reports whether the task has committed input. Asked while its operators are created, it tells that they follow an earlier run.
func (e *Env) Continues() bool {
	h, ok := e.Host.(interface{ HasCommitted() bool })
	return ok && h.HasCommitted()
}

// Waker returns a function with which any goroutine tells the task's driver that there is work, or nil if the driver does not listen.
func (e *Env) Waker() func() {
	if e.tracker == nil {
		return nil
	}
	return e.tracker.Waker()
}

// asReplay runs f, which forwards a buffered change. If the change was made during a replay, operators treat it as part of one.
func (e *Env) asReplay(replayed bool, f func() error) error {
	defer func(was bool) { e.replaying = was }(e.replaying)
	e.replaying = e.replaying || replayed
	return f()
}

// Enter records which operator is about to call user code or a store, so that a panic can be attributed to it.
func (e *Env) Enter(operator string) { e.current = operator }

// Guard turns a panic into an error. It is deferred wherever the runtime calls
// into the operators of a task.
func (e *Env) Guard(err *error) {
	if p := recover(); p != nil {
		*err = &processor.Error{Operator: e.current, Stage: processor.Process, Err: PanicError(p), Stack: debug.Stack()}
	}
}

// PanicError returns the error for the value of a panic.
func PanicError(p any) error {
	if cause, ok := p.(error); ok {
		return fmt.Errorf("panic: %w", cause)
	}
	return fmt.Errorf("panic: %v", p)
}

// punctuation returns f as a punctuation, whose errors and panics are attributed to the operator.
func (e *Env) punctuation(operator string, f func(now int64) error) func(now int64) error {
	return func(now int64) (err error) {
		e.punctuating = true
		defer func() { e.punctuating = false }()
		defer e.Guard(&err)
		e.Enter(operator)
		return Fail(operator, processor.Process, f(now))
	}
}

// Fail attributes an error to an operator, unless it is already attributed to one.
func Fail(operator string, stage processor.Stage, err error) error {
	if err == nil {
		return nil
	}
	if named := (*processor.Error)(nil); errors.As(err, &named) {
		return err
	}
	return &processor.Error{Operator: operator, Stage: stage, Err: err}
}
