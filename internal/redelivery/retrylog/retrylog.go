// Package retrylog is the format of a stream app's retry log: the topic that says which records have failed, which were sent back, and
// where the app has processed those. The app and the dead-letter service both write it, and a reset keeps it. See ADR 58.
package retrylog

import (
	"encoding/json"
	"slices"

	"github.com/weirstream/weir/internal/redelivery/dlqheaders"
)

// Suffix follows the application id in the name of the topic.
const Suffix = "-weir-retries"

// Topic returns the name of an app's retry log. Only its first partition is used.
func Topic(app string) string { return app + Suffix }

// Ticket says where a failed record has to return to. Its JSON is [dlqheaders.DeadLetter.Ticket].
type Ticket struct {
	ID ID `json:"id"`

	// The record's place in the input of the task that failed, and its timestamp there.
	Topic     string `json:"topic,omitempty"`
	Partition int32  `json:"partition,omitempty"`
	Offset    int64  `json:"offset,omitempty"`
	Timestamp int64  `json:"timestamp,omitempty"`

	TopicID    string `json:"topic_id,omitempty"`   // of a repartition topic, which a reset replaces
	Partitions int32  `json:"partitions,omitempty"` // of the topic
	ByKey      bool   `json:"by_key,omitempty"`     // the default partitioner explains Partition

	// Done has the branches that have processed the record: for each edge, the ranges of its deliveries.
	Done map[string][][2]int `json:"done,omitempty"`
	// Way has the edges that lead to the failure.
	Way []string `json:"way,omitempty"`

	Edited bool   `json:"edited,omitempty"`
	Late   bool   `json:"late,omitempty"`  // its window has closed, so a return only makes another dead letter
	Stays  string `json:"stays,omitempty"` // why it cannot return, for people
}

// String returns the JSON of the ticket.
func (t *Ticket) String() string {
	text, _ := json.Marshal(t) // cannot fail
	return string(text)
}

// TicketOf returns the ticket of a dead letter, or nil if it has no valid one.
func TicketOf(l *dlqheaders.DeadLetter) *Ticket {
	var t Ticket
	if l.Ticket == "" || l.Component == "" || json.Unmarshal([]byte(l.Ticket), &t) != nil || t.ID == (ID{}) {
		return nil
	}
	return &t
}

// Kind is what an entry says about a record.
type Kind string

// The kinds that the app writes, in the transaction of the work that they describe.
const (
	// Held: the record has not got beyond [Ticket.Done], and waits for its return. Each run that reads it says so again.
	Held Kind = "held"
	// Taken: the return has been processed.
	Taken Kind = "taken"
	// Cleared: a later run has processed the record itself, so a return would count it twice.
	Cleared Kind = "cleared"
	// Noted: there is a dead letter that cannot return, and needs no twin. Or timers have fired before a return.
	Noted Kind = "noted"
)

// The kinds that the dead-letter service writes, in the transaction that changes the state of the dead letter.
const (
	// Returned: the entry's record is to be processed in place of the one that has failed.
	Returned Kind = "returned"
	// Closed: a person has dealt with the dead letter, so no later run may process its record.
	Closed Kind = "closed"
	// Opened undoes Closed. After a return without an edit, it lets later runs try the record itself.
	Opened Kind = "opened"
)

// Entry is a fact about a record. It is the JSON in a header of a record of the log.
type Entry struct {
	Kind   Kind   `json:"kind"`
	Ticket Ticket `json:"ticket"`
	// HasRecord is set if the key, the value and the other headers are those of the record. The headers of a dead letter may follow them.
	HasRecord bool `json:"record,omitempty"`
	// Due makes a Held entry its own return, at that time of the wall clock.
	Due int64 `json:"due,omitempty"`
	// Place is where a Taken entry was processed.
	Place *Place `json:"place,omitempty"`
	// Late is how far event time had come when the record of a Noted entry returned.
	Late int64 `json:"late,omitempty"`
	// Routes has all of the app's, if the record of a Held entry is in a repartition topic.
	Routes []Route `json:"routes,omitempty"`
}

// Route is a repartition topic, and its name in the IDs of its records.
type Route struct {
	Topic   string   `json:"topic"`
	Outputs []string `json:"outputs"` // that its records can reach
	Name    string   `json:"name"`
	// Paths has the ways from the sources to the topic, each as the names of its routes. A record has its ID only while its way stays.
	Paths []string `json:"paths,omitempty"`
}

// Place is a point between two records of a task, in terms that a reset does not change.
type Place struct {
	Partition int32            `json:"partition,omitempty"`
	Offsets   map[string]int64 `json:"offsets,omitempty"` // of the next records of the user's topics
	Time      int64            `json:"time"`              // the order time of the last record
	Origin    []byte           `json:"origin,omitempty"`  // of that record; if it is unknown, all of that time precede the place, except the returns from Batch on
	OwnTime   int64            `json:"own_time"`          // the order time of the last record in or before the ticket's topic, or -1
	Reached   int64            `json:"reached,omitempty"` // the event time of the ticket's partition, by which the return is late
	SentAt    int64            `json:"sent_at"`           // the order time of the results in repartition topics
	Batch     int64            `json:"batch"`             // orders the returns of that time
}

const header = "__streams.retry"

// Header returns the entry as a header, which follows those of its record.
func (e *Entry) Header() dlqheaders.Header {
	text, _ := json.Marshal(e) // cannot fail
	return dlqheaders.Header{Key: header, Value: text}
}

// Read returns the entry of a record of the log, and its other headers.
func Read(headers []dlqheaders.Header) (e Entry, others []dlqheaders.Header, ok bool) {
	for i, h := range slices.Backward(headers) { // a tracer may have added its own
		if h.Key == header {
			ok = json.Unmarshal(h.Value, &e) == nil
			return e, slices.Concat(headers[:i], headers[i+1:]), ok
		}
	}
	return e, nil, false
}

// MarkEdited sets [Ticket.Edited] in the headers of a dead letter that has a ticket.
func MarkEdited(headers []dlqheaders.Header) {
	l, _, _ := dlqheaders.Read(headers)
	t := TicketOf(&l)
	for i, h := range slices.Backward(headers) {
		if t != nil && h.Key == dlqheaders.TicketHeader {
			t.Edited = true
			headers[i].Value = []byte(t.String())
			return
		}
	}
}
