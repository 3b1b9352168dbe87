package joins

import (
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/processor"
)

// flip returns f with its sides swapped.
func flip(f op.Joiner) op.Joiner {
	return func(a *op.Arena, key, right op.Value, hasRight bool, left op.Value, hasLeft bool) op.Value {
		return f(a, key, left, hasLeft, right, hasRight)
	}
}

// Kind specifies the outer sides of a join, whose rows have a result even without a match.
type Kind struct{ Left, Right bool }

// TableSide is one side of a table-table join.
type TableSide struct {
	Operator string
	Old      bool // send the old result with each change
	Latest   bool // drop out-of-order updates (KIP-914)
}

// NewResults returns the queue in which the results of a join wait for the changes of its tables.
func NewResults(e *op.Env, s op.State) *op.DeferredChanges {
	keys := e.Codec(s.Key, "")
	var buf []byte
	return op.NewDeferredChanges(s, func(key op.Value) (_ [2]uint64, err error) {
		buf, err = keys.Append(buf[:0], key)
		return murmur3(buf), err
	})
}

// Left joins the changes of the left table with the rows of the right one.
func Left(e *op.Env, s TableSide, kind Kind, rows op.Lookup, f op.Joiner, next op.Next) op.Next {
	join := joinTable(e, s, kind.Left, kind.Right, rows, f, next)
	if e.Router() == nil || !kind.Right {
		return join
	}
	return func(r op.Record) error {
		if !e.Filling() || !r.NullValue {
			return join(r)
		}
		// A filter has dropped the row. If there is a right row, that side sends the result.
		if _, _, matched, err := rows(r.Key, op.Now); matched || err != nil {
			return op.Fail(s.Operator, processor.Process, err)
		}
		return join(r)
	}
}

// Right joins the changes of the right table with the rows of the left one.
func Right(e *op.Env, s TableSide, kind Kind, rows op.Lookup, f op.Joiner, next op.Next) op.Next {
	join := joinTable(e, s, kind.Right, kind.Left, rows, flip(f), next)
	if e.Router() == nil {
		return join
	}
	return func(r op.Record) error {
		if !e.Filling() {
			return join(r)
		}
		// A fill sends each result once, and the left side sends those that have a left row.
		if _, _, matched, err := rows(r.Key, op.Now); matched || !kind.Right || err != nil {
			return op.Fail(s.Operator, processor.Process, err)
		}
		return join(r)
	}
}

// joinTable joins the changes of this table with the other table. thisOuter and otherOuter specify whether a row of
// that table has a result without a match. A result has the larger timestamp of its two rows.
//
// A change is joined with the row that the other table last forwarded, not with a newer one in its cache. So each old result
// equals the result before it, and if both rows are deleted, the first deletion still finds a match.
func joinTable(e *op.Env, s TableSide, thisOuter, otherOuter bool, rows op.Lookup, f op.Joiner, next op.Next) op.Next {
	return func(r op.Record) error {
		if s.Latest && r.Late {
			e.Drop(s.Operator, op.Outdated)
			return nil
		}
		e.Enter(s.Operator)
		other, at, has, err := lookupOther(e, s.Operator, rows, &r)
		switch {
		case err != nil:
			return err
		case has:
			r.Timestamp = max(r.Timestamp, at)
		case !thisOuter, r.NullValue && !r.HasOld:
			if (r.NullValue || e.Filling()) && e.Replaying() {
				return next(r.WithChange(op.Value{}, false))
			}
			return nil
		}
		e.Enter(s.Operator)
		result := func(value op.Value, ok bool) (vr op.Value, _ bool) {
			if !ok && (!has || !otherOuter) {
				return vr, false
			}
			return f(e.Values, r.Key, value, ok, other, has), true
		}
		c := r.WithChange(result(r.Value, !r.NullValue))
		if s.Old && !e.Filling() { // in an outer join, the other row alone would be an old result that the fill has never sent
			c.Old, c.HasOld = result(r.Old, r.HasOld)
		}
		return next(c)
	}
}

// lookupOther returns the other table's row for a change, and counts a miss if a new row has no match.
func lookupOther(e *op.Env, name string, rows op.Lookup, r *op.Record) (op.Value, int64, bool, error) {
	other, at, has, err := rows(r.Key, op.LastForwarded)
	if err == nil && !has && !r.NullValue {
		e.Miss(name, op.NoRowYet)
	}
	return other, at, has, op.Fail(name, processor.Process, err)
}

// Joined returns the lookup of an unmaterialized join, which is computed on each read. As in Kafka Streams, the result
// is not versioned even if the input tables are.
func Joined(e *op.Env, kind Kind, left, right op.Lookup, f op.Joiner) op.Lookup {
	return func(key op.Value, asOf int64) (vr op.Value, at int64, ok bool, err error) {
		if asOf != op.LastForwarded {
			asOf = op.Now
		}
		l, at, hasLeft, err := left(key, asOf)
		if err != nil || !hasLeft && !kind.Right {
			return vr, at, false, err
		}
		r, atRight, hasRight, err := right(key, asOf)
		if err != nil || !hasRight && (!kind.Left || !hasLeft) {
			return vr, at, false, err
		}
		switch {
		case !hasLeft:
			at = atRight
		case hasRight:
			at = max(at, atRight)
		}
		return f(e.Values, key, l, hasLeft, r, hasRight), at, true, nil
	}
}
