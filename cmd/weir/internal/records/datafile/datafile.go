// Package datafile reads the rows of CSV and JSON files, as spreadsheets and programs save them, as JSON objects.
// Its errors name the flags of weir produce.
package datafile

import (
	"bytes"
	"fmt"
	"io"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// maxRow bounds the memory that a quote or a bracket without its end can take.
const maxRow = 64 << 20

// Place is where a row begins. Lines count from 1.
type Place struct {
	Line   int
	Object int // the number of an object in JSON, where a line may have many; otherwise 0
}

// String returns the place as messages name it.
func (p Place) String() string {
	if p.Object == 0 || p.Object == p.Line && p.Line > 1 {
		return fmt.Sprint("line ", p.Line)
	}
	return fmt.Sprintf("line %d, object %d", p.Line, p.Object)
}

// Row is a row of a file. Beside an error, it has only the place of the fault.
type Row struct {
	Place
	JSON []byte // an object without white space, which belongs to the caller
}

// decoded returns a file's text without its byte order mark, and as UTF-8 if the mark is that of UTF-16.
func decoded(in io.Reader) io.Reader {
	return transform.NewReader(in, unicode.BOMOverride(transform.Nop))
}

// window keeps the text that a parser has read ahead. The standard parsers report offsets, but neither the text at them nor, for
// JSON, its line.
type window struct {
	in     io.Reader
	text   bytes.Buffer
	offset int64 // of the start of text
	lines  int   // how many have ended before it
}

func (w *window) Read(p []byte) (int, error) {
	if w.text.Len() > maxRow {
		return 0, fmt.Errorf("the row is longer than %d bytes; check that its quotes are closed", maxRow)
	}
	n, err := w.in.Read(p)
	w.text.Write(p[:n])
	return n, err
}

// take removes the text before an offset, and returns it. It is valid until the next Read.
func (w *window) take(offset int64) []byte {
	text := w.text.Next(int(max(offset-w.offset, 0)))
	w.offset += int64(len(text))
	w.lines += bytes.Count(text, []byte{'\n'})
	return text
}
