package task

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/internal/catalog"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/redelivery/dlqheaders"
	"github.com/weirstream/weir/internal/redelivery/unavailable"
	"github.com/weirstream/weir/internal/schema/schemaformat"
)

// Policy is a task's error handling policy for records that fail.
type Policy struct {
	Connector          string
	Task               int
	Tolerate           bool   // errors.tolerance=all: skip failed records
	DLQTopic           string // dead letter queue topic; "" for none
	RetryGroup         string // the group that also consumes its retry topic, for replays; "" for none
	MaxDeadLetterBytes int    // batch size limit of the dead letter queue topic; 0 for none
	// RaiseLimit raises that limit to size if it may, and returns the limit in effect. It may be nil.
	RaiseLimit        func(size int) int
	ContextHeaders    bool // also add Kafka Connect's context headers
	Log               bool
	LogMessages       bool // also log keys and values
	MaxFailurePercent int  // percentage of recent records that may fail for the same reason
	Logger            *slog.Logger
	Redactor          catalog.Redactor // for the error messages in dead letters
	Counts            *Counts

	// A window must see good and failed records in their order, or it would take scattered failures for a run, and miss runs.
	// A whole batch is converted before any of it is sent, so each of the two steps has its own window.
	converted, sent dlqheaders.Window
}

// failure is a record that failed.
type failure struct {
	origin dlqheaders.Origin
	stage  string // Kafka Connect's name for the processing stage
	class  string // the converter, transform or connector that failed
	err    error
	record *kgo.Record // the original record; for a source, its closest equivalent
	sent   bool        // the sink's target or the broker has rejected it
}

// The stages that records fail in.
const (
	stageTransform = "TRANSFORMATION"
	stageKey       = "KEY_CONVERTER"
	stageValue     = "VALUE_CONVERTER"
	stageHeader    = "HEADER_CONVERTER"
	stagePoll      = "TASK_POLL"
	stagePut       = "TASK_PUT"
	stageProduce   = "KAFKA_PRODUCE"
)

// handleFailure applies the policy to a failed record. It returns the dead letter to send, nil if there is none, or an
// error if the task must fail.
func (p *Policy) handleFailure(f *failure) (*kgo.Record, error) {
	if !f.blamesRecord() { // it is read again when the task restarts
		return nil, fmt.Errorf("%s: %w", f.class, f.err)
	}
	p.Counts.Failed.Add(1)
	p.Counts.LastErrorTime.Store(time.Now().UnixMilli())
	where := fmt.Sprintf("%s-%d at offset %d", f.origin.Topic, f.origin.Partition, f.origin.Offset)
	if f.origin.Offset < 0 {
		where = "a record for " + f.origin.Topic
	}
	if p.Log || p.Tolerate && p.DLQTopic == "" {
		attrs := []any{slog.String("connector", p.Connector), slog.Int("task", p.Task), slog.String("record", where), slog.String("stage", f.stage), slog.Any("error", f.err)}
		if p.LogMessages {
			attrs = append(attrs, slog.String("key", excerpt(f.record.Key)), slog.String("value", excerpt(f.record.Value)))
		}
		p.Logger.Warn("record failed", attrs...)
	}
	if !p.Tolerate {
		return nil, f.taskError(fmt.Errorf("%s failed in %s (%s): %w", where, f.stage, f.class, f.err))
	}
	deadLetter := p.newDeadLetter(f)
	window := &p.converted
	if f.sent {
		window = &p.sent
	}
	if window.RecordFailure(deadLetter.Fingerprint) > p.MaxFailurePercent {
		return nil, fmt.Errorf("%d %% of recent records failed for the same reason, most recently %s in %s: %w; the task backs off instead of skipping the whole topic (errors.tolerance.percent)",
			window.Percent(deadLetter.Fingerprint), where, f.stage, f.err)
	}
	p.Counts.Skipped.Add(1)
	if p.DLQTopic == "" {
		return nil, nil
	}
	p.Counts.DeadLetters.Add(1)
	format := dlqheaders.Weir
	if p.ContextHeaders {
		format = dlqheaders.Connect
	}
	if size := kafka.Size(f.record) + kafka.DeadLetterHeadroom; p.RaiseLimit != nil && size > max(p.MaxDeadLetterBytes, kafka.DefaultTopicLimit) {
		p.MaxDeadLetterBytes = max(p.MaxDeadLetterBytes, p.RaiseLimit(size))
	}
	out := kafka.DeadLetterWithin(&deadLetter, p.DLQTopic, f.record, format, cmp.Or(p.MaxDeadLetterBytes, math.MaxInt))
	if deadLetter.Truncated != "" {
		p.Logger.Warn("a dead letter is truncated and cannot be replayed; raise max.message.bytes of its topic to keep such records whole",
			slog.String("record", where), slog.String("topic", p.DLQTopic), slog.Int("limit", p.MaxDeadLetterBytes),
			slog.Int("bytes", len(f.record.Key)+len(f.record.Value)))
	}
	return out, nil
}

// blamesRecord reports whether the record is at fault, rather than a service that is down or a key that is missing.
func (f *failure) blamesRecord() bool {
	typed, _ := errors.AsType[*plugin.TaskError](f.err)
	unconfigured := typed != nil && typed.Repair == plugin.Configure && f.stage != stagePut
	return !unconfigured && !errors.Is(f.err, unavailable.Err)
}

// taskError returns the error with which the record stops its task.
func (f *failure) taskError(cause error) error {
	e := &plugin.TaskError{Code: "record_failed", Topic: f.origin.Topic, Cause: cause}
	if f.origin.Offset >= 0 {
		e.Position = fmt.Sprintf("%d:%d", f.origin.Partition, f.origin.Offset)
	}
	if !errors.Is(f.err, schemaformat.ErrRefused) { // skipping it would skip all later records too
		e.Repair, e.Remedy = plugin.Skip, "set errors.tolerance=all to skip such records, and errors.deadletterqueue.topic.name to keep them"
	}
	return e
}

// excerpt truncates a key or value for logging.
func excerpt(data []byte) string {
	const maxLen = 16 << 10
	if len(data) > maxLen {
		return string(data[:maxLen]) + "..."
	}
	return string(data)
}

func (p *Policy) newDeadLetter(f *failure) dlqheaders.DeadLetter {
	e := dlqheaders.Error{Class: dlqheaders.Class(f.err), Message: p.Redactor.Text(f.err.Error())}
	return dlqheaders.DeadLetter{
		Origin: f.origin, Component: p.Connector, Task: strconv.Itoa(p.Task), Group: p.RetryGroup, Stage: f.stage, Operator: f.class,
		Error: e, Fingerprint: dlqheaders.Fingerprint(e), Attempts: 1,
	}
}
