package task

import (
	"encoding/binary"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstream/weir/streams/internal/fill"
	"github.com/weirstream/weir/streams/processor"
)

// Without transactions, a task that restarts sends the rows since its last commit again, and an aggregation would add them twice
// for good. So the records of such a fill are numbered. They come in the same order each time, and the receiver skips those whose
// number it has passed.

// numberHeader has the number of a record as a big-endian int64, followed by the id of its sender.
const numberHeader = "__streams.fill"

// maxReceivedMarks limits how many senders a task remembers across restarts, because the metadata of an offset is limited.
const maxReceivedMarks = 48

// numbering is the state of both ends.
type numbering struct {
	header   [1]processor.Header // its value is nil unless records are being numbered
	sent     int64
	received map[string]*received // by sender

	// The sender and number of a message that is not processed yet. It may stay queued for a retry, or be lost in a rewind.
	current       *received
	currentNumber int64
	currentQueue  *queue
}

// received is the number of the last record from a sender.
type received struct {
	number int64
	mark   string // empty if the number is not committed
}

func (t *Task) beginNumbering(j *fill.Job) {
	if j.Feed.Kind != fill.Groups || t.o.Transactional {
		return
	}
	n := &t.numbering
	n.sent = t.marks[j.Mark+fill.SentSuffix] >> 1
	sender := strings.TrimPrefix(j.Mark, fill.Prefix) + "." + strconv.Itoa(int(t.id.Partition))
	n.header[0] = processor.Header{Key: numberHeader, Value: append(make([]byte, 8), sender...)}
}

func (t *Task) saveNumbering(j *fill.Job) {
	if t.numbering.header[0].Value != nil {
		t.setMark(j.Mark+fill.SentSuffix, t.numbering.sent<<1|1)
	}
}

func (t *Task) endNumbering(j *fill.Job) {
	t.numbering.header[0].Value = nil
	delete(t.marks, j.Mark+fill.SentSuffix)
}

// number gives a record the next number, if records are being numbered. The rows of a fill have no other headers.
func (n *numbering) number(o *processor.Outgoing) {
	if n.header[0].Value != nil {
		n.sent++
		binary.BigEndian.PutUint64(n.header[0].Value, uint64(n.sent))
		o.Headers = n.header[:]
	}
}

// isRepeated reports whether the head of a queue has a number that the task has passed. Otherwise it removes the number.
func (t *Task) isRepeated(q *queue) bool {
	m := q.first()
	i := slices.IndexFunc(m.Headers, func(h processor.Header) bool { return h.Key == numberHeader && len(h.Value) > 8 })
	if i < 0 {
		return false
	}
	number, sender := int64(binary.BigEndian.Uint64(m.Headers[i].Value)), m.Headers[i].Value[8:]
	last := t.numbering.received[string(sender)]
	if last == nil {
		last = t.addSender(string(sender))
	}
	if number <= last.number {
		return true
	}
	t.numbering.current, t.numbering.currentNumber, t.numbering.currentQueue = last, number, q
	m.Headers = slices.Delete(m.Headers, i, i+1)
	return false
}

// noteReceived records the number of the message that has just been processed, if it had one.
func (t *Task) noteReceived() {
	n := &t.numbering
	if n.current.number = n.currentNumber; n.current.mark != "" {
		t.marks[n.current.mark] = n.currentNumber << 1
	}
	n.current, n.currentQueue = nil, nil
}

func (t *Task) addSender(sender string) *received {
	r := &received{mark: fill.ReceivedMark + sender}
	committed, known := t.marks[r.mark]
	marks := 0
	for name := range t.marks {
		if strings.HasPrefix(name, fill.ReceivedMark) {
			marks++
		}
	}
	if r.number = committed >> 1; !known && marks >= maxReceivedMarks {
		r.mark = ""
	}
	if t.numbering.received == nil {
		t.numbering.received = map[string]*received{}
	}
	t.numbering.received[sender] = r
	return r
}
