package table

import (
	"bytes"
	"context"
	"encoding/binary"
	"math"
	"slices"
	"strconv"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/logcopy/committed"
	"github.com/weirstream/weir/internal/schema/readable"
	"github.com/weirstream/weir/internal/schema/schemajson"
)

const uuidSize = 16

// format says how the keys or the values of a topic are read. Package readable guesses for each record whether its bytes are text, a
// number, a UUID or the id of a schema. That would give a column a few values of the wrong type, so a sample decides for all.
type format struct {
	width       int // of a binary number, or 0
	isFloat     bool
	isUndecided bool // the sample has only zeros, which are the same in integers and floats
	isBinary    bool // of another kind, which only seems to name a schema
	isUUID      bool // of binary data
	isOpaque    bool // a store's own format
}

// formatOf returns the format of a sample.
func formatOf(ctx context.Context, reader *readable.Reader, parts []schemajson.Part) format {
	parts = slices.DeleteFunc(slices.Clone(parts), func(p schemajson.Part) bool { return p.Data == nil })
	origins := map[string]int{}
	for _, p := range parts {
		origins[originOf(ctx, reader, p)]++
	}
	isMost := func(n int) bool { return 2*n > len(parts) }
	allHave := func(width int) bool {
		return !slices.ContainsFunc(parts, func(p schemajson.Part) bool { return len(p.Data) != width })
	}
	numbers, zeros := origins["int32"]+origins["int64"]+origins["float64"]+origins["zero"], origins["zero"] == len(parts)
	switch {
	case isMost(numbers) && allHave(8):
		return format{width: 8, isFloat: origins["float64"] > origins["int64"], isUndecided: zeros}
	case isMost(numbers) && allHave(4):
		return formatOfFour(parts)
	case isMost(numbers+origins["uuid"]+origins["binary"]) && origins["document"] == 0:
		return format{isBinary: true, isUUID: isMost(origins["uuid"]) && allHave(uuidSize)}
	}
	return format{}
}

// originOf returns [readable.Value.Origin], or one of zero, binary and document. It is "" for data that may need a schema, or has a window.
func originOf(ctx context.Context, reader *readable.Reader, p schemajson.Part) string {
	switch v, err := reader.Read(ctx, p); {
	case isZero(p.Data):
		return "zero"
	case v.Window != nil, err != nil && (p.Header != nil || p.Data[0] != 0 || p.Data[1] == 0): // no registry has 16 million ids
		return ""
	case v.Origin == "schema", v.Row().Text != nil:
		return "document"
	case v.Kind == readable.Binary:
		return "binary"
	default:
		return v.Origin
	}
}

func isZero(b []byte) bool { return len(b) > 0 && slices.Max(b) == 0 }

// formatOfFour returns the format of numbers with four bytes. The bits of an everyday float are an integer of about a billion. Few such
// integers are a float with six digits or less, so several different ones are the evidence. Without it, either reading might be wrong, and
// they stay bytes.
func formatOfFour(parts []schemajson.Part) format {
	const shortDigits = 6
	others, floats, short, seen := 0, 0, 0, map[string]bool{}
	for _, p := range parts {
		switch size := math.Abs(float32Of(p.Data)); {
		case size == 0, seen[string(p.Data)]:
		case size > 1e-9 && size < 1e15:
			seen[string(p.Data)] = true
			if floats++; len(strconv.FormatFloat(size, 'e', -1, 32)) <= shortDigits+len(".e+00") {
				short++
			}
		default:
			others++
		}
	}
	switch {
	case parts[0].IsKey, 9*others > floats:
		return format{width: 4}
	case floats == 0:
		return format{width: 4, isUndecided: true}
	case 4*(short-1) > floats:
		return format{width: 4, isFloat: true}
	}
	return format{isBinary: true}
}

func float32Of(b []byte) float64 { return float64(math.Float32frombits(binary.BigEndian.Uint32(b))) }

// decideFormat reads as far as the first keys or values that are not zero, if the sample had none.
func (t *Table) decideFormat(ctx context.Context, column int, f *format, partOf func(*kgo.Record) schemajson.Part) error {
	const maxParts = 20
	if !f.isUndecided {
		return nil
	}
	var parts []schemajson.Part
	err := t.read(ctx, Everything(), false, func(r *kgo.Record) error {
		if p := partOf(r); r.Value != nil && len(p.Data) == f.width && !isZero(p.Data) {
			p.Data = slices.Clone(p.Data)
			if parts = append(parts, p); len(parts) == maxParts {
				return committed.ErrStop
			}
		}
		return nil
	})
	if err != nil || len(parts) == 0 {
		return err
	}
	decided := formatOf(ctx, t.catalog.Reader, parts)
	decided.isOpaque = f.isOpaque
	*f, t.shape.columns[column].Kinds = decided, 0
	v, _ := f.read(ctx, t.catalog.Reader, parts[0]) // a scan reports the error
	t.shape.columns[column].observe(partCell(&v, parts[0]), v.Schema())
	return nil
}

func (f format) number(b []byte) readable.Value {
	switch {
	case f.width == 4 && f.isFloat:
		return readable.Value{Kind: readable.JSON, Text: strconv.AppendFloat(nil, float32Of(b), 'g', -1, 32), Origin: "float32"}
	case f.width == 4:
		return readable.Value{Kind: readable.JSON, Text: strconv.AppendInt(nil, int64(int32(binary.BigEndian.Uint32(b))), 10), Origin: "int32"}
	case f.isFloat:
		return readable.Value{Kind: readable.JSON, Text: strconv.AppendFloat(nil, math.Float64frombits(binary.BigEndian.Uint64(b)), 'g', -1, 64), Origin: "float64"}
	}
	return readable.Value{Kind: readable.JSON, Text: strconv.AppendInt(nil, int64(binary.BigEndian.Uint64(b)), 10), Origin: "int64"}
}

func (f format) read(ctx context.Context, reader *readable.Reader, p schemajson.Part) (readable.Value, error) {
	switch {
	case f.width > 0 && len(p.Data) == f.width:
		return f.number(p.Data), nil
	case f.isUUID && len(p.Data) == uuidSize:
		return readable.UUID(p.Data), nil
	case f.isBinary && p.Header == nil:
		return readable.Value{Kind: readable.Binary, Text: p.Data}, nil
	}
	return f.readRecord(ctx, reader, p)
}

// readRecord reads data that says itself what it is.
func (f format) readRecord(ctx context.Context, reader *readable.Reader, p schemajson.Part) (readable.Value, error) {
	v, err := reader.Read(ctx, p)
	switch {
	case f.isOpaque && (err != nil || v.Origin != "schema"):
		return unread(p), nil //nolint:nilerr // its bytes only seem to name a schema
	case v.Window != nil || slices.Contains([]string{"schema", "envelope", "uuid"}, v.Origin):
		return v, err
	case v.Kind == readable.JSON && v.Origin == "" && utf8.Valid(p.Data):
		return v, err
	case v.Origin != "" && p.HasSchema() && reader.Decode == nil: // a short record with a schema is not a number, if the others are not
		err = readable.ErrNoRegistry
	}
	return unread(p), err
}

// unread returns data as it is.
func unread(p schemajson.Part) readable.Value {
	if utf8.Valid(p.Data) && bytes.IndexByte(p.Data, 0) < 0 {
		return readable.Value{Kind: readable.Text, Text: p.Data}
	}
	return readable.Value{Kind: readable.Binary, Text: p.Data}
}
