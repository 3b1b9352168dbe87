package streamstest

import (
	"errors"
	"fmt"
	"slices"

	"github.com/weirstream/weir/internal/redelivery/dlqheaders"
	"github.com/weirstream/weir/internal/redelivery/retrylog"
	"github.com/weirstream/weir/streams/internal/runtime/retry"
	"github.com/weirstream/weir/streams/processor"
)

// Replay sends a dead letter back to the operator that failed, as weir dlq replay does, and processes it completely. To edit it, change
// the key, value or headers of its Record first. It is an error if the dead letter cannot return, as that of a table's row cannot.
func (d *Driver) Replay(l DeadLetter) error {
	ticket := retrylog.TicketOf(&l.Letter)
	switch {
	case ticket == nil:
		return errors.New("the dead letter does not hold an input record of this topology, so it cannot be replayed")
	case ticket.Stays != "":
		return fmt.Errorf("the dead letter cannot return to where it failed: %s", ticket.Stays)
	}
	m := processor.Message{Key: l.Record.Key, Value: l.Record.Value, Headers: slices.Clip(l.Record.Headers)}
	e := retrylog.Entry{Kind: retrylog.Returned, Ticket: *ticket, HasRecord: true}
	for _, h := range append(dlqheaders.Replay(l.Letter.Append(nil, dlqheaders.Weir), "", true), e.Header()) {
		m.Headers = append(m.Headers, processor.Header(h))
	}
	d.file(m)
	return d.settle()
}

// file appends a record to the retry log.
func (d *Driver) file(m processor.Message) {
	topic := retrylog.Topic(d.app)
	m.Offset = d.offsets[topic]
	d.offsets[topic]++
	d.book.Apply(&m)
}

// releaseReturns processes the returns that are due, and reports whether there were any. Like an app, the driver first processes the
// records before them.
func (d *Driver) releaseReturns() bool {
	for range d.unprocessed {
		return false
	}
	batch := d.book.Due(d.now.UnixMilli(), func(string) bool { return false }) // one thread takes them all in order
	if batch == nil {
		return false
	}
	d.book.Release(batch, new(retry.Release))
	for _, p := range d.subtopologies {
		d.step(p, nil)
	}
	return true
}
