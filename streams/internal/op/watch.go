package op

import "slices"

// watchedWindow is an operator whose next window can be reported.
type watchedWindow struct {
	operator string
	clock    *Clock
	holds    bool
	closes   func() int64
}

// WatchWindow registers an operator with windows. closes returns the time at which the next one closes, or NoEnd.
// holds means that results are emitted only then.
func (e *Env) WatchWindow(operator string, clock *Clock, holds bool, closes func() int64) {
	e.windows = append(e.windows, watchedWindow{operator, clock, holds, closes})
}

// NextWindows calls f for each operator that has a window that will close, with its time and that of the close.
func (e *Env) NextWindows(f func(operator string, now, closes int64, holds bool)) {
	for _, w := range e.windows {
		if now, closes := w.clock.Now(), w.closes(); now >= 0 && w.clock.Seen() >= 0 && closes != NoEnd { // time also passes without a window
			f(w.operator, now, closes, w.holds)
		}
	}
}

// AwaitsWatermark reports whether an operator holds results that only its watermark keeps from being emitted.
func (e *Env) AwaitsWatermark() bool {
	return slices.ContainsFunc(e.windows, func(w watchedWindow) bool { return w.holds && w.closes() <= w.clock.Seen() })
}

// After returns a function that returns the first time that is more than wait ahead of the clock.
func (c *Clock) After(wait int64) func() int64 {
	return func() int64 { return AddTime(AddTime(c.Now(), wait), 1) }
}
