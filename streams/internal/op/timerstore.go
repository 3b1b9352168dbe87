package op

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/timerqueue"
	"github.com/weirstream/weir/streams/internal/watermark"
	"github.com/weirstream/weir/streams/processor"
)

// TimerStore describes a store of timers, which processors set and one of them fires.
type TimerStore[K, V any] struct {
	State[K, V] // Operator is set only for firing

	WallClock bool
	Grace     int64 // event time only
}

// timers is a task's instance of a [TimerStore].
type timers[K, V any] struct {
	TimerStore[K, V]

	e          *Env
	queue      *timerqueue.Queue
	keys       codec[K]
	values     codec[V]
	key, value []byte
	hold       *watermark.Hold // at the earliest timer in event time, since its results may have that timestamp
	// again is set while a detached timer fires. It is what the function has set for that key, which may have a newer timer by now.
	again *timerqueue.Timer
}

// open returns the task's instance, which all its processors share.
func (s *TimerStore[K, V]) open(e *Env) (*timers[K, V], error) {
	if t, ok := e.timerStores[s.Store].(*timers[K, V]); ok {
		return t, nil
	}
	raw, err := e.Store(s.Store)
	if err != nil {
		return nil, err
	}
	topic := Changelog(e.ApplicationID(), s.Store)
	t := &timers[K, V]{TimerStore: *s, e: e, keys: newCodec(e, s.Key, topic), values: newCodec(e, s.Value, topic), hold: &watermark.Hold{}}
	rows, err := statestore.AsKeyValue(raw, SharedBytes{}, SharedBytes{})
	t.queue = timerqueue.New(rows)
	if err := cmp.Or(err, CheckStoredKeys(e, raw, s.Key, KeyPart{Cut: timerqueue.CutKey})); err != nil {
		return nil, err
	}
	e.timerStores[s.Store] = t
	return t, nil
}

// Timers is one processor's access to a store of timers.
type Timers[K, V any] struct {
	t   *timers[K, V]
	now *int64 // see [userContext.eventTime]
}

// Open returns the timers for the context of a processor.
func (s *TimerStore[K, V]) Open(ctx processor.Stores) (*Timers[K, V], error) {
	user, ok := ctx.(interface {
		environment() *Env
		currentTime() *int64
	})
	if !ok || user.currentTime() == nil {
		return nil, fmt.Errorf("only a processor can open the timers %s", s.Store)
	}
	if _, err := ctx.Store(s.Store); err != nil {
		return nil, err
	}
	t, err := s.open(user.environment())
	return &Timers[K, V]{t, user.currentTime()}, err
}

// passed returns the time by which timers count as fired for the current record. On a backlog the watermark lags, so they may not have
// fired yet. The record must not cancel or replace them then, since with live traffic it would come too late.
func (h *Timers[K, V]) passed() int64 {
	if h.t.WallClock {
		return watermark.None
	}
	return *h.now
}

// Set implements streams.Timers.
func (h *Timers[K, V]) Set(key K, value V, at time.Time) (err error) {
	t, due := h.t, min(max(at.Add(time.Millisecond-1).UnixMilli(), 0), NoEnd-1) // never early
	if t.key, err = t.keys.Append(t.key[:0], key); err != nil {
		return fmt.Errorf("timers %s: encode key: %w", t.Store, err)
	}
	if t.value, err = t.values.Append(t.value[:0], value); err != nil {
		return fmt.Errorf("timers %s: encode value: %w", t.Store, err)
	}
	if t.hold.Lower(due); t.isFiringLate() {
		t.again.Value, t.again.At = slices.Clone(t.value), due
		return nil
	}
	return t.queue.Set(t.key, t.value, due, h.passed())
}

// Cancel implements streams.Timers.
func (h *Timers[K, V]) Cancel(key K) (err error) {
	t := h.t
	if t.key, err = t.keys.Append(t.key[:0], key); err != nil {
		return fmt.Errorf("timers %s: encode key: %w", t.Store, err)
	}
	if t.isFiringLate() {
		t.again.At = timerqueue.Never
		return nil
	}
	return t.queue.Cancel(t.key, h.passed())
}

// Get implements streams.Timers.
func (h *Timers[K, V]) Get(key K) (value V, at time.Time, ok bool, err error) {
	t := h.t
	if t.key, err = t.keys.Append(t.key[:0], key); err != nil {
		return value, at, false, fmt.Errorf("timers %s: encode key: %w", t.Store, err)
	}
	timer, ok, err := t.find()
	if !ok || timer.At <= h.passed() {
		return value, at, false, err
	}
	value, err = t.values.Decode(timer.Value)
	return value, time.UnixMilli(timer.At), err == nil, err
}

// isFiringLate reports whether the current key is that of a detached timer that is firing.
func (t *timers[K, V]) isFiringLate() bool { return t.again != nil && bytes.Equal(t.key, t.again.Key) }

// find returns the timer of the current key.
func (t *timers[K, V]) find() (_ timerqueue.Timer, ok bool, _ error) {
	if t.isFiringLate() {
		return *t.again, t.again.At != timerqueue.Never, nil
	}
	due, ok, err := t.queue.Due(t.key)
	if !ok {
		return timerqueue.Timer{}, false, err
	}
	return t.queue.Get(t.key, due)
}

// Fire makes a processor call f for each timer that is due. ctx is from [User.Context]. setters are the nodes whose watermarks event time
// waits for.
func Fire[K, V, KO, VO any](
	ctx processor.Context[KO, VO], s *TimerStore[K, V], setters []string, f func(processor.Context[KO, VO], processor.Record[K, V]) error,
) error {
	u, _ := ctx.(userContext[KO, VO])
	t, err := s.open(u.Env)
	if err != nil {
		return Fail(u.name, processor.Process, err)
	}
	t.Operator = u.name
	r := &firing[K, V]{timers: t, result: newResult(u.Env, t.State), wakeAt: NoEnd, endLimit: NoEnd}
	r.putBack = func() error {
		r.isPutBack = true
		return t.queue.PutBack(r.first)
	}
	r.call = func() (err error) {
		defer u.Guard(&err)
		at := r.result.Record.Timestamp
		// A bounded run fires timers that are in the future, and brokers refuse such timestamps.
		if *u.eventTime = at; r.endLimit != NoEnd && r.clock.gate.Counted(at) != at {
			*u.latest = max(u.Now().UnixMilli(), r.clock.Seen())
		}
		defer func() { *u.eventTime, *u.latest = watermark.None, NoEnd }()
		return Fail(u.name, processor.Process, f(ctx, r.result.Record))
	}
	if s.WallClock {
		u.OnTick(u.name, r.tickWallClock)
		return nil
	}
	r.clock, t.hold = OpenClock(u.Env, ClockMark(s.Store), setters...), u.Hold(u.name)
	t.hold.Set(0) // until the first tick knows better
	u.OnTick(u.name, r.tickEventTime)
	u.WatchWindow(u.name, r.clock, true, func() int64 { return addTime(r.next, s.Grace) })
	return nil
}

// firing fires the timers of a store.
type firing[K, V any] struct {
	*timers[K, V]

	result *Result[K, V]
	call   func() error // passes the result to the user's function
	next   int64        // the earliest timer at the last tick

	first     timerqueue.Timer // the one that is firing
	putBack   func() error
	isPutBack bool
	postponed bool // it waits for a retry or a commit

	clock    *Clock
	endLimit int64 // at the end of a bounded run, the latest timer that there was; otherwise NoEnd

	wakeAt int64 // when the task is next woken for the wall clock
}

// fire fires some of the timers that are due by a time.
func (r *firing[K, V]) fire(now int64) (_ watermark.Due, err error) {
	for left := EmitChunk; ; left-- {
		switch r.next, err = r.queue.First(); {
		case err != nil:
			return watermark.DueLater, err
		case r.next > now:
			return watermark.NotDue, nil
		case left == 0:
			return watermark.DueNow, nil
		}
		if err := r.fireFirst(); err != nil || r.postponed {
			return watermark.DueNow, err
		}
	}
}

func (r *firing[K, V]) fireFirst() (err error) {
	var fires bool
	r.postponed, r.isPutBack = false, false
	if r.first, fires, err = r.queue.Peek(); err != nil {
		return err
	}
	if !fires {
		return r.queue.Remove(r.first)
	}
	timer := processor.Record[K, V]{Timestamp: r.next}
	if timer.Key, err = r.keys.Decode(r.first.Key); err == nil {
		timer.Value, err = r.values.Decode(r.first.Value)
	}
	if err != nil {
		return cmp.Or(r.queue.Remove(r.first), Fail(r.Operator, processor.Deserialize, fmt.Errorf("timer %.100q: %w", r.first.Key, err)))
	}
	if r.result.Record = timer; r.first.End != timerqueue.Never {
		r.again = &timerqueue.Timer{Key: r.first.Key, At: timerqueue.Never, End: r.first.End}
	}
	err = r.result.Emit(r.e, r.attempt)
	again := r.again
	if r.again = nil; err != nil || r.postponed || again == nil || again.At > again.End {
		return err
	}
	return r.queue.Put(*again)
}

// attempt removes the first timer and calls the user's function, unless the timer is postponed.
func (r *firing[K, V]) attempt() (err error) {
	task := r.e.tracker
	if r.postponed = task != nil && task.CommitsBeforeResult(); r.postponed {
		return nil
	}
	if err := r.queue.Remove(r.first); err != nil {
		return err
	}
	if task == nil {
		return r.call()
	}
	if r.postponed, err = task.Attempt(r.call, r.putBack); err == nil && r.isPutBack && !r.postponed {
		return r.queue.Remove(r.first) // the error handler has skipped it
	}
	return err
}

// tickEventTime fires the timers that the watermark has reached. At the end of a bounded run it fires all that there are. Of those that
// they set, which may never end, it fires the ones that are no later than a record or another timer.
func (r *firing[K, V]) tickEventTime() (due watermark.Due, err error) {
	gate := r.clock.gate
	r.clock.Observe(gate.Top())
	now := r.clock.Tick(NoEnd)
	if gate.Floor() == watermark.Max {
		now = gate.Allow(watermark.Max)
	}
	limit := subTime(now, r.Grace)
	switch {
	case now != watermark.Max:
		r.endLimit = NoEnd
	case r.endLimit == NoEnd:
		r.endLimit, err = r.queue.Last()
		fallthrough
	default:
		r.endLimit = max(r.endLimit, r.clock.Seen())
		limit = r.endLimit
	}
	if err != nil {
		return watermark.DueLater, err
	}
	due, err = r.fire(limit)
	if r.next > r.endLimit {
		r.next = NoEnd
	}
	r.hold.Set(r.next)
	return due, err
}

// tickWallClock fires the timers that the wall clock has reached, and has the task woken for the next. A task ticks after a punctuation.
func (r *firing[K, V]) tickWallClock() (watermark.Due, error) {
	const maxSleep = time.Hour // a Duration cannot reach every timer
	now := r.e.Now().UnixMilli()
	due, err := r.fire(now)
	if due != watermark.NotDue || r.next >= r.wakeAt {
		return due, err
	}
	var cancel func()
	r.wakeAt = min(r.next, now+maxSleep.Milliseconds())
	at := r.wakeAt
	cancel = r.e.Schedule(time.Duration(at-now)*time.Millisecond, processor.WallClock, func(int64) error {
		if cancel(); r.wakeAt == at {
			r.wakeAt = NoEnd
		}
		return nil
	})
	return due, err
}
