// Package parquetfile writes the Parquet files of the export and of the S3 sink.
//
// It uses version 1 pages and the plain encoding, which every reader knows. The same calls give the same bytes.
package parquetfile

import (
	"io"
	"math"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/compress"
)

const (
	// RowGroupBytes is the usual size of the values of a row group, which waits in memory until it is complete.
	RowGroupBytes = 32 << 20
	// PageBytes is the usual size of a page, which the writer buffers for each column.
	PageBytes = 64 << 10
	// maxPages is about how many pages a file should have at most.
	maxPages = 16 << 10
	// chunkBytes is about the memory that describes one column of one row group.
	chunkBytes = 1 << 10
	// maxBoundBytes is about the longest value of a column that has bounds.
	maxBoundBytes = 256
)

// Extent is what a writer must know of a column's values before it writes the first.
type Extent struct {
	bytes   int64
	longest int
	hasNaN  bool
}

// Add notes a value of about this size.
func (e *Extent) Add(size int, isNaN bool) {
	e.bytes, e.longest, e.hasNaN = e.bytes+int64(size), max(e.longest, size), e.hasNaN || isNaN
}

// hasBounds reports whether the file has the column's minimum and maximum, for each row group and each page.
//
// Bounds leave NaN out, so a reader that trusts them would skip its rows. And the library keeps both bounds of each page in memory, whole,
// until the file ends. For long values that is twice the column.
func (e *Extent) hasBounds() bool { return !e.hasNaN && e.longest <= maxBoundBytes }

// Options describe a file.
type Options struct {
	Schema  *parquet.Schema
	Extents []Extent // of all values, for each leaf column
	Codec   compress.Codec
	// RowGroupBytes is the size of the values at which a row group ends, unless the file is very large. A writer needs about twice as much memory.
	RowGroupBytes int64
}

// sizes returns the bytes of a row group and of a page. What the file's end says about each stays in memory until then, so a large file has
// larger ones. Memory is least when one row group takes as much as the descriptions of all, and then grows only with the root of the file's size.
func (o *Options) sizes() (rowGroup int64, page int) {
	total, columns := int64(0), int64(len(o.Extents))
	for _, e := range o.Extents {
		total += e.bytes
	}
	rowGroup = max(o.RowGroupBytes, int64(math.Sqrt(float64(total)*float64(columns*chunkBytes))))
	return rowGroup, int(max(PageBytes, min(total/maxPages, rowGroup/columns)))
}

// Writer writes one file.
type Writer struct {
	file *parquet.GenericWriter[any]
	// Each row group has new buffers. One that was reused would keep the size of the longest value that its column ever had.
	group       *parquet.ConcurrentRowGroupWriter
	size, limit int64 // of the values of group
}

// NewWriter starts a file, which must have a column.
func NewWriter(out io.Writer, o Options) *Writer {
	rowGroupBytes, pageBytes := o.sizes()
	options := []parquet.WriterOption{
		o.Schema, parquet.Compression(o.Codec), parquet.DataPageVersion(1), parquet.DefaultEncoding(&parquet.Plain),
		parquet.PageBufferSize(pageBytes), parquet.DataPageStatistics(false),
		parquet.ColumnPageBuffers(parquet.NewChunkBufferPool(4 << 10)), // the least that a column takes, even one of nulls
	}
	for i, path := range o.Schema.Columns() {
		if !o.Extents[i].hasBounds() {
			options = append(options, parquet.SkipPageBounds(path...))
		}
	}
	file := parquet.NewGenericWriter[any](out, options...)
	return &Writer{file: file, group: file.BeginRowGroup(), limit: rowGroupBytes}
}

// Write adds whole rows, given as the values of each leaf column with their levels. Pages and row groups end only between two calls, so a
// call should have one row, or no more than [PageBytes]. It does not keep the values.
func (w *Writer) Write(columns [][]parquet.Value) error {
	for i, column := range w.group.ColumnWriters() {
		if _, err := column.WriteRowValues(columns[i]); err != nil {
			return err
		}
		for _, v := range columns[i] {
			w.size += int64(SizeOf(v))
		}
	}
	if w.size < w.limit {
		return nil
	}
	_, err := w.group.Commit()
	w.group, w.size = w.file.BeginRowGroup(), 0
	return err
}

// SizeOf returns about the bytes that a value takes in a row group. Nulls take next to none.
func SizeOf(v parquet.Value) int {
	switch kind := v.Kind(); {
	case v.IsNull():
		return 0
	case kind == parquet.ByteArray || kind == parquet.FixedLenByteArray:
		return len(v.ByteArray()) + 4
	}
	return 8
}

// Close completes the file.
func (w *Writer) Close() error {
	if _, err := w.group.Commit(); err != nil {
		return err
	}
	return w.file.Close()
}
