package display

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/statestore/pebble"
	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
)

// reportBytes is how much of a report is sorted in memory at a time.
const reportBytes = 4 << 20

// Report collects the last line of each row, in the order in which they are printed. A long log has more of them than
// fit in memory, so a database sorts them.
type Report struct {
	dir   string
	db    statestore.DB
	batch statestore.Batch
	keys  serde.Serde[streams.Windowed[string]]
	lines serde.Serde[Line]
	key   []byte
}

// The first byte of a key in the database. The rest is the start and the page of a window, or a day and then its page or its rank.
const (
	windowSection = iota
	daySection
)

// NewReport returns an empty report for windows of a size. It deletes dir, and again when it is closed.
func NewReport(dir string, window time.Duration) (*Report, error) {
	if err := os.RemoveAll(dir); err != nil {
		return nil, err
	}
	db, err := pebble.New(pebble.Options{CacheBytes: reportBytes}).Open(dir)
	if err != nil {
		return nil, err
	}
	return &Report{dir: dir, db: db, keys: WindowKeys(window), lines: serde.JSON[Line]()}, nil
}

// AddWindow takes a record of the topic of the windows.
func (r *Report) AddWindow(record *kgo.Record) error {
	w, err := r.keys.Decode(record.Topic, record.Key)
	r.key = append(binary.BigEndian.AppendUint64(append(r.key[:0], windowSection), uint64(w.Start)), w.Key...)
	return r.add(record, err)
}

// AddDay takes a record of the topic of the days.
func (r *Report) AddDay(record *kgo.Record) error {
	l, err := r.lines.Decode(record.Topic, record.Value)
	r.key = fmt.Appendf(append(r.key[:0], daySection), "%s page %s\x00%s", l.Day, l.Page, record.Key) // two pages may print alike
	return r.add(record, err)
}

// AddRank takes a record of the topic of the top pages, which may delete a rank.
func (r *Report) AddRank(record *kgo.Record) error {
	day, err := serde.WithRank(serde.String()).Decode(record.Topic, record.Key)
	r.key = fmt.Appendf(append(r.key[:0], daySection), "%s rank %10d", day.Key, day.Rank)
	return r.add(record, err)
}

// add stores a record under r.key, unless there was an error in making that.
func (r *Report) add(record *kgo.Record, err error) error {
	switch {
	case err != nil:
		return fmt.Errorf("decode a record of %s: %w", record.Topic, err)
	case record.Value == nil:
		r.batch.Delete(r.key)
	default:
		r.batch.Put(r.key, record.Value)
	}
	if r.batch.Size() < reportBytes {
		return nil
	}
	return r.flush()
}

func (r *Report) flush() error {
	defer r.batch.Reset()
	return r.db.Load(&r.batch, nil)
}

// Write writes one JSON object per line: the windows by start and page, and then each day's pages and ranks.
func (r *Report) Write(out io.Writer) error {
	if err := r.flush(); err != nil {
		return err
	}
	w := bufio.NewWriterSize(out, 64<<10)
	for row, err := range r.db.Range([]byte{windowSection}, []byte{daySection + 1}, statestore.Ascending) {
		if err == nil {
			err = r.writeLine(w, row.Value)
		}
		if err != nil {
			return err
		}
	}
	return w.Flush()
}

// writeLine writes the value of a record, but without its escapes for HTML.
func (r *Report) writeLine(w *bufio.Writer, value []byte) error {
	if !bytes.Contains(value, []byte(`\u`)) {
		_, _ = w.Write(value) // the next write returns its error too
		return w.WriteByte('\n')
	}
	l, err := r.lines.Decode("", value)
	if err != nil {
		return err
	}
	return l.write(w)
}

// Close deletes the report.
func (r *Report) Close() error { return errors.Join(r.db.Close(), os.RemoveAll(r.dir)) }
