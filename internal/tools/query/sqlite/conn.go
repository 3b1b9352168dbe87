// Package sqlite runs one read-only statement over tables that Go provides, within limits of memory, temporary disk and time.
//
// It calls the C interface of modernc.org/sqlite/lib, because the driver for database/sql can limit neither the memory nor the temporary
// files of a connection, and allocates for every value. A uintptr here is always an address in the memory of that C code, which the
// garbage collector neither moves nor frees. A callback must be a declared function, and finds its connection by the C thread that calls it.
package sqlite

import (
	"cmp"
	"errors"
	"strings"
	"unsafe"

	"modernc.org/libc"
	lib "modernc.org/sqlite/lib"

	"github.com/weirstream/weir/internal/tools/query/function"
	"github.com/weirstream/weir/internal/tools/query/scratch"
	"github.com/weirstream/weir/internal/tools/query/value"
)

// ErrMemory means that SQLite needs more memory than it may take.
var ErrMemory = errors.New("SQLite has reached its limit of memory")

// Options configure a connection.
type Options struct {
	Memory int64
	Disk   *scratch.Disk
	// Interrupted is called often. An error ends the statement.
	Interrupted func() error
}

// Conn is a connection to an empty database. It is not safe for concurrent use.
type Conn struct {
	Options
	tls     *libc.TLS
	thread  int32 // a copy of tls.ID, which Close clears while other connections may still search the registry
	db, vfs uintptr
	owned   []uintptr // freed at the end
	buffer  struct {  // for a value on its way to SQLite
		at   uintptr
		size int
	}
	memory  usage
	failure error // the first one in a callback
	trusted bool  // the running statement is ours

	tables     []*Table
	functions  []*function.Function
	cursors    handles[*cursor]
	files      handles[*scratch.File]
	aggregates handles[*function.Aggregate]
	row        []value.Value // the arguments of a call
}

// at returns the variable at an address in C's memory.
func at[T any](address uintptr) *T { return *(**T)(unsafe.Pointer(&address)) }

// bytesAt returns a part of C's memory.
func bytesAt(address uintptr, size int32) []byte {
	if size == 0 {
		return nil
	}
	return unsafe.Slice(at[byte](address), size)
}

// callback returns the form in which the C code has a pointer to a declared function.
func callback[F any](f F) uintptr { return *(*uintptr)(unsafe.Pointer(&f)) }

// handles number the Go objects that C's memory refers to. No handle is 0.
type handles[T any] struct {
	objects []T
	free    []int32
}

func (h *handles[T]) add(object T) (handle int32) {
	if n := len(h.free); n > 0 {
		handle, h.free = h.free[n-1], h.free[:n-1]
		h.objects[handle-1] = object
		return handle
	}
	h.objects = append(h.objects, object)
	return int32(len(h.objects))
}

func (h *handles[T]) get(handle int32) T { return h.objects[handle-1] }

func (h *handles[T]) remove(handle int32) (object T) {
	object, h.objects[handle-1], h.free = h.objects[handle-1], object, append(h.free, handle)
	return object
}

// allocate returns zeroed memory that lasts as long as the connection.
func (c *Conn) allocate(size uintptr) uintptr {
	address := libc.Xcalloc(c.tls, 1, uint64(size))
	if address == 0 {
		panic("out of memory") // as Go's own allocator does
	}
	c.owned = append(c.owned, address)
	return address
}

// store copies a value without pointers of Go into memory that lasts as long as the connection.
func store[T any](c *Conn, value T) uintptr {
	address := c.allocate(unsafe.Sizeof(value))
	*at[T](address) = value
	return address
}

func (c *Conn) cString(text string) uintptr {
	address := c.allocate(uintptr(len(text) + 1))
	copy(bytesAt(address, int32(len(text))), text)
	return address
}

// arguments returns the variable arguments of a C function.
func (c *Conn) arguments(values ...any) uintptr {
	return libc.VaList(c.allocate(uintptr(8*len(values))), values...)
}

// Open returns a connection without tables.
func Open(o Options) (*Conn, error) {
	if errAllocator != nil {
		return nil, errAllocator
	}
	tls := libc.NewTLS()
	c := &Conn{Options: o, tls: tls, thread: tls.ID}
	sqliteConnections.add(c)
	out := store(c, uintptr(0))
	code := lib.Xsqlite3_open_v2(c.tls, c.cString(":memory:"), out, lib.SQLITE_OPEN_READWRITE|lib.SQLITE_OPEN_NOMUTEX, c.registerVFS())
	c.db = *at[uintptr](out)
	if err := cmp.Or(c.check(code), c.configure()); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// MaxValueBytes returns the limit of a text or a blob in a connection with some memory.
func MaxValueBytes(memory int64) int64 { return min(memory/8, 1<<30) }

func (c *Conn) configure() error {
	if c.db == 0 {
		return ErrMemory
	}
	const stepsBetweenChecks = 2000
	lib.Xsqlite3_progress_handler(c.tls, c.db, stepsBetweenChecks, callback(progress), 0)
	lib.Xsqlite3_limit(c.tls, c.db, lib.SQLITE_LIMIT_LENGTH, int32(MaxValueBytes(c.Memory)))
	lib.Xsqlite3_limit(c.tls, c.db, lib.SQLITE_LIMIT_WORKER_THREADS, 0) // the callbacks know only this thread
	return cmp.Or(
		c.check(lib.Xsqlite3_set_authorizer(c.tls, c.db, callback(authorize), 0)),
		// The size of the cache is also that of the runs of a sort, which are fastest if they fit the processor's cache.
		c.exec("PRAGMA page_size = 8192; PRAGMA temp_store = FILE; PRAGMA cache_size = -2048"),
		c.registerModule(), c.registerCollations())
}

// Close closes the connection.
func (c *Conn) Close() {
	lib.Xsqlite3_close_v2(c.tls, c.db)
	lib.Xsqlite3_vfs_unregister(c.tls, c.vfs)
	for _, address := range append(c.owned, c.buffer.at) {
		libc.Xfree(c.tls, address)
	}
	sqliteConnections.remove(c)
	c.tls.Close()
}

// exec runs statements of our own.
func (c *Conn) exec(statements string) error {
	c.trusted = true
	defer func() { c.trusted = false }()
	return c.check(lib.Xsqlite3_exec(c.tls, c.db, c.cString(statements), 0, 0, 0))
}

// fail ends the statement from a callback, and returns the code for SQLite.
func (c *Conn) fail(err error) int32 {
	c.failure = cmp.Or(c.failure, err)
	return lib.SQLITE_ERROR
}

// check returns the error for a result code.
func (c *Conn) check(code int32) error {
	switch {
	case c.failure != nil:
		return c.failure
	case code == lib.SQLITE_NOMEM || code == lib.SQLITE_TOOBIG || c.memory.refused:
		return ErrMemory
	case code == lib.SQLITE_OK || code == lib.SQLITE_ROW || code == lib.SQLITE_DONE:
		return nil
	}
	return errors.New("SQLite cannot run this form of a statement: " + libc.GoString(lib.Xsqlite3_errmsg(c.tls, c.db)))
}

// isStopped reports whether the statement is to end.
func (c *Conn) isStopped() bool {
	if c.failure == nil {
		c.failure = c.Interrupted()
	}
	return c.failure != nil || c.memory.refused // some of SQLite's aggregates would go on without their memory
}

func progress(tls *libc.TLS, _ uintptr) int32 {
	if connOf(tls).isStopped() {
		return 1
	}
	return 0
}

func authorize(tls *libc.TLS, _ uintptr, action int32, _, name, _, _ uintptr) int32 {
	switch {
	case connOf(tls).trusted, action == lib.SQLITE_SELECT, action == lib.SQLITE_READ, action == lib.SQLITE_RECURSIVE:
	case action == lib.SQLITE_FUNCTION && !strings.EqualFold(libc.GoString(name), "load_extension"):
	default:
		return lib.SQLITE_DENY
	}
	return lib.SQLITE_OK
}
