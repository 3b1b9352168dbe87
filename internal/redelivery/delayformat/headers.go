package delayformat

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// The headers that a producer sets on a delayed record. Their values are text.
const (
	HeaderMS        = "delay.ms"               // the delay in milliseconds, counted from the record's log append time
	HeaderUntil     = "delay.until"            // the due time in milliseconds since 1970; overrides delay.ms
	HeaderTopic     = "delay.target.topic"     // the topic to deliver the record to
	HeaderPartition = "delay.target.partition" // the partition to deliver the record to; by default it is chosen by the key
	HeaderID        = "delay.id"               // the id by which the record can be cancelled, moved or sent immediately
	HeaderOp        = "delay.op"               // schedule (the default), or a command for the record with the same id: cancel, move or fire
)

// The headers that replace the ones above when a record is delivered.
const (
	HeaderOrigin = "delay.origin"  // its position in the tier: TOPIC-PARTITION-OFFSET
	HeaderDue    = "delay.due"     // its due time in milliseconds since 1970
	HeaderLate   = "delay.late.ms" // how many milliseconds after its due time it was sent
)

// maxIDBytes bounds the id of a command, which must fit into a record twice, as text.
const maxIDBytes = 32 << 10

// Op is the operation that a tier record requests.
type Op string

// The operations.
const (
	Schedule Op = "schedule" // deliver the record to its target when it is due
	Cancel   Op = "cancel"   // never deliver the record with the same id
	Move     Op = "move"     // change that record's due time
	Fire     Op = "fire"     // deliver that record now
)

// Headers holds the delay headers of a record. The zero value has none.
type Headers struct {
	ms, until, topic, partition, id, op headerValue
}

// headerValue is an optional header value.
type headerValue struct {
	value []byte
	set   bool
}

// Add stores a header if it is a delay header, and reports whether it is one. If a name is repeated, the last value wins.
// The value is not copied.
func (h *Headers) Add(name string, value []byte) bool {
	switch name {
	case HeaderMS:
		h.ms = headerValue{value, true}
	case HeaderUntil:
		h.until = headerValue{value, true}
	case HeaderTopic:
		h.topic = headerValue{value, true}
	case HeaderPartition:
		h.partition = headerValue{value, true}
	case HeaderID:
		h.id = headerValue{value, true}
	case HeaderOp:
		h.op = headerValue{value, true}
	case HeaderOrigin, HeaderDue, HeaderLate: // left from an earlier delivery
	default:
		return false
	}
	return true
}

// Request is the parsed form of a tier record's delay headers.
type Request struct {
	Op        Op
	ID        string // "" for none
	Due       int64  // in milliseconds since 1970; may be in the past
	Topic     string
	Partition int32 // -1 to partition by key
}

// Read parses the headers of a record that was written to tier t at the given time, in milliseconds since 1970. The
// result depends on nothing else, so a record has the same due time whenever it is read. The error describes invalid
// headers.
func (h *Headers) Read(t Tier, written int64) (Request, error) {
	r := Request{Op: Schedule, ID: string(h.id.value), Partition: -1}
	if h.op.set {
		r.Op = Op(h.op.value)
	}
	switch r.Op {
	case Schedule:
		if err := h.target(t, &r); err != nil {
			return r, err
		}
	case Cancel, Move, Fire:
		switch {
		case r.ID == "":
			return r, fmt.Errorf("%s=%s needs a %s", HeaderOp, r.Op, HeaderID)
		case len(r.ID) > maxIDBytes:
			return r, fmt.Errorf("%s has %d bytes; commands take at most %d", HeaderID, len(r.ID), maxIDBytes)
		}
	default:
		return r, fmt.Errorf("%s=%q: want schedule, cancel, move or fire", HeaderOp, h.op.value)
	}
	if r.Op == Cancel || r.Op == Fire {
		r.Due = written
		return r, nil
	}
	if r.Op == Move && !h.ms.set && !h.until.set {
		return r, fmt.Errorf("%s=move needs %s or %s", HeaderOp, HeaderUntil, HeaderMS)
	}
	var err error
	r.Due, err = h.due(t, written)
	return r, err
}

func (h *Headers) target(t Tier, r *Request) error {
	r.Topic = t.Target
	if h.topic.set {
		r.Topic = string(h.topic.value)
	}
	if r.Topic == "" {
		return fmt.Errorf("the record names no topic in %s, and %s has no default target; set one with: weir delay topics create %s --target TOPIC", HeaderTopic, t.Topic, t.Topic)
	}
	if err := CheckTarget(r.Topic); err != nil {
		return fmt.Errorf("%s: %w", HeaderTopic, err)
	}
	if h.partition.set {
		n, err := strconv.ParseInt(string(h.partition.value), 10, 32)
		if err != nil || n < 0 {
			return fmt.Errorf("%s=%q: want the number of a partition", HeaderPartition, h.partition.value)
		}
		r.Partition = int32(n)
	}
	return nil
}

// due returns a record's due time. A time in the past is valid and means now, so a producer does not need to check
// whether its deadline has passed.
func (h *Headers) due(t Tier, written int64) (int64, error) {
	if h.until.set {
		at, err := strconv.ParseInt(string(h.until.value), 10, 64)
		switch {
		case err != nil:
			return 0, fmt.Errorf("%s=%q: want milliseconds since 1970", HeaderUntil, h.until.value)
		case at > max(written, 0)+MaxDelay.Milliseconds():
			return 0, fmt.Errorf("%s=%d is more than a hundred years away%s; want milliseconds since 1970", HeaderUntil, at, finerUnit(at))
		}
		return max(at, 0), nil
	}
	if written < 0 {
		return 0, errors.New("the record has no timestamp to count the delay from; set " + HeaderUntil)
	}
	wait := t.Delay.Milliseconds()
	if h.ms.set {
		var err error
		wait, err = strconv.ParseInt(string(h.ms.value), 10, 64)
		switch {
		case err != nil:
			return 0, fmt.Errorf("%s=%q: want a whole number of milliseconds", HeaderMS, h.ms.value)
		case wait > MaxDelay.Milliseconds():
			return 0, fmt.Errorf("%s=%d is more than a hundred years", HeaderMS, wait)
		}
	}
	return written + max(wait, 0), nil
}

// escapePrefix is prepended to the name of a record's own header that would otherwise be read as a delay header.
const escapePrefix = "kept."

// EscapeHeader returns a name under which a header passes through the tiers unchanged. A record that was delayed before
// has delay headers that would otherwise be dropped or interpreted again.
func EscapeHeader(name string) string {
	if needsEscape(name) {
		return escapePrefix + name
	}
	return name
}

// UnescapeHeader reverses [EscapeHeader].
func UnescapeHeader(name string) string {
	if rest, ok := strings.CutPrefix(name, escapePrefix); ok && needsEscape(rest) {
		return rest
	}
	return name
}

func needsEscape(name string) bool {
	for strings.HasPrefix(name, escapePrefix) {
		name = name[len(escapePrefix):]
	}
	return (&Headers{}).Add(name, nil)
}
