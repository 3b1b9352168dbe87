// Package dlqheaders is what a record carries that could not be handled: the
// headers that say where it came from, what failed and how often it was tried.
//
// A dead letter is the record that failed, key, value and headers as they came,
// with the headers of a [DeadLetter] behind its own. Weir's own names begin with
// "dlq."; those of the system whose part the writer plays are written beside them,
// and [Read] knows the names of Kafka Connect, Kafka Streams, share groups,
// Spring and Watermill too. Where a name comes twice the last one counts: a record that failed
// again was given a second set.
package dlqheaders

import (
	"cmp"
	"encoding/binary"
	"encoding/hex"
	"slices"
	"strings"
	"unicode/utf8"
)

// The most bytes that the texts of a letter have when they are written.
const (
	MaxMessage = 1 << 10
	MaxStack   = 8 << 10
)

// MaxReplays is how often a record is replayed before it is left to a person: see
// [DeadLetter.Looping].
const MaxReplays = 3

// Header is one record header. A nil value is a null header value.
type Header struct {
	Key   string
	Value []byte
}

// DeadLetter says why a record is a dead letter. What is not known is empty, or -1
// in the place and time of the origin.
type DeadLetter struct {
	ID     string // a UUID of version 7, see [NewID]
	Origin Origin

	Component string // the connector, application or group that failed
	Task      string // its task
	Stage     string // what it was doing
	Operator  string // the node, converter or transformation that did it
	Group     string // the consumer group that takes the record back, see [RetryTopic]

	Error       Error
	Fingerprint string // the same for failures of the same kind, see [Fingerprint]
	SchemaID    string

	Attempts      int32 // how often the record was tried
	FirstFailedAt int64 // milliseconds since the epoch
	LastFailedAt  int64

	Replays      int32  // how often it came back from a dead-letter topic
	ReplayedFrom string // the ID of the letter that it last came back from

	Truncated Parts // of the record that did not fit the letter; such a letter is not replayed
}

// Parts is a set of parts of a record: their names, separated by commas.
type Parts string

// The parts of a record.
const (
	Key     Parts = "key"
	Value   Parts = "value"
	Headers Parts = "headers"
	// Input is the whole record at the origin. The letter has an output of that record instead, complete and as it was to be sent.
	Input Parts = "input"
)

// With returns the set with one more part.
func (p Parts) With(part Parts) Parts {
	return Parts(strings.TrimPrefix(string(p.Without(part)+","+part), ","))
}

// Without returns the set without a part.
func (p Parts) Without(part Parts) Parts {
	return Parts(strings.Join(slices.DeleteFunc(strings.Split(string(p), ","), func(name string) bool { return name == string(part) }), ","))
}

// Origin is the place of a record that failed.
type Origin struct {
	Topic         string
	Partition     int32
	Offset        int64
	Timestamp     int64  // milliseconds since the epoch
	TimestampType string // CreateTime or LogAppendTime
}

// Error is what failed.
type Error struct {
	Class   string // type of the error, see [Class]
	Message string
	Stack   string
	Code    int32 // of the Kafka protocol; 0 is none
}

// UnknownOrigin is the origin of a record that was read from no topic.
func UnknownOrigin() Origin { return Origin{Partition: -1, Offset: -1, Timestamp: -1} }

// Append adds the headers of the letter to dst, which has those of the record:
// the names of also first, Weir's own last. Texts are cut to their limits.
func (l *DeadLetter) Append(dst []Header, also Dialect) []Header {
	short := *l
	short.Error.Message, short.Error.Stack = clip(l.Error.Message, MaxMessage), clip(l.Error.Stack, MaxStack)
	if also != Weir {
		dst = short.appendAs(dst, also)
	}
	return short.appendAs(dst, Weir)
}

func (l *DeadLetter) appendAs(dst []Header, d Dialect) []Header {
	for _, c := range columns(d) {
		if value, ok := c.write(l); ok {
			dst = append(dst, Header{Key: c.name, Value: value})
		}
	}
	return dst
}

// Read finds the letter among the headers of a record, and in whose words it is:
// those of the header that was added last. It is not ok if there is none. A header
// that makes no sense counts as absent.
func Read(headers []Header) (l DeadLetter, d Dialect, ok bool) {
	d, ok = lastDialect(headers)
	l.Origin = UnknownOrigin()
	if !ok {
		return l, 0, false
	}
	if d == Weir { // a letter that became one itself has two sets, which do not mix
		for i, h := range slices.Backward(headers) {
			if h.Key == idHeader {
				headers = headers[i:]
				break
			}
		}
	}
	for _, c := range columns(d) {
		if value, ok := c.find(headers); ok {
			c.read(&l, value)
		}
	}
	return l, d, true
}

// Original returns the headers that the record had before it failed, in order;
// the values are shared.
func Original(headers []Header) []Header {
	var kept []Header
	for _, h := range headers {
		if IsOwn(headers, h.Key) {
			kept = append(kept, h)
		}
	}
	return kept
}

// IsOwn reports whether a header of a dead letter belongs to the record, and not to the description of its failure.
//
// An application may read Spring's retry topics or a poison queue, and need their headers when its record comes back.
// So those are the record's own, unless the letter is in that dialect or names the same origin, as it does after an [Edit].
func IsOwn(headers []Header, name string) bool {
	d, known := dialectOf(name)
	if d != SpringRetry && d != Watermill {
		return !known
	}
	if last, _ := lastDialect(headers); last == d || last == Spring && d == SpringRetry {
		return false
	}
	other := DeadLetter{}
	for _, c := range columns(d) {
		if value, ok := c.find(headers); ok {
			c.read(&other, value)
		}
	}
	l, _, _ := Read(headers)
	return other.Origin.Topic != l.Origin.Topic
}

// Looping says that a record has failed after every replay that it may have.
func (l *DeadLetter) Looping() bool { return l.Replays >= MaxReplays }

// Held reports whether a letter starts in quarantine: it is looping, or its record is truncated.
func (l *DeadLetter) Held() bool { return l.Looping() || l.Truncated != "" }

// Replay returns the headers under which a dead letter is sent again: the original ones, and those
// that let a letter of the same record know how often it came back, and from which letter; from
// names one that has no ID. With origin they also say where the record first came from, as in a
// [RetryTopic]. The record has had no attempts then.
func Replay(headers []Header, from string, origin bool) []Header {
	l, _, _ := Read(headers)
	next := DeadLetter{Origin: UnknownOrigin(), Replays: l.Replays + 1, ReplayedFrom: cmp.Or(l.ID, from)}
	if origin {
		next.Origin = l.Origin
	}
	return next.Append(Original(headers), Weir)
}

// Edit returns the headers of a letter that takes the place of another one, whose record was mended:
// own are the record's, and the rest is as it was. What was mended has never been replayed. The
// parts that were replaced are not truncated any more.
func Edit(headers, own []Header, at int64, random [10]byte, replaced ...Parts) []Header {
	l, d, _ := Read(headers)
	for _, part := range replaced {
		l.Truncated = l.Truncated.Without(part)
	}
	l.ID, l.Replays, l.ReplayedFrom = NewID(at, random), 0, ""
	if l.Fingerprint == "" {
		l.Fingerprint = Fingerprint(l.Error)
	}
	return l.Append(slices.Clip(own), d)
}

// Seal completes a letter about a failure at a time, in milliseconds: its name, and what kind
// of failure it is.
func (l *DeadLetter) Seal(at int64, random [10]byte) {
	if l.FirstFailedAt == 0 {
		l.FirstFailedAt = at
	}
	l.LastFailedAt = at
	l.Fingerprint = Fingerprint(l.Error)
	l.ID = NewID(at, random)
}

// Lineage takes over from the headers of a record how often it was replayed, and
// from which letter. The origin of a record that was read from a [RetryTopic] is where it first came
// from.
func (l *DeadLetter) Lineage(headers []Header) {
	before, _, _ := Read(headers)
	l.Replays, l.ReplayedFrom, l.Truncated = before.Replays, before.ReplayedFrom, before.Truncated
	if before.Origin.Topic != "" && isRetryTopic(l.Origin.Topic) {
		l.Origin = before.Origin
	}
}

// NewID returns a UUID of version 7: ids sort by time. random should be new for
// each id.
func NewID(ms int64, random [10]byte) string {
	var id [16]byte
	binary.BigEndian.PutUint64(id[:], uint64(ms)<<16)
	copy(id[6:], random[:])
	id[6] = id[6]&0x0f | 0x70
	id[8] = id[8]&0x3f | 0x80
	text := hex.EncodeToString(id[:])
	return strings.Join([]string{text[:8], text[8:12], text[12:16], text[16:20], text[20:]}, "-")
}

// cut marks a text that was longer.
const cut = "..."

// clip makes a text valid UTF-8 of at most limit bytes.
func clip(text string, limit int) string {
	text = strings.ToValidUTF8(text, "\uFFFD")
	if len(text) <= limit {
		return text
	}
	end := limit - len(cut)
	for !utf8.RuneStart(text[end]) {
		end--
	}
	return text[:end] + cut
}
