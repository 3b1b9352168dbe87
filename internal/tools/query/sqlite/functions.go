package sqlite

import (
	"cmp"
	"slices"
	"unsafe"

	"modernc.org/libc"
	lib "modernc.org/sqlite/lib"

	"github.com/weirstream/weir/internal/tools/query/function"
	"github.com/weirstream/weir/internal/tools/query/value"
)

// AddFunction makes a scalar function or an aggregate known.
func (c *Conn) AddFunction(name string, f *function.Function) error {
	flags, number, count := int32(lib.SQLITE_UTF8), uintptr(len(c.functions)), int32(len(f.Params))
	if c.functions = append(c.functions, f); !f.IsVolatile {
		flags |= lib.SQLITE_DETERMINISTIC
	}
	if f.Start == nil {
		return c.check(lib.Xsqlite3_create_function_v2(c.tls, c.db, c.cString(name), count, flags, number, callback(callFunction), 0, 0, 0))
	}
	return c.check(lib.Xsqlite3_create_window_function(c.tls, c.db, c.cString(name), count, flags, number,
		callback(addToAggregate), callback(finishAggregate), callback(returnAggregate), callback(removeFromAggregate), 0))
}

func (c *Conn) registerCollations() error {
	register := func(t value.Type) error {
		return c.check(lib.Xsqlite3_create_collation_v2(c.tls, c.db, c.cString(t.Collation()), lib.SQLITE_UTF8, uintptr(t), callback(collate), 0))
	}
	return cmp.Or(register(value.Interval), register(value.JSONB))
}

func collate(_ *libc.TLS, typ uintptr, sizeA int32, a uintptr, sizeB int32, b uintptr) int32 {
	return int32(value.Type(typ).Compare(value.OfText(stringAt(a, sizeA)), value.OfText(stringAt(b, sizeB))))
}

// argumentsAt returns the arguments of a call, which are valid until it ends.
func (c *Conn) argumentsAt(values uintptr, count int32) []value.Value {
	c.row = c.row[:0]
	for _, address := range unsafe.Slice(at[uintptr](values), count) {
		c.row = append(c.row, c.valueOf(address))
	}
	return c.row
}

func callFunction(tls *libc.TLS, call uintptr, count int32, values uintptr) {
	c := connOf(tls)
	f, arguments := c.functions[lib.Xsqlite3_user_data(tls, call)], c.argumentsAt(values, count)
	if !c.memory.refused && (f.TakesNulls || !slices.ContainsFunc(arguments, value.Value.IsNull)) { // or else the result is null
		v, err := f.Call(arguments)
		c.result(call, v, err)
	}
}

// handleOf returns the handle of a call's aggregate, which is 0 before its first row. It is nil if size is 0 and there was no row.
func handleOf(tls *libc.TLS, call uintptr, size int32) *int32 {
	return at[int32](lib.Xsqlite3_aggregate_context(tls, call, size))
}

func addToAggregate(tls *libc.TLS, call uintptr, count int32, values uintptr) {
	c, handle := connOf(tls), handleOf(tls, call, 4)
	arguments, err := c.argumentsAt(values, count), ErrMemory
	if handle != nil && !c.memory.refused {
		if *handle == 0 {
			*handle = c.aggregates.add(c.functions[lib.Xsqlite3_user_data(tls, call)].Start())
		}
		err = c.aggregates.get(*handle).Add(arguments)
	}
	if err != nil {
		c.result(call, value.Value{}, err)
	}
}

func removeFromAggregate(tls *libc.TLS, call uintptr, _ int32, _ uintptr) {
	connOf(tls).aggregates.get(*handleOf(tls, call, 0)).Remove()
}

func returnAggregate(tls *libc.TLS, call uintptr) {
	if c, handle := connOf(tls), handleOf(tls, call, 0); handle != nil && *handle != 0 && !c.isStopped() {
		v, err := c.aggregates.get(*handle).Result()
		c.result(call, v, err)
	}
}

func finishAggregate(tls *libc.TLS, call uintptr) {
	returnAggregate(tls, call)
	if handle := handleOf(tls, call, 0); handle != nil && *handle != 0 {
		connOf(tls).aggregates.remove(*handle)
	}
}
