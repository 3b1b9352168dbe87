package records

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/cmd/weir/internal/records/datafile"
	"github.com/weirstream/weir/internal/config/textfile"
	"github.com/weirstream/weir/internal/kafka"
)

// maxLine bounds one line of input, and so one record.
const maxLine = 64 << 20

// lineProducer produces the lines or rows of the input as records of one topic.
type lineProducer struct {
	cli     *cli.CLI
	flags   *produceFlags
	headers []kgo.RecordHeader
	client  *kgo.Client
	topic   string
	times   timeLimits // for --timestamp-field
	read    int        // number of lines read
	made    int        // number of records made of them
	hasText bool       // a line that is not blank was read
	isJSON  bool       // the lines are JSON objects, as the first one was
	blanks  [][]byte   // the blank lines since the last text; the next line decides whether they are records

	mu      sync.Mutex      // guards the fields below
	pending map[int]attempt // the unacknowledged records, by their number
	sent    int64
	failed  error // the error of the earliest record that failed, with its place
	failure int   // that record's number
}

// attempt is a record on its way.
type attempt struct {
	number int
	place  datafile.Place
	since  time.Time
}

// produceAll sends records until the input ends or one fails, and waits until all sent records are acknowledged or
// rejected. The error includes the line number.
func (p *lineProducer) produceAll(ctx context.Context, in io.Reader) (int64, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	p.pending = map[int]attempt{}
	go p.enforceTimeout(ctx, cancel)
	if !hasFields(p.flags.input) {
		p.sendLines(ctx, in)
	} else if err := p.sendRows(ctx, in); err != nil {
		return 0, fmt.Errorf("%w (%w)", err, errNothingSent)
	}
	err := p.client.Flush(ctx)
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.failed != nil:
		err = p.failed
	case len(p.blanks) > 0:
		p.cli.Noticef("the empty lines at the end, from line %d on, are not sent\n", p.read-len(p.blanks)+1)
	}
	return p.sent, err
}

func (p *lineProducer) sendLines(ctx context.Context, in io.Reader) {
	scan := bufio.NewScanner(in)
	scan.Buffer(make([]byte, 64<<10), maxLine)
	for p.ok() && scan.Scan() {
		p.read++
		if err := p.handleLine(ctx, bytes.Clone(scan.Bytes())); err != nil {
			p.produce(ctx, datafile.Place{Line: p.read}, nil, err)
		}
	}
	err := scan.Err()
	if errors.Is(err, bufio.ErrTooLong) {
		err = fmt.Errorf("longer than %d bytes", maxLine)
	}
	if err != nil {
		p.produce(ctx, datafile.Place{Line: p.read + 1}, nil, err)
	} else if !p.hasText { // no editor has added them to a text
		p.sendBlanks(ctx, p.read+1)
	}
}

// enforceTimeout fails the first record that stays unacknowledged for deliveryTimeout, and cancels ctx. The client's own
// delivery timeout counts from a record's timestamp, so it would fail copies of old records immediately.
func (p *lineProducer) enforceTimeout(ctx context.Context, cancel context.CancelFunc) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Second):
		}
		if oldest, expired := p.oldestPending(); expired {
			p.recordResult(oldest, kgo.ErrRecordTimeout)
			cancel()
		}
	}
}

// oldestPending returns the first unacknowledged record, and whether its deliveryTimeout has expired.
func (p *lineProducer) oldestPending() (oldest attempt, expired bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.pending) == 0 {
		return oldest, false
	}
	oldest = p.pending[slices.Min(slices.Collect(maps.Keys(p.pending)))]
	return oldest, time.Since(oldest.since) >= deliveryTimeout
}

// handleLine handles the most recently read line.
func (p *lineProducer) handleLine(ctx context.Context, text []byte) error {
	if p.read == 1 {
		if err := textfile.RefuseUTF16(text); err != nil {
			return err
		}
		p.isJSON = p.flags.input == inputJSON
		p.warnOfFirstLine(textfile.TrimBOM(text))
	}
	if p.read == 1 || p.isJSON {
		text = textfile.TrimBOM(text)
	}
	if textfile.IsBlank(text) {
		p.handleBlank(ctx, text)
		return nil
	}
	if !p.hasText && p.flags.input == inputText && p.flags.key == "" {
		if err := p.recognizeJSON(text); err != nil {
			return err
		}
	}
	p.hasText = true
	p.sendBlanks(ctx, p.read)
	p.send(ctx, p.read, text)
	return nil
}

func (p *lineProducer) handleBlank(ctx context.Context, text []byte) {
	switch {
	case p.isJSON && !p.flags.tombstone, !bytes.Contains(text, []byte(p.flags.key)): // it cannot be a record
	case p.flags.tombstone, p.cli.Interactive(): // the blank line is intentional, not added by an editor
		p.send(ctx, p.read, text)
	default:
		p.blanks = append(p.blanks, text)
	}
}

// sendBlanks sends the blank lines that were held back, which end before a line.
func (p *lineProducer) sendBlanks(ctx context.Context, before int) {
	for i, blank := range p.blanks {
		p.send(ctx, before-len(p.blanks)+i, blank)
	}
	p.blanks = nil
}

// recognizeJSON looks at the first text. After an object, the input is JSON Lines, in which a blank line is not a value. After the
// start of a longer JSON value, lines would be fragments that no reader can use.
func (p *lineProducer) recognizeJSON(line []byte) error {
	line = bytes.TrimSpace(line)
	d := jsontext.NewDecoder(bytes.NewReader(line))
	value, err := d.ReadValue()
	switch isWhole := err == nil && len(value) == len(line); {
	case isWhole && value.Kind() == '{':
		p.isJSON, p.blanks = true, nil
	case p.flags.namesInput:
	case isWhole && bytes.HasPrefix(line, []byte("[{")):
		p.cli.Noticef("warning: an array is sent as one record; for a record of each element, add --input objects\n")
	case errors.Is(err, io.ErrUnexpectedEOF) && line[0] != '"' && bytes.ContainsAny(line[len(line)-1:], "[{,"):
		return errors.New("this JSON continues on the next line; add --input objects to send each object, or --input text to send each line")
	}
	return nil
}

var consumedLine = regexp.MustCompile(`^\{"topic":"[^"]+","partition":\d+,"offset":\d+,"timestamp_ms":`)

func (p *lineProducer) warnOfFirstLine(text []byte) {
	if p.flags.input == inputText && consumedLine.Match(text) {
		p.cli.Noticef("warning: each line is sent as a value; to copy the records of weir consume -o json, add --input json\n")
	}
	if bytes.ContainsRune(text, '\r') && utf8.Valid(text) {
		p.cli.Noticef("warning: line 1 has a CR inside; only LF and CRLF end a line\n")
	}
	if bytes.IndexByte(text, 0) >= 0 {
		p.cli.Noticef("warning: line 1 has a NUL, which is sent as it is; if the input is UTF-16 or UTF-32, save it as UTF-8\n")
	}
}

func (p *lineProducer) send(ctx context.Context, line int, text []byte) {
	record, err := p.flags.record(ctx, text)
	if err != nil && p.made == 0 && p.flags.input == inputJSON && !consumedLine.Match(text) {
		err = fmt.Errorf("%w; for other JSON, use --input objects", err)
	}
	p.produce(ctx, datafile.Place{Line: line}, record, err)
}

// produce sends the next record, or notes why it could not be made.
func (p *lineProducer) produce(ctx context.Context, place datafile.Place, record *kgo.Record, err error) {
	p.made++
	a := attempt{number: p.made, place: place, since: time.Now()}
	if err != nil {
		p.recordResult(a, err)
		return
	}
	record.Headers = append(record.Headers, p.headers...)
	if !p.flags.keepPartition {
		record.Partition = max(p.flags.partition, 0)
	}
	p.mu.Lock()
	p.pending[a.number] = a
	p.mu.Unlock()
	limits := kafka.LimitsOf(p.client)
	limits.Produce(ctx, record, func(r *kgo.Record, err error) {
		if err != nil {
			err = limits.Explain(r.Topic, kafka.Size(r), err)
		}
		p.recordResult(a, err)
	})
}

func (p *lineProducer) ok() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.failed == nil
}

func (p *lineProducer) recordResult(a attempt, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.pending, a.number)
	switch {
	case err == nil:
		p.sent++
	case p.failed == nil || a.number < p.failure:
		p.failed, p.failure = fmt.Errorf("%s: %w", a.place, err), a.number
	}
}

func (f *produceFlags) record(ctx context.Context, line []byte) (r *kgo.Record, err error) {
	if f.input == inputJSON {
		return f.parser.Record(ctx, line)
	}
	r = &kgo.Record{Value: line}
	if f.key != "" {
		key, value, ok := bytes.Cut(line, []byte(f.key))
		if !ok {
			return nil, fmt.Errorf("%.40q has no %q between key and value", line, f.key)
		}
		r.Key, r.Value = key, value
	}
	if f.tombstone && len(r.Value) == 0 {
		r.Value = nil
	}
	if r.Key, err = f.parser.Keys.FromText(r.Key); err != nil {
		return nil, err
	}
	r.Value, err = f.parser.Values.FromText(r.Value)
	return r, err
}
