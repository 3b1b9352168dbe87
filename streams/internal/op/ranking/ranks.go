package ranking

import (
	"bytes"
	"cmp"

	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/processor"
)

// Ranks describes the table that has a row for each rank of a table of rankings.
type Ranks struct {
	op.State // its store is that of the rankings

	N       int
	Shrinks bool // a ranking can get shorter
	Keys    *op.RankedKeys
}

// Open returns the operator that forwards the ranks that differ between the old and the new ranking. In a replay it forwards all, since
// the old ranking says nothing about what is downstream.
func (t *Ranks) Open(e *op.Env, next op.Next) op.Next {
	x := &expander{Ranks: t, e: e, values: e.StoreCodec(t.Value, t.Store)}
	x.result = &op.Result{Operator: t.Operator, Topic: op.Changelog(e.ApplicationID(), t.Store), Key: t.Key, Value: t.Value}
	x.forward = func() error { return next(x.change) }
	return x.process
}

type expander struct {
	*Ranks

	e        *op.Env
	values   *op.Codec
	now, old []entry
	change   op.Record
	result   *op.Result // each rank fails on its own, or the later ones would stay outdated
	forward  func() error
}

func (x *expander) process(r op.Record) error {
	var nowErr, oldErr error
	x.now, nowErr = rankingOf(r.Value).entries(x.now[:0])
	x.old, oldErr = rankingOf(r.Old).entries(x.old[:0])
	if err := cmp.Or(nowErr, oldErr); err != nil {
		return op.Fail(x.Operator, processor.Deserialize, err)
	}
	x.result.Cause = x.e.HoldCause(x.Operator, 0)
	replaying, n := x.e.Replaying(), max(len(x.now), len(x.old))
	if replaying && x.Shrinks {
		n = x.N
	}
	for i := range n {
		if !replaying && i < len(x.now) && i < len(x.old) && bytes.Equal(x.now[i].value, x.old[i].value) {
			continue
		}
		x.change = op.Record{Key: x.Keys.Join(x.e.Values, r.Key, int32(i+1)), Timestamp: r.Timestamp, Headers: r.Headers}
		if err := x.emit(i); err != nil {
			return err
		}
	}
	return nil
}

func (x *expander) emit(i int) (err error) {
	x.e.Enter(x.Operator)
	c := &x.change
	if c.NullValue = i >= len(x.now); !c.NullValue {
		c.Value, err = x.values.Decode(x.now[i].value)
	}
	if c.HasOld = i < len(x.old) && x.Old; c.HasOld && err == nil {
		c.Old, err = x.values.Decode(x.old[i].value)
	}
	if err != nil {
		return op.Fail(x.Operator, processor.Deserialize, err)
	}
	x.result.Record = op.Record{Key: c.Key, Value: c.Value, NullValue: c.NullValue, Timestamp: c.Timestamp, Headers: c.Headers}
	return x.result.Emit(x.e, x.forward)
}

// Lookup returns the lookup of the ranks, given that of the rankings.
func (t *Ranks) Lookup(e *op.Env, rankings op.Lookup) op.Lookup {
	values := e.StoreCodec(t.Value, t.Store)
	var entries []entry
	return func(key op.Value, asOf int64) (value op.Value, at int64, ok bool, err error) {
		group, rank := t.Keys.Split(e.Values, key)
		r, at, ok, err := rankings(group, asOf)
		if ok && err == nil {
			entries, err = rankingOf(r).entries(entries[:0])
		}
		if !ok || err != nil || rank < 1 || int(rank) > len(entries) {
			return value, at, false, err
		}
		value, err = values.Decode(entries[rank-1].value)
		return value, at, err == nil, err
	}
}
