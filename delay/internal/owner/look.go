package owner

import (
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/delay/internal/timeline"
	"github.com/weirstream/weir/internal/delayformat"
)

// The commands that change nothing. They go the way of the others, so that any instance can ask all timelines,
// and the answer knows of everything that was written before.
const (
	List delayformat.Op = "list" // records that wait
	Tell delayformat.Op = "tell" // how the timeline is
)

// known tells whether an operation can be a command.
func known(op delayformat.Op) bool {
	switch op {
	case delayformat.Cancel, delayformat.Move, delayformat.Fire, timeline.Pause, timeline.Resume, timeline.Resolve, List, Tell, meet, met:
		return true
	case delayformat.Schedule:
	}
	return false
}

// Filter says which records are listed.
type Filter struct {
	From   int64  `json:"from,omitempty"` // due at that time or later
	To     int64  `json:"to,omitempty"`   // and before that one; 0 is no bound
	Target string `json:"target,omitempty"`
	Limit  int    `json:"limit"`
	// After has the last record that each partition has looked at for the same list.
	After map[int32]timeline.Key `json:"after,omitempty"`
}

// Message is a record that waits, as people see it.
type Message struct {
	ID      string            `json:"id,omitempty"`
	Due     int64             `json:"due"` // in milliseconds since 1970
	Target  string            `json:"target"`
	Tier    string            `json:"tier"`
	Place   string            `json:"place"` // partition and offset in the tier
	Key     string            `json:"key,omitempty"`
	Value   string            `json:"value"` // how it begins
	Bytes   int               `json:"bytes"` // of the value
	Headers map[string]string `json:"headers,omitempty"`
}

const (
	// shown is how many bytes of a key, a value or a header are shown.
	shown = 1 << 10
	// mostShown is how many records are shown at once by one timeline, and mostSeen how many are looked at for them: nothing is
	// sent meanwhile. A longer list takes several questions.
	mostShown, mostSeen = 200, 20_000
	// mostText bounds what one timeline shows at once, and mostHeaders the headers of a record, in bytes: an answer has to fit into a
	// record, as JSON.
	mostText, mostHeaders = 100 << 10, 16 << 10
)

// list returns the records that a command asks for, and the last one that it has looked at if there may be more.
func (o *Owner) list(c *Command) (found []Message, last *timeline.Key, err error) {
	if c.ID != "" {
		e, err := timeline.Find(o.db, timeline.NewID(c.ID))
		if e == nil || err != nil {
			return nil, nil, err
		}
		m, err := o.message(e)
		return []Message{m}, nil, err
	}
	f := Filter{}
	if c.Filter != nil {
		f = *c.Filter
	}
	to, seen := f.To, 0
	if to <= 0 {
		to = 1 << 62
	}
	from := timeline.Key{Due: max(f.From, 0)}
	if after, ok := f.After[o.Partition]; ok {
		from = timeline.Key{Due: after.Due, Log: after.Log, Offset: after.Offset + 1}
	}
	text := 0
	for e, err := range timeline.Between(o.db, from, to) {
		if err != nil {
			return nil, nil, err
		}
		m, err := o.message(&e)
		if err != nil {
			return nil, nil, err
		}
		if f.Target == "" || m.Target == f.Target {
			found = append(found, m)
			text += m.text()
		}
		if seen++; seen == mostSeen || len(found) >= min(f.Limit, mostShown) || text > mostText {
			return found, &e.Key, nil
		}
	}
	return found, nil, nil
}

func (o *Owner) message(e *timeline.Entry) (Message, error) {
	tier, r := o.tier(e.Log), &kgo.Record{}
	if err := unpack(e.Data, r); err != nil {
		return Message{}, err
	}
	want, _ := headersOf(r).Read(tier, e.Written) // what is wrong with it shows when it is sent
	m := Message{
		ID: want.ID[:min(len(want.ID), mostHeaders)], Due: e.When(), Target: begin([]byte(want.Topic)), Tier: tier.Topic, Place: strconv.Itoa(int(o.Partition)) + "-" + strconv.FormatInt(e.Offset, 10),
		Key: begin(r.Key), Value: begin(r.Value), Bytes: len(r.Value),
	}
	headers := 0
	for _, h := range r.Headers {
		if headers += len(h.Key) + min(len(h.Value), shown); headers > mostHeaders {
			break
		}
		if !(&delayformat.Headers{}).Add(h.Key, h.Value) {
			if m.Headers == nil {
				m.Headers = map[string]string{}
			}
			m.Headers[begin([]byte(h.Key))] = begin(h.Value)
		}
	}
	return m, nil
}

// text is how many bytes of a message are users' text, which JSON may make several times as long.
func (m *Message) text() int {
	n := len(m.ID) + len(m.Target) + len(m.Key) + len(m.Value)
	for name, value := range m.Headers {
		n += len(name) + len(value)
	}
	return n
}

// begin returns how some bytes begin, as text.
func begin(b []byte) string {
	if len(b) > shown {
		b = b[:shown]
		for len(b) > 0 && !utf8.RuneStart(b[len(b)-1]) {
			b = b[:len(b)-1]
		}
		b = b[:max(0, len(b)-1)]
	}
	return strings.ToValidUTF8(string(b), "\uFFFD")
}

// Number returns the number that stands for a topic with an id. Before version 2.8 Kafka gives topics none, and the name has to
// do.
func Number(topic string, id [16]byte) uint32 {
	if id == ([16]byte{}) {
		id = timeline.NewID(topic)
	}
	return uint32(id[0])<<24 | uint32(id[1])<<16 | uint32(id[2])<<8 | uint32(id[3])
}
