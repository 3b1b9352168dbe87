package task

import (
	"log/slog"
	"strconv"

	"github.com/weirstream/weir/streams/processor"
)

// Measure is what a counter counts.
type Measure int

// The measures. The first two are counted by task, the others by operator and reason.
const (
	Processed Measure = iota
	Commits
	Errors
	Drops
	Misses
)

// Series names a counter.
type Series struct {
	Measure Measure
	Of      string // the task or the operator
	Reason  string
}

// Counter counts. Add returns the new count.
type Counter interface{ Add(n int64) int64 }

// Counters returns the counter of a series. All tasks of an app share them.
type Counters func(Series) Counter

// localCounter is the counter of a task without Counters.
type localCounter int64

// Add implements Counter.
func (c *localCounter) Add(n int64) int64 {
	*c += localCounter(n)
	return int64(*c)
}

// MaxSeries bounds the counters that are kept apart: a processor may make up a reason for each record.
const MaxSeries = 10_000

func (t *Task) counter(s Series) Counter {
	c := t.counters[s]
	if c != nil {
		return c
	}
	if c = new(localCounter); t.o.Counters != nil {
		c = t.o.Counters(s)
	}
	if len(t.counters) < MaxSeries {
		t.counters[s] = c
	}
	return c
}

// startCounting gets the counters that every record and every commit use.
func (t *Task) startCounting() {
	t.counters = map[Series]Counter{}
	t.done, t.commits = t.counter(Series{Measure: Processed, Of: t.id.String()}), t.counter(Series{Measure: Commits, Of: t.id.String()})
}

// The reasons for drops that the error handler decides.
const (
	skippedByHandler = "error"
	deadLettered     = "dead_letter"
)

// countDrop counts a dropped record and reports whether it is the first of its kind in the app.
func (t *Task) countDrop(operator, reason string) (first bool) {
	t.dropped++
	return t.counter(Series{Drops, operator, reason}).Add(1) == 1
}

// Drop implements processor.Host.
func (t *Task) Drop(reason string) { t.DropAt("", reason, "") }

// DropAt counts a record that an operator drops, and logs the first of each kind.
func (t *Task) DropAt(operator, reason, advice string) {
	if t.countDrop(operator, reason) {
		WarnOfDrop(t.log, Example(operator, reason, advice, t.subject()))
	}
	if t.o.OnDrop != nil {
		t.o.OnDrop(t.id, reason)
	}
}

// WarnOfDrop logs the first drop of a kind.
func WarnOfDrop(log *slog.Logger, example []any) {
	log.Warn("record dropped; more of this kind are only counted", example...)
}

// MissAt counts a record for which a join found no match, and logs the first of each kind.
func (t *Task) MissAt(operator, reason, advice string, usual bool) {
	if t.counter(Series{Misses, operator, reason}).Add(1) != 1 {
		return
	}
	const msg = "join found no match; more of this kind are only counted"
	if attrs := Example(operator, reason, advice, t.subject()); usual {
		t.log.Info(msg, attrs...)
	} else {
		t.log.Warn(msg, attrs...)
	}
}

// subject returns the record that the operators are working on, nil for none.
func (t *Task) subject() *processor.Message {
	if m, _, ok := t.result(); ok {
		return m
	}
	return t.current
}

// Example returns the log attributes for the first drop or miss of a kind. m may be nil.
func Example(operator, reason, advice string, m *processor.Message) []any {
	attrs := append([]any{slog.String("operator", operator), slog.String("reason", reason)}, example(m)...)
	if advice != "" {
		attrs = append(attrs, slog.String("advice", advice))
	}
	return attrs
}

func example(m *processor.Message) []any {
	if m == nil {
		return nil
	}
	return []any{
		slog.String("topic", m.Topic), slog.Int("partition", int(m.Partition)), slog.Int64("offset", m.Offset),
		slog.String("key", showKey(m.Key)), slog.Int64("timestamp", m.Timestamp),
	}
}

// showKey returns the start of a key as printable text.
func showKey(key []byte) string {
	if key == nil {
		return "null"
	}
	quoted := strconv.Quote(string(key[:min(len(key), shortPart)]))
	return quoted[1 : len(quoted)-1]
}
