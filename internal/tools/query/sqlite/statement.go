package sqlite

import (
	lib "modernc.org/sqlite/lib"

	"github.com/weirstream/weir/internal/tools/query/value"
)

// queryFlattener is the flag of the optimization that merges a subquery into the query that reads it.
const queryFlattener = 1

// Run runs one statement, whose parameters are the constants. A row is valid until visit returns.
//
// Unless it flattens, each subquery stays one. SQLite then passes it the conditions that concern it alone, scans it once, and indexes its
// rows for a join.
func (c *Conn) Run(text string, constants []value.Value, flattens bool, visit func(row []value.Value) error) error {
	if !flattens {
		lib.Xsqlite3_test_control(c.tls, lib.SQLITE_TESTCTRL_OPTIMIZATIONS, c.arguments(c.db, uint32(queryFlattener)))
	}
	out := store(c, uintptr(0))
	err := c.check(lib.Xsqlite3_prepare_v2(c.tls, c.db, c.cString(text), -1, out, 0))
	statement := *at[uintptr](out)
	defer lib.Xsqlite3_finalize(c.tls, statement)
	for i := int32(0); err == nil && i < lib.Xsqlite3_bind_parameter_count(c.tls, statement); i++ {
		err = c.check(c.bind(statement, i+1, constants[i]))
	}
	if err != nil {
		return err
	}
	for row := make([]value.Value, lib.Xsqlite3_column_count(c.tls, statement)); ; {
		code := lib.Xsqlite3_step(c.tls, statement)
		if err := c.check(code); err != nil || code == lib.SQLITE_DONE {
			return err
		}
		for i := range row {
			row[i] = c.valueOf(lib.Xsqlite3_column_value(c.tls, statement, int32(i)))
		}
		if c.memory.refused { // a value may have become null for lack of memory
			return ErrMemory
		}
		if err := visit(row); err != nil {
			return err
		}
	}
}
