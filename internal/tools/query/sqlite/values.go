package sqlite

import (
	"unsafe"

	"modernc.org/libc"
	lib "modernc.org/sqlite/lib"

	"github.com/weirstream/weir/internal/tools/query/value"
)

// transient is SQLITE_TRANSIENT: SQLite copies the value.
const transient = ^uintptr(0)

// result ends a callback with a value or an error.
func (c *Conn) result(call uintptr, v value.Value, err error) {
	if err != nil {
		lib.Xsqlite3_result_error_code(c.tls, call, c.fail(err))
		return
	}
	switch v.Class {
	case value.Null:
		lib.Xsqlite3_result_null(c.tls, call)
	case value.Integer:
		lib.Xsqlite3_result_int64(c.tls, call, v.Int)
	case value.Real:
		lib.Xsqlite3_result_double(c.tls, call, v.Float)
	case value.String:
		lib.Xsqlite3_result_text(c.tls, call, c.stage(v.Text), int32(len(v.Text)), transient)
	case value.Blob:
		lib.Xsqlite3_result_blob(c.tls, call, c.stage(v.Text), int32(len(v.Text)), transient)
	}
}

func (c *Conn) bind(statement uintptr, parameter int32, v value.Value) int32 {
	switch v.Class {
	case value.Integer:
		return lib.Xsqlite3_bind_int64(c.tls, statement, parameter, v.Int)
	case value.Real:
		return lib.Xsqlite3_bind_double(c.tls, statement, parameter, v.Float)
	case value.String:
		return lib.Xsqlite3_bind_text(c.tls, statement, parameter, c.stage(v.Text), int32(len(v.Text)), transient)
	case value.Blob:
		return lib.Xsqlite3_bind_blob(c.tls, statement, parameter, c.stage(v.Text), int32(len(v.Text)), transient)
	default:
		return lib.SQLITE_OK
	}
}

// stage copies bytes to C's memory, where they stay until the next call.
func (c *Conn) stage(data string) uintptr {
	if len(data) >= c.buffer.size {
		libc.Xfree(c.tls, c.buffer.at)
		c.buffer.size = 2*len(data) + 256
		if c.buffer.at = libc.Xmalloc(c.tls, uint64(c.buffer.size)); c.buffer.at == 0 {
			panic("out of memory")
		}
	}
	copy(bytesAt(c.buffer.at, int32(len(data))), data)
	return c.buffer.at
}

// stringAt returns a part of C's memory.
func stringAt(address uintptr, size int32) string {
	if size == 0 || address == 0 {
		return ""
	}
	return unsafe.String(at[byte](address), size)
}

// valueOf returns a value of SQLite, whose text stays in SQLite's memory.
func (c *Conn) valueOf(address uintptr) value.Value {
	switch lib.Xsqlite3_value_type(c.tls, address) {
	case lib.SQLITE_INTEGER:
		return value.OfInt(lib.Xsqlite3_value_int64(c.tls, address))
	case lib.SQLITE_FLOAT:
		return value.OfFloat(lib.Xsqlite3_value_double(c.tls, address))
	case lib.SQLITE_TEXT:
		return value.OfText(stringAt(lib.Xsqlite3_value_text(c.tls, address), lib.Xsqlite3_value_bytes(c.tls, address)))
	case lib.SQLITE_BLOB:
		return value.OfBytes(stringAt(lib.Xsqlite3_value_blob(c.tls, address), lib.Xsqlite3_value_bytes(c.tls, address)))
	}
	return value.Value{}
}
