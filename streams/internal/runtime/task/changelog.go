package task

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/processor"
)

// A changelog can refuse a row for its size or its timestamp. At the flush that is too late: the store has the row, many records
// may have gone into it, and operators may have passed it on. So a change that might be refused is sent at once, before the
// store makes it. If it is refused, the write fails like any other step of the record, the error handler is asked, and the store
// keeps the row that the changelog has.
//
// Changes that might be refused are those beyond the usual limits. If a topic has narrower ones, a flush fails and the task goes
// back to its last commit. From then on it tries every change that is beyond what the topic has been seen to accept.

// SyncCollector is a [Collector] that can find out whether the broker accepts a record.
type SyncCollector interface {
	// SendSync is Send, but waits for the answer of the broker.
	SendSync(o *processor.Outgoing) error
	// Limits returns the size of key and value up to which the client sends a record, and reports whether the topic has
	// refused a record lately.
	Limits(topic string) (size int, refused bool)
}

// usualTimeAhead is how far in the future Kafka accepts timestamps by default (message.timestamp.after.max.ms), less a margin.
const usualTimeAhead = 55 * time.Minute

// timeStep is how far from an accepted timestamp others are taken to be accepted too.
const timeStep = time.Minute

// changelog sends the changes of one store.
type changelog struct {
	t *Task
	s *storeState

	sync             SyncCollector // nil if nothing is checked
	size             int           // up to which changes are expected to be accepted
	earliest, latest int64         // and the timestamps
	strict           bool          // the topic has refused a record: only what it was seen to accept is expected
	suspects         bool          // there are rows that are always checked
	wallClock        bool          // the topic has refused stream time
}

func newChangelog(t *Task, s *storeState) *changelog {
	c := &changelog{t: t, s: s, earliest: math.MinInt64, latest: -1}
	if t.sync != nil && s.desc.Logged {
		c.sync = t.sync
		if c.size, c.strict = t.sync.Limits(s.topic); c.strict {
			c.size, c.earliest = 0, math.MaxInt64
		}
		c.suspects = t.o.Trials[named(s.topic)] != nil
	}
	return c
}

// Writing announces a change: see the observer of package statestore.
func (c *changelog) Writing(size int, timestamp int64) (origin uint64, check bool) {
	if c.s.desc.Cached {
		origin = c.t.Origin()
	}
	return origin, c.sync != nil && (c.suspects || !c.expects(size, timestamp))
}

// Flushing notes the origin of the row that is flushed.
func (c *changelog) Flushing(origin uint64) { c.t.flushing = origin }

// expects reports whether a change is expected to be accepted.
func (c *changelog) expects(size int, timestamp int64) bool {
	if timestamp > c.latest && !c.strict {
		c.latest = max(c.latest, c.t.Now().Add(usualTimeAhead).UnixMilli())
	}
	return size <= c.size && (timestamp < 0 || c.earliest <= timestamp && timestamp <= c.latest)
}

// Check logs a change at once, unless it is expected to be accepted.
func (c *changelog) Check(key, value []byte, timestamp int64) error {
	size := len(key) + len(value)
	if c.expects(size, timestamp) && c.t.o.Trials[c.row(key)] == nil {
		return nil
	}
	err := c.send(c.sync.SendSync, key, value, timestamp)
	switch {
	case err == nil:
		c.t.acted++
		if c.size = max(c.size, size); timestamp >= 0 {
			c.earliest, c.latest = min(c.earliest, timestamp-timeStep.Milliseconds()), max(c.latest, timestamp+timeStep.Milliseconds())
		}
		return nil
	case !refusedForContent(err):
		return c.t.fail(fmt.Errorf("send to %s: %w", c.s.topic, err))
	}
	// A record with a bad time has moved stream time, and one that merges sessions has deleted the old ones.
	undo := kafkaCode(err) == codeInvalidTimestamp || c.s.desc.Kind == graph.Session
	return &processor.Error{Operator: c.operator(), Stage: processor.Produce, Err: &changeError{c.explain(key, size, timestamp, err), undo}}
}

// Log implements statestore.Changelog. A store without its changelog is nobody's to decide about.
func (c *changelog) Log(_ string, key, value []byte, timestamp int64) error {
	if c.s.relog != nil {
		delete(c.s.relog.deleted, string(key))
	}
	c.t.acted++
	err := c.send(c.t.o.Collector.Send, key, value, timestamp)
	switch {
	case err == nil:
		return nil
	case !refusedForContent(err):
		return c.t.fail(fmt.Errorf("send to %s: %w", c.s.topic, err))
	}
	err = c.explain(key, len(key)+len(value), timestamp, err)
	if c.sync == nil || c.suspects && c.t.o.Trials[c.row(key)] != nil {
		return c.t.fail(err)
	}
	c.t.trial(named(c.s.topic))
	c.t.trial(c.row(key))
	return c.t.fail(fmt.Errorf("%w: the changes of the row are checked one by one: %w", ErrRewind, err))
}

// send sends a change. One without a time of its own gets stream time, or the wall clock if there is none or it is refused.
func (c *changelog) send(send func(*processor.Outgoing) error, key, value []byte, timestamp int64) error {
	c.t.touched = true
	o := processor.Outgoing{Topic: c.s.topic, Partition: c.t.id.Partition, Key: key, Value: value, Timestamp: timestamp}
	if timestamp >= 0 {
		return send(&o)
	}
	if o.Timestamp = c.t.time; o.Timestamp >= 0 && !c.wallClock {
		err := send(&o)
		if c.wallClock = kafkaCode(err) == codeInvalidTimestamp; !c.wallClock {
			return err
		}
	}
	o.Timestamp = c.t.Now().UnixMilli()
	return send(&o)
}

// row is the place of a row that a flush could not log.
func (c *changelog) row(key []byte) place { return named(c.s.topic + " " + string(key)) }

// operator returns the first node that uses the store.
func (c *changelog) operator() string {
	for i := range c.t.sub.Nodes {
		if n := &c.t.sub.Nodes[i]; slices.Contains(n.Stores, c.s.desc.Name) {
			return n.Name
		}
	}
	return c.s.desc.Name
}

func (c *changelog) explain(key []byte, size int, timestamp int64, err error) error {
	advice := "compare the row with the configuration of the topic"
	switch {
	case tooLarge(err):
		advice = "keep rows smaller, or raise both max.message.bytes of the topic and kgo.ProducerBatchMaxBytes in Config.ClientOptions"
	case kafkaCode(err) == codeInvalidTimestamp:
		advice = "check that timestamps are in milliseconds, or raise message.timestamp.after.max.ms or .before.max.ms of the topic"
	}
	return fmt.Errorf("store %s cannot log key %s (%d bytes, timestamp %d) to %s: %w; %s; Config.OnError can skip the record",
		c.s.desc.Name, showKey(key), size, timestamp, c.s.topic, err, advice)
}

// changeError is a change that a store did not make because its changelog refused it.
type changeError struct {
	error
	undo bool // the other effects of the record must not stay either
}

// Unwrap returns the refusal.
func (e *changeError) Unwrap() error { return e.error }

// The error codes of Kafka that are about what a record contains.
const (
	codeMessageTooLarge    = 10
	codeRecordListTooLarge = 18
	codeInvalidTimestamp   = 32
	codeInvalidRecord      = 87
)

// kafkaCode returns the error code of a refusal, 0 for another error.
func kafkaCode(err error) int16 {
	if err == nil {
		return 0
	}
	if coded := (interface{ KafkaCode() int16 })(nil); errors.As(err, &coded) {
		return coded.KafkaCode()
	}
	return 0
}

func tooLarge(err error) bool {
	code := kafkaCode(err)
	return errors.Is(err, ErrRefused) && (code == codeMessageTooLarge || code == codeRecordListTooLarge)
}

// refusedForContent reports whether a record is refused for what it is, and not because its topic takes nothing.
func refusedForContent(err error) bool {
	code := kafkaCode(err)
	return tooLarge(err) || errors.Is(err, ErrRefused) && (code == codeInvalidTimestamp || code == codeInvalidRecord)
}
