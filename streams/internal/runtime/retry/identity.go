package retry

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/weirstream/weir/internal/redelivery/retrylog"
	"github.com/weirstream/weir/streams/internal/host"
	"github.com/weirstream/weir/streams/processor"
)

// The ID of a record of the user's stems from its topic, partition, offset and timestamp. That of a record in a repartition topic stems from
// the ID of its cause, the name of its route, and how many records the cause has sent there before. A return is a record of its
// own, whose ID stems from that of the record that has failed.

// Identity is what a task knows of where a record stems from.
type Identity struct {
	ID       retrylog.ID // zero if no header has given one
	Returned bool        // it stems from a return
	Repeated bool        // which an earlier run has processed
	Retried  retrylog.ID // of the failed record of [route.Plan.Retried], or zero
}

// IsRetried returns [route.Plan.Retried].
func (i Identity) IsRetried() bool { return i.Retried != retrylog.ID{} }

// idHeader has an [Identity]: the ID, a byte of flags, and [Identity.Retried] unless that is zero.
const idHeader = "__streams.id"

const (
	isReturned = 1 << iota
	isRepeated
)

func flag(isSet bool, bit byte) byte {
	if isSet {
		return bit
	}
	return 0
}

// The numbers that derive IDs for other purposes than a repartition.
const (
	ofReturn = -1 - iota
	ofLate
	ofSteps
	ofMiss
)

// TakeIdentity removes the header with the identity from a message of a repartition topic, without changing the slice of its headers.
func TakeIdentity(m *processor.Message) (i Identity) {
	at := slices.IndexFunc(m.Headers, func(h processor.Header) bool { return h.Key == idHeader && len(h.Value) > len(i.ID) })
	if at < 0 {
		return i
	}
	value := m.Headers[at].Value
	if m.Headers = append(m.Headers[:at:at], m.Headers[at+1:]...); len(m.Headers) == 0 {
		m.Headers = nil
	}
	flags := value[len(i.ID)]
	i.ID, i.Returned, i.Repeated = retrylog.ID(value), flags&isReturned != 0, flags&isRepeated != 0
	copy(i.Retried[:], value[len(i.ID)+1:])
	return i
}

// sink is the state of a repartition topic.
type sink struct {
	topic string
	kind  *sinkKind
}

// sinkKind numbers the records for the repartition topics that have the same [retrylog.Route.Name].
type sinkKind struct {
	id    retrylog.ID
	cause retrylog.ID
	sent  int64
}

func findSinks(routes []retrylog.Route) (sinks []sink) {
	kinds := map[string]*sinkKind{}
	for _, r := range routes {
		if kinds[r.Name] == nil {
			kinds[r.Name] = &sinkKind{id: retrylog.Named(r.Name)}
		}
		sinks = append(sinks, sink{r.Topic, kinds[r.Name]})
	}
	return sinks
}

// Identify gives a record for a repartition topic its identity, which is valid until the next call. The result of a cache gets none,
// since another run need not have it.
func (l *Ledger) Identify(o *host.Outgoing) {
	at := slices.IndexFunc(l.sinks, func(s sink) bool { return s.topic == o.Topic })
	if at < 0 {
		return
	}
	var from Identity
	switch r := o.Due; {
	case r != nil:
		from.ID = retrylog.Named(fmt.Sprintf("%d %d %d %q %q %q", l.o.Task.Partition, r.Due, r.Start, r.Key, o.Key, o.Value))
	case !o.Deferred && l.current.message != nil:
		from = l.current.identity
		if from.ID = l.id(); l.Trail.Retried() {
			from.Retried = l.retried()
		}
	default:
		return
	}
	k := l.sinks[at].kind
	if k.cause != from.ID {
		k.cause, k.sent = from.ID, 0
	}
	id := from.ID.And(k.id).With(k.sent)
	k.sent++
	if l.value = append(append(l.value[:0], id[:]...), flag(from.Returned, isReturned)|flag(from.Repeated, isRepeated)); from.IsRetried() {
		l.value = append(l.value, from.Retried[:]...)
	}
	l.headers = append(append(l.headers[:0], o.Headers...), processor.Header{Key: idHeader, Value: l.value})
	o.Headers = l.headers
}

// retried returns the ID of the failed record that the current one is, or stems from.
func (l *Ledger) retried() retrylog.ID { return cmp.Or(l.current.identity.Retried, l.id()) }

// id returns the ID of the current record.
func (l *Ledger) id() retrylog.ID {
	c := &l.current
	if c.identity.ID != (retrylog.ID{}) {
		return c.identity.ID
	}
	m := c.message
	topic, ok := l.topics[m.Topic]
	if !ok {
		topic = topicID(m.Topic, l.o.TopicID(m.Topic))
		l.topics[m.Topic] = topic
	}
	c.identity.ID = recordID(topic, m.Partition, m.Offset, c.timestamp)
	return c.identity.ID
}

func recordID(topic retrylog.ID, partition int32, offset, timestamp int64) retrylog.ID {
	return topic.With(int64(partition)).With(offset).With(timestamp)
}

// topicID returns what the IDs of a topic's records stem from. A reset uses the offsets of a repartition topic again, so id tells its lives apart.
func topicID(name, id string) retrylog.ID { return retrylog.Named(name + " " + id) }

// resultID returns the ID of a deferred result that has failed. Another run finds it only if its result is the same.
func resultID(m *processor.Message) retrylog.ID {
	return retrylog.Named(fmt.Sprintf("result %d %q %q", m.Timestamp, m.Key, m.Value))
}
