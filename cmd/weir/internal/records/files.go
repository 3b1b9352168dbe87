package records

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/cmd/weir/internal/records/datafile"
	"github.com/weirstream/weir/internal/schema/readable"
)

// fileFlags are the flags of the inputs whose rows have fields.
type fileFlags struct {
	keyField, timestampField string
	separator, decimalMark   string
	csv                      datafile.Options
}

func (f *fileFlags) add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.keyField, "key-field", "", "the field of csv or objects that is also the key")
	cmd.Flags().StringVar(&f.timestampField, "timestamp-field", "", "the field of csv or objects that is also the timestamp: ISO 8601, or milliseconds")
	cmd.Flags().StringVar(&f.separator, "separator", "", `character between the cells of csv, or \t; the default is the one in the header`)
	cmd.Flags().StringVar(&f.decimalMark, "decimal-mark", "", ". or , for csv with numbers such as 1,234.5 or 1.234,5")
	cmd.Flags().IntVar(&f.csv.HeaderLine, "header-line", 0, "the line of the header of csv, if a title is above it")
	cmd.Flags().StringArrayVar(&f.csv.TextFields, "text-field", nil, "column of csv that is text even if it looks like numbers, repeatable")
}

// parse checks the flags, and completes f.csv.
func (f *fileFlags) parse(cmd *cobra.Command, input string) error {
	for _, name := range []string{"key-field", "timestamp-field"} {
		if cmd.Flags().Changed(name) && !hasFields(input) {
			return cli.Usagef("--%s needs --input csv or objects", name)
		}
	}
	for _, name := range []string{"separator", "decimal-mark", "header-line", "text-field"} {
		if cmd.Flags().Changed(name) && input != inputCSV {
			return cli.Usagef("--%s needs --input csv", name)
		}
	}
	separator := strings.ReplaceAll(f.separator, `\t`, "\t")
	switch {
	case utf8.RuneCountInString(separator) > 1 || strings.ContainsAny(separator, "\"\r\n\uFFFD"):
		return cli.Usagef(`--separator %s: want one character other than a quote, or \t`, f.separator)
	case len(f.decimalMark) > 1 || strings.Trim(f.decimalMark, ".,") != "":
		return cli.Usagef("--decimal-mark %s: want . or ,", f.decimalMark)
	case f.csv.HeaderLine < 0:
		return cli.Usagef("--header-line %d: want a line, counted from 1", f.csv.HeaderLine)
	}
	f.csv.Separator, f.csv.DecimalMark = []rune(separator + "\x00")[0], (f.decimalMark + "\x00")[0]
	return nil
}

func hasFields(input string) bool { return input == inputCSV || input == inputObjects }

// errNothingSent marks an error that was found before the first record.
var errNothingSent = errors.New("no record was sent")

// rowReader turns a file's text into rows.
type rowReader func(io.Reader) iter.Seq2[datafile.Row, error]

// sendRows sends the rows of CSV or JSON. It first checks all of them, except for JSON from a pipe, which may never end.
// The errors that it returns are those of that check.
func (p *lineProducer) sendRows(ctx context.Context, in io.Reader) error {
	if p.flags.timestampField != "" {
		var err error
		if p.times, err = timeLimitsOf(ctx, p.client, p.topic); err != nil {
			return err
		}
	}
	file, read := regularFile(in), rowReader(datafile.Objects)
	if file == nil && p.flags.input == inputCSV {
		spool, err := os.CreateTemp("", "weir-produce-")
		if err != nil {
			return fmt.Errorf(spoolFailure, err)
		}
		_ = os.Remove(spool.Name()) // where the system allows it, nothing is left even after a kill
		defer func() { _, _ = spool.Close(), os.Remove(spool.Name()) }()
		size, err := io.Copy(spool, in)
		if err != nil {
			return fmt.Errorf(spoolFailure, err)
		}
		file = io.NewSectionReader(spool, 0, size)
	}
	if file != nil {
		var err error
		if read, err = p.check(ctx, file); err != nil {
			return err
		}
		in = file
	}
	for row, err := range read(in) {
		var record *kgo.Record
		if p.read = row.Line; err == nil {
			record, err = p.rowRecord(row.JSON)
		}
		if p.produce(ctx, row.Place, record, err); !p.ok() {
			break
		}
	}
	return nil
}

const spoolFailure = "CSV from a pipe is first copied to a temporary file: %w; read it from a file with <, or set TMPDIR"

// regularFile returns the rest of the input as it is now, if it can be read several times, or nil.
func regularFile(in io.Reader) *io.SectionReader {
	file, ok := in.(*os.File)
	if !ok {
		return nil
	}
	info, err := file.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return nil
	}
	start, err := file.Seek(0, io.SeekCurrent)
	if err != nil {
		return nil
	}
	return io.NewSectionReader(file, start, info.Size()-start)
}

// check reads a whole file without sending it, and returns the reader of its rows.
func (p *lineProducer) check(ctx context.Context, file *io.SectionReader) (rowReader, error) {
	read := rowReader(datafile.Objects)
	var notices []string
	if p.flags.input == inputCSV {
		table, err := datafile.ScanCSV(ctx, io.NewSectionReader(file, 0, file.Size()), p.flags.csv)
		if err != nil {
			return nil, err
		}
		read, notices = table.Rows, table.Notices()
	}
	if f := p.flags; f.input == inputObjects || f.keyField != "" || f.timestampField != "" || f.parser.Values.Codec != nil {
		for row, err := range read(io.NewSectionReader(file, 0, file.Size())) {
			if err == nil {
				_, err = p.rowRecord(row.JSON)
			}
			if err = errors.Join(err, ctx.Err()); err != nil {
				return nil, fmt.Errorf("%s: %w", row.Place, err)
			}
		}
	}
	for _, notice := range notices {
		p.cli.Noticef("%s\n", notice)
	}
	return read, nil
}

func (p *lineProducer) rowRecord(object []byte) (r *kgo.Record, err error) {
	r, f := &kgo.Record{}, p.flags
	if f.keyField != "" {
		if r.Key, err = f.rowKey(object); err != nil {
			return nil, fmt.Errorf("--key-field %s: %w", f.keyField, err)
		}
	}
	if f.timestampField != "" {
		if r.Timestamp, err = p.times.timestamp(object, f.timestampField); err != nil {
			return nil, fmt.Errorf("--timestamp-field %s: %w", f.timestampField, err)
		}
	}
	r.Value, err = f.parser.Values.FromText(object)
	return r, err
}

// rowKey returns no key for null, and a string without its quotes, unless keys have a schema.
func (f *produceFlags) rowKey(object []byte) ([]byte, error) {
	key, err := field(object, f.keyField)
	if err != nil || string(key) == "null" {
		return nil, err
	}
	if schema, err := f.parser.Keys.Schema(); schema != nil || err != nil {
		return f.parser.Keys.FromText(key)
	}
	return withoutQuotes(key), nil
}

func field(object []byte, name string) ([]byte, error) {
	if value := readable.Member(object, name); value != nil {
		return value, nil
	}
	var names [][]byte
	for name := range readable.Members(object) {
		names = append(names, name)
	}
	return nil, fmt.Errorf("no such field; the record has %.200s", cli.Escape(string(bytes.Join(names, []byte(", ")))))
}

func withoutQuotes(value []byte) []byte {
	if text, isString := readable.Unquote(value); isString {
		return text
	}
	return value
}
