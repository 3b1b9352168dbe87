package sqlite

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"unsafe"

	"modernc.org/libc"
	lib "modernc.org/sqlite/lib"

	"github.com/weirstream/weir/internal/tools/query/value"
)

// Table is a table that Go provides.
type Table struct {
	Name    string
	Columns []Column
	// Scan returns at least the rows that meet the conditions.
	Scan func([]Condition) (Rows, error)
}

// Column is a column of a [Table]. It has no affinity, so SQLite converts none of its values.
type Column struct {
	Name string
	// Narrows is set if a condition on it can shorten a scan. FewValues allows a scan for each value of an IN.
	Narrows, FewValues bool
	// IsArgument makes the table a function. Each scan has a condition with the argument's value.
	IsArgument bool
}

// Condition bounds a column. The bounds are inclusive, whatever the statement's operator.
type Condition struct {
	Column       int
	Lower, Upper bool
	Value        value.Value // valid during the call
}

// Rows is a scan of a [Table].
type Rows interface {
	// Next returns a number that only this row has, in any scan. It returns [io.EOF] at the end.
	Next() (id int64, err error)
	Value(column int) value.Value
	Close()
}

// AddTable makes a table known.
func (c *Conn) AddTable(t *Table) error {
	c.tables = append(c.tables, t)
	return c.exec(fmt.Sprintf("CREATE VIRTUAL TABLE %s USING weir(%d)", t.Name, len(c.tables)-1))
}

// virtualTable extends sqlite3_vtab.
type virtualTable struct {
	_      lib.Tsqlite3_vtab
	number int
}

// virtualCursor extends sqlite3_vtab_cursor.
type virtualCursor struct {
	_             lib.Tsqlite3_vtab_cursor
	handle, atEnd int32
	id            int64
}

type cursor struct {
	table *Table
	rows  Rows // nil between scans
}

func (c *Conn) registerModule() error {
	module := store(c, lib.Tsqlite3_module{
		FiVersion: 1, FxCreate: callback(createTable), FxConnect: callback(connectTable), FxDisconnect: callback(releaseTable), FxDestroy: callback(releaseTable),
		FxBestIndex: callback(planScan), FxOpen: callback(openCursor), FxClose: callback(closeCursor), FxFilter: callback(startScan),
		FxNext: callback(nextRow), FxEof: callback(isAtEnd), FxColumn: callback(readColumn), FxRowid: callback(readRowID),
	})
	return cmp.Or(c.check(lib.Xsqlite3_drop_modules(c.tls, c.db, 0)),
		c.check(lib.Xsqlite3_create_module_v2(c.tls, c.db, c.cString("weir"), module, 0, 0)))
}

// createTable must differ from connectTable, or the module would be a table itself.
func createTable(tls *libc.TLS, db, aux uintptr, count int32, arguments, out, message uintptr) int32 {
	return connectTable(tls, db, aux, count, arguments, out, message)
}

func connectTable(tls *libc.TLS, db, _ uintptr, count int32, arguments, out, _ uintptr) int32 {
	c := connOf(tls)
	number, _ := strconv.Atoi(libc.GoString(unsafe.Slice(at[uintptr](arguments), count)[count-1]))
	var declarations []string
	for _, column := range c.tables[number].Columns {
		declarations = append(declarations, column.Name+map[bool]string{true: " HIDDEN"}[column.IsArgument])
	}
	*at[uintptr](out) = store(c, virtualTable{number: number})
	wasTrusted := c.trusted
	c.trusted = true
	defer func() { c.trusted = wasTrusted }()
	return lib.Xsqlite3_declare_vtab(tls, db, c.cString("CREATE TABLE x ("+strings.Join(declarations, ", ")+")"))
}

func releaseTable(*libc.TLS, uintptr) int32 { return lib.SQLITE_OK }

// The letters for the sides that a condition bounds.
const (
	lowerBound = 'l'
	upperBound = 'u'
	bothBounds = 'b'
)

// planScan asks for the values of the conditions that narrow a scan. SQLite still checks them for each row. The plan has two characters for
// each: the number of its column, and its bounds.
func planScan(tls *libc.TLS, table, infoAt uintptr) int32 {
	c, info := connOf(tls), at[lib.Tsqlite3_index_info](infoAt)
	t, plan := c.tables[at[virtualTable](table).number], []byte{}
	usages := unsafe.Slice(at[lib.Tsqlite3_index_constraint_usage](info.FaConstraintUsage), info.FnConstraint)
	for i, constraint := range unsafe.Slice(at[lib.Tsqlite3_index_constraint](info.FaConstraint), info.FnConstraint) {
		bounds := map[uint8]byte{
			lib.SQLITE_INDEX_CONSTRAINT_EQ: bothBounds, lib.SQLITE_INDEX_CONSTRAINT_GT: lowerBound, lib.SQLITE_INDEX_CONSTRAINT_GE: lowerBound,
			lib.SQLITE_INDEX_CONSTRAINT_LT: upperBound, lib.SQLITE_INDEX_CONSTRAINT_LE: upperBound,
		}[constraint.Fop]
		if bounds == 0 || constraint.FiColumn < 0 {
			continue
		}
		column, isList := t.Columns[constraint.FiColumn], lib.Xsqlite3_vtab_in(tls, infoAt, int32(i), -1) != 0
		if column.IsArgument && constraint.Fusable == 0 {
			return lib.SQLITE_CONSTRAINT // the tables that it depends on must come first
		} else if column.IsArgument {
			usages[i].Fomit = 1
		}
		if column.IsArgument || constraint.Fusable != 0 && column.Narrows && (!isList || column.FewValues) {
			plan = append(plan, byte('0'+constraint.FiColumn), bounds)
			usages[i].FargvIndex = int32(len(plan) / 2)
		}
	}
	// A condition saves little, so that SQLite never prefers a scan for each side of an OR.
	const rows = 1_000_000
	info.FidxStr, info.FestimatedRows, info.FestimatedCost = c.cString(string(plan)), rows, rows*max(1-0.1*float64(len(plan)), 0.7)
	return lib.SQLITE_OK
}

func openCursor(tls *libc.TLS, table, out uintptr) int32 {
	c, address := connOf(tls), lib.Xsqlite3_malloc(tls, int32(unsafe.Sizeof(virtualCursor{})))
	if address == 0 {
		return lib.SQLITE_NOMEM
	}
	t := c.tables[at[virtualTable](table).number]
	*at[virtualCursor](address) = virtualCursor{handle: c.cursors.add(&cursor{table: t})}
	*at[uintptr](out) = address
	return lib.SQLITE_OK
}

func closeCursor(tls *libc.TLS, address uintptr) int32 {
	if cur := connOf(tls).cursors.remove(at[virtualCursor](address).handle); cur.rows != nil {
		cur.rows.Close()
	}
	lib.Xsqlite3_free(tls, address)
	return lib.SQLITE_OK
}

func startScan(tls *libc.TLS, address uintptr, _ int32, planAt uintptr, count int32, values uintptr) int32 {
	c, plan := connOf(tls), libc.GoString(planAt)
	cur, conditions := c.cursors.get(at[virtualCursor](address).handle), make([]Condition, count)
	for i, v := range unsafe.Slice(at[uintptr](values), count) {
		bounds := plan[2*i+1]
		conditions[i] = Condition{Column: int(plan[2*i] - '0'), Lower: bounds != upperBound, Upper: bounds != lowerBound, Value: c.valueOf(v)}
	}
	if cur.rows != nil {
		cur.rows.Close()
	}
	var err error
	if cur.rows, err = cur.table.Scan(conditions); err != nil {
		return c.fail(err)
	}
	return nextRow(tls, address)
}

func nextRow(tls *libc.TLS, address uintptr) int32 {
	c, state := connOf(tls), at[virtualCursor](address)
	cur := c.cursors.get(state.handle)
	var err error
	if state.id, err = cur.rows.Next(); err == nil {
		state.atEnd = 0
	} else if state.atEnd = 1; !errors.Is(err, io.EOF) {
		return c.fail(err)
	}
	return lib.SQLITE_OK
}

func isAtEnd(_ *libc.TLS, address uintptr) int32 { return at[virtualCursor](address).atEnd }

func readRowID(_ *libc.TLS, address, out uintptr) int32 {
	*at[int64](out) = at[virtualCursor](address).id
	return lib.SQLITE_OK
}

func readColumn(tls *libc.TLS, address, call uintptr, column int32) int32 {
	c := connOf(tls)
	c.result(call, c.cursors.get(at[virtualCursor](address).handle).rows.Value(int(column)), nil)
	return lib.SQLITE_OK
}
