package task

import (
	"cmp"
	"fmt"
	"log/slog"
	"math"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/internal/catalog"
	"github.com/weirstream/weir/internal/dlqheaders"
	"github.com/weirstream/weir/internal/kafka"
)

// Policy says what becomes of records that fail.
type Policy struct {
	Connector string
	Task      int
	Tolerate  bool   // go on without them
	Letters   string // topic for them, "" for none
	TakenBack string // by this group, which reads its retry topic too; "" for none
	MaxLetter int    // size limit of a batch in that topic; 0 for none
	Headers   bool   // Kafka Connect's too
	Log       bool
	Content   bool // what they hold is logged too
	Most      int  // percent of the last records that may fail for one reason
	Logger    *slog.Logger
	Redactor  catalog.Redactor // for the errors in letters
	Counts    *Counts

	window dlqheaders.Window
}

// failure is a record that failed.
type failure struct {
	origin dlqheaders.Origin
	stage  string // Kafka Connect's name of what was done
	class  string // what did it
	err    error
	record *kgo.Record // as it came, or as near to that as a source has it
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

// judge returns the letter for a record that failed, nil for none, or an error when the
// task must not go on.
func (p *Policy) judge(f *failure) (*kgo.Record, error) {
	p.Counts.Failed.Add(1)
	p.Counts.Error.Store(time.Now().UnixMilli())
	where := fmt.Sprintf("%s-%d at offset %d", f.origin.Topic, f.origin.Partition, f.origin.Offset)
	if f.origin.Offset < 0 {
		where = "a record for " + f.origin.Topic
	}
	if p.Log || p.Tolerate && p.Letters == "" {
		attrs := []any{slog.String("connector", p.Connector), slog.Int("task", p.Task), slog.String("record", where), slog.String("stage", f.stage), slog.Any("error", f.err)}
		if p.Content {
			attrs = append(attrs, slog.String("key", excerpt(f.record.Key)), slog.String("value", excerpt(f.record.Value)))
		}
		p.Logger.Warn("record failed", attrs...)
	}
	if !p.Tolerate {
		return nil, fmt.Errorf("%s failed in %s (%s): %w; with errors.tolerance=all the task goes on, and errors.deadletterqueue.topic.name keeps such records", where, f.stage, f.class, f.err)
	}
	letter := p.letter(f)
	if p.window.Fail(letter.Fingerprint) > p.Most {
		return nil, fmt.Errorf("%d %% of the last records failed for one reason, the last one %s in %s: %w; the task waits instead of passing over the whole topic (errors.tolerance.percent)",
			p.window.Share(letter.Fingerprint), where, f.stage, f.err)
	}
	p.Counts.Skipped.Add(1)
	if p.Letters == "" {
		return nil, nil
	}
	p.Counts.Letters.Add(1)
	also := dlqheaders.Weir
	if p.Headers {
		also = dlqheaders.Connect
	}
	out := kafka.DeadLetterWithin(&letter, p.Letters, f.record, also, cmp.Or(p.MaxLetter, math.MaxInt))
	if letter.Truncated != "" {
		p.Logger.Warn("a dead letter is truncated and cannot be replayed; raise max.message.bytes of its topic to keep such records whole",
			slog.String("record", where), slog.String("topic", p.Letters), slog.Int("limit", p.MaxLetter),
			slog.Int("bytes", len(f.record.Key)+len(f.record.Value)))
	}
	return out, nil
}

// excerpt returns as much of a key or value as belongs in a line of the log.
func excerpt(data []byte) string {
	const longest = 16 << 10
	if len(data) > longest {
		return string(data[:longest]) + "..."
	}
	return string(data)
}

func (p *Policy) letter(f *failure) dlqheaders.DeadLetter {
	e := dlqheaders.Error{Class: dlqheaders.Class(f.err), Message: p.Redactor.Text(f.err.Error())}
	return dlqheaders.DeadLetter{
		Origin: f.origin, Component: p.Connector, Task: strconv.Itoa(p.Task), Group: p.TakenBack, Stage: f.stage, Operator: f.class,
		Error: e, Fingerprint: dlqheaders.Fingerprint(e), Attempts: 1,
	}
}
