package segment

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"sort"
	"sync"

	"github.com/weirstream/weir/internal/env"
)

const (
	offsetWidth = 8  // relative offset uint32, position uint32
	timeWidth   = 12 // timestamp int64, relative offset uint32
	// keepTail is the minimum size, in bytes, of the newest entries that stay in memory. flushTail is how many bytes of
	// unwritten entries accumulate before they are written.
	keepTail  = 8 << 10
	flushTail = 4 << 10
)

// index is a file of fixed-width entries in ascending order. The newest entries are in memory, for readers at the log end.
// They are written in bulk, which is safe because missing entries can be rebuilt from the log.
type index struct {
	file    *File
	width   int
	mu      sync.Mutex
	count   int    // total number of entries
	tail    []byte // the newest of them
	flushed int    // entries that the file holds
	stale   []byte // stale bytes that a truncation left in the file after them; the next flush removes them
}

func (x *index) add(entry []byte) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.tail = append(x.tail, entry...)
	x.count++
}

func (x *index) len() int {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.count
}

func (x *index) unwritten() int {
	x.mu.Lock()
	defer x.mu.Unlock()
	return (x.count - x.flushed) * x.width
}

// matchesFile reports whether the file holds exactly the entries, counting stale bytes that happen to equal the unwritten
// ones. The caller holds mu.
func (x *index) matchesFile() bool {
	return bytes.Equal(x.tail[len(x.tail)-(x.count-x.flushed)*x.width:], x.stale)
}

// complete reports whether flush has nothing to write.
func (x *index) complete() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.matchesFile()
}

// flush writes the unwritten entries. It must not be called concurrently with add or truncate.
func (x *index) flush() error {
	x.mu.Lock()
	defer x.mu.Unlock()
	n := (x.count - x.flushed) * x.width
	if x.matchesFile() {
		x.flushed, x.stale = x.count, nil
		return nil
	}
	h, err := x.file.Acquire(true)
	if err != nil {
		return err
	}
	defer x.file.Release()
	if _, err := h.WriteAt(x.tail[len(x.tail)-n:], int64(x.flushed*x.width)); err != nil {
		return fmt.Errorf("write index: %w", err)
	}
	if len(x.stale) > n {
		if err := h.Truncate(int64(x.count * x.width)); err != nil {
			return fmt.Errorf("truncate index: %w", err)
		}
	}
	x.flushed, x.stale = x.count, nil
	if drop := (len(x.tail) - keepTail) / x.width * x.width; drop > keepTail {
		x.tail = append([]byte(nil), x.tail[drop:]...)
	}
	return nil
}

// dropCache frees the in-memory entries if all of them are in the file.
func (x *index) dropCache() {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.flushed == x.count {
		x.tail = nil
	}
}

// truncate keeps the first n entries. A short stale tail stays in the file until the next flush, which writes nothing if the
// new entries turn out to be the same.
func (x *index) truncate(n int) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	before := x.count - len(x.tail)/x.width
	x.tail = x.tail[:max(0, n-before)*x.width]
	x.count = n
	x.flushed = min(x.flushed, n)
	h, err := x.file.Acquire(false)
	if errors.Is(err, fs.ErrNotExist) && n == 0 {
		return nil
	}
	if err != nil {
		return err
	}
	defer x.file.Release()
	size, err := h.Size()
	if err != nil {
		return fmt.Errorf("truncate index: %w", err)
	}
	x.stale = nil
	keep := int64(x.flushed * x.width)
	if rest := size - keep; rest > 0 && rest <= flushTail {
		x.stale = make([]byte, rest)
		return ReadFull(h, x.stale, keep)
	}
	if size > keep {
		if err := h.Truncate(keep); err != nil {
			return fmt.Errorf("truncate index: %w", err)
		}
	}
	return nil
}

// load reads the file and reports whether it is valid. ok is called for each entry and its predecessor, which is nil for the
// first. An invalid index is left empty. A power failure can leave a partial last entry, which is accepted if torn is set.
func (x *index) load(torn bool, ok func(prev, entry []byte) bool) (valid bool, err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.count, x.flushed, x.tail, x.stale = 0, 0, nil, nil
	data, err := env.ReadFile(x.file.pool.fs, x.file.Name())
	if errors.Is(err, fs.ErrNotExist) {
		return true, nil
	}
	if err != nil {
		return false, err
	}
	whole := len(data) / x.width * x.width
	if whole != len(data) && !torn {
		return false, nil
	}
	data = data[:whole]
	var prev []byte
	for at := 0; at < len(data); at += x.width {
		entry := data[at : at+x.width]
		if !ok(prev, entry) {
			return false, nil
		}
		prev = entry
	}
	x.count = len(data) / x.width
	x.flushed = x.count
	return true, nil
}

// search returns the number of leading entries for which before is true. before must be true for a prefix of the index and
// false afterwards. last is the final entry of that prefix, valid if n > 0.
func (x *index) search(before func(entry []byte) bool) (n int, last [timeWidth]byte, err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	inTail := len(x.tail) / x.width
	from := x.count - inTail
	at := sort.Search(inTail, func(i int) bool { return !before(x.tail[i*x.width : (i+1)*x.width]) })
	n = from + at
	if at > 0 {
		copy(last[:], x.tail[(at-1)*x.width:at*x.width])
		return n, last, nil
	}
	if from == 0 {
		return 0, last, nil
	}
	h, err := x.file.Acquire(false)
	if err != nil {
		return 0, last, err
	}
	defer x.file.Release()
	entry := make([]byte, x.width)
	read := func(i int) {
		if err == nil {
			err = ReadFull(h, entry, int64(i*x.width))
		}
	}
	n = sort.Search(from, func(i int) bool { read(i); return err != nil || !before(entry) })
	if n > 0 {
		read(n - 1)
		copy(last[:], entry)
	}
	return n, last, err
}

// last returns the newest entry.
func (x *index) last() (entry [timeWidth]byte, ok bool, err error) {
	n, entry, err := x.search(func([]byte) bool { return true })
	return entry, n > 0, err
}

// An offset entry maps the last offset of a batch to the batch's file position.

func offsetEntry(entry []byte) (relative uint32, pos int64) {
	return binary.BigEndian.Uint32(entry), int64(binary.BigEndian.Uint32(entry[4:]))
}

func validOffsets(size int64) func(prev, entry []byte) bool {
	return func(prev, entry []byte) bool {
		relative, pos := offsetEntry(entry)
		if relative > math.MaxInt32 || pos >= size || pos == 0 {
			return false
		}
		if prev == nil {
			return true
		}
		relative0, pos0 := offsetEntry(prev)
		return relative > relative0 && pos > pos0
	}
}

// A time entry holds the largest timestamp up to and including the batch with a given last offset.

func timeEntry(entry []byte) (timestamp int64, relative uint32) {
	return int64(binary.BigEndian.Uint64(entry)), binary.BigEndian.Uint32(entry[8:])
}

func validTimes(prev, entry []byte) bool {
	timestamp, relative := timeEntry(entry)
	if relative > math.MaxInt32 || timestamp < 0 {
		return false
	}
	if prev == nil {
		return true
	}
	timestamp0, relative0 := timeEntry(prev)
	return timestamp > timestamp0 && relative >= relative0
}
