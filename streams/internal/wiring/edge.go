package wiring

import (
	"bytes"
	"errors"

	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/untyped"
)

// Edge connects a table to one child, which receives its changes and looks up its rows.
//
// A table stores a change and then passes it to one child after another. If two of them lead to the same join, the first side of
// the join already finds the new row on the other side. The new result is then right, but the old result is one that was never
// sent, and an aggregation would subtract it. A tracked edge hides a change from lookups until its child has received it.
//
// The join then computes an intermediate result, from one new and one old row, which [op.DeferredChanges] merges with the next.
type Edge struct {
	from    *Flow
	key     *untyped.Serde
	child   int
	tracked bool
}

// LastEdge returns the edge to the child that was last connected to a table.
func LastEdge(from *Flow, key *untyped.Serde) *Edge {
	return &Edge{from: from, key: key, child: len(from.next) - 1}
}

// Track makes lookups of [op.LastForwarded] return the row that the child last received.
func (e *Edge) Track() {
	if e.child > 0 {
		e.tracked, e.from.tracked = true, true
	}
}

// Lookup returns the table's rows as the child sees them.
func (e *Edge) Lookup(a *Assembly, rows op.Lookup) op.Lookup {
	if !e.tracked {
		return rows
	}
	inFlight, keys := e.from.deliveries(a), a.Env.Codec(e.key, "")
	var wanted, changed []byte
	return func(key op.Value, asOf int64) (op.Value, int64, bool, error) {
		value, at, ok, err := rows(key, asOf)
		if err != nil || asOf != op.LastForwarded || a.Env.Filling() { // the rows of a fill are not changes
			return value, at, ok, err
		}
		for _, d := range *inFlight {
			if d.child >= e.child || d.Late {
				continue
			}
			var errChanged error
			wanted, err = keys.Append(wanted[:0], key)
			changed, errChanged = keys.Append(changed[:0], d.Key)
			if err = errors.Join(err, errChanged); err != nil || bytes.Equal(wanted, changed) {
				return d.Old, at, d.HasOld, err
			}
		}
		return value, at, ok, nil
	}
}

// delivery is a record that a child of a flow is processing.
type delivery struct {
	op.Record
	child int
}

// deliveries returns a task's stack of the records that the flow is passing on.
func (f *Flow) deliveries(a *Assembly) *[]delivery {
	stack, _ := op.Once(a.Env, &f.tracked, func() (*[]delivery, error) { return new([]delivery), nil })
	return stack
}

// track keeps each record in the flow's deliveries while a child processes it.
func (f *Flow) track(a *Assembly, child int, next op.Next) op.Next {
	if !f.tracked {
		return next
	}
	stack := f.deliveries(a)
	return func(r op.Record) error {
		*stack = append(*stack, delivery{r, child})
		defer func() { *stack = (*stack)[:len(*stack)-1] }() // a panic in user code fails only the record
		return next(r)
	}
}
