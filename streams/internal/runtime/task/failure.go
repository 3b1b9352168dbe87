package task

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"slices"
	"time"

	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/processor"
)

// ErrRefused means that the broker takes a record neither now nor later. Nothing
// else of the unit is touched by it.
var ErrRefused = errors.New("record refused")

// ErrRewind is an [ErrRetry] that a single record causes. Brokers and network are well, so the worker goes back to its last
// commit without a backoff.
var ErrRewind = fmt.Errorf("%w of a record", ErrRetry)

// Decision is the answer of an [ErrorHandler].
type Decision int

// The decisions.
const (
	Fail       Decision = iota // stop the application, or the worker's tasks
	Continue                   // drop the record and go on
	Retry                      // try the record again after a while
	DeadLetter                 // write the record to the dead-letter topic and go on
	Delay                      // let the record come again later and go on
)

// label returns the decision as metrics name it. One that is unknown fails.
func (d Decision) label() string {
	switch d {
	case Continue:
		return "continue"
	case Retry:
		return "retry"
	case DeadLetter:
		return "dead_letter"
	case Delay:
		return "delay"
	default:
		return "fail"
	}
}

// ErrorEvent is a record that failed.
type ErrorEvent struct {
	Task      processor.TaskID
	Topic     string // empty if there is no record to name, as in a punctuation
	Partition int32
	Offset    int64
	// Message is the record as it was read, except that its time is the extracted
	// one; nil if there is none. It is valid during the call.
	Message *processor.Message
	// Result reports that Message is not a record that was read, but a result that an operator emitted later: from a cache,
	// a suppression, a window that closed, a join that waited, or a punctuation. Key and value are encoded as in the
	// operator's store, the key without its window. Topic, Partition and Offset are those of the record that last changed
	// the result, or where that is not known, of the one that released it.
	Result bool
	// Err has the operator, the stage and the cause.
	Err *processor.Error
	// Attempts is how often the record was tried, this time included.
	Attempts int
	// FirstFailed is when it failed for the first time.
	FirstFailed time.Time
}

// place names the record.
func (e *ErrorEvent) place() string {
	if e.Topic == "" {
		return "outside of a record"
	}
	return fmt.Sprintf("%s-%d at offset %d", e.Topic, e.Partition, e.Offset)
}

// read reports whether the event is about a record that was read.
func (e *ErrorEvent) read() bool { return e.Message != nil && !e.Result }

func (e *ErrorEvent) attrs() []any {
	attrs := []any{slog.String("operator", e.Err.Operator), slog.String("stage", e.Err.Stage.String()), slog.Int("attempts", e.Attempts)}
	return append(append(attrs, example(e.Message)...), slog.Any("error", e.Err.Err))
}

// ErrorHandler decides about a record that could not be read, processed or
// sent. It is called from the goroutine that drives the task.
type ErrorHandler func(e ErrorEvent) Decision

// ErrorPolicy is what happens to records that fail.
type ErrorPolicy struct {
	OnError     ErrorHandler  // nil fails
	Retries     int           // how often a record is tried again at most; then Retry is Fail
	Backoff     time.Duration // before the first try; it doubles with each, up to 64 times as much
	DeadLetters string        // topic; empty makes DeadLetter fail
	Delay       time.Duration // after which a record comes again
}

// FailureError is an error that a handler let end the task.
type FailureError struct {
	error
	Whole bool // what the task did before the record is whole, and nothing of the record is done
}

// Unwrap returns the error.
func (f *FailureError) Unwrap() error { return f.error }

// failure is a failure while it is handled.
type failure struct {
	ErrorEvent
	trial *trial
	err   error               // Err, with what was wrapped around it
	sent  *processor.Outgoing // that the broker refused; nil for another failure
	acted bool                // there are effects that another attempt would repeat
	undo  bool                // and they must not stay, even if the task goes on
}

// failed describes a failure. If an operator is emitting a result that it had held back, the failure is that result's;
// otherwise it is that of m, which may be nil.
func (t *Task) failed(m *processor.Message, cause *processor.Error, err error) *failure {
	f := &failure{ErrorEvent: ErrorEvent{Task: t.id, Err: cause}, err: err}
	at := named("")
	if result, name, ok := t.result(); ok {
		m, at, f.Result = result, named(name), true
		withName := *cause
		withName.Err = fmt.Errorf("%s: %w", name, cause.Err)
		f.Err, f.err = &withName, fmt.Errorf("%s: %w", name, err)
	} else if m != nil {
		at = placeOf(m)
	}
	f.Message, f.Partition, f.Offset = m, -1, -1
	if m != nil {
		f.Topic, f.Partition, f.Offset = m.Topic, m.Partition, m.Offset
	}
	f.trial = t.trial(at)
	return f
}

// handled asks the handler about the failure of a message, nil for none, and does
// as it says. It returns true if the message has to stay for another attempt, and an
// error if the task cannot go on. acted says whether the message did anything
// before it failed.
func (t *Task) handled(m *processor.Message, err error, acted bool) (again bool, _ error) {
	if decided := (*FailureError)(nil); errors.As(cmp.Or(t.broken, err), &decided) {
		return false, decided
	}
	if t.broken != nil {
		return false, fmt.Errorf("task %s: %w", t.id, t.broken)
	}
	if err == nil {
		return false, nil
	}
	cause := (*processor.Error)(nil)
	if !errors.As(err, &cause) {
		return false, fmt.Errorf("task %s: %w", t.id, err)
	}
	f := t.failed(m, cause, err)
	if refused := (*changeError)(nil); errors.As(err, &refused) {
		f.undo = refused.undo && f.read()
	}
	f.acted = acted || f.undo
	return t.decide(f)
}

// decide does what the handler says about a failure. An error of it is final for the task.
func (t *Task) decide(f *failure) (again bool, _ error) {
	decision := t.decision(f)
	var err error
	switch {
	case (decision == Retry || decision == Delay && f.Result) && f.Attempts > t.o.Retries:
		err = fmt.Errorf("given up after %d attempts", f.Attempts)
	case decision == Retry:
		return t.retryAfter(f, t.o.Backoff<<min(f.Attempts-1, 6))
	case decision == Delay && f.Result: // no source could read it back
		return t.retryAfter(f, t.o.Delay)
	case decision == Continue, decision == DeadLetter, decision == Delay:
		if err = t.goOn(f, decision); err == nil || errors.Is(err, ErrRetry) {
			return false, err
		}
	}
	if err != nil {
		f.err = fmt.Errorf("%w; %w", err, f.err)
	}
	attrs := f.attrs()
	if f.Err.Stack != nil {
		attrs = append(attrs, slog.String("stack", string(f.Err.Stack)))
	}
	t.log.Error("record failed", attrs...)
	return false, &FailureError{fmt.Errorf("task %s: %s: %w", t.id, f.place(), f.err), !f.acted && t.broken == nil}
}

// decision returns the decision about a failure: the one that a rewind has undone, if there is one, or else a new one.
func (t *Task) decision(f *failure) Decision {
	tr := f.trial
	decision, known := tr.recall(t, f.Err)
	if !known {
		tr.failures++
	}
	f.Attempts, f.FirstFailed = tr.failures, tr.first
	if known {
		return decision
	}
	decision, panicked := t.ask(f.ErrorEvent, f.err)
	if panicked != nil {
		f.err = errors.Join(f.err, panicked)
	}
	t.counter(Series{Errors, f.Err.Operator, decision.label()}).Add(1)
	switch {
	case decision == Continue:
		t.log.Warn("record dropped", f.attrs()...)
		t.countDrop(f.Err.Operator, skippedByHandler)
	case decision == DeadLetter:
		t.log.Warn("record goes to the dead letters", append(f.attrs(), slog.String("letters", t.o.DeadLetters))...)
		t.countDrop(f.Err.Operator, deadLettered)
	case decision == Delay && !f.Result:
		t.log.Warn("record comes again later", append(f.attrs(), slog.Duration("wait", t.o.Delay))...)
	default:
		return decision
	}
	tr.answers = append(tr.answers, answer{f.Err.Operator, f.Err.Stage, decision, t})
	return decision
}

// retryAfter lets the task stand still until the next attempt.
func (t *Task) retryAfter(f *failure, wait time.Duration) (again bool, _ error) {
	f.trial.due = t.Now().Add(wait)
	t.retryAt = f.trial.due
	t.log.Warn("record is tried again", append(f.attrs(), slog.Duration("wait", wait))...)
	if !f.acted {
		return true, nil
	}
	if t.current != nil {
		t.trial(placeOf(t.current)).apart = true
	}
	return false, t.rewind(f)
}

func (t *Task) rewind(f *failure) error {
	return fmt.Errorf("%w: task %s: %s: %w", ErrRewind, t.id, f.place(), f.err)
}

// goOn carries out a decision to go on without what failed. If the message has effects that must not stay, such as those that
// a delayed one would have twice, the task first goes back to its last commit, and [Task.skipped] does the rest.
func (t *Task) goOn(f *failure, decision Decision) error {
	if decision == Delay {
		if err := t.delayable(&f.ErrorEvent); err != nil {
			return err
		}
	}
	if f.undo || decision == Delay && f.acted {
		f.trial.skip = &skip{decision, f.ErrorEvent}
		f.trial.skip.event.Message = nil
		return t.rewind(f)
	}
	switch decision {
	case DeadLetter:
		return t.deadLetter(f)
	case Delay:
		return t.postpone(f.Message, f.trial)
	default:
		return nil
	}
}

// skipped takes the head of a queue away unprocessed, if that was decided before the task went back to its last commit.
func (t *Task) skipped(q *queue) (bool, error) {
	if len(t.o.Trials) == 0 {
		return false, nil
	}
	m := q.first()
	tr := t.o.Trials[placeOf(m)]
	if tr == nil || tr.skip == nil {
		return false, nil
	}
	f := &failure{ErrorEvent: tr.skip.event, trial: tr}
	f.Message = m
	if err := t.goOn(f, tr.skip.decision); err != nil {
		err = fmt.Errorf("task %s: %s: %w; %w", t.id, f.place(), err, f.Err)
		if errors.Is(err, ErrRetry) {
			return false, err
		}
		return false, &FailureError{err, false}
	}
	t.touched = true
	t.passed(m)
	q.pop()
	return true, nil
}

// ask calls the handler. One that panics has decided to fail.
func (t *Task) ask(e ErrorEvent, err error) (d Decision, panicked error) {
	if t.o.OnError == nil || errors.Is(err, processor.ErrStop) {
		return Fail, nil
	}
	defer func() {
		if p := recover(); p != nil {
			d, panicked = Fail, fmt.Errorf("the error handler panicked: %v\n%s", p, debug.Stack())
		}
	}()
	return t.o.OnError(e), nil
}

// Handle implements processor.Host: an error in a punctuation, or while a buffered result is emitted,
// does not belong to a message. A retry repeats all work since the last commit.
func (t *Task) Handle(err error) error {
	if err == nil {
		return nil
	}
	cause := (*processor.Error)(nil)
	panicked := errors.As(err, &cause) && cause.Stack != nil
	if _, err = t.handled(nil, err, true); t.o.OnError == nil && !panicked {
		return err // nobody has decided, so a processor upstream may still deal with it
	}
	return t.fail(err)
}

// refused asks the handler about a record that the broker refuses. It returns
// nil if the rest of the message's work goes on.
func (t *Task) refused(o *processor.Outgoing, err error) error {
	cause := &processor.Error{Operator: t.sink(o.Topic), Stage: processor.Produce, Err: err}
	f := t.failed(t.current, cause, cause)
	f.sent, f.acted = o, true
	if f.Result {
		f.Message.Key, f.Message.Value, f.Message.Headers = o.Key, o.Value, o.Headers
	}
	_, err = t.decide(f)
	return t.fail(err)
}

// sink returns the node that writes a topic, or the topic if none does.
func (t *Task) sink(topic string) string {
	for i := range t.sub.Nodes {
		n := &t.sub.Nodes[i]
		if n.Kind == graph.Sink && (slices.Contains(n.Topics, topic) || len(n.Topics) == 1 && graph.RepartitionTopic(t.o.ApplicationID, n.Topics[0]) == topic) {
			return n.Name
		}
	}
	return topic
}

// acts counts what the task did that another try would do again.
func (t *Task) acts() uint64 {
	n := t.acted
	for _, s := range t.stores {
		n += s.store.Writes()
	}
	return n
}
