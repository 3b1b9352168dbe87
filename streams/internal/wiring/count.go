package wiring

import (
	"github.com/weirstream/weir/streams/internal/host"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/watermark"
)

// counted counts the records that a node passes to next. A node may have several flows: one for each time that its topic is
// read, or a chain of steps. Only the first to be built counts, and in a chain that is the last step.
func counted(a *Assembly, node string, next op.Next) op.Next {
	n := a.Env.FlowCounter(node, true)
	if n == nil || a.counted[node] {
		return next
	}
	a.counted[node] = true
	return func(r op.Record) error {
		*n++
		return next(r)
	}
}

// explained tells a trial of each record that a node passes to a child.
func explained(a *Assembly, node, child string, next op.Next) op.Next {
	causes := a.Env.Causes
	if causes == nil {
		return next
	}
	return func(r op.Record) error { return causes.Forward(node, child, func() error { return next(r) }) }
}

// NextWindows calls f for each operator that has an open window. See [op.Env.NextWindows].
func (t *task) NextWindows(f func(operator string, now, closes int64, holds bool)) {
	t.env.NextWindows(f)
}

// Tick calls [op.Env.Tick].
func (t *task) Tick() (watermark.Due, error) { return t.env.Tick() }

// Follow calls [op.Env.Follow].
func (t *task) Follow(sibling host.Operators) {
	if s, ok := sibling.(*task); ok {
		t.env.Follow(s.env)
	}
}

// Settle calls [op.Env.Settle].
func (t *task) Settle() error { return t.env.Settle() }

// Flush calls [op.Env.Flush].
func (t *task) Flush() (bool, error) { return t.env.Flush() }

// AwaitsWatermark calls [op.Env.AwaitsWatermark].
func (t *task) AwaitsWatermark() bool { return t.env.AwaitsWatermark() }
