package delayformat

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// The headers of a record that is to wait. Their values are text.
const (
	HeaderMS        = "delay.ms"               // how long it waits from the time that Kafka gives it
	HeaderUntil     = "delay.until"            // when it is due, in milliseconds since 1970; wins over delay.ms
	HeaderTopic     = "delay.target.topic"     // where it goes then
	HeaderPartition = "delay.target.partition" // the partition there; without it the key decides
	HeaderID        = "delay.id"               // the name by which it can be cancelled, moved or sent at once
	HeaderOp        = "delay.op"               // schedule, or what to do with the record of that name: cancel, move, fire
)

// The headers that a record gets when it is sent on, in place of the others.
const (
	HeaderOrigin = "delay.origin"  // where it waited: TOPIC-PARTITION-OFFSET
	HeaderDue    = "delay.due"     // when it was due, in milliseconds since 1970
	HeaderLate   = "delay.late.ms" // how much later it was sent
)

// longestID bounds the id of a command, which has to fit into a record twice, as text.
const longestID = 32 << 10

// Op is what a record of a tier asks for.
type Op string

// The operations.
const (
	Schedule Op = "schedule" // wait, then go to the target
	Cancel   Op = "cancel"   // the record with the same id is never sent
	Move     Op = "move"     // it is due at another time
	Fire     Op = "fire"     // it is due now
)

// Headers are those headers of a record that are the delay queue's. The zero value has none.
type Headers struct {
	ms, until, topic, partition, id, op text
}

// text is the value of a header, and whether there is one.
type text struct {
	value []byte
	set   bool
}

// Add notes a header if it is one of the delay queue's, and tells. Of two with one name the
// later one counts. The value is kept until the headers are read.
func (h *Headers) Add(name string, value []byte) bool {
	switch name {
	case HeaderMS:
		h.ms = text{value, true}
	case HeaderUntil:
		h.until = text{value, true}
	case HeaderTopic:
		h.topic = text{value, true}
	case HeaderPartition:
		h.partition = text{value, true}
	case HeaderID:
		h.id = text{value, true}
	case HeaderOp:
		h.op = text{value, true}
	case HeaderOrigin, HeaderDue, HeaderLate: // of an earlier wait
	default:
		return false
	}
	return true
}

// Request is what a record of a tier asks for, in full.
type Request struct {
	Op        Op
	ID        string // "" for none
	Due       int64  // in milliseconds since 1970; it may be past
	Topic     string
	Partition int32 // -1 for the one that the key decides
}

// Read returns what a record asks for that was written to a tier at a time, in milliseconds
// since 1970. The answer depends on nothing else, so a record is due at the same time whenever
// it is read. An error says what is wrong with the headers.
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
		case len(r.ID) > longestID:
			return r, fmt.Errorf("%s has %d bytes; commands take at most %d", HeaderID, len(r.ID), longestID)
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
		return fmt.Errorf("the record names no topic in %s, and %s sends to none by default; set one with: weir delay topics create %s --target TOPIC", HeaderTopic, t.Topic, t.Topic)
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

// due returns when a record is due. A time that is past is as good as now, so a producer need not
// look whether its deadline has passed.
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
		return 0, errors.New("the record has no time from which it could wait; set " + HeaderUntil)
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

// kept begins the name of a header that a record had before it was sent to a tier, and that the delay queue would take
// for one of its own.
const kept = "kept."

// EscapeHeader returns the name under which a header of a record goes through the tiers untouched. One that has waited already has
// some that would be lost, or would mean something else now.
func EscapeHeader(name string) string {
	if ours(name) {
		return kept + name
	}
	return name
}

// UnescapeHeader is the other way round.
func UnescapeHeader(name string) string {
	if rest, ok := strings.CutPrefix(name, kept); ok && ours(rest) {
		return rest
	}
	return name
}

func ours(name string) bool {
	for strings.HasPrefix(name, kept) {
		name = name[len(kept):]
	}
	return (&Headers{}).Add(name, nil)
}
