// Package export writes the tables of queries to Parquet.
//
// A file has one schema, and any record may need a wider type than all before it. So a table is read twice: for its types, and for its rows.
package export

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/parquet-go/parquet-go"

	"github.com/weirstream/weir/internal/config"
	"github.com/weirstream/weir/internal/parquetfile"
	"github.com/weirstream/weir/internal/tools/query/cell"
	"github.com/weirstream/weir/internal/tools/query/table"
)

// rowGroupShare is the part of the memory limit that the values of a row group may take.
const rowGroupShare = 8

// Report describes a file.
type Report struct {
	Rows     int64
	Warnings []string
}

// Write writes a table whose ends are fixed, within a limit of memory. It writes only the named columns, unless there are none.
func Write(ctx context.Context, w io.Writer, t *table.Table, only []string, memory int64) (report Report, err error) {
	var extents []extent
	if _, err := t.Discover(ctx, func(column int, c cell.Cell) {
		for len(extents) <= column {
			extents = append(extents, extent{})
		}
		extents[column].add(c)
	}); err != nil {
		return report, err
	}
	extents = append(extents, make([]extent, len(t.Columns()))...)
	columns, err := chooseColumns(t, only)
	if err != nil {
		return report, err
	}
	used := make([]bool, len(t.Columns()))
	root := parquetfile.NewGroup()
	file := parquetfile.Options{Codec: &parquet.Zstd, RowGroupBytes: min(memory/rowGroupShare, parquetfile.RowGroupBytes)}
	for _, c := range columns {
		used[c.index] = true
		if why := c.chooseType(t.Columns()[c.index], &extents[c.index]); why != "" {
			report.Warnings = append(report.Warnings, fmt.Sprintf("%s of %s is written as text, because %s", c.name, t, why))
		}
		root.Add(c.name, parquet.Optional(c.node))
		file.Extents = append(file.Extents, extents[c.index].inFile)
	}
	file.Schema = parquet.NewSchema("record", root)
	if !t.HasRecords() {
		report.Warnings = append(report.Warnings, fmt.Sprintf("%s has no values, so its file lacks the columns of their fields", t))
	}
	report.Warnings = append(report.Warnings, t.Warnings(len(only) == 0)...)
	scanner := t.NewScanner(used, false)
	defer scanner.Close()
	rows := scanner.Scan(ctx, table.Everything())
	defer rows.Close()
	report.Rows, err = writeRows(parquetfile.NewWriter(w, file), columns, rows, make([]cell.Cell, len(used)))
	for _, c := range columns {
		if c.mended > 0 {
			report.Warnings = append(report.Warnings, fmt.Sprintf("%s of %s has U+FFFD in place of broken characters, such as half a surrogate pair; rows with one: %d", c.name, t, c.mended))
		}
	}
	return report, err
}

func chooseColumns(t *table.Table, only []string) (columns []*column, err error) {
	var known []string
	for i, names := range t.Names() {
		for _, name := range names {
			columns, known = append(columns, &column{name: name, index: i}), append(known, name)
		}
	}
	if len(only) == 0 {
		return columns, nil
	}
	var chosen []*column
	for _, name := range only {
		i := slices.IndexFunc(known, func(k string) bool { return strings.EqualFold(k, name) })
		if i < 0 {
			return nil, errors.New(strings.TrimSuffix(fmt.Sprintf("%s has no column %s; %s", t, name, config.DidYouMean(name, known)), "; "))
		}
		if !slices.Contains(chosen, columns[i]) {
			chosen = append(chosen, columns[i])
		}
	}
	return chosen, nil
}

func writeRows(w *parquetfile.Writer, columns []*column, rows *table.Rows, cells []cell.Cell) (count int64, err error) {
	row := make([]parquet.Value, len(columns))
	for byColumn := slices.Collect(slices.Chunk(row, 1)); ; count++ {
		if _, err := rows.Next(cells); errors.Is(err, io.EOF) {
			return count, w.Close()
		} else if err != nil {
			return count, err
		}
		for i, c := range columns {
			if value := cells[c.index]; value.Kind == cell.Null || value.Kind == cell.Unknown {
				row[i] = parquet.NullValue().Level(0, 0, i)
			} else {
				row[i] = c.convert(value).Level(0, 1, i)
			}
		}
		if err := w.Write(byColumn); err != nil {
			return count, err
		}
	}
}
