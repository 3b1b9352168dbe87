package format

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"strings"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/compress"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/parquetfile"
)

// maxSchemas bounds the caches of layouts.
const maxSchemas = 1000

// parquetFormat buffers a row as a sequence of cells. A Parquet writer for each open object would need too much memory.
type parquetFormat struct {
	codec     compress.Codec
	extension string
	column    string
	bySchema  map[*plugin.Schema]*Layout
	byShape   map[string]*Layout // equivalent schemas share a layout, and thus an object
}

func newParquet(codec, column string) (Format, error) {
	f := &parquetFormat{column: column, bySchema: map[*plugin.Schema]*Layout{}, byShape: map[string]*Layout{}}
	switch strings.ToLower(strings.TrimSpace(codec)) {
	case "none", "uncompressed":
		f.codec = &parquet.Uncompressed
	case "snappy":
		f.codec, f.extension = &parquet.Snappy, ".snappy"
	case "gzip":
		f.codec, f.extension = &parquet.Gzip, ".gz"
	case "zstd":
		f.codec, f.extension = &parquet.Zstd, ".zstd"
	case "brotli":
		f.codec, f.extension = &parquet.Brotli, ".br"
	case "lz4":
		f.codec, f.extension = &parquet.Lz4Raw, ".lz4"
	default:
		return nil, fmt.Errorf("parquet.codec: %s is not supported; use none, snappy, gzip, zstd, brotli or lz4", codec)
	}
	return f, nil
}

// Extension implements [Format].
func (f *parquetFormat) Extension() string { return f.extension + ".parquet" }

// Append implements [Format].
func (f *parquetFormat) Append(out []byte, v plugin.Value) ([]byte, *Layout, error) {
	l, err := f.layoutOf(v.Schema)
	if err != nil {
		return nil, nil, err
	}
	root := l.root
	if v.Schema.Kind != plugin.Object {
		root = root.children[0]
	}
	out, err = root.append(out, v.Data, levels{})
	return out, l, err
}

func (f *parquetFormat) layoutOf(s *plugin.Schema) (*Layout, error) {
	if s == nil {
		return nil, errors.New("ParquetFormat needs a schema; use a converter that has schemas, or JsonFormat")
	}
	if l := f.bySchema[s]; l != nil {
		return l, nil
	}
	l, err := newLayout(s, f.column)
	if err != nil {
		return nil, err
	}
	if len(f.bySchema) >= maxSchemas {
		clear(f.bySchema)
	}
	if len(f.byShape) >= maxSchemas {
		clear(f.byShape)
	}
	if known := f.byShape[string(l.shape)]; known != nil {
		l = known
	}
	f.bySchema[s], f.byShape[string(l.shape)] = l, l
	return l, nil
}

// Finish implements [Format].
func (f *parquetFormat) Finish(l *Layout, buffered []byte) ([]byte, error) {
	extents := make([]parquetfile.Extent, len(l.kinds))
	for cells := buffered; len(cells) > 0; {
		v, rest := l.readCell(cells)
		extents[v.Column()].Add(parquetfile.SizeOf(v), isNaN(v))
		cells = rest
	}
	var out bytes.Buffer
	w := parquetfile.NewWriter(&out, parquetfile.Options{Schema: l.schema, Extents: extents, Codec: f.codec, RowGroupBytes: parquetfile.RowGroupBytes})
	for columns := make([][]parquet.Value, len(l.kinds)); len(buffered) > 0; {
		buffered = l.readRows(columns, buffered)
		if err := w.Write(columns); err != nil {
			return nil, err
		}
	}
	err := w.Close()
	return out.Bytes(), err
}

func isNaN(v parquet.Value) bool {
	return v.Kind() == parquet.Float && math.IsNaN(float64(v.Float())) || v.Kind() == parquet.Double && math.IsNaN(v.Double())
}

// levels are Parquet's repetition and definition levels, which place a value in nested data.
type levels struct{ repetition, definition byte }

// appendCell appends the header of a cell, after which the caller appends size bytes. A size of -1 is null.
func appendCell(out []byte, column int, at levels, size int) []byte {
	out = append(binary.AppendUvarint(out, uint64(column)), at.repetition, at.definition)
	return binary.AppendUvarint(out, uint64(size+1))
}

// readCell returns the value of the first cell, and the remaining cells.
func (l *Layout) readCell(cells []byte) (v parquet.Value, rest []byte) {
	column, n := binary.Uvarint(cells)
	size, m := binary.Uvarint(cells[n+2:])
	if rest = cells[n+2+m:]; size > 0 {
		v, rest = l.kinds[column].Value(rest[:size-1]), rest[size-1:]
	}
	return v.Level(int(cells[n]), int(cells[n+1]), int(column)), rest
}

// readRows fills columns with about a page of whole rows, and returns the remaining cells.
func (l *Layout) readRows(columns [][]parquet.Value, cells []byte) []byte {
	for i := range columns {
		columns[i] = columns[i][:0]
	}
	for total := len(cells); len(cells) > 0; {
		v, rest := l.readCell(cells)
		if v.Column() == 0 && v.RepetitionLevel() == 0 && total-len(cells) >= parquetfile.PageBytes {
			break
		}
		columns[v.Column()], cells = append(columns[v.Column()], v), rest
	}
	return cells
}
