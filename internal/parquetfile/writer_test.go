package parquetfile

import (
	"bytes"
	"errors"
	"io"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go"
)

type row struct {
	Text   string  `parquet:"text"`
	Number float64 `parquet:"number"`
}

func write(out io.Writer, rowGroupBytes int64, rows []row) error {
	root, extents := NewGroup(), make([]Extent, 2)
	root.Add("text", parquet.String())
	root.Add("number", parquet.Leaf(parquet.DoubleType))
	for _, r := range rows {
		extents[0].Add(len(r.Text), false)
		extents[1].Add(8, math.IsNaN(r.Number))
	}
	w := NewWriter(out, Options{Schema: parquet.NewSchema("record", root), Extents: extents, Codec: &parquet.Uncompressed, RowGroupBytes: rowGroupBytes})
	for _, r := range rows {
		if err := w.Write([][]parquet.Value{{parquet.ValueOf(r.Text).Level(0, 0, 0)}, {parquet.ValueOf(r.Number).Level(0, 0, 1)}}); err != nil {
			return err
		}
	}
	return w.Close()
}

func open(t *testing.T, rowGroupBytes int64, rows []row) (*parquet.File, []byte) {
	t.Helper()
	var out bytes.Buffer
	if err := write(&out, rowGroupBytes, rows); err != nil {
		t.Fatal(err)
	}
	file, err := parquet.OpenFile(bytes.NewReader(out.Bytes()), int64(out.Len()))
	if err != nil {
		t.Fatal(err)
	}
	return file, out.Bytes()
}

func TestRowGroupsEndByBytes(t *testing.T) {
	for count, want := range map[int][]int64{0: nil, 200: {100, 100}, 250: {100, 100, 50}} {
		var rows []row
		for i := range count {
			rows = append(rows, row{strings.Repeat("x", 88), float64(i)}) // 100 bytes
		}
		file, data := open(t, 10_000, rows)
		var got []int64
		for _, group := range file.RowGroups() {
			got = append(got, group.NumRows())
		}
		if !slices.Equal(got, want) || file.Schema().Fields()[0].Name() != "text" {
			t.Errorf("got row groups of %v rows, want %v, in %v", got, want, file.Schema())
		}
		if read, err := parquet.Read[row](bytes.NewReader(data), int64(len(data))); err != nil || !slices.Equal(read, rows) {
			t.Errorf("read %v: %v", read, err)
		}
		if _, again := open(t, 10_000, rows); !bytes.Equal(again, data) {
			t.Error("the same rows gave another file")
		}
	}
}

func TestBounds(t *testing.T) {
	for name, c := range map[string]struct {
		odd  row
		want [2]bool
	}{
		"short text and infinity": {row{strings.Repeat("x", maxBoundBytes), math.Inf(1)}, [2]bool{true, true}},
		"long text":               {row{strings.Repeat("x", maxBoundBytes+1), 0}, [2]bool{false, true}},
		"NaN":                     {row{"b", math.NaN()}, [2]bool{true, false}},
	} {
		file, _ := open(t, 5000, append(slices.Repeat([]row{{"a", 1.5}, {"b", 2.5}}, 500), c.odd))
		if len(file.RowGroups()) < 2 {
			t.Fatal("the odd value should be in a later row group")
		}
		for _, group := range file.Metadata().RowGroups {
			for i, column := range group.Columns {
				s := column.MetaData.Statistics
				if bounds, index := len(s.MinValue)+len(s.MaxValue)+len(s.Min)+len(s.Max) > 0, column.ColumnIndexOffset > 0; bounds != c.want[i] || index != c.want[i] {
					t.Errorf("%s: column %d has bounds %t and page bounds %t, want %t", name, i, bounds, index, c.want[i])
				}
			}
		}
	}
}

func TestLargeFilesHaveLargerParts(t *testing.T) {
	for _, c := range []struct {
		columns         int
		bytes, rowGroup int64
		page            int
	}{
		{16, 1 << 20, RowGroupBytes, PageBytes},
		{16, 16 << 30, RowGroupBytes, 1 << 20},
		{16, 1 << 40, 128 << 20, 8 << 20},
		{1024, 4 << 30, 64 << 20, PageBytes},
	} {
		o := Options{Extents: make([]Extent, c.columns), RowGroupBytes: RowGroupBytes}
		o.Extents[0].bytes = c.bytes
		if rowGroup, page := o.sizes(); rowGroup != c.rowGroup || page != c.page {
			t.Errorf("got row groups of %d and pages of %d, want %+v", rowGroup, page, c)
		}
	}
}

func TestErrorOfTheOutput(t *testing.T) {
	_, closed := io.Pipe()
	closed.Close()
	// The output is first needed for a full row group, for the last one, or for the footer.
	for _, size := range []int{1 << 20, 1 << 18, 1} {
		if err := write(closed, 1<<19, []row{{Text: strings.Repeat("x", size)}}); !errors.Is(err, io.ErrClosedPipe) {
			t.Errorf("a value of %d bytes: got %v", size, err)
		}
	}
}
