package op

import (
	"fmt"
	"io"

	"github.com/weirstream/weir/streams/internal/untyped"
	"github.com/weirstream/weir/streams/processor"
)

// Filter forwards the records for which test returns want.
func Filter(e *Env, name string, test Predicate, want bool, next Next) Next {
	return func(r Record) error {
		e.Enter(name)
		if test(r.Key, r.Value) != want {
			return nil
		}
		return next(r)
	}
}

// Map replaces the value of each record, and its key unless keepsKey is set.
func Map(in Nulls, name string, f Mapper, keepsKey bool, next Next) Next {
	e := in.e
	return func(r Record) (err error) {
		e.Enter(name)
		wasNull := in.wasNull(r.NullValue)
		if r.Key, r.Value, err = f(e.Values, r.Key, r.Value); err != nil {
			return Fail(name, processor.Process, err)
		}
		r.NullKey, r.NullValue = r.NullKey && keepsKey, false
		return forwardMapped(e, wasNull, next, &r)
	}
}

// TryFilter is Filter for a test that can fail.
func TryFilter(e *Env, name string, keep func(key, value Value) (bool, error), next Next) Next {
	return func(r Record) error {
		e.Enter(name)
		if ok, err := keep(r.Key, r.Value); !ok || err != nil {
			return Fail(name, processor.Process, err)
		}
		return next(r)
	}
}

// FlatMap replaces a record by any number of others, which have its key if keepsKey is set.
func FlatMap(in Nulls, name string, f FlatMapper, keepsKey bool, next Next) Next {
	e := in.e
	var out Record // a task processes one record at a time, so emit need not be created for each
	var wasNull bool
	var values int
	emit := func(key, value Value) error {
		out.Key, out.Value = key, value
		err := forwardMapped(e, wasNull, next, &out)
		e.Values.Release(values)
		e.Enter(name)
		return err
	}
	return func(r Record) error {
		e.Enter(name)
		out = Record{NullKey: r.NullKey && keepsKey, Timestamp: r.Timestamp, Headers: r.Headers}
		wasNull, values = in.wasNull(r.NullValue), e.Values.Len()
		return f(e.Values, r.Key, r.Value, emit)
	}
}

// SelectKey replaces the key.
func SelectKey(e *Env, name string, f Func2, next Next) Next {
	return func(r Record) error {
		e.Enter(name)
		r.Key, r.NullKey = f(e.Values, r.Key, r.Value), false
		return next(r)
	}
}

// Peek calls f for each record, unless it has seen it before a fill, and forwards the record.
func Peek(e *Env, name string, f func(key, value Value), next Next) Next {
	return func(r Record) error {
		e.Enter(name)
		if e.router == nil || !e.router.Rereading {
			f(r.Key, r.Value)
		}
		return next(r)
	}
}

// Print writes each record as a line. It is a terminal operator.
func Print(e *Env, name, label string, key, value *untyped.Type, w io.Writer) Next {
	var line []byte
	return func(r Record) error {
		e.Enter(name)
		line = fmt.Appendf(line[:0], "[%s]: ", label)
		line = append(appendText(line, key, r.Key, r.NullKey), ", "...)
		line = append(appendText(line, value, r.Value, r.NullValue), '\n')
		_, err := w.Write(line)
		return Fail(name, processor.Process, err)
	}
}

func appendText(dst []byte, t *untyped.Type, v Value, null bool) []byte {
	if null {
		return append(dst, "null"...)
	}
	return fmt.Append(dst, t.Interface(v))
}

// Case is one branch of a [Split].
type Case struct {
	Test Predicate // nil matches every record
	Next Next
}

// Split forwards a record to the first case that matches it.
func Split(e *Env, name string, cases []Case) Next {
	return func(r Record) error {
		e.Enter(name)
		for i := range cases {
			if cases[i].Test == nil || cases[i].Test(r.Key, r.Value) {
				return cases[i].Next(r)
			}
		}
		e.Drop(name, NoBranch)
		return nil
	}
}

// DropNullKeys drops records with a null key. It precedes a repartition topic, where such records have no partition.
func DropNullKeys(e *Env, name string, next Next) Next {
	return func(r Record) error {
		if r.NullKey {
			e.Drop(name, NullKey)
			return nil
		}
		return next(r)
	}
}

// DropNullValues drops records with a null value.
func DropNullValues(e *Env, name string, next Next) Next {
	return func(r Record) error {
		if r.NullValue && !r.NullKey {
			e.Drop(name, NullValue)
			return nil
		}
		return next(r)
	}
}

// ToStream turns the changes of a table into a stream of its new values.
func ToStream(next Next) Next {
	return func(r Record) error {
		r.Old, r.HasOld, r.Late = Value{}, false, false
		return next(r)
	}
}
