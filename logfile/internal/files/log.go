package files

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"io"
	"time"

	"github.com/weirstream/weir/logfile/internal/lines"
)

// chunk is the number of bytes that are read at a time.
const chunk = 64 << 10

// position is how far a log has been read, and what its text looks like up to there. It is saved with the records of those lines.
type position struct {
	progress
	Overview *overview `json:"overview,omitempty"` // only with ID 0, which has nothing else

	ID    int    `json:"id"`    // from 1
	Path  string `json:"path"`  // where it was last seen
	Inode uint64 `json:"inode"` // only decides between files with the same text

	Began string `json:"began,omitempty"` // its first path, after which copies are named

	Head   []byte `json:"head"`             // the first sample
	Marks  []byte `json:"marks,omitempty"`  // checksums of samples along the way, 4 bytes each; see lastMark
	Tail   uint32 `json:"tail"`             // checksum of the sample that ends at Offset
	Packed int64  `json:"packed,omitempty"` // size of the gzip file that ends at Offset, so that a restart need not decompress it

	Finished bool      `json:"finished,omitempty"` // no more lines are expected, so its removal leaves no gap
	Gone     bool      `json:"gone,omitempty"`     // the search for its file has ended
	Gap      time.Time `json:"gap,omitzero"`       // when it was found gone, if lines may have been lost
}

// progress is the part of a position that each line changes.
type progress struct {
	Offset int64       `json:"offset"`
	Lines  int64       `json:"lines"`
	Valid  int64       `json:"valid"`
	Bad    int64       `json:"bad"`
	Rest   bool        `json:"rest,omitempty"` // Offset is inside a line that has been dealt with
	Parser lines.State `json:"parser"`

	Recent  []uint64  `json:"recent,omitempty"`  // checksums of the last records
	Newest  time.Time `json:"newest,omitzero"`   // the latest time of a record
	Repeats int64     `json:"repeats,omitempty"` // records at the start that count in another log, and not in Valid
}

// nextMark returns where the sample of a mark ends, given the end of the one before. Marks are 3 % apart, so there are a few hundred.
func nextMark(end int64) int64 { return end + end/32 }

// lastMark returns the last mark within a length of text: where its sample ends, and its checksum. The end is 0 if there is none.
func (p *position) lastMark(length int64) (end int64, sum uint32) {
	for i := 0; i < len(p.Marks) && nextMark(max(end, sample)) <= length; i += 4 {
		end, sum = nextMark(max(end, sample)), binary.BigEndian.Uint32(p.Marks[i:])
	}
	return end, sum
}

// remember takes the samples of the text up to Offset that are missing.
func (p *position) remember(text io.ReaderAt) (err error) {
	if have := int64(len(p.Head)); have < min(sample, p.Offset) {
		more := make([]byte, min(sample, p.Offset)-have)
		if n, err := text.ReadAt(more, have); n < len(more) {
			return err
		}
		p.Head = append(p.Head, more...)
	}
	mark, _ := p.lastMark(p.Offset)
	for end := nextMark(max(mark, sample)); end <= p.Offset; end = nextMark(end) {
		sum, err := checksum(text, end)
		if err != nil {
			return err
		}
		p.Marks = binary.BigEndian.AppendUint32(p.Marks, sum)
	}
	p.Tail, err = checksum(text, p.Offset)
	return err
}

// log is one text that a server has written, from its first byte. Rotation moves it from file to file.
type log struct {
	position
	file    *file     // nil if no file has it
	drained time.Time // when it was last read to its end; zero if it has unread text
	waits   bool      // then it had an unfinished line
	missed  bool      // a poll has not found its file

	buffer excerpt      // from a sample before Offset; empty between polls
	next   lines.Record // what peek found
	after  progress     // past next
}

// excerpt is a part of a text.
type excerpt struct {
	from int64
	text []byte
}

// ReadAt implements io.ReaderAt, with the offsets of the whole text.
func (e excerpt) ReadAt(p []byte, offset int64) (int, error) {
	return bytes.NewReader(e.text).ReadAt(p, offset-e.from)
}

// errTruncated means that a file has lost its text since the poll began.
var errTruncated = errors.New("it has been truncated")

// load reads on. The same read has the sample before Offset, so that text from after a truncation is never taken for the continuation.
func (l *log) load() error {
	end := max(l.Offset, l.buffer.from+int64(len(l.buffer.text)))
	l.unload()
	e := excerpt{from: max(0, l.Offset-sample)}
	e.text = make([]byte, min(end+chunk, l.file.length())-e.from)
	if n, err := l.file.ReadAt(e.text, e.from); n < len(e.text) {
		if errors.Is(err, io.EOF) {
			return errTruncated
		}
		return err
	}
	if sum, err := checksum(e, l.Offset); err != nil || sum != l.Tail {
		return errTruncated
	}
	l.buffer = e
	return nil
}

// unload completes the position, and drops the buffer.
func (l *log) unload() {
	if l.buffer.text != nil {
		_ = l.remember(l.buffer) // it has all samples that are new
	}
	l.buffer = excerpt{}
}

// unread returns the next line with its ending. Otherwise it returns the rest of the file, or more than lines.MaxLength bytes.
func (l *log) unread() ([]byte, error) {
	for l.Offset < l.file.length() {
		if l.buffer.text != nil {
			rest := l.buffer.text[l.Offset-l.buffer.from:]
			if l.Lines == 0 { // a writer that does not append leaves zeros for the text that was truncated
				text := bytes.TrimLeft(rest, "\x00")
				l.Offset, rest = l.Offset+int64(len(rest)-len(text)), text
			}
			if i := bytes.IndexByte(rest, '\n'); i >= 0 {
				return rest[:i+1], nil
			}
			if len(rest) > lines.MaxLength || l.Offset+int64(len(rest)) == l.file.length() {
				return rest, nil
			}
		}
		if err := l.load(); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

// peek passes the lines before the next record, and reports whether there is one. It calls firstBad for the log's first invalid line.
//
// A line without an ending is either half written or the last. It counts once the rest cannot change its record, and otherwise waits.
// idle says that the file has not changed for long.
func (l *log) peek(idle bool, firstBad func(error)) (bool, error) {
	for {
		line, err := l.unread()
		if len(line) == 0 {
			return false, err
		}
		ended := line[len(line)-1] == '\n'
		l.after = l.progress
		l.after.Offset, l.after.Rest = l.Offset+int64(len(line)), !ended
		if l.Rest {
			l.after.extend(lines.Trim(line))
			l.progress = l.after
			continue
		}
		l.after.Lines++
		l.next, err = l.file.format.Record(&l.after.Parser, line)
		final := err == nil && (idle || l.next.Complete)
		switch {
		case !ended && !final && (err == nil || mayBecomeValid(line)):
			return false, nil
		case err == nil:
			l.after.Rest = !ended && l.next.Complete // otherwise any more text matters, and is a line of its own
			l.after.count(lines.Trim(line), l.next.Time)
			return true, nil
		case !errors.Is(err, lines.ErrSkip):
			if l.after.Bad++; l.after.Bad == 1 {
				firstBad(lines.Invalid(l.Lines, line, err))
			}
		}
		l.progress = l.after
	}
}

// mayBecomeValid reports whether more text can make a record of the start of a line. Lines that end in CR alone never do.
func mayBecomeValid(start []byte) bool {
	return len(start) <= lines.MaxLength && bytes.IndexByte(lines.Trim(start), '\r') < 0
}

// take passes the record that peek found.
func (l *log) take() lines.Record {
	l.progress = l.after
	return l.next
}

// skip moves to the end of the file without counting.
func (l *log) skip() error {
	last := make([]byte, 1)
	l.Offset = l.file.length()
	err := l.remember(l.file)
	_, readErr := l.file.ReadAt(last, l.Offset-1)
	l.Rest, l.Finished = last[0] != '\n', true
	return cmp.Or(err, readErr)
}
