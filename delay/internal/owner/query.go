package owner

import (
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/delay/internal/timeline"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/redelivery/delayformat"
)

// The read-only commands. They go through the command topic like the others, so that any instance can query all
// timelines, and the response reflects everything that was written before the query.
const (
	List      delayformat.Op = "list" // list pending records
	GetStatus delayformat.Op = "tell" // report the timeline's status
)

// isCommand reports whether an operation is valid in the command topic.
func isCommand(op delayformat.Op) bool {
	switch op {
	case delayformat.Cancel, delayformat.Move, delayformat.Fire, timeline.Pause, timeline.Resume, timeline.Resolve, List, GetStatus, opRoundRequest, opRoundAck:
		return true
	case delayformat.Schedule:
	}
	return false
}

// Filter selects the records to list.
type Filter struct {
	From   int64  `json:"from,omitempty"` // due at that time or later
	To     int64  `json:"to,omitempty"`   // due before that time; 0 for no bound
	Target string `json:"target,omitempty"`
	Limit  int    `json:"limit"`
	// After is the pagination cursor: the last record that each partition has scanned for this list.
	After map[int32]timeline.Key `json:"after,omitempty"`
}

// Message is a pending record as the REST API shows it.
type Message struct {
	ID       string            `json:"id,omitempty"`
	Due      int64             `json:"due"` // in milliseconds since 1970
	Target   string            `json:"target"`
	Tier     string            `json:"tier"`
	Position string            `json:"place"` // partition and offset in the tier
	Key      string            `json:"key,omitempty"`
	Value    string            `json:"value"` // truncated
	Bytes    int               `json:"bytes"` // size of the whole value
	Headers  map[string]string `json:"headers,omitempty"`
}

// Route is the pair of topics whose ACLs apply to a pending record.
type Route struct {
	Tier   string `json:"tier"`
	Target string `json:"target"`
}

// Route returns the record's route.
func (m *Message) Route() Route { return Route{m.Tier, m.Target} }

// refuseUnchecked separates the commands that may run from those that would change a record outside Command.Checked, and
// returns the responses to the latter.
func (o *Owner) refuseUnchecked(all []Command) (permitted []Command, refusals []*kgo.Record, err error) {
	for i := range all {
		c := &all[i]
		var pending []Message
		if c.Checked != nil {
			if pending, _, err = o.list(c); err != nil {
				return nil, nil, err
			}
		}
		if len(pending) == 0 || slices.Contains(c.Checked, pending[0].Route()) {
			permitted = append(permitted, *c)
		} else if refusals, err = o.appendResponse(refusals, c.RequestID, Response{Result: timeline.Unknown}); err != nil {
			return nil, nil, err
		}
	}
	return permitted, refusals, nil
}

const (
	// maxPreview is how many bytes of a key, a value or a header are shown.
	maxPreview = 1 << 10
	// maxListed bounds the records in one timeline's response, and maxScanned the records that it scans for them, because
	// nothing is sent meanwhile. A longer list takes several queries.
	maxListed, maxScanned = 200, 20_000
	// maxTextBytes bounds the text in one timeline's response, and maxHeaderBytes the headers of one record. The response
	// must fit into a record as JSON.
	maxTextBytes, maxHeaderBytes = 100 << 10, 16 << 10
)

// list returns the records that match a command, and the last key that it scanned if there may be more.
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
			text += m.textBytes()
		}
		if seen++; seen == maxScanned || len(found) >= min(f.Limit, maxListed) || text > maxTextBytes {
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
	req, _ := headersOf(r).Read(tier, e.Written) // invalid headers are reported when the record is sent
	m := Message{
		ID: req.ID[:min(len(req.ID), maxHeaderBytes)], Due: e.When(), Target: preview([]byte(req.Topic)), Tier: tier.Topic, Position: strconv.Itoa(int(o.Partition)) + "-" + strconv.FormatInt(e.Offset, 10),
		Key: preview(r.Key), Value: preview(r.Value), Bytes: len(r.Value),
	}
	headers := 0
	for _, h := range r.Headers {
		if headers += len(h.Key) + min(len(h.Value), maxPreview); headers > maxHeaderBytes {
			break
		}
		if !(&delayformat.Headers{}).Add(h.Key, h.Value) {
			if m.Headers == nil {
				m.Headers = map[string]string{}
			}
			m.Headers[preview([]byte(h.Key))] = preview(h.Value)
		}
	}
	return m, nil
}

// textBytes returns the size of the user-supplied text in a message. JSON escaping may make it several times as long.
func (m *Message) textBytes() int {
	n := len(m.ID) + len(m.Target) + len(m.Key) + len(m.Value)
	for name, value := range m.Headers {
		n += len(name) + len(value)
	}
	return n
}

// preview returns the start of b as valid UTF-8.
func preview(b []byte) string {
	if len(b) > maxPreview {
		b = b[:maxPreview]
		for len(b) > 0 && !utf8.RuneStart(b[len(b)-1]) {
			b = b[:len(b)-1]
		}
		b = b[:max(0, len(b)-1)]
	}
	return strings.ToValidUTF8(string(b), "\uFFFD")
}

// Number derives a log number from a topic ID. Kafka before 2.8 has no topic IDs, so the name is hashed instead. A mirrored copy
// has the number of its source, because the numbers are part of the order that decides which records count as sent.
func Number(topic string, l kafka.Lineage) uint32 {
	id := l.FirstTopicID()
	if id == ([16]byte{}) {
		id = timeline.NewID(topic)
	}
	return uint32(id[0])<<24 | uint32(id[1])<<16 | uint32(id[2])<<8 | uint32(id[3])
}
