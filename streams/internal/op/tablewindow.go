package op

import (
	"bytes"
	"errors"
	"fmt"
	"time"

	"github.com/weirstream/weir/streams/internal/grid"
	"github.com/weirstream/weir/streams/internal/untyped"
	"github.com/weirstream/weir/streams/internal/watermark"
	"github.com/weirstream/weir/streams/processor"
)

// RegroupWindows is [Regroup] for groups with windows. f also returns the time of a row. A row whose time is before the epoch, such as
// the zero time, is in no window.
func RegroupWindows(
	e *Env, name string, f Grouper, key *untyped.Serde, windowed *WindowedKeys, g grid.Grid, latest bool,
	next Next,
) Next {
	keys := e.Codec(key, noTopic)
	from, to := &placement{panes: grid.Panes{Grid: g}}, &placement{panes: grid.Panes{Grid: g}}
	return func(r Record) error {
		if latest && r.Late {
			e.Drop(name, Outdated)
			return nil
		}
		e.Enter(name)
		from.windows, to.windows = nil, nil
		var oldErr, newErr error
		if r.HasOld {
			group, value, at := f(e.Values, r.Key, r.Old)
			oldErr = from.set(keys, group, value, at)
		}
		if !r.NullValue {
			group, value, at := f(e.Values, r.Key, r.Value)
			if newErr = to.set(keys, group, value, at); to.windows == nil {
				e.Drop(name, NoWindow)
			}
		}
		if err := errors.Join(oldErr, newErr); err != nil {
			return Fail(name, processor.Serialize, fmt.Errorf("group: %w", err))
		}
		return from.moveTo(to, func(group Value, w grid.Window, s Swap) error {
			defer e.Values.Release(e.Values.Len())
			return next(Record{Key: windowed.Join(e.Values, group, w.Start, w.End), Value: s.In(e.Values), Timestamp: r.Timestamp, Headers: r.Headers})
		})
	}
}

// placement is the group and the windows of a row.
type placement struct {
	panes   grid.Panes
	group   Value
	encoded []byte
	value   Value
	windows []grid.Window // nil for none
}

func (p *placement) set(key *Codec, group, value Value, at time.Time) (err error) {
	if p.group, p.value = group, value; at.Unix() >= 0 {
		p.windows = p.panes.Windows(at.UnixMilli())
	}
	p.encoded, err = key.Append(p.encoded[:0], group)
	return err
}

func (p *placement) has(w grid.Window) bool {
	return len(p.windows) > 0 && p.windows[0].Start <= w.Start && w.Start <= p.windows[len(p.windows)-1].Start
}

// moveTo sends the swaps that take a row from one placement to another, subtractions first.
func (p *placement) moveTo(to *placement, send func(group Value, w grid.Window, s Swap) error) error {
	sameGroup := bytes.Equal(p.encoded, to.encoded)
	for _, w := range p.windows {
		if sameGroup && to.has(w) {
			continue
		}
		if err := send(p.group, w, Swap{Old: p.value, HasOld: true}); err != nil {
			return err
		}
	}
	for _, w := range to.windows {
		s := Swap{New: to.value, HasNew: true}
		if sameGroup && p.has(w) {
			s.Old, s.HasOld = p.value, true
		}
		if err := send(to.group, w, s); err != nil {
			return err
		}
	}
	return nil
}

// ClosingWindows drops the changes of a grouped table whose windows have closed.
type ClosingWindows struct {
	Operator, Store string
	Windows         Windows
	End             func(a *Arena, key Value) int64
	// Exact is set if each change has the time at which it happened. After a join or an aggregation it can have that of a later one.
	Exact bool
}

// DropLateChanges returns process, the aggregation of the store, without the late changes. Unless late is nil, it gets their new values.
func DropLateChanges(e *Env, c ClosingWindows, process Next, late Next) Next {
	clock, closing := OpenClock(e, ClockMark(c.Store), c.Operator), c.Windows.closing()
	e.OnTick(c.Operator, func() (watermark.Due, error) {
		clock.Tick(addTime(closing.lastEnd(clock.Seen()), closing.lag))
		return watermark.NotDue, nil
	})
	// A change that is on time can have a later timestamp, if the watermark lags. A suppression must not emit its window before the
	// change has left the cache.
	cached := &watermark.Hold{}
	if raw, err := e.Store(c.Store); err == nil && raw.Spec().Cached {
		cached = e.timeline.HoldCache(c.Operator, c.Store)
	}
	return func(r Record) error {
		closesAt := addTime(c.End(e.Values, r.Key), closing.lag)
		var err error
		if closesAt > clock.Observe(r.Timestamp) && (!c.Exact || closesAt > clock.gate.Counted(r.Timestamp)) {
			if err = process(r); err == nil {
				cached.Lower(closesAt - 1)
			}
		} else if e.Drop(c.Operator, Late); late != nil {
			swap := SwapOf(r.Value)
			row := r.WithValue(swap.New)
			row.NullValue = !swap.HasNew
			err = late(row)
		}
		if err == nil {
			clock.Save()
		}
		return err
	}
}
