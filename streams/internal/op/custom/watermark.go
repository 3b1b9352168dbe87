package custom

import (
	"slices"
	"time"

	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/watermark"
	"github.com/weirstream/weir/streams/processor"
)

// userWatermark is the watermark of a user's processor, and the punctuations that follow it.
type userWatermark struct {
	e         *op.Env
	operator  string
	gate      *watermark.Gate // nil until the processor asks for the watermark
	now       op.SavedTime
	schedules []*watermarkSchedule
}

type watermarkSchedule struct {
	due, every int64
	call       func(now int64) error
	done       bool
}

func newUserWatermark(e *op.Env, operator string) *userWatermark {
	w := &userWatermark{e: e, operator: operator}
	e.OnTick(operator, w.tick)
	return w
}

// current returns the watermark. The end of a bounded run is not saved, so that a later run can continue.
func (w *userWatermark) current() int64 {
	if w.gate == nil {
		w.gate, w.now = w.e.Timeline().Gate(w.operator), op.LoadTime(w.e, op.ShortMark('w', w.operator))
	}
	now := w.gate.Allow(max(w.gate.Top(), w.gate.Floor()))
	if now == watermark.Max {
		return now
	}
	w.now.At = max(w.now.At, now)
	return w.now.At
}

func (w *userWatermark) schedule(every time.Duration, f func(now int64) error) (cancel func()) {
	s := &watermarkSchedule{every: max(1, every.Milliseconds()), call: w.e.Punctuation(w.operator, f)}
	w.schedules = append(w.schedules, s)
	w.current()
	return func() { s.done = true }
}

// tick calls each punctuation that is due once, however many intervals it has missed.
func (w *userWatermark) tick() (watermark.Due, error) {
	if w.gate == nil {
		return watermark.NotDue, nil
	}
	now := w.current()
	w.now.Save(w.e, op.NoEnd)
	for _, s := range w.schedules {
		if s.done || s.due > now {
			continue
		}
		s.due, s.done = op.AddTime(now-now%s.every, s.every), now == watermark.Max
		if err := w.e.Handle(s.call(now)); err != nil {
			return watermark.NotDue, err
		}
	}
	w.schedules = slices.DeleteFunc(w.schedules, func(s *watermarkSchedule) bool { return s.done })
	return watermark.NotDue, nil
}

// Watermark implements [processor.CurrentWatermark].
func (c *Context) Watermark() int64 { return c.watermark.current() }

// Schedule calls f periodically.
func (c *Context) Schedule(every time.Duration, t processor.PunctuationType, f func(now int64) error) (cancel func()) {
	if t == processor.WatermarkTime {
		return c.watermark.schedule(every, f)
	}
	return c.e.Schedule(every, t, c.e.Punctuation(c.name, f))
}
