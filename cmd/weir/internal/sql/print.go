package sql

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/internal/schema/readable"
	"github.com/weirstream/weir/internal/tools/query"
	"github.com/weirstream/weir/internal/tools/query/cell"
)

// eachRow visits the rows of a result. A write that has failed shows in the next one.
type eachRow func(visit func(row []cell.Cell)) error

func (s *session) print(ctx context.Context, result *query.Result) error {
	out := bufio.NewWriterSize(s.Out, 64<<10)
	each := func(visit func([]cell.Cell)) error {
		return result.Each(func(row []cell.Cell) error {
			visit(row)
			_, err := out.Write(nil)
			return cmp.Or(err, ctx.Err())
		})
	}
	write := map[string]func(*bufio.Writer, []string, eachRow) error{"text": writeTable, "json": writeJSON, csvOutput: writeCSV}[s.Output]
	return cmp.Or(write(out, result.Columns, each), out.Flush())
}

func textRow(names []string) (row []cell.Cell) {
	for _, name := range names {
		row = append(row, cell.Cell{Kind: cell.Text, Text: []byte(name)})
	}
	return row
}

// writeTable aligns numbers to the right. A long value does not widen its column for all rows.
func writeTable(out *bufio.Writer, columns []string, each eachRow) error {
	const maxWidth, maxMeasured = 80, 1000
	widths, hasText := make([]int, len(columns)), make([]bool, len(columns))
	measure := func(row []cell.Cell) {
		for i, c := range row {
			c.Text = readable.Prefix(c.Text, maxMeasured)
			widths[i] = max(widths[i], min(cli.DisplayWidth(cli.Escape(c.String())), maxWidth))
		}
	}
	write := func(row []cell.Cell) {
		for i, c := range row {
			text := cli.Escape(c.String())
			padding := strings.Repeat(" ", max(widths[i]-cli.DisplayWidth(text[:min(len(text), maxMeasured)]), 0))
			if !hasText[i] {
				text, padding = padding+text, ""
			}
			if padding += "  "; i == len(row)-1 {
				padding = "\n"
			}
			_, _ = out.WriteString(text + padding)
		}
	}
	measure(textRow(columns))
	if err := each(func(row []cell.Cell) {
		for i, c := range row {
			hasText[i] = hasText[i] || c.Kind != cell.Null && !c.Kind.IsNumber()
		}
		measure(row)
	}); err != nil {
		return err
	}
	write(textRow(columns))
	return each(write)
}

// writeJSON writes an array with an object on each line. Columns with the same name are numbered.
func writeJSON(out *bufio.Writer, columns []string, each eachRow) error {
	var names []string
	for _, name := range columns {
		free := name
		for n := 2; slices.Contains(names, free) || free != name && slices.Contains(columns, free); n++ {
			free = fmt.Sprint(name, "_", n)
		}
		names = append(names, free)
	}
	line := []byte{'['}
	err := each(func(row []cell.Cell) {
		separator := byte('{')
		for i, c := range row {
			line, separator = appendJSON(append(readable.AppendString(append(line, separator), names[i]), ':'), c), ','
		}
		_, _ = out.Write(append(line, '}'))
		line = append(line[:0], ",\n "...)
	})
	if err != nil {
		return err
	}
	if line[0] == '[' {
		_ = out.WriteByte('[')
	}
	_, err = out.WriteString("]\n")
	return err
}

func appendJSON(dst []byte, c cell.Cell) []byte {
	switch {
	case c.Kind == cell.Null:
		return append(dst, "null"...)
	case c.Kind == cell.JSON:
		out := bytes.NewBuffer(dst)
		_ = json.Compact(out, c.Text) // it is valid
		return out.Bytes()
	case c.Kind == cell.Bool, c.Kind.IsNumber() && c.Text[len(c.Text)-1] <= '9': // JSON has neither NaN nor infinities
		return append(dst, c.Text...)
	}
	return readable.AppendString(dst, c.String())
}

// writeCSV writes null as an empty field, and empty text as "", as PostgreSQL does. Package csv cannot tell them apart.
func writeCSV(out *bufio.Writer, columns []string, each eachRow) error {
	write := func(row []cell.Cell) {
		for i, c := range row {
			text := string(c.Text)
			if c.Kind >= cell.Text {
				if text = readable.DefuseFormulas(c.String()); text == "" || strings.ContainsAny(text, "\",\r\n") {
					text = `"` + strings.ReplaceAll(text, `"`, `""`) + `"`
				}
			}
			if i > 0 {
				_ = out.WriteByte(',')
			}
			_, _ = out.WriteString(text)
		}
		_ = out.WriteByte('\n')
	}
	write(textRow(columns))
	return each(write)
}
