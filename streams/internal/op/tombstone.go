package op

import (
	"errors"
	"reflect"
	"slices"

	"github.com/weirstream/weir/streams/internal/untyped"
	"github.com/weirstream/weir/streams/processor"
)

// A mapped tombstone is the zero value that a mapping function returned for a tombstone. It is a tombstone for To and ToTable, and
// a live record for aggregations, joins and processors.
//
// Processors must not see that fact, and most operators must not pass it on. So a record does not have it, and
// Env.mappedTombstone holds it while the record is forwarded. It is still set further down the call stack, for example when an
// aggregation forwards its result. The DSL therefore tracks for each stream whether the flag describes its records, which is so
// from a map up to the next operator that is not a filter, a split or the like.

// Nulls finds the tombstones among the records of one stream, in one task.
type Nulls struct {
	e        *Env
	mapped   bool // Env.mappedTombstone describes the records
	values   *untyped.Type
	canBeNil bool
}

// NewNulls returns the Nulls of a stream. mapped is set if the stream can have mapped tombstones.
func NewNulls(e *Env, values *untyped.Type, mapped bool) Nulls {
	kind := values.Reflect.Kind()
	return Nulls{e: e, mapped: mapped, values: values, canBeNil: kind == reflect.Pointer || kind == reflect.Interface}
}

// wasNull reports whether the current record, whose NullValue is given, is null or a mapped tombstone.
func (n Nulls) wasNull(nullValue bool) bool {
	return nullValue || n.mapped && n.e.mappedTombstone
}

// IsTombstone reports whether a record is a tombstone for To and ToTable: it was null, or is a nil pointer.
func (n Nulls) IsTombstone(r *Record) bool {
	if n.wasNull(r.NullValue) {
		return true
	}
	if !n.canBeNil {
		return false
	}
	v := n.values.Elem(r.Value)
	if v.Kind() == reflect.Interface {
		v = v.Elem()
	}
	return !v.IsValid() || v.Kind() == reflect.Pointer && v.IsNil()
}

// Postponed is a record that is forwarded later, as it would have been when it was postponed.
type Postponed struct {
	Record Record
	mapped bool
}

// Postpone returns a copy of r.
func (e *Env) Postpone(r Record) (p Postponed) {
	p.Record.Assign(r)
	p.mapped = e.mappedTombstone
	return p
}

// Forward passes the record to next.
func (p *Postponed) Forward(e *Env, next Next) error { return forwardAs(e, p.mapped, next, p.Record) }

// Resolve gives all tombstones a null value.
func (n Nulls) Resolve(next Next) Next {
	if !n.mapped && !n.canBeNil {
		return next
	}
	return func(r Record) error {
		if n.IsTombstone(&r) {
			r.Value, r.NullValue = Value{}, true
		}
		return next(r)
	}
}

// Drop forwards the records that are not tombstones.
func (n Nulls) Drop(next Next) Next {
	return func(r Record) error {
		if n.IsTombstone(&r) {
			return nil
		}
		return next(r)
	}
}

// Merge forwards the records into a stream that can have mapped tombstones.
func (n Nulls) Merge(next Next) Next {
	if n.mapped {
		return next
	}
	return func(r Record) error { return forwardAs(n.e, false, next, r) }
}

// MapNullable replaces the value.
func MapNullable(in Nulls, name string, f NullableMapper, next Next) Next {
	return func(r Record) error {
		in.e.Enter(name)
		v, ok := f(in.e.Values, r.Key, r.Value, !in.IsTombstone(&r))
		out := r.WithValue(v)
		if !ok {
			out.Value, out.NullValue = Value{}, true
		}
		return next(out)
	}
}

// forwardMapped forwards the result of a mapping function. wasNull describes the function's argument.
func forwardMapped(e *Env, wasNull bool, next Next, r *Record) error {
	if !wasNull && !e.mappedTombstone {
		return next(*r)
	}
	return forwardAs(e, wasNull && r.Value.IsZero(), next, *r)
}

// forwardAs forwards r as a mapped tombstone, or as a record that is not one.
func forwardAs(e *Env, mappedTombstone bool, next Next, r Record) error {
	defer func(outer bool) { e.mappedTombstone = outer }(e.mappedTombstone) // a panic in user code fails only the record
	e.mappedTombstone = mappedTombstone
	return next(r)
}

// tombstoneHeader tags a record in a repartition topic that is live, but is a tombstone for To and ToTable. Its value is empty for
// a mapped tombstone, and nilPointer for any other nil pointer. The record's value is still the encoded zero value, so a version of
// Weir that does not know the header reads the same record. It is null only if the serde cannot write the zero value.
const tombstoneHeader, nilPointer = "__streams.tombstone", "nil"

// Tag returns sink, which writes a repartition topic, such that [UntagTombstones] can restore its records.
func (n Nulls) Tag(sink Next) Next {
	if !n.mapped && !n.canBeNil {
		return sink
	}
	var headers []processor.Header
	notMapped := []byte(nilPointer)
	return func(r Record) error {
		if r.NullValue || !n.IsTombstone(&r) {
			return sink(r)
		}
		tagged := r
		headers = append(append(headers[:0], r.Headers...), processor.Header{Key: tombstoneHeader})
		if tagged.Headers = headers; n.wasNull(false) {
			r = tagged
		} else {
			headers[len(headers)-1].Value = notMapped
		}
		err := sink(r)
		if failed, ok := errors.AsType[*processor.Error](err); ok && failed.Stage == processor.Serialize {
			tagged.NullValue = true
			return sink(tagged)
		}
		return err
	}
}

// UntagTombstones reverses [Nulls.Tag] for the records of a repartition topic.
func UntagTombstones(e *Env, next Next) Next {
	var headers []processor.Header
	return func(r Record) error {
		i := slices.IndexFunc(r.Headers, func(h processor.Header) bool { return h.Key == tombstoneHeader })
		if i < 0 {
			return next(r)
		}
		mapped := string(r.Headers[i].Value) != nilPointer
		headers = append(append(headers[:0], r.Headers[:i]...), r.Headers[i+1:]...)
		if r.Headers, r.NullValue = nil, false; len(headers) > 0 {
			r.Headers = slices.Clip(headers)
		}
		return forwardAs(e, mapped, next, r)
	}
}
