// Package format encodes the objects of the S3 sink: JSON lines, bytes and Parquet.
package format

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/klauspost/compress/gzip"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/connectjson"
)

const classPrefix = "io.confluent.connect.s3.format."

// Format encodes in two steps. The first finds every fault of a record, and yields plain bytes whose memory is easy to bound.
type Format interface {
	// Append appends the buffered form of a value. Values can share an object if their layouts, which may be nil, are the same.
	Append(out []byte, v plugin.Value) ([]byte, *Layout, error)
	// Finish turns buffered values into an object. It is safe for concurrent use.
	Finish(l *Layout, buffered []byte) ([]byte, error)
	// Extension returns the end of an object's name.
	Extension() string
}

// Keys returns the configuration keys of the formats.
func Keys() []plugin.Key {
	return []plugin.Key{
		{Name: "format.class", Required: true, Importance: plugin.High, Doc: "Format of the values: JsonFormat, ParquetFormat or ByteArrayFormat."},
		{Name: "keys.format.class", Doc: "Format for store.kafka.keys; by default that of the values."},
		{Name: "headers.format.class", Doc: "Format for store.kafka.headers; by default that of the values."},
		{Name: "s3.compression.type", Default: "none", OneOf: []string{"none", "gzip"}, Doc: "Compression of JSON and bytes."},
		{
			Name: "s3.compression.level", Type: plugin.Whole, Default: "-1", Min: new(int64(-1)), Max: new(int64(9)),
			Doc: "Level for s3.compression.type; -1 for the default.",
		},
		{Name: "parquet.codec", Default: "snappy", Doc: "Compression of Parquet: none, snappy, gzip, zstd, brotli or lz4."},
		{Name: "json.decimal.format", Default: "BASE64", Doc: "How JsonFormat writes decimals that have a schema: BASE64 or NUMERIC."},
		{Name: "format.bytearray.extension", Default: ".bin", Importance: plugin.Low, Doc: "Extension for ByteArrayFormat."},
		{Name: "format.bytearray.separator", Default: `\n`, Importance: plugin.Low, Doc: "What ByteArrayFormat writes after each record."},
	}
}

// New returns the format that a key names. column is the Parquet column for a value that is not a struct.
func New(c plugin.Config, key, column string) (Format, error) {
	class := strings.TrimSpace(cmp.Or(c.String(key), c.String("format.class")))
	f := &lines{gzip: strings.TrimSpace(c.String("s3.compression.type")) == "gzip", level: int(c.Int("s3.compression.level"))}
	switch class {
	case "ParquetFormat", classPrefix + "parquet.ParquetFormat":
		return newParquet(c.String("parquet.codec"), column)
	case "JsonFormat", classPrefix + "json.JsonFormat":
		decimals := strings.ToUpper(strings.TrimSpace(c.String("json.decimal.format")))
		if decimals != "BASE64" && decimals != "NUMERIC" {
			return nil, errors.New("json.decimal.format: want BASE64 or NUMERIC")
		}
		f.encode, f.separator, f.extension = connectjson.Codec{Numeric: decimals == "NUMERIC"}.Append, "\n", ".json"
	case "ByteArrayFormat", classPrefix + "bytearray.ByteArrayFormat":
		if column == "headers" {
			return nil, fmt.Errorf("headers cannot be written as bytes; set %s to JsonFormat or ParquetFormat", key)
		}
		f.encode, f.separator, f.extension = appendBytes, c.String("format.bytearray.separator"), c.String("format.bytearray.extension")
		if unescaped, err := strconv.Unquote(`"` + f.separator + `"`); err == nil {
			f.separator = unescaped
		}
	default:
		return nil, fmt.Errorf("%s: %s is not supported; use JsonFormat, ParquetFormat or ByteArrayFormat", key, class)
	}
	return f, nil
}

// lines writes each value followed by a separator.
type lines struct {
	encode               func(out []byte, s *plugin.Schema, v any) ([]byte, error)
	separator, extension string
	gzip                 bool
	level                int
}

// Append implements [Format].
func (f *lines) Append(out []byte, v plugin.Value) ([]byte, *Layout, error) {
	out, err := f.encode(out, v.Schema, v.Data)
	return append(out, f.separator...), nil, err
}

// Finish implements [Format].
func (f *lines) Finish(_ *Layout, buffered []byte) ([]byte, error) {
	if !f.gzip {
		return buffered, nil
	}
	var out bytes.Buffer
	w, err := gzip.NewWriterLevel(&out, f.level)
	if err != nil {
		return nil, err
	}
	_, err = w.Write(buffered)
	err = errors.Join(err, w.Close())
	return out.Bytes(), err
}

// Extension implements [Format].
func (f *lines) Extension() string {
	if f.gzip {
		return f.extension + ".gz"
	}
	return f.extension
}

func appendBytes(out []byte, _ *plugin.Schema, v any) ([]byte, error) {
	switch x := v.(type) {
	case []byte:
		return append(out, x...), nil
	case string:
		return append(out, x...), nil
	case nil:
		return nil, errors.New("ByteArrayFormat cannot write null; use JsonFormat")
	}
	return nil, errors.New("ByteArrayFormat writes only bytes and strings; use ByteArrayConverter, or JsonFormat")
}
