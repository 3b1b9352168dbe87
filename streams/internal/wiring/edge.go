package wiring

import (
	"bytes"
	"errors"

	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/processor"
	"github.com/weirstream/weir/streams/serde"
)

// Edge connects a table to one child, which receives its changes and looks up its rows.
//
// A table stores a change and then passes it to one child after another. If two of them lead to the same join, the first side of
// the join already finds the new row on the other side. The new result is then right, but the old result is one that was never
// sent, and an aggregation would subtract it. A tracked edge hides a change from lookups until its child has received it.
//
// The join then computes an intermediate result, from one new and one old row, which [op.DeferredChanges] merges with the next.
type Edge[K, V any] struct {
	from    *Flow[K, op.Change[V]]
	key     serde.Serde[K]
	child   int
	tracked bool
}

// LastEdge returns the edge to the child that was last connected to a table.
func LastEdge[K, V any](from *Flow[K, op.Change[V]], key serde.Serde[K]) *Edge[K, V] {
	return &Edge[K, V]{from: from, key: key, child: len(from.next) - 1}
}

// Track makes lookups of [op.LastForwarded] return the row that the child last received.
func (e *Edge[K, V]) Track() {
	if e.child > 0 {
		e.tracked, e.from.tracked = true, true
	}
}

// Lookup returns the table's rows as the child sees them.
func (e *Edge[K, V]) Lookup(a *Assembly, rows op.Lookup[K, V]) op.Lookup[K, V] {
	if !e.tracked {
		return rows
	}
	inFlight, keys := e.from.deliveries(a), op.Retrying(a.Env, e.key)
	var wanted, changed []byte
	return func(key K, asOf int64) (V, int64, bool, error) {
		value, at, ok, err := rows(key, asOf)
		if err != nil || asOf != op.LastForwarded || a.Env.Filling() { // the rows of a fill are not changes
			return value, at, ok, err
		}
		for _, d := range *inFlight {
			if d.child >= e.child || d.value.Late {
				continue
			}
			var errChanged error
			wanted, err = keys.Append(wanted[:0], "", key)
			changed, errChanged = keys.Append(changed[:0], "", d.key)
			if err = errors.Join(err, errChanged); err != nil || bytes.Equal(wanted, changed) {
				return d.value.Old, at, d.value.HasOld, err
			}
		}
		return value, at, ok, nil
	}
}

// delivery is a record that a child of a flow is processing.
type delivery[K, V any] struct {
	key   K
	value V
	child int
}

// deliveries returns a task's stack of the records that the flow is passing on.
func (f *Flow[K, V]) deliveries(a *Assembly) *[]delivery[K, V] {
	stack, _ := Once(a, &f.tracked, func() (*[]delivery[K, V], error) { return new([]delivery[K, V]), nil })
	return stack
}

// track keeps each record in the flow's deliveries while a child processes it.
func (f *Flow[K, V]) track(a *Assembly, child int, next op.Next[K, V]) op.Next[K, V] {
	if !f.tracked {
		return next
	}
	stack := f.deliveries(a)
	return func(r processor.Record[K, V]) error {
		*stack = append(*stack, delivery[K, V]{r.Key, r.Value, child})
		defer func() { *stack = (*stack)[:len(*stack)-1] }() // a panic in user code fails only the record
		return next(r)
	}
}
