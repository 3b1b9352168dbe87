package datafile

import (
	"context"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"strings"
)

// Options say what a CSV file does not show by itself. All may be zero.
type Options struct {
	Separator   rune
	DecimalMark byte
	HeaderLine  int
	TextFields  []string // columns that are text, whatever they look like
}

// Table is what a CSV file's rows have in common.
type Table struct {
	options   Options
	columns   []column
	hasBare   bool // some cell is not in quotes, so "" differs from an empty cell
	emptyRows int
}

// ScanCSV reads a whole file to find the types of its columns, and keeps none of its rows. An error names its line.
func ScanCSV(ctx context.Context, in io.Reader, o Options) (*Table, error) {
	t := &Table{options: o}
	r, err := newCellReader(in, o)
	if errors.Is(err, io.EOF) {
		return t, nil
	}
	line := r.line
	if err == nil {
		line, err = t.scan(ctx, r)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", Place{Line: line}, err)
	}
	return t, nil
}

func (t *Table) scan(ctx context.Context, r *cellReader) (line int, err error) {
	t.options.Separator = r.csv.Comma
	if err := t.nameColumns(r.header); err != nil {
		return r.headerLine, err
	}
	lastLine := 0
	for ctx.Err() == nil {
		cells, err := r.next()
		if errors.Is(err, io.EOF) {
			t.emptyRows = r.emptyRows
			return t.decide(r.headerLine, lastLine)
		} else if err != nil {
			return r.line, err
		}
		for i, text := range cells {
			t.columns[i].observe(text, r.line)
			t.hasBare = t.hasBare || !r.isQuoted(i)
		}
		lastLine = r.line
	}
	return r.line, ctx.Err()
}

// nameColumns numbers the columns that have the same name, as weir sql does.
func (t *Table) nameColumns(header []string) error {
	var names []string
	for i, name := range header {
		if t.options.HeaderLine == 0 && readingsOf(name) != 0 {
			return fmt.Errorf("%.40q looks like data, not like the name of a column; add a header, or give its line with --header-line, "+
				"even if it is this one", name)
		}
		if i == 0 && name == "" && len(header) > 2 && !slices.Contains(header[1:], "") {
			name = "column1" // the index of pandas and R
		}
		free := name
		for n := 2; name != "" && (slices.Contains(names, free) || free != name && slices.Contains(header, free)); n++ {
			free = fmt.Sprint(name, "_", n)
		}
		label, _ := jsontext.AppendQuote(nil, free) // the reader has checked that it is UTF-8
		names = append(names, free)
		t.columns = append(t.columns, column{
			name: free, label: append(label, ':'), common: ^readings(0), isText: slices.Contains(t.options.TextFields, free),
		})
	}
	for _, name := range t.options.TextFields {
		if !slices.Contains(names, name) {
			return fmt.Errorf("--text-field %s: no such column; the header has %.200s", name, strings.Join(names, ", "))
		}
	}
	return nil
}

func (t *Table) decide(headerLine, lastLine int) (line int, err error) {
	if i := slices.IndexFunc(t.columns, func(c column) bool { return c.name == "" && c.values > 0 }); i >= 0 {
		return headerLine, fmt.Errorf("column %d has data, but no name; add one, or, %s", i+1, titleAdvice)
	}
	for i := range t.columns {
		if line, err := t.columns[i].decide(t.options, lastLine); err != nil {
			return line, err
		}
	}
	return 0, nil
}

// Notices returns what a user might not expect of the rows.
func (t *Table) Notices() (notices []string) {
	for _, c := range t.columns {
		if !c.isText && c.texts > 0 && c.texts < c.values && c.common&(number|boolean) != 0 {
			notices = append(notices, fmt.Sprintf("column %q is text, because line %d has %.40q", c.name, c.firstText.line, c.firstText.text))
		}
	}
	if t.emptyRows == 1 {
		notices = append(notices, "1 empty row is not sent")
	} else if t.emptyRows > 1 {
		notices = append(notices, fmt.Sprintf("%d empty rows are not sent", t.emptyRows))
	}
	return notices
}

// Rows reads the file that was scanned once more. An error is the last element.
func (t *Table) Rows(in io.Reader) iter.Seq2[Row, error] {
	return func(yield func(Row, error) bool) {
		r, err := newCellReader(in, t.options)
		for size := 0; err == nil; {
			row := Row{}
			if row.JSON, err = t.appendRow(make([]byte, 0, size), r); err == nil {
				if row.Line, size = r.line, min(len(row.JSON)+16, 1024); !yield(row, nil) {
					return
				}
			}
		}
		if !errors.Is(err, io.EOF) {
			yield(Row{Place: Place{Line: r.line}}, err)
		}
	}
}

func (t *Table) appendRow(dst []byte, r *cellReader) ([]byte, error) {
	cells, err := r.next()
	if err != nil {
		return nil, err
	}
	separator := byte('{')
	for i, text := range cells[:min(len(cells), len(t.columns))] {
		c := &t.columns[i]
		if c.name == "" {
			continue
		}
		dst, separator = append(append(dst, separator), c.label...), ','
		if text == "" && (!t.hasBare || !r.isQuoted(i)) {
			dst = append(dst, "null"...)
		} else if dst, err = c.appendCell(dst, text); err != nil {
			return nil, err
		}
	}
	return append(dst, '}'), nil
}
