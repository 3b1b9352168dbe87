package datafile

import (
	"bufio"
	"bytes"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"
)

const (
	maxHeader     = 1 << 20
	titleAdvice   = "if this line is a title, give the line of the header with --header-line"
	emptyRowChars = " \t\r\n,;|\""
)

// cellReader splits a CSV file into its header and its rows.
type cellReader struct {
	csv        *csv.Reader
	window     *window
	above      int // the lines before the header, which csv does not see
	header     []string
	headerLine int

	// These are about the last row.
	line      int
	text      []byte // as in the file, with the empty lines before it
	textLine  int    // the number that csv gives the first line of text
	emptyRows int    // how many were skipped up to it
}

// newCellReader reads up to the end of the header. It returns a reader beside an error too, for its line.
func newCellReader(in io.Reader, o Options) (*cellReader, error) {
	r, text := &cellReader{}, bufio.NewReaderSize(decoded(in), maxHeader)
	header, err := r.findHeader(text, &o)
	if err != nil {
		return r, err
	}
	if o.Separator == 0 {
		if o.Separator, err = separatorOf(header); err != nil {
			return r, err
		}
	}
	r.above, r.headerLine = r.line-1, r.line
	r.window = &window{in: io.MultiReader(strings.NewReader(header), text)}
	r.csv = csv.NewReader(r.window)
	r.csv.Comma, r.csv.FieldsPerRecord, r.csv.ReuseRecord = o.Separator, -1, true
	// A space after a separator is data, unless the header has one too. The option would also swallow tabs that separate.
	r.csv.TrimLeadingSpace = o.Separator > ' ' && strings.Contains(unquoted(header), string(o.Separator)+" ")
	cells, err := r.read()
	for _, name := range cells {
		r.header = append(r.header, strings.TrimSpace(name))
	}
	return r, err
}

// findHeader returns the first line from o.HeaderLine on that is not empty, or io.EOF.
func (r *cellReader) findHeader(text *bufio.Reader, o *Options) (string, error) {
	for {
		r.line++
		raw, err := text.ReadSlice('\n')
		line := string(raw)
		content := strings.TrimRight(line, "\r\n")
		switch {
		case line == "" && errors.Is(err, io.EOF) && o.HeaderLine > 0:
			return "", fmt.Errorf("the file ends here, without a header at --header-line %d", o.HeaderLine)
		case line == "":
			return "", err
		case r.line < o.HeaderLine && err == nil, strings.Trim(line, emptyRowChars) == "":
		case checkText(raw) != nil:
			return "", checkText(raw)
		case strings.Contains(content, "\r"):
			return "", errors.New("it has a CR inside; save the file with LF or CRLF at the end of lines")
		case errors.Is(err, bufio.ErrBufferFull), strings.HasPrefix(strings.TrimLeft(content, "[ "), "{"), content == "[":
			return "", errors.New("this is not a CSV header; for JSON, use --input objects")
		case err != nil && !errors.Is(err, io.EOF):
			return "", err
		default:
			if isHeader := r.line >= o.HeaderLine && !o.takeSeparator(content); isHeader {
				return line, nil
			}
		}
	}
}

// takeSeparator reports whether a line is one such as "sep=;", which tells Excel the separator.
func (o *Options) takeSeparator(line string) bool {
	separator, found := strings.CutPrefix(line, "sep=")
	if found = found && len(separator) == 1; found && o.Separator == 0 {
		o.Separator = rune(separator[0])
	}
	return found
}

// unquoted returns the parts of a line that are outside of quotes.
func unquoted(line string) string {
	var out strings.Builder
	for i, part := range strings.Split(line, `"`) {
		if i%2 == 0 {
			out.WriteString(part)
		}
	}
	return out.String()
}

// separatorOf returns the one usual separator that a header has.
func separatorOf(header string) (rune, error) {
	header = unquoted(header)
	found := slices.DeleteFunc([]rune(",;\t|"), func(r rune) bool { return !strings.ContainsRune(header, r) })
	if len(found) > 1 {
		return 0, fmt.Errorf("the header has both %q and %q; choose one with --separator, or, %s", found[0], found[1], titleAdvice)
	}
	return append(found, ',')[0], nil
}

func checkText(text []byte) error {
	if !utf8.Valid(text) || bytes.IndexByte(text, 0) >= 0 {
		return errors.New("it is not text in UTF-8; save the file as CSV in UTF-8")
	}
	return nil
}

// read returns the cells of the next line that has any. They are valid until the next call.
func (r *cellReader) read() ([]string, error) {
	r.textLine = r.window.lines + 1
	r.line = r.above + r.textLine
	cells, err := r.csv.Read()
	if parse, ok := errors.AsType[*csv.ParseError](err); ok {
		r.line = r.above + parse.StartLine
		return nil, fmt.Errorf(`%w; a cell with a quote must be in quotes, and have it twice, as in "5"" disk". `+
			"If the separator is not %q, give it with --separator", parse.Err, r.csv.Comma)
	} else if err != nil {
		return nil, err
	}
	line, _ := r.csv.FieldPos(0)
	r.line, r.text = r.above+line, r.window.take(r.csv.InputOffset())
	if len(r.header) == 1 { // with one column, an empty line may have been meant as a null
		r.emptyRows += line - r.textLine
	}
	return cells, checkText(r.text)
}

// next returns the next row that has data, with a cell for each name of the header, or io.EOF.
func (r *cellReader) next() ([]string, error) {
	for {
		cells, err := r.read()
		if err != nil {
			return nil, err
		}
		filled := len(cells)
		for filled > 0 && strings.TrimSpace(cells[filled-1]) == "" {
			filled--
		}
		switch {
		case filled == 0 && (len(r.header) > 1 || !r.isQuoted(0)):
			r.emptyRows++
		case filled > len(r.header), len(cells) < len(r.header) && slices.Max(r.header[len(cells):]) != "":
			return nil, fmt.Errorf("the row has %d cells, but the header in line %d has %d; a cell with %q must be in quotes. "+
				"If that line is a title, give the line of the header with --header-line", len(cells), r.headerLine, len(r.header), r.csv.Comma)
		case !r.repeatsHeader(cells):
			return cells[:min(len(cells), len(r.header))], nil
		}
	}
}

// repeatsHeader reports whether a row is the header of another file that was appended. One cell may equal its name by chance.
func (r *cellReader) repeatsHeader(cells []string) bool {
	return len(cells) > 1 && slices.EqualFunc(cells, r.header, func(cell, name string) bool {
		return strings.TrimSpace(strings.TrimPrefix(cell, "\uFEFF")) == name
	})
}

// isQuoted reports whether a cell of the last row was in quotes.
func (r *cellReader) isQuoted(cell int) bool {
	line, column := r.csv.FieldPos(cell)
	text := r.text
	for range line - r.textLine {
		_, text, _ = bytes.Cut(text, []byte{'\n'})
	}
	return column <= len(text) && text[column-1] == '"'
}
