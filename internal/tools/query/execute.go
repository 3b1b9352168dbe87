package query

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/weirstream/weir/internal/tools/query/cell"
	"github.com/weirstream/weir/internal/tools/query/function"
	"github.com/weirstream/weir/internal/tools/query/sqlite"
	"github.com/weirstream/weir/internal/tools/query/table"
	"github.com/weirstream/weir/internal/tools/query/translate"
	"github.com/weirstream/weir/internal/tools/query/value"
)

// execute gives SQLite the tables and the functions of a plan, and runs it.
func (r *runner) execute(ctx context.Context, a *attempt, visit func([]value.Value) error) error {
	conn, err := sqlite.Open(sqlite.Options{Memory: r.Limits.Memory / sqliteShare, Disk: r.catalog.Disk, Interrupted: ctx.Err})
	if err != nil {
		return err
	}
	defer conn.Close()
	for i, described := range a.Tables {
		scanner := a.sources[described].NewScanner(described.Used, a.Scans > 1)
		defer scanner.Close()
		scanner.Strict()
		err = cmp.Or(err, conn.AddTable(a.topicTable(ctx, translate.TableName(i), described, scanner)))
	}
	for i, f := range a.Functions {
		if name := translate.FunctionName(i); f.Rows != nil {
			err = cmp.Or(err, conn.AddTable(functionTable(name, f)))
		} else {
			err = cmp.Or(err, conn.AddFunction(name, f))
		}
	}
	if err != nil {
		return err
	}
	return conn.Run(a.SQL, a.Constants, a.Scans <= 1 && !a.IsRandom && !a.HasJoin, visit)
}

// topicTable has the columns that the statement uses, and a last one so that it has any.
func (a *attempt) topicTable(ctx context.Context, name string, described *translate.Table, scanner *table.Scanner) *sqlite.Table {
	t, declared := a.sources[described], &sqlite.Table{Name: name}
	var used []int
	for i, isUsed := range described.Used {
		if isUsed {
			used = append(used, i)
			declared.Columns = append(declared.Columns, sqlite.Column{Name: translate.ColumnName(i), Narrows: t.Narrows(i), FewValues: i == table.Partition})
		}
	}
	declared.Columns = append(declared.Columns, sqlite.Column{Name: "unused"})
	declared.Scan = func(conditions []sqlite.Condition) (sqlite.Rows, error) {
		bounds := table.Everything()
		for _, c := range conditions {
			bounds.Narrow(used[c.Column], c.Value, c.Lower, c.Upper)
		}
		return &topicRows{Rows: scanner.Scan(ctx, bounds), attempt: a, columns: described.Columns, used: used, cells: make([]cell.Cell, len(described.Columns))}, nil
	}
	return declared
}

type topicRows struct {
	*table.Rows
	attempt *attempt
	columns []translate.Column
	used    []int
	cells   []cell.Cell
}

func (r *topicRows) Next() (int64, error) { return r.Rows.Next(r.cells) }

// Value returns null for what the column's type does not hold. The scan goes on, so that the next run knows all wider types.
func (r *topicRows) Value(i int) value.Value {
	if i == len(r.used) || r.columns[r.used[i]].Type == value.Unknown {
		return value.Value{}
	}
	column := &r.columns[r.used[i]]
	v, err := column.Type.FromCell(r.cells[r.used[i]])
	if err == nil {
		return v
	} else if r.attempt.misread == nil {
		r.attempt.misread = fmt.Errorf("the column %s: %w", column.Names[0], err)
	}
	return value.Value{}
}

// functionTable has the columns of a function, the number of the row, and the arguments.
func functionTable(name string, f *function.Function) *sqlite.Table {
	declared, first := &sqlite.Table{Name: name}, len(f.Columns)+1
	for i := range first + len(f.Params) {
		declared.Columns = append(declared.Columns, sqlite.Column{Name: translate.ColumnName(i), IsArgument: i >= first})
	}
	declared.Scan = func(conditions []sqlite.Condition) (_ sqlite.Rows, err error) {
		rows, arguments := &functionRows{next: func() ([]value.Value, error) { return nil, nil }}, make([]value.Value, len(f.Params))
		for _, c := range conditions {
			arguments[c.Column-first] = c.Value
		}
		if f.TakesNulls || !slices.ContainsFunc(arguments, value.Value.IsNull) {
			rows.next, err = f.Rows(arguments)
		}
		return rows, err
	}
	return declared
}

type functionRows struct {
	next  func() ([]value.Value, error)
	row   []value.Value
	count int64
}

func (r *functionRows) Next() (_ int64, err error) {
	if r.row, err = r.next(); r.row == nil {
		return 0, cmp.Or(err, io.EOF)
	}
	r.count++
	return r.count, err
}

func (r *functionRows) Value(i int) value.Value {
	if i >= len(r.row) {
		return value.OfInt(r.count)
	}
	return r.row[i]
}

func (*functionRows) Close() {}
