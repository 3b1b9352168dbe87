package joins

import (
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/processor"
)

// Joiner makes a result of the rows of two tables, one of which may be missing.
type Joiner[K, L, R, VR any] func(key K, left L, hasLeft bool, right R, hasRight bool) VR

// flip returns the joiner as the right side sees it.
func flip[K, L, R, VR any](f Joiner[K, L, R, VR]) Joiner[K, R, L, VR] {
	return func(key K, right R, hasRight bool, left L, hasLeft bool) VR {
		return f(key, left, hasLeft, right, hasRight)
	}
}

// Kind says which rows have a result without a partner.
type Kind struct{ Left, Right bool }

// TableSide is one side of a join of tables.
type TableSide struct {
	Operator string
	Old      bool // the old result is wanted
	Latest   bool // changes that are late are dropped (KIP-914)
}

// Left joins the changes of the left table with the rows of the right one.
func Left[K, L, R, VR any](e *op.Env, s TableSide, kind Kind, rows op.Lookup[K, R], f Joiner[K, L, R, VR], next op.Next[K, op.Change[VR]]) op.Next[K, op.Change[L]] {
	return joinTable(e, s, kind.Left, kind.Right, rows, f, next)
}

// Right joins the changes of the right table with the rows of the left one.
func Right[K, L, R, VR any](e *op.Env, s TableSide, kind Kind, rows op.Lookup[K, L], f Joiner[K, L, R, VR], next op.Next[K, op.Change[VR]]) op.Next[K, op.Change[R]] {
	return joinTable(e, s, kind.Right, kind.Left, rows, flip(f), next)
}

// joinTable joins changes of this table with the other one. alone says that a row
// of this table has a result without a partner, bare that one of the other has.
// The time of a result is the later one of its rows.
//
// If old results are wanted, each has to be what was sent before. So a change meets the
// row that the other table has told of: when that one's cache is flushed too, its change
// meets the row of this one.
func joinTable[K, V, VO, VR any](e *op.Env, s TableSide, alone, bare bool, rows op.Lookup[K, VO], f Joiner[K, V, VO, VR], next op.Next[K, op.Change[VR]]) op.Next[K, op.Change[V]] {
	asOf := op.Now
	if s.Old {
		asOf = op.Told
	}
	return func(r processor.Record[K, op.Change[V]]) error {
		if s.Latest && r.Value.Late {
			e.Drop(s.Operator, op.Outdated)
			return nil
		}
		e.Enter(s.Operator)
		other, at, has, err := partner(e, s.Operator, rows, &r, asOf)
		switch {
		case err != nil:
			return err
		case has:
			r.Timestamp = max(r.Timestamp, at)
		case !alone, r.NullValue && !r.Value.HasOld:
			return nil
		}
		e.Enter(s.Operator)
		result := func(value V, ok bool) (vr VR, _ bool) {
			if !ok && (!has || !bare) {
				return vr, false
			}
			return f(r.Key, value, ok, other, has), true
		}
		c := op.Change[VR]{Late: r.Value.Late}
		var ok bool
		c.New, ok = result(r.Value.New, !r.NullValue)
		if s.Old {
			c.Old, c.HasOld = result(r.Value.Old, r.Value.HasOld)
		}
		return next(op.Changed(r, c, ok))
	}
}

// partner returns the row of the other table that a change meets, and counts a miss if a new row has none.
func partner[K, V, VO any](e *op.Env, name string, rows op.Lookup[K, VO], r *processor.Record[K, V], asOf int64) (VO, int64, bool, error) {
	other, at, has, err := rows(r.Key, asOf)
	if err == nil && !has && !r.NullValue {
		e.Miss(name, op.NoRowYet)
	}
	return other, at, has, op.Fail(name, processor.Process, err)
}

// Joined returns the lookup of a join that is not kept: it joins when it is
// read. As in Kafka Streams it has no versions, whatever its tables have.
func Joined[K, L, R, VR any](kind Kind, left op.Lookup[K, L], right op.Lookup[K, R], f Joiner[K, L, R, VR]) op.Lookup[K, VR] {
	return func(key K, asOf int64) (vr VR, at int64, ok bool, err error) {
		if asOf != op.Told {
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
		return f(key, l, hasLeft, r, hasRight), at, true, nil
	}
}
